/* SPDX-License-Identifier: MIT */
/*
 * Takes a snapshot while entries are applied (Raft dissertation, 5.1.1).
 *
 * Only capturing the state runs in order with `apply`: fork(), or the program's `save_begin` or
 * `sync`. Then the child, or a thread, writes the state as it was at that entry.
 */
#ifndef ZN_GROUP_SNAPSHOT_TAKE_H
#define ZN_GROUP_SNAPSHOT_TAKE_H

#include "base/buffer.h"
#include "cluster/snapshot_policy.h"
#include "os/process.h"
#include "os/worker.h"
#include "store/store.h"

struct zmqnet_raft;

/* The states follow each other in this order, then IDLE again. Each says who owns the struct. */
enum zn_snapshot_take_state {
    ZN_TAKE_IDLE,
    ZN_TAKE_CREATING,   /* the store creates the file */
    ZN_TAKE_COPYING,    /* of a leaderless backup: the loop copies the unapplied entries */
    ZN_TAKE_DUE,        /* the applier captures the state, once it has applied snapshot.index */
    ZN_TAKE_WRITING,    /* the child or `worker` */
    ZN_TAKE_PUBLISHING, /* the store gives the file its final name */
};

struct zn_snapshot_take {
    enum zn_snapshot_take_state state;
    uint64_t started_us; /* when it was requested; then when the state was captured */
    uint64_t next_check_us, next_announcement_us;
    struct zn_job job;
    struct zn_worker worker;

    /* What is wanted; snapshots.h has the terms. */
    struct zn_raft_snapshot snapshot;
    bool is_full;
    bool is_leaderless_backup;
    enum zn_snapshot_cause cause; /* NONE: not requested by the policy */

    /* What was captured. */
    struct zn_process *child; /* NULL: none writes */
    bool is_held;             /* by `save_begin` or `sync`, for the thread */
    struct zn_raft_command *configuration;
    struct zn_version_at saved; /* of the program's state */
    uint64_t time_us;           /* of the log */
    char *sessions;             /* a copy, for the thread */
    size_t sessions_bytes;
    struct zn_snapshot_results results;
    uint8_t *checksum_words;  /* the memory of results.checksums */
    struct zn_bytes log_tail; /* of a leaderless backup: WAL records */
    uint64_t copied_index;    /* the last entry copied to `log_tail`, while COPYING */

    struct zn_snapshot_writer writer;
    int error;         /* of the writer: 0, or an errno */
    int signal;        /* that has killed the child; or 0 */
    bool was_too_slow; /* a slow `save` has been reported */

    /* Of the last try that has ended; all zero if it has succeeded. */
    struct zn_snapshot_failure {
        bool is_reported;
        int error, signal;
    } failure;
};

/* Takes a snapshot once this index is applied. One that is under way will do: the caller asks
 * again if that is too old. None begins while the replayer is at work. */
void zn_snapshot_take_request(struct zmqnet_raft *group, uint64_t index);
/* Like zn_snapshot_take_request(), but does nothing unless the snapshot can begin at once. */
void zn_snapshot_take_for_repair(struct zmqnet_raft *group, uint64_t index);
/* Whether the snapshot at this index, or ZN_LEADERLESS_BACKUP_INDEX, can be sent. If not, one that
 * can is taken: ask again. */
bool zn_snapshot_take_ensure_full(struct zmqnet_raft *group, uint64_t index);

/* For the applier: whether the state should be captured now. */
bool zn_snapshot_take_is_due(const struct zmqnet_raft *group);
/* The three steps of capturing: in the loop before the applier's run, in the run, and in the loop
 * after the run. */
void zn_snapshot_take_prepare(struct zmqnet_raft *group);
void zn_snapshot_take_capture(struct zmqnet_raft *group);
void zn_snapshot_take_captured(struct zmqnet_raft *group);

/* For ZN_STORE_SNAPSHOT_CREATED and ZN_STORE_SNAPSHOT_PUBLISHED. */
void zn_snapshot_take_created(struct zmqnet_raft *group, const struct zn_store_completion *created);
void zn_snapshot_take_published(struct zmqnet_raft *group,
                                const struct zn_store_completion *published);

/* In each turn: continues COPYING, and publishes the snapshot once it is written. */
void zn_snapshot_take_poll(struct zmqnet_raft *group);
/* Begins a snapshot if the policy says so, and announces one that is under way. */
void zn_snapshot_take_tick(struct zmqnet_raft *group);
/* After zn_applier_close(), and before zn_store_drain(). */
void zn_snapshot_take_close(struct zmqnet_raft *group);

/* Whether the last try has failed, and it is too early for another. */
bool zn_snapshot_take_is_paused(const struct zmqnet_raft *group);

/* How long the snapshot that is being written has taken, if that is too long; else 0. */
static inline uint64_t zn_snapshot_take_slow_us(const struct zn_snapshot_take *take,
                                                uint64_t now_us)
{
    bool is_slow =
        take->state == ZN_TAKE_WRITING && now_us >= take->started_us + ZN_SNAPSHOT_SLOW_US;
    return is_slow ? now_us - take->started_us : 0;
}

static inline bool zn_snapshot_take_has_captured(const struct zn_snapshot_take *take)
{
    return take->state == ZN_TAKE_WRITING || take->state == ZN_TAKE_PUBLISHING;
}

#endif
