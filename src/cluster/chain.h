/* SPDX-License-Identifier: MIT */
/*
 * The running sum of the checksums (base/checksums.h) of a replica's recent entries. It begins at
 * any value, so only differences mean something. It goes into each snapshot that the replica takes,
 * and so outlives restarts; the state of another replica begins a new one.
 */
#ifndef ZN_CLUSTER_CHAIN_H
#define ZN_CLUSTER_CHAIN_H

#include "base/checksums.h"
#include "base/limits.h"

/* The sum after each entry of first_index..last_index; none while first_index is ahead. All zero
 * is empty. */
struct zn_checksum_chain {
    uint32_t version;       /* of this replica's program */
    uint64_t version_index; /* other versions may have applied the entries up to here */
    uint64_t first_index, last_index;
    uint64_t sum; /* after the last entry */
    /* The others are in a ring, which grows with use. Without memory for that, the chain is
     * shorter, but never too short for a WAL record. */
    uint64_t *grown; /* NULL: `first_ring` is the one */
    uint32_t grown_n;
    uint32_t length_max; /* a power of two, or 0 for ZN_RAFT_CHECKSUMS_KEPT; constant */
    uint64_t first_ring[ZN_RECORD_CHECKSUMS_MAX];
};

void zn_chain_close(struct zn_checksum_chain *chain);

static inline uint32_t zn_chain_length_max(const struct zn_checksum_chain *chain)
{
    return chain->length_max != 0 ? chain->length_max : ZN_RAFT_CHECKSUMS_KEPT;
}

/* At a state whose past is unknown. */
void zn_chain_reset(struct zn_checksum_chain *chain, uint64_t index);
/* At the state of a snapshot, which has a list from zn_chain_list() and the version_index. */
void zn_chain_restore(struct zn_checksum_chain *chain, const struct zn_checksum_list *list,
                      uint64_t version_index);
/* The checksums of the last n entries, 1..zn_chain_length(). `words` takes 8 bytes for each. */
struct zn_checksum_list zn_chain_list(const struct zn_checksum_chain *chain, uint32_t n,
                                      uint8_t *words);

/* How the entries up to this index are applied is never compared. */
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

/* The chain covers this index. */
uint64_t zn_chain_sum_at(const struct zn_checksum_chain *chain, uint64_t index);

/* How many entries have their checksum in it. */
static inline uint32_t zn_chain_length(const struct zn_checksum_chain *chain)
{
    if (chain->first_index > chain->last_index)
        return 0;
    return (uint32_t)(chain->last_index - chain->first_index);
}

#endif
