/* SPDX-License-Identifier: MIT */
/*
 * A replay has to give the results that callers were told (as Temporal demands of a workflow).
 *
 *   1. Each WAL record takes along the checksums of the entries that were applied since the last
 *      one. Like entries, they replace all earlier ones from their first index on.
 *   2. A start collects them, and holds the replay against them: whole, or only the codes if
 *      another version of the program has recorded them.
 *   3. A state on disk is not given the entries that it has. Their checksums come from the record.
 *
 * divergence.h says what follows from a contradiction.
 */
#ifndef ZN_CLUSTER_REPLAY_CHECK_H
#define ZN_CLUSTER_REPLAY_CHECK_H

#include "base/alarm.h"
#include "cluster/chain.h"

struct zn_recorded_range {
    uint64_t first_index, last_index;
    uint64_t sum;
    uint32_t version; /* 0: several */
};

/* What the WAL has: ascending, perhaps with gaps. All zero is empty. */
struct zn_recorded {
    struct zn_recorded_range *ranges;
    size_t n, capacity;
    unsigned halvings_n; /* to stay within the limit, a range has 2^this entries */
};

/* For each WAL record. Leaves out what a snapshot covers, and what begins among the entries that
 * were cleared (struct zn_alarm). Returns 0 or ZMQNET_ENOMEM. */
int zn_recorded_add(struct zn_recorded *recorded, const struct zn_checksum_list *list,
                    uint64_t snapshot_index, uint64_t cleared_index);
void zn_recorded_free(struct zn_recorded *recorded);

static inline uint64_t zn_recorded_last_index(const struct zn_recorded *recorded)
{
    return recorded->n > 0 ? recorded->ranges[recorded->n - 1].last_index : 0;
}

/* An entry, and the chain's sum after it, once the chain has got there. */
struct zn_chain_point {
    uint64_t index, sum;
};

struct zn_replay_check {
    struct zn_recorded recorded;
    size_t next; /* the range that is being replayed */
    bool has_sum_before;
    uint64_t sum_before;         /* that range */
    struct zn_chain_point start; /* this process applies the entries behind it */
    struct zn_chain_point end;   /* of the record */
};

/* The chain has begun. Up to start_index, entries are skipped, or their results void. */
void zn_replay_check_begin(struct zn_replay_check *check, struct zn_checksum_chain *chain,
                           uint64_t start_index);
/* Adds the next entry, up to end.index, to the chain. Returns how that contradicts the record; or
 * all zero. */
struct zn_contradiction zn_replay_check_step(struct zn_replay_check *check,
                                             struct zn_checksum_chain *chain, uint64_t checksum);

/* Whether the record lacks any result. Entries that the program is not given have none. */
static inline bool zn_replay_check_has_unrecorded(const struct zn_replay_check *check,
                                                  const struct zn_checksum_chain *chain)
{
    return chain->last_index > check->end.index && chain->sum != check->end.sum;
}

/* Rule 1: those results, which count as recorded from now on. The list points into `words`. */
struct zn_checksum_list zn_replay_check_record(struct zn_replay_check *check,
                                               const struct zn_checksum_chain *chain,
                                               uint8_t words[8 * ZN_RECORD_CHECKSUMS_MAX]);
/* After the replay: the next WAL record puts its results in the place of the recorded ones. */
static inline void zn_replay_check_give_way(struct zn_replay_check *check)
{
    check->end = check->start;
}

#endif
