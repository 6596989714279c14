/* SPDX-License-Identifier: MIT */
#undef _FORTIFY_SOURCE /* which defines some of these functions inline */

#include "sim/user/libc.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>

#include "base/units.h"
#include "os/clock.h"

#define YEAR_S (365 * 86400)
#define FIRST_PID 5000000 /* above those of Linux, so a signal to it reaches nobody */

#ifndef SYS_clock_gettime
#define SYS_clock_gettime SYS_clock_gettime32 /* musl's name on 32 bits */
#endif

static struct {
    pid_t pid;
    uint64_t clock_ahead_us;
} processes[SIM_MACHINES_MAX];

void sim_libc_begin_process(const struct sim_host *host)
{
    static pid_t last_pid = FIRST_PID;
    processes[host->machine->number].pid = ++last_pid;
    processes[host->machine->number].clock_ahead_us = sim_random_below(YEAR_S) * ZN_SECOND;
}

void sim_libc_set_environment(const struct sim_host *host)
{
    /* In the form of POSIX, which needs no files. */
    static const char *const zones[] = {"UTC0", "IST-5:30", "PST8", "NZST-12", "NST3:30"};
    static const char *const languages[] = {"C", "tr_TR.UTF-8", "de_DE.UTF-8", "ja_JP.UTF-8"};
    static const struct sim_host *present;
    char home[32];
    if (host == present)
        return;
    present = host;
    snprintf(home, sizeof home, "/home/%s", host->name);
    setenv("TZ", zones[host->number % SIM_COUNT(zones)], true);
    setenv("LANG", languages[host->number % SIM_COUNT(languages)], true);
    setenv("HOME", home, true);
    setenv("USER", host->name, true);
    setenv("HOSTNAME", host->name, true);
    tzset();
}

/* ---- clocks ---- */

/* The system call fills two longs, even on 32-bit systems whose time_t has 64 bits. */
static int read_kernel_clock(clockid_t id, struct timespec *t)
{
    struct {
        unsigned long seconds;
        long nanoseconds;
    } now;
    if (syscall(SYS_clock_gettime, id, &now) != 0)
        return -1;
    *t = (struct timespec){.tv_sec = (time_t)now.seconds, .tv_nsec = now.nanoseconds};
    return 0;
}

ZMQNET_API int clock_gettime(clockid_t id, struct timespec *t)
{
    if (!sim_this_process())
        return read_kernel_clock(id, t);
    uint64_t now_us = zn_clock_us();
    if (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE || id == CLOCK_TAI)
        now_us =
            zn_clock_read_us(CLOCK_REALTIME) + processes[sim_this_machine()->number].clock_ahead_us;
    t->tv_sec = (time_t)(now_us / ZN_SECOND);
    t->tv_nsec = (long)(now_us % ZN_SECOND * 1000);
    return 0;
}

#if defined(__GLIBC__) && __GLIBC__ == 2 && __GLIBC_MINOR__ < 31
ZMQNET_API int gettimeofday(struct timeval *restrict t, struct timezone *restrict zone)
#else
ZMQNET_API int gettimeofday(struct timeval *restrict t, void *restrict zone)
#endif
{
    struct timespec now = {0};
    (void)zone;
    int rc = clock_gettime(CLOCK_REALTIME, &now);
    t->tv_sec = now.tv_sec;
    t->tv_usec = now.tv_nsec / 1000;
    return rc;
}

ZMQNET_API time_t time(time_t *t)
{
    struct timespec now = {0};
    clock_gettime(CLOCK_REALTIME, &now);
    if (t)
        *t = now.tv_sec;
    return now.tv_sec;
}

/* ---- names ---- */

ZMQNET_API pid_t getpid(void)
{
    pid_t pid = sim_this_process() ? processes[sim_this_machine()->number].pid : 0;
    return pid != 0 ? pid : (pid_t)syscall(SYS_getpid);
}

ZMQNET_API int uname(struct utsname *names)
{
    int rc = (int)syscall(SYS_uname, names);
    if (rc == 0 && sim_this_process())
        snprintf(names->nodename, sizeof names->nodename, "%s", sim_this_machine()->name);
    return rc;
}

ZMQNET_API int gethostname(char *name, size_t capacity)
{
    struct utsname names;
    if (uname(&names) != 0)
        return -1;
    if (strlen(names.nodename) >= capacity) {
        errno = ENAMETOOLONG;
        return -1;
    }
    memcpy(name, names.nodename, strlen(names.nodename) + 1);
    return 0;
}
