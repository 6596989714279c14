/* SPDX-License-Identifier: MIT */
/* Positions in the order of keys. A range of keys is what lies between two such positions. */
#ifndef ZN_RECORDS_BOUND_H
#define ZN_RECORDS_BOUND_H

#include <stddef.h>
#include <string.h>

/* A position relative to a key. For the same key, the values are in ascending order. */
enum zn_side {
    ZN_BEFORE_KEY,
    ZN_AT_KEY,
    ZN_AFTER_KEY,
    ZN_AFTER_PREFIX, /* after all keys that begin with this one */
};

struct zn_bound {
    const void *key; /* may be NULL if `bytes` is 0 */
    size_t bytes;
    enum zn_side side;
};

#define ZN_BOUND_FIRST ((struct zn_bound){.side = ZN_BEFORE_KEY})
#define ZN_BOUND_LAST ((struct zn_bound){.side = ZN_AFTER_PREFIX})

/* Returns a negative number, 0 or a positive number, like memcmp(). */
static inline int zn_bound_compare(struct zn_bound a, struct zn_bound b)
{
    size_t common_bytes = a.bytes < b.bytes ? a.bytes : b.bytes;
    int order = common_bytes > 0 ? memcmp(a.key, b.key, common_bytes) : 0;
    if (order != 0)
        return order;
    if (a.bytes == b.bytes)
        return (int)a.side - (int)b.side;
    if (a.bytes < b.bytes)
        return a.side == ZN_AFTER_PREFIX ? 1 : -1;
    return b.side == ZN_AFTER_PREFIX ? -1 : 1;
}

static inline struct zn_bound zn_bound_min(struct zn_bound a, struct zn_bound b)
{
    return zn_bound_compare(a, b) <= 0 ? a : b;
}

static inline struct zn_bound zn_bound_max(struct zn_bound a, struct zn_bound b)
{
    return zn_bound_compare(a, b) >= 0 ? a : b;
}

#endif
