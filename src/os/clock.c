/* SPDX-License-Identifier: MIT */
#include "os/clock.h"

#include <assert.h>

uint64_t zn_clock_read_us(clockid_t clock)
{
    struct timespec t;
    int rc = clock_gettime(clock, &t);
    assert(rc == 0);
    return (uint64_t)t.tv_sec * 1000000u + (uint64_t)t.tv_nsec / 1000u;
}

uint64_t zn_clock_us(void) { return zn_clock_read_us(ZN_CLOCK); }
