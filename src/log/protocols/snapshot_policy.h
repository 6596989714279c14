/* SPDX-License-Identifier: MIT */
/*
 * Decides when to take a snapshot (Raft dissertation, 5.1.2). A snapshot saves disk space and
 * replay time, and is due when either saving is ZN_SNAPSHOT_FACTOR times the snapshot's cost.
 *
 *   1. Size: a snapshot is due when the WAL has reached ZN_SNAPSHOT_WAL_BYTES, and is
 *      ZN_SNAPSHOT_FACTOR times as large as the last snapshot.
 *   2. Time: a snapshot is due when `apply` has taken ZN_SNAPSHOT_REPLAY_US since the last
 *      snapshot, and ZN_SNAPSHOT_FACTOR times as long as that snapshot took.
 *   3. Replicas take turns, so that the disks of a majority stay free for entries. Both thresholds
 *      grow with the replica's rank, by less than a quarter. That alone would let the snapshots of
 *      different replicas drift together, so the thresholds grow by another half while a peer
 *      announces a snapshot. A peer that hangs or lies can cause no longer delay than that.
 *   4. A shortage of disk space overrides these rules. The data directory detects it for all its
 *      logs, and chooses which logs take a snapshot (disk/driver/budget.h).
 *   5. A failed snapshot is retried after a second, because the cause may have passed. The pause
 *      doubles with each further failure, up to ZN_SNAPSHOT_PAUSE_FACTOR times as long as the try
 *      took. If a snapshot is needed (by the disk, the program, a follower, a backup or a repair),
 *      the pause grows only until it is as long as the try.
 *   6. A copy for a follower or a backup (a full snapshot, log/group/snapshots.h) is retried only
 *      on demand. A copy may fail where an ordinary snapshot would not, so ordinary snapshots
 *      continue.
 */
#ifndef ZN_LOG_PROTOCOLS_SNAPSHOT_POLICY_H
#define ZN_LOG_PROTOCOLS_SNAPSHOT_POLICY_H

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

/* The state of the policy. Initialize it to all zero. */
struct zn_snapshot_policy {
    uint64_t replay_us;    /* the time spent in `apply` since the latest snapshot */
    uint64_t captured_us;  /* the part of replay_us that the snapshot under way covers */
    uint64_t cost_us;      /* the duration of the last snapshot; 0 if not measured yet */
    uint64_t wanted_index; /* the program wants a snapshot that covers this index */
    uint64_t peer_us;      /* when a peer last announced a snapshot; 0: never */
    uint32_t failures_n;   /* the number of consecutive failures */
    /* The last snapshot that failed was a copy for a follower or a backup (rule 6). */
    bool was_copy;
    struct zn_snapshot_pause pause; /* no snapshot is attempted during this pause */
    /* During this pause, a snapshot is attempted only on demand (rule 5). */
    struct zn_snapshot_pause retry_pause;
};

struct zn_snapshot_facts {
    uint64_t now_us;
    uint64_t applied_index;
    uint64_t snapshot_index; /* the last entry of the latest snapshot */
    uint64_t snapshot_bytes; /* the expected size of the next snapshot */
    uint64_t wal_bytes;      /* the WAL between snapshot_index and applied_index */
    uint64_t wal_bytes_min;  /* replaces ZN_SNAPSHOT_WAL_BYTES, unless it is 0 */
    uint64_t segments_n;     /* the segments that a snapshot would make obsolete */
    bool is_short_of_room;   /* the disk needs a snapshot (rule 4) */
    /* This replica's position among the `members_n` members, from 0. It staggers the members'
     * snapshots (rule 3). */
    unsigned rank, members_n;
};

/* Returns why a snapshot is due, or ZN_SNAPSHOT_CAUSE_NONE. Call it only while no snapshot is in
 * progress. */
enum zn_snapshot_cause zn_snapshot_policy_due(const struct zn_snapshot_policy *policy,
                                              const struct zn_snapshot_facts *facts);

/* These report the progress of an attempt, which first captures the state, and then succeeds or
 * fails. Pass 0 as `cost_us` if the attempt's duration does not predict the duration of the next
 * snapshot. */
void zn_snapshot_policy_captured(struct zn_snapshot_policy *policy);
void zn_snapshot_policy_succeeded(struct zn_snapshot_policy *policy, uint64_t cost_us);
void zn_snapshot_policy_failed(struct zn_snapshot_policy *policy, bool is_copy, uint64_t cost_us,
                               uint64_t now_us);
/* Forgets failures that nobody is going to retry. Call it only while no snapshot is in progress.
 * `is_all_covered` says that the latest snapshot covers all applied entries. */
void zn_snapshot_policy_tick(struct zn_snapshot_policy *policy, bool is_all_covered,
                             uint64_t now_us);
/* Call when a snapshot from the leader has been installed. It covers all applied entries. */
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
