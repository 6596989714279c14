/* SPDX-License-Identifier: MIT */
/*
 * The callbacks of the program under test. Each replica has a time of day of its own, and what a
 * callback must not use any more when it has returned is overwritten: the entry or message, and the
 * stack.
 */
#include <assert.h>
#include <ftw.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/rand.h"
#include "play.h"

#define PATH_BYTES 64
#define STACK_BYTES 4096

const struct zmqnet_test *play_program;
static struct zn_rand chance; /* a sequence of its own, which the program does not disturb */

uint32_t zmqnet_test_random(uint32_t n) { return (uint32_t)zn_rand_below(&chance, n); }

void play_program_seed(uint64_t seed)
{
    zn_rand_seed(&chance, seed);
    srandom((unsigned)seed); /* a program that uses random() fails again in the same way */
}

const char *play_quote(char text[PLAY_QUOTE_MAX], const void *data, size_t n, long difference)
{
    const unsigned char *from = data;
    size_t i = difference > PLAY_QUOTE_MAX / 4 ? (size_t)difference - PLAY_QUOTE_MAX / 8 : 0;
    size_t at = (size_t)snprintf(text, PLAY_QUOTE_MAX, "%s\"", i ? "..." : "");
    for (; i < n && at + 6 < PLAY_QUOTE_MAX; i++)
        at += (size_t)snprintf(text + at, PLAY_QUOTE_MAX - at,
                               from[i] >= ' ' && from[i] <= '~' ? "%c" : "\\x%02x", from[i]);
    snprintf(text + at, PLAY_QUOTE_MAX - at, "\"");
    return text;
}

/* ---- the clocks of libc ---- */

static uint64_t clock_us; /* of the replica whose callback runs; 0: none does */

#ifndef SYS_clock_gettime
#define SYS_clock_gettime SYS_clock_gettime32 /* musl's name on 32 bits */
#endif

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
    if (clock_us == 0)
        return read_kernel_clock(id, t);
    clock_us++; /* so that nobody waits for ever */
    t->tv_sec = (time_t)(clock_us / ZN_SECOND);
    t->tv_nsec = (long)(clock_us % ZN_SECOND * 1000);
    return 0;
}

#if defined(__GLIBC__) && __GLIBC__ == 2 && __GLIBC_MINOR__ < 31
ZMQNET_API int gettimeofday(struct timeval *restrict t, struct timezone *restrict zone)
#else
ZMQNET_API int gettimeofday(struct timeval *restrict t, void *restrict zone)
#endif
{
    struct timespec now;
    (void)zone;
    int rc = clock_gettime(CLOCK_REALTIME, &now);
    t->tv_sec = now.tv_sec;
    t->tv_usec = now.tv_nsec / 1000;
    return rc;
}

ZMQNET_API time_t time(time_t *t)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (t)
        *t = now.tv_sec;
    return now.tv_sec;
}

/* ---- a callback ---- */

static const char *running; /* the replica of the callback */
static struct {
    const char *kind; /* NULL: nothing */
    uint64_t number;
    void *data;
    size_t n;
} given;
/* Another byte after each callback, since equal replies would not be noticed. */
static uint8_t poison;

void play_enter(const char *replica, uint64_t time_us)
{
    running = replica;
    clock_us = time_us;
}

const void *play_give(const char *kind, uint64_t number, const void *data, size_t n)
{
    given.kind = kind;
    given.number = number;
    given.n = n;
    given.data = malloc(n);
    assert(given.data || n == 0);
    memcpy(given.data, data, n);
    return n ? given.data : NULL;
}

__attribute__((noinline)) void play_leave(void)
{
    char stack[STACK_BYTES];
    memset(stack, ++poison, sizeof stack);
    __asm__ volatile("" : : "r"(stack) : "memory"); /* somebody might read it */
    clock_us = 0;
    if (given.kind) {
        memset(given.data, poison, given.n);
        free(given.data);
        given.kind = NULL;
    }
}

/* ---- data directories, for programs with a disk of their own ---- */

static char home[] = "/dev/shm/zmqnet-test-XXXXXX"; /* of the data directories of all processes */
bool play_on_disk;

static void name_data_dir(char path[PATH_BYTES], const char *replica)
{
    snprintf(path, PATH_BYTES, "%s/%d-%s", home, (int)getpid(), replica);
}

const char *zmqnet_test_folder(void)
{
    static char path[PATH_BYTES];
    play_on_disk = true;
    name_data_dir(path, running);
    mkdir(path, 0700);
    return path;
}

static int remove_it(const char *path, const struct stat *stat, int type, struct FTW *at)
{
    (void)stat, (void)type, (void)at;
    return remove(path);
}

void play_lose_data_dir(const char *replica)
{
    char path[PATH_BYTES];
    name_data_dir(path, replica);
    if (play_on_disk)
        nftw(path, remove_it, 8, FTW_DEPTH | FTW_PHYS);
}

/* ---- a program that exits or crashes ---- */

static struct sigaction before[NSIG]; /* of a sanitizer, perhaps */

static void name_given(void)
{
    char text[PLAY_QUOTE_MAX];
    if (given.kind)
        fprintf(stderr, "%s %lu %s: the process ends while %s applies it\n", given.kind,
                (unsigned long)given.number, play_quote(text, given.data, given.n, 0), running);
}

static void end_by_exit(void)
{
    name_given();
    if (given.kind)
        _exit(1); /* exit(0) is a failure, too */
}

static void end_by_signal(int signal)
{
    name_given();
    sigaction(signal, &before[signal], NULL); /* a fault comes again */
    if (signal == SIGALRM)
        raise(signal);
}

static void watch_ends(void)
{
    static const int signals[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGALRM};
    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++)
        sigaction(signals[i], &(struct sigaction){.sa_handler = end_by_signal},
                  &before[signals[i]]);
    atexit(end_by_exit);
}

int zmqnet_test_main(int argc, char **argv, const struct zmqnet_test *test)
{
    static const struct random_options first_failure = {
        .start = 1, .seeds = 1000, .jobs = 1, .failed_max = 1, .shrunk_max = 1, .out = "."};
    bool may_have_data_dirs = test->log.sync || test->handler;
    play_program = test;
    play_with = test->handler ? &sim_simulator : &log_simulator;
    watch_ends();
    if (may_have_data_dirs && !mkdtemp(home))
        return perror(home), 1;
    int rc = argc > 1 ? play_main(argc, argv) : play_random(&first_failure);
    if (may_have_data_dirs)
        nftw(home, remove_it, 8, FTW_DEPTH | FTW_PHYS);
    return rc;
}
