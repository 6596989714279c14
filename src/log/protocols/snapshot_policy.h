/* SPDX-License-Identifier: MIT */
/*
 * When to take a snapshot (Raft dissertation, 5.1.2). It saves disk space and the time of a replay,
 * and is due when either saving is ZN_SNAPSHOT_FACTOR times its cost.
 *
 *   1. Size: the WAL has ZN_SNAPSHOT_WAL_BYTES, and has outgrown the last snapshot by that factor.
 *   2. Time: `apply` has taken ZN_SNAPSHOT_REPLAY_US since the last snapshot, and by that factor
 *      longer than the snapshot did.
 *   3. Replicas take turns, so that the disks of a majority stay free for entries. Both thresholds
 *      grow with the rank, by less than a quarter. That alone would let replicas drift into each
 *      other, so they grow by another half while a peer announces a snapshot. A peer that hangs or
 *      lies can do no more than that.
 *   4. A small disk comes first. The data directory judges that for all its logs, and chooses which
 *      of them take a snapshot (disk/driver/budget.h).
 *   5. A failed snapshot is retried after a second, because the cause may have passed. The pause
 *      doubles with each further failure, up to ZN_SNAPSHOT_PAUSE_FACTOR times as long as the try
 *      took. If a snapshot is needed (by the disk, the program, a follower, a backup or a repair),
 *      the pause grows only until it is as long as the try.
 *   6. But a copy for somebody else (a full snapshot, log/group/snapshots.h) is retried only on demand.
 *      It may fail where the ordinary ones would not, so ordinary snapshots continue.
 */
#ifndef ZN_LOG_PROTOCOLS_SNAPSHOT_POLICY_H
#define ZN_LOG_PROTOCOLS_SNAPSHOT_POLICY_H

#include <stdbool.h>
#include <stdint.h>

/* Why a snapshot is due: name, text. */
#define ZN_SNAPSHOT_CAUSES(X)                                                                      \
    X(SIZE, "the size of the WAL")                                                                 \
    X(TIME, "the time that a replay would take")                                                   \
    X(DISK, "low disk space for the WAL")                                                          \
    X(RETRY, "the previous attempt failed")                                                        \
    X(STOP, "a clean stop")                                                                        \
    X(PROGRAM, "the program requested it")

enum zn_snapshot_cause {
    ZN_SNAPSHOT_CAUSE_NONE,
#define ZN_SNAPSHOT_CAUSE_ENUM(name, text) ZN_SNAPSHOT_CAUSE_##name,
    ZN_SNAPSHOT_CAUSES(ZN_SNAPSHOT_CAUSE_ENUM)
#undef ZN_SNAPSHOT_CAUSE_ENUM
};

struct zn_snapshot_pause {
    uint64_t length_us, end_us;
};

/* Begins as all zero. */
struct zn_snapshot_policy {
    uint64_t replay_us;             /* what `apply` has taken since the latest snapshot */
    uint64_t captured_us;           /* the part of replay_us that the snapshot under way covers */
    uint64_t cost_us;               /* of the last snapshot; 0: not measured yet */
    uint64_t wanted_index;          /* the program has asked for a snapshot that covers it */
    uint64_t peer_us;               /* when a peer last announced a snapshot; 0: never */
    uint32_t failures_n;            /* in a row */
    bool was_copy;                  /* the last failure was that of a copy (rule 6) */
    struct zn_snapshot_pause pause; /* no try is made during it */
    struct zn_snapshot_pause retry_pause; /* during it, tries are made only on demand (rule 5) */
};

struct zn_snapshot_facts {
    uint64_t now_us;
    uint64_t applied_index;
    uint64_t snapshot_index;  /* the last entry of the latest snapshot */
    uint64_t snapshot_bytes;  /* the expected size of the next snapshot */
    uint64_t wal_bytes;       /* between the two indexes */
    uint64_t wal_bytes_min;   /* in place of ZN_SNAPSHOT_WAL_BYTES; or 0 */
    uint64_t segments_n;      /* that a snapshot would make obsolete */
    bool is_short_of_room;    /* rule 4 */
    unsigned rank, members_n; /* rank < members_n */
};

/* While no snapshot is under way: why one is due, or NONE. */
enum zn_snapshot_cause zn_snapshot_policy_due(const struct zn_snapshot_policy *policy,
                                              const struct zn_snapshot_facts *facts);

/* A try captures the state; then it succeeds or fails. cost_us 0: the try's duration does not
 * predict that of the next snapshot. */
void zn_snapshot_policy_captured(struct zn_snapshot_policy *policy);
void zn_snapshot_policy_succeeded(struct zn_snapshot_policy *policy, uint64_t cost_us);
void zn_snapshot_policy_failed(struct zn_snapshot_policy *policy, bool is_copy, uint64_t cost_us,
                               uint64_t now_us);
/* While no snapshot is under way: forgets failures that nobody is going to retry.
 * `is_all_covered`: the latest snapshot has all that is applied. */
void zn_snapshot_policy_tick(struct zn_snapshot_policy *policy, bool is_all_covered,
                             uint64_t now_us);
/* A snapshot from the leader covers all that was applied. */
void zn_snapshot_policy_installed(struct zn_snapshot_policy *policy);

static inline void zn_snapshot_policy_time_apply(struct zn_snapshot_policy *policy,
                                                 uint64_t apply_us)
{
    policy->replay_us += apply_us;
}

static inline bool zn_snapshot_policy_is_paused(const struct zn_snapshot_policy *policy,
                                                uint64_t now_us)
{
    return now_us < policy->pause.end_us;
}

#endif
