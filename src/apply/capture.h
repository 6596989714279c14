/* SPDX-License-Identifier: MIT */
/*
 * Saves the state as it was at one entry, while later entries are applied (Raft dissertation,
 * 5.1.1).
 *
 * Only capturing the state runs in order with `apply`: fork(), the program's `save_begin` or
 * `sync`, or a clone of the record store. Then the child, or a thread, writes the file. The owner
 * decides when that happens, creates the file and publishes it (group/snapshot_take.h).
 */
#ifndef ZN_APPLY_CAPTURE_H
#define ZN_APPLY_CAPTURE_H

#include <stdatomic.h>

#include "apply/state_machine.h"
#include "os/process.h"
#include "os/worker.h"

/* From the start of the applier's run until the writer has ended, the fields belong to
 * the thread that is at work, unless they are atomic. */
struct zn_capture {
    struct zn_state_machine *machine;
    struct zn_worker worker; /* runs `save` for programs that have `save_begin` */
    struct zn_job job;
    atomic_bool is_cancelled; /* any further write of that thread fails */

    /* The owner sets these before the capture. */
    struct zn_snapshot_writer writer; /* an open file, which the capture closes */
    bool is_full;                     /* even a state on disk is saved */
    struct zn_version_at saved;       /* of the program's state */
    struct zn_snapshot_results results;
    uint8_t *checksum_words; /* the memory of results.checksums */
    /* A leaderless backup also has the entries that are not applied, as WAL records. For such a
     * backup the owner sets `snapshot` and `configuration` too. */
    bool is_leaderless_backup;
    struct zn_bytes log_tail;

    /* What was captured. */
    struct zn_raft_snapshot snapshot;
    struct zn_raft_command *configuration;
    struct zn_process *child; /* NULL: none writes */
    bool is_held;             /* by `save_begin`, by `sync` or in `records`, for the thread */
    struct zn_records_image records; /* of a transactional log; the thread frees it */
    uint64_t time_us;                /* of the log */
    char *sessions;                  /* a copy, for the thread */
    size_t sessions_bytes;

    /* The outcome. */
    int error;       /* of the writer: 0, or an errno */
    int signal;      /* that has killed the child; or 0 */
    bool is_corrupt; /* a record no longer matches its hash, so nothing was saved */
};

/* Appends one entry to the tail of a leaderless backup. Returns 0 or ZMQNET_ENOMEM. */
int zn_capture_add_to_tail(struct zn_bytes *tail, uint64_t index,
                           const struct zn_raft_entry *entry);

/* In a run of the applier, in its thread: captures the state. */
void zn_capture_state(struct zn_capture *capture);
/* In the loop, after that run: lets the writing begin. Returns false if capturing has failed. */
bool zn_capture_begin_writing(struct zn_capture *capture);
/* In the loop: whether the child has ended since the last call. For the thread, the owner takes
 * the job from `worker`. */
bool zn_capture_reap_child(struct zn_capture *capture);
/* Frees the copies that the writer has needed. */
void zn_capture_release(struct zn_capture *capture);

#endif
