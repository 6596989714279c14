/* SPDX-License-Identifier: MIT */
/*
 * How much of a common table each owner holds. The owner is who a connection belongs to: a key, or without
 * keys an address.
 *
 * Strangers can be any number of owners, so a secret hash divides them among a fixed number of shares
 * (stochastic fairness queueing, McKenney 1990): two owners have one share by chance only. Each replica
 * has a share of its own.
 *
 * Where nothing can give way, an owner may take more while it holds less than is free (dynamic thresholds,
 * Choudhury and Hahne 1998): one owner gets half of a table, two get a third each, and a newcomer always finds
 * room. Where something old can give way, the largest share loses it.
 */
#ifndef ZN_BASE_QUOTA_H
#define ZN_BASE_QUOTA_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"
#include "base/rand.h"

#define ZN_QUOTA_HASH_BITS 10
#define ZN_QUOTA_BUCKETS                                                                                \
    (ZN_REPLICAS_MAX + (1 << ZN_QUOTA_HASH_BITS)) /* the first are those of replicas, by index */

struct zn_quotas {
    uint64_t held[ZN_QUOTA_BUCKETS];
    uint64_t total;
    uint32_t largest, looks; /* of zn_quota_victim() */
};

static inline uint32_t zn_quota_bucket(const struct zn_hash *h, uint64_t owner)
{
    return ZN_REPLICAS_MAX + (zn_hash(h, owner, 0) >> (32 - ZN_QUOTA_HASH_BITS));
}

static inline void zn_quota_charge(struct zn_quotas *s, uint32_t share, uint64_t n)
{
    s->held[share] += n;
    s->total += n;
}

static inline void zn_quota_release(struct zn_quotas *s, uint32_t share, uint64_t n)
{
    s->held[share] -= n;
    s->total -= n;
}

/* May the share take one more of a table with room for `max`? Replicas may while there is room. */
static inline bool zn_quota_allows(const struct zn_quotas *s, uint32_t share, uint64_t max)
{
    uint64_t room = max > s->total ? max - s->total : 0;
    return share < ZN_REPLICAS_MAX ? room > 0 : s->held[share] < room;
}

/* The share that has to give way to `share`: the one that holds most, or `share` itself if none holds more. May be wrong
 * about shares that have changed a moment ago. */
uint32_t zn_quota_victim(struct zn_quotas *s, uint32_t share);

#endif
