/* SPDX-License-Identifier: MIT */
/* Durations in microseconds, which is the unit of all times inside the library. */
#ifndef ZN_BASE_UNITS_H
#define ZN_BASE_UNITS_H

#include <stdint.h>

#define ZN_MS 1000ull
#define ZN_SECOND (1000ull * ZN_MS)

static inline uint64_t zn_earlier(uint64_t a_us, uint64_t b_us)
{
    return a_us < b_us ? a_us : b_us;
}

static inline uint64_t zn_later(uint64_t a_us, uint64_t b_us) { return a_us > b_us ? a_us : b_us; }

#endif
