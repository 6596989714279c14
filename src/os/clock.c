/* SPDX-License-Identifier: MIT */
#include "os/clock.h"

#include <assert.h>
#include <limits.h>

uint64_t zn_clock_read_us(clockid_t clock)
{
    struct timespec t;
    int rc = clock_gettime(clock, &t);
    assert(rc == 0);
    return (uint64_t)t.tv_sec * 1000000u + (uint64_t)t.tv_nsec / 1000u;
}

uint64_t zn_clock_us(void) { return zn_clock_read_us(CLOCK_MONOTONIC); }

int zn_clock_left_ms(uint64_t at_us)
{
    uint64_t now = zn_clock_us();
    uint64_t left_ms = at_us > now ? (at_us - now + 999) / 1000 : 0;
    if (at_us == UINT64_MAX)
        return -1;
    return left_ms < INT_MAX ? (int)left_ms : INT_MAX;
}
