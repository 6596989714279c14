/* SPDX-License-Identifier: MIT */
#ifndef ZN_OS_CLOCK_H
#define ZN_OS_CLOCK_H

#include <limits.h>
#include <stdint.h>
#include <time.h>

/* The clock of all deadlines. CLOCK_MONOTONIC would be unsafe, because it stops while the machine
 * is suspended: a leader would wake up and trust a lease that its successor has already waited
 * out. */
#define ZN_CLOCK CLOCK_BOOTTIME

/* Microseconds of ZN_CLOCK since an unspecified start. They never decrease. Any thread. */
uint64_t zn_clock_us(void);
/* Microseconds of any clock, like CLOCK_REALTIME. */
uint64_t zn_clock_read_us(clockid_t clock);

/* Timeout for poll() until at_us: milliseconds, rounded up; -1 if at_us is UINT64_MAX. */
static inline int zn_clock_left_ms(uint64_t at_us)
{
    uint64_t now = zn_clock_us();
    uint64_t left_ms = at_us > now ? (at_us - now + 999) / 1000 : 0;
    if (at_us == UINT64_MAX)
        return -1;
    return left_ms < INT_MAX ? (int)left_ms : INT_MAX;
}

static inline struct timespec zn_timespec(uint64_t us)
{
    return (struct timespec){.tv_sec = (time_t)(us / 1000000),
                             .tv_nsec = (long)(us % 1000000 * 1000)};
}

/* For pthread_cond_timedwait() after zn_cond_init(). Condition variables cannot use ZN_CLOCK. */
static inline struct timespec zn_cond_deadline(uint64_t in_us)
{
    return zn_timespec(zn_clock_read_us(CLOCK_MONOTONIC) + in_us);
}

#endif
