/* SPDX-License-Identifier: MIT */
/*
 * The chain is the running sum of the checksums (raft/checksums.h) of a replica's recent entries.
 * The sum begins at an arbitrary value, so only differences between sums are meaningful. The chain
 * is stored in each snapshot that the replica takes, and so survives restarts. Installing another
 * replica's snapshot starts a new chain.
 */
#ifndef ZN_LOG_PROTOCOLS_CHAIN_H
#define ZN_LOG_PROTOCOLS_CHAIN_H

#include "disk/files/limits.h"
#include "raft/checksums.h"

/* The running sum after each entry of first_index..last_index. The chain is empty if first_index >
 * last_index, or if the struct is all zero. */
struct zn_checksum_chain {
    uint32_t version;       /* the version of this replica's program */
    uint64_t version_index; /* other versions may have applied the entries up to here */
    uint64_t first_index, last_index;
    uint64_t sum; /* the running sum after the last entry */
    /* Earlier sums are in a ring, which grows with use. If an allocation fails, the chain keeps
     * fewer sums, but always enough for one WAL record. */
    uint64_t *grown; /* the ring; NULL while `first_ring` is used */
    uint32_t grown_n;
    uint32_t length_max; /* a power of two, or 0 for ZN_RAFT_CHECKSUMS_KEPT; constant */
    uint64_t first_ring[ZN_RECORD_CHECKSUMS_MAX];
};

void zn_chain_close(struct zn_checksum_chain *chain);

static inline uint32_t zn_chain_length_max(const struct zn_checksum_chain *chain)
{
    return chain->length_max != 0 ? chain->length_max : ZN_RAFT_CHECKSUMS_KEPT;
}

/* Restarts the chain at `index`, for a state whose earlier checksums are unknown. */
void zn_chain_reset(struct zn_checksum_chain *chain, uint64_t index);
/* Rebuilds the chain from a snapshot, which stores a list from zn_chain_list() and
 * version_index. */
void zn_chain_restore(struct zn_checksum_chain *chain, const struct zn_checksum_list *list,
                      uint64_t version_index);
/* Returns the checksums of the last `n` entries, where `n` is in 1..zn_chain_length(). `words` must
 * have room for 8 bytes per entry. */
struct zn_checksum_list zn_chain_list(const struct zn_checksum_chain *chain, uint32_t n,
                                      uint8_t *words);

/* Excludes the entries up to `index` from all comparisons. */
static inline void zn_chain_forget(struct zn_checksum_chain *chain, uint64_t index)
{
    if (chain->first_index < index)
        chain->first_index = index;
}

void zn_chain_add(struct zn_checksum_chain *chain, uint64_t checksum);

static inline bool zn_chain_covers(const struct zn_checksum_chain *chain, uint64_t index)
{
    return chain->first_index <= index && index <= chain->last_index;
}

/* Returns the running sum after entry `index`, which the chain must cover. */
uint64_t zn_chain_sum_at(const struct zn_checksum_chain *chain, uint64_t index);

/* Returns the number of entries whose checksums the chain holds. */
static inline uint32_t zn_chain_length(const struct zn_checksum_chain *chain)
{
    if (chain->first_index > chain->last_index)
        return 0;
    return (uint32_t)(chain->last_index - chain->first_index);
}

#endif
