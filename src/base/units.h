/* SPDX-License-Identifier: MIT */
/* Durations in microseconds, which is the unit of all times inside the library. */
#ifndef ZN_BASE_UNITS_H
#define ZN_BASE_UNITS_H

#define ZN_MS 1000ull
#define ZN_SECOND (1000ull * ZN_MS)

#endif
