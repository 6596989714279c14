/* SPDX-License-Identifier: MIT */
/*
 * Saves the state as it was at one entry, while later entries are applied (Raft dissertation,
 * 5.1.1).
 *
 * Only capturing the state runs in order with `apply`: fork(), the program's `save_begin` or
 * `sync`, or a clone of the record store. Then the child, or a thread, writes the file. The owner
 * decides when that happens, creates the file and publishes it (log/group/snapshot_take.h).
 */
#ifndef ZN_LOG_APPLY_CAPTURE_H
#define ZN_LOG_APPLY_CAPTURE_H

#include <stdatomic.h>

#include "log/apply/child.h"
#include "log/apply/state_machine.h"
#include "os/worker.h"

/* From the start of the applier's run until the writer has ended, the non-atomic fields belong to
 * the thread that is working on the snapshot. */
struct zn_capture {
    struct zn_state_machine *machine;
    struct zn_worker worker; /* runs `save` for programs that have `save_begin` */
    struct zn_job job;
    atomic_bool is_cancelled; /* makes every further write by the thread of `worker` fail */
    /* The owner sets this if zn_capture_forks() is true. It then plans a snapshot only while the
     * forker is open. */
    struct zn_forker *forker;
    bool has_forked; /* the forker has captured the state, and the run can end */

    /* The owner sets these before the capture. */
    struct zn_snapshot_writer writer; /* an open file, which the capture closes */
    bool is_full;                     /* save the program's state even if it is kept on disk */
    struct zn_version_at saved;       /* the version of the program's state */
    struct zn_snapshot_results results;
    uint8_t *checksum_words; /* the memory of results.checksums */
    /* A leaderless backup also has the entries that are not applied, as WAL records. For such a
     * backup the owner sets `snapshot` and `configuration` too. */
    bool is_leaderless_backup;
    struct zn_bytes log_tail;

    /* What was captured. */
    struct zn_raft_snapshot snapshot;
    struct zn_raft_command *configuration;
    struct zn_child *child; /* the child process that writes the file, or NULL */
    uint32_t task;          /* the number of this capture's task in `child` */
    /* The state is held for the writing thread, by `save_begin`, by `sync` or in `records`. */
    bool is_held;
    /* A clone of a transactional log's record store. The writing thread frees it. */
    struct zn_records_image records;
    uint64_t time_us; /* the time of the log */
    char *sessions;   /* a copy of the client sessions, for the writing thread */
    size_t sessions_bytes;

    /* The outcome. */
    int error;       /* the writer's result: 0, or an errno */
    int signal;      /* the signal that killed the child, or 0 */
    bool is_corrupt; /* a record no longer matches its hash, so nothing was saved */
};

/* Appends one entry to the tail of a leaderless backup. Returns 0 or ZMQNET_ENOMEM. */
int zn_capture_add_to_tail(struct zn_bytes *tail, uint64_t index,
                           const struct zn_raft_entry *entry);

/* Returns whether a state of this program is captured by fork(). */
static inline bool zn_capture_forks(const struct zmqnet_raft_options *program)
{
    return !program->save_begin && !program->execute;
}

/* In a run of the applier, in its thread: captures a state that needs no fork(). */
void zn_capture_state(struct zn_capture *capture);
/* Captures at most ZN_FORK_SHARDS_MAX states with one fork(). No callback of these states may be
 * running. The captures whose `child` is set afterwards are the child's tasks, in the same order.
 * Returns a reference to the child, or NULL if all captures have failed. */
struct zn_child *zn_capture_by_fork(struct zn_capture *const *captures, uint32_t n);
/* Starts writing the captured state. Call it in the loop, after the run that captured the state.
 * Returns false if capturing has failed. */
bool zn_capture_begin_writing(struct zn_capture *capture);
/* Returns the state of the capture's task in its child. Call it in the loop, while the capture has
 * a child. If the state is ZN_TASK_DONE or ZN_TASK_WITHDRAWN, the capture releases the child. If a
 * thread writes the file, the owner takes the finished job from `worker` instead. */
enum zn_child_task_state zn_capture_poll_child(struct zn_capture *capture);
/* Stops the child from writing, if there is one. May wait for the child to die. */
void zn_capture_cancel_child(struct zn_capture *capture);
/* Frees the copies that the writer has needed. */
void zn_capture_release(struct zn_capture *capture);

#endif
