/* SPDX-License-Identifier: MIT */
/*
 * For LD_PRELOAD: faults of the machine, each while a file exists in the working directory.
 *
 *   dns-fails, dns-hangs   otherwise the name box.test is 127.0.0.1
 *   resumed                the machine has been suspended for an hour
 *   $CLOCK_FILE            the wall clock is off by as many seconds as this symbolic link says
 *   flaky-output           most writes to standard output and error fail, and the others are short
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <unistd.h>

#define REAL(name) (__extension__(typeof(name) *) dlsym(RTLD_NEXT, #name))
#define SUSPENDED_S 3600

static bool has(const char *fault)
{
    int error = errno;
    bool exists = access(fault, F_OK) == 0;
    errno = error;
    return exists;
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **list)
{
    if (strcmp(host, "box.test") != 0 || (hints->ai_flags & AI_NUMERICHOST))
        return REAL(getaddrinfo)(host, service, hints, list);
    while (has("dns-hangs"))
        poll(NULL, 0, 10);
    return has("dns-fails") ? EAI_AGAIN : REAL(getaddrinfo)("127.0.0.1", service, hints, list);
}

static time_t clock_error_s(void)
{
    const char *path = getenv("CLOCK_FILE");
    char text[32] = "";
    int error = errno;
    bool is_set = path && readlink(path, text, sizeof text - 1) > 0;
    errno = error;
    return is_set ? (time_t)strtoll(text, NULL, 10) : 0;
}

int clock_gettime(clockid_t clock, struct timespec *t)
{
    int rc = REAL(clock_gettime)(clock, t);
    if (clock == CLOCK_BOOTTIME && has("resumed"))
        t->tv_sec += SUSPENDED_S;
    if (clock == CLOCK_REALTIME)
        t->tv_sec += clock_error_s();
    return rc;
}

int gettimeofday(struct timeval *restrict t, void *restrict zone)
{
    int rc = REAL(gettimeofday)(t, zone);
    t->tv_sec += clock_error_s();
    return rc;
}

int timerfd_settime(int fd, int flags, const struct itimerspec *at, struct itimerspec *old)
{
    struct itimerspec real = *at;
    if (has("resumed") && real.it_value.tv_sec > SUSPENDED_S)
        real.it_value.tv_sec -= SUSPENDED_S;
    return REAL(timerfd_settime)(fd, flags, &real, old);
}

ssize_t write(int fd, const void *data, size_t bytes)
{
    static const int errors[] = {EIO, 0, EINTR, EAGAIN, 0, ENOSPC, EDQUOT, 0, ENOBUFS, 0};
    static thread_local size_t calls;
    if ((fd != STDOUT_FILENO && fd != STDERR_FILENO) || !has("flaky-output"))
        return REAL(write)(fd, data, bytes);
    errno = errors[calls++ % (sizeof errors / sizeof *errors)];
    return errno != 0 ? -1 : REAL(write)(fd, data, bytes > 20 ? bytes - 10 : bytes);
}
