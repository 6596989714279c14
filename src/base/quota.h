/* SPDX-License-Identifier: MIT */
/*
 * Per-owner quotas on a shared table. The owner of a connection is its key, or without keys its
 * address.
 *
 * The number of owners is unbounded, so a secret hash maps them to a fixed number of buckets
 * (stochastic fairness queueing, McKenney 1990): two owners collide by chance only. Each replica
 * has a bucket of its own.
 *
 * Where nothing can be evicted, a bucket may grow while it holds less than the table's free space
 * (dynamic thresholds, Choudhury and Hahne 1998): one owner gets half of the table, two get a third
 * each, and a newcomer is always admitted. Where old entries can be evicted, the largest bucket
 * loses them.
 */
#ifndef ZN_BASE_QUOTA_H
#define ZN_BASE_QUOTA_H

#include <assert.h>
#include <stdint.h>

#include "base/limits.h"
#include "base/rand.h"

#define ZN_QUOTA_HASH_BITS 10
/* The number of quota buckets. Replica i has bucket i, and all other owners are hashed into the
 * buckets after those of the replicas. */
#define ZN_QUOTA_BUCKETS (ZN_REPLICAS_MAX + (1 << ZN_QUOTA_HASH_BITS))

struct zn_quotas {
    uint64_t held[ZN_QUOTA_BUCKETS];
    uint64_t total;
    /* zn_quota_victim() caches the fullest bucket in `largest`, and counts its searches in
     * `lookups` to refresh that cache periodically. */
    uint32_t largest, lookups;
};

static inline uint32_t zn_quota_bucket(const struct zn_hash *h, uint64_t owner)
{
    return ZN_REPLICAS_MAX + (zn_hash(h, owner, 0) >> (32 - ZN_QUOTA_HASH_BITS));
}

static inline void zn_quota_charge(struct zn_quotas *q, uint32_t bucket, uint64_t n)
{
    assert(bucket < ZN_QUOTA_BUCKETS);
    q->held[bucket] += n;
    q->total += n;
}

static inline void zn_quota_release(struct zn_quotas *q, uint32_t bucket, uint64_t n)
{
    assert(bucket < ZN_QUOTA_BUCKETS);
    assert(q->held[bucket] >= n);
    q->held[bucket] -= n;
    q->total -= n;
}

/* Returns whether the bucket may grow in a table of capacity `max`. A replica's bucket may grow
 * until the table is full. */
static inline bool zn_quota_allows(const struct zn_quotas *q, uint32_t bucket, uint64_t max)
{
    uint64_t unused = max > q->total ? max - q->total : 0;
    if (bucket < ZN_REPLICAS_MAX)
        return unused > 0;
    return q->held[bucket] < unused;
}

/* The bucket to evict from in favour of `bucket`: the largest, or `bucket` itself if none is
 * larger. The answer may be slightly stale. */
uint32_t zn_quota_victim(struct zn_quotas *q, uint32_t bucket);

#endif
