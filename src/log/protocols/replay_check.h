/* SPDX-License-Identifier: MIT */
/*
 * A replay must produce the same results that callers were given (as Temporal requires of a
 * workflow).
 *
 *   1. Each WAL record carries the checksums of the entries that were applied since the previous
 *      record. Like entries, these checksums replace all earlier ones from their first index on.
 *   2. At startup the recorded checksums are collected, and the replay is checked against them. If
 *      another version of the program recorded them, only the result codes are compared.
 *   3. Entries that a state on disk already contains are not applied again. Their checksums are
 *      taken from the recorded ones.
 *   4. A checksum ends with its entry. A leader overwrites an entry that has been applied only if a
 *      majority has lost it, for example because all machines were reverted to snapshots.
 *
 * divergence.h says what follows from a mismatch.
 */
#ifndef ZN_LOG_PROTOCOLS_REPLAY_CHECK_H
#define ZN_LOG_PROTOCOLS_REPLAY_CHECK_H

#include "disk/files/alarm.h"
#include "disk/files/limits.h"
#include "log/protocols/chain.h"

struct zn_recorded_range {
    uint64_t first_index, last_index;
    uint64_t sum;
    uint32_t version; /* the program version that applied the entries; 0 if several did */
};

/* The checksums found in the WAL, in ascending order, perhaps with gaps. All zero is empty. */
struct zn_recorded {
    struct zn_recorded_range *ranges;
    size_t n, capacity;
    unsigned halvings_n; /* to bound memory, ranges are merged to 2^halvings_n entries */
};

/* Adds the checksums of one WAL record. It skips checksums that a snapshot covers, and checksums
 * that begin among the cleared entries (struct zn_alarm). Returns 0 or ZMQNET_ENOMEM. */
int zn_recorded_add(struct zn_recorded *recorded, const struct zn_checksum_list *list,
                    uint64_t snapshot_index, uint64_t cleared_index);
/* Rule 4: drops the checksums of the entries from `index` on. */
void zn_recorded_truncate(struct zn_recorded *recorded, uint64_t index);
void zn_recorded_free(struct zn_recorded *recorded);

static inline uint64_t zn_recorded_last_index(const struct zn_recorded *recorded)
{
    return recorded->n > 0 ? recorded->ranges[recorded->n - 1].last_index : 0;
}

/* An entry's index, and the chain's sum after that entry. `sum` is set once the chain has reached
 * the entry. */
struct zn_chain_point {
    uint64_t index, sum;
};

struct zn_replay_check {
    struct zn_recorded recorded;
    size_t next; /* the range that is being replayed */
    bool has_sum_before;
    uint64_t sum_before;         /* the chain's sum before range `next` */
    struct zn_chain_point start; /* this process applies the entries after this one */
    struct zn_chain_point end;   /* the last entry whose checksum is recorded */
};

/* Starts checking the replay against the recorded checksums. Call it once the chain is set up.
 * Entries up to `start_index` are not checked, because they are not applied again, or their results
 * were cleared. */
void zn_replay_check_begin(struct zn_replay_check *check, struct zn_checksum_chain *chain,
                           uint64_t start_index);
/* Adds the next entry, up to end.index, to the chain. Returns the mismatch with the recorded
 * checksums, or all zero if there is none. */
struct zn_mismatch zn_replay_check_step(struct zn_replay_check *check,
                                        struct zn_checksum_chain *chain, uint64_t checksum);

/* Rule 4: ends the check before the entry at `index`, which the chain has not reached. */
void zn_replay_check_truncate(struct zn_replay_check *check, const struct zn_checksum_chain *chain,
                              uint64_t index);

/* Returns whether any result is not recorded in the WAL yet. Entries that are not passed to the
 * program have no result. */
static inline bool zn_replay_check_has_unrecorded(const struct zn_replay_check *check,
                                                  const struct zn_checksum_chain *chain)
{
    return chain->last_index > check->end.index && chain->sum != check->end.sum;
}

/* Rule 1: returns the unrecorded checksums for the next WAL record, and counts them as recorded.
 * The list points into `words`. */
struct zn_checksum_list zn_replay_check_record(struct zn_replay_check *check,
                                               const struct zn_checksum_chain *chain,
                                               uint8_t words[8 * ZN_RECORD_CHECKSUMS_MAX]);
/* Accepts the replay: the next WAL record replaces the recorded checksums with the replayed
 * ones. */
static inline void zn_replay_check_give_way(struct zn_replay_check *check)
{
    check->end = check->start;
}

#endif
