/* SPDX-License-Identifier: MIT */
/* Unaligned little-endian 64-bit integers. Each access compiles to one move. */
#ifndef ZN_BASE_LE64_H
#define ZN_BASE_LE64_H

#include <stdint.h>
#include <string.h>

static inline uint64_t zn_le64_order(uint64_t v)
{
    return __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ ? v : __builtin_bswap64(v);
}

static inline uint64_t zn_le64_get(const uint8_t *p)
{
    uint64_t v;
    memcpy(&v, p, sizeof v);
    return zn_le64_order(v);
}

static inline void zn_le64_put(uint8_t *p, uint64_t v)
{
    v = zn_le64_order(v);
    memcpy(p, &v, sizeof v);
}

#endif
