/* SPDX-License-Identifier: MIT */
/*
 * The size limit of a log's records at one replica. All shards of the log share it, and each of
 * them may run in another thread.
 *
 * A record store claims the space for a transaction as soon as the transaction is executed,
 * although it is applied only later. Otherwise every shard could use the same free space.
 */
#ifndef ZN_RECORDS_QUOTA_H
#define ZN_RECORDS_QUOTA_H

#include <stdatomic.h>
#include <stdint.h>

struct zn_records_quota {
    uint64_t bytes_max;     /* constant while the node runs */
    atomic_ullong n, bytes; /* the count and size of the applied records, as in struct zn_tree */
    atomic_ullong claimed_bytes; /* the sum of the claims of all record stores */
};

/* One record store's part of a quota. The store's claim on the quota is the larger of `bytes` and
 * `executed_bytes`, so that space is reserved for transactions that are not applied yet. */
struct zn_quota_share {
    struct zn_records_quota *quota;
    uint64_t n, bytes; /* the count and size of the applied records */
    /* The size that the records will have once the last transaction that this replica has executed
     * is applied, or 0 if there is no such transaction. */
    uint64_t executed_bytes;
};

void zn_quota_set_applied(struct zn_quota_share *share, uint64_t n, uint64_t bytes);
void zn_quota_set_executed(struct zn_quota_share *share, uint64_t bytes);
/* Like zn_quota_set_executed(), but returns false and changes nothing if `bytes` plus the claims of
 * the other record stores would exceed the limit. */
bool zn_quota_try_growth(struct zn_quota_share *share, uint64_t bytes);
/* Returns the sum of the claims of the other record stores. */
uint64_t zn_quota_other_bytes(const struct zn_quota_share *share);

#endif
