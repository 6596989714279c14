/* SPDX-License-Identifier: MIT */
/*
 * The applier runs the program's callbacks. They never overlap, and have the state to themselves.
 *
 * The loop gathers all that is due into one run. It does the run itself (apply_in_loop), or gives
 * it to the applier's thread. Taking and loading a snapshot may always block, and so always go to
 * the thread. What becomes due meanwhile waits for the next run. So a run in the thread ends after
 * the callback with which it has used up its time slice, and leaves the rest to the next one.
 *
 * A run of many quick entries is batched: it reads no clock between its callbacks, and what they
 * append is gathered (proposals.h). The loop keeps the time instead. If such a run outlasts its
 * slice after all, the loop ends the batch, and the run goes on like any other.
 *
 * Storing never waits for the applier. A leader's snapshot counts once it is durable, and is loaded
 * before the next entry; a later one takes its place if it comes first.
 *
 * The store opens a snapshot before it is loaded, so that only `load` itself can hold the
 * thread at a slow disk. Meanwhile runs complete the calls that fail, and leave the state alone.
 *
 * While a callback hangs, the loop fails the overdue calls whose completion is direct (requests.h).
 */
#ifndef ZN_APPLY_APPLIER_H
#define ZN_APPLY_APPLIER_H

#include <stdatomic.h>

#include "base/limits.h"
#include "os/worker.h"
#include "raft/raft.h"
#include "runtime/events.h"
#include "store/store.h"

struct zmqnet_raft;

struct zn_committed_entry {
    uint64_t term;
    struct zn_raft_command *command; /* a reference; NULL: a no-op */
    uint64_t time_us;
    /* The append that waits for the entry at this replica; or NULL. The thread that swaps the
     * pointer out completes it. */
    _Atomic(struct zn_proposal *) proposal;
    uint64_t deadline_us; /* the proposal's, if its completion is direct; else UINT64_MAX */
    bool needs_serving;   /* copied from a direct proposal */
    bool is_answered;     /* the run has given the caller a definite outcome */
    uint64_t checksum;    /* of the entry's result */
};

struct zn_applier_run {
    enum zn_applier_run_kind {
        ZN_RUN_CALLBACKS, /* the next five fields, in their order */
        ZN_RUN_TAKE_SNAPSHOT,
        ZN_RUN_LOAD_SNAPSHOT,
        ZN_RUN_APPLY_TAIL, /* of the loaded snapshot (struct zn_log_tail) */
        ZN_RUN_LAST_SYNC,
    } kind;
    struct zn_raft_event event;
    struct zn_proposal *ended; /* proposals that ended without an entry applied here */
    struct zn_read *reads;
    uint32_t entries_n; /* to apply: all that are queued, or none */
    struct zn_watch *watches;
    struct zn_raft_snapshot snapshot; /* to load */
    bool must_replace;                /* load even if the state on disk is up to date */
    uint32_t applied_n;               /* fewer than entries_n if rc is not 0, or time is up */
    uint64_t slice_end_us;
    bool is_in_thread;
    bool is_state_whole;       /* if not, the callbacks of this run must leave the state alone */
    bool are_entries_first;    /* the last run has used up its time on reads */
    bool were_watches_skipped; /* the last run had no time left for watches */
    uint64_t apply_us;         /* how long the entries took */
    int rc;
};

/* While `is_running`, the run, its entries and the state machine belong to the thread. */
struct zn_applier {
    struct zn_worker worker;
    struct zn_job job;
    struct zn_job last_job;
    bool is_running;
    /* When the loop ends the run's batch; 0: there is none. Only the loop writes it. */
    atomic_ullong batch_end_us;
    struct zn_applier_run run;
    enum zn_load_state {
        ZN_LOAD_IDLE,
        ZN_LOAD_OPENING, /* the store opens run.snapshot, and owns the state machine meanwhile */
        ZN_LOAD_OPENED,  /* successfully or not; ZN_RUN_LOAD_SNAPSHOT is due */
    } load_state;
    int open_rc;           /* OPENED: the result */
    struct zn_fault fault; /* why opening or loading has failed */
    /* The final `sync` of a state on disk, at a clean stop. A failure resets it to NONE. */
    enum { ZN_LAST_SYNC_NONE, ZN_LAST_SYNC_DUE, ZN_LAST_SYNC_DONE } last_sync;
    /* Committed entries. Raft delivers no more until these are applied. */
    struct zn_committed_entry *queue;
    uint64_t first_index;
    uint32_t queued_n, queued_max;
    /* The entry, or the last one of the snapshot, that the program cannot apply; 0: there is none.
     * Nothing is applied or loaded any more. */
    uint64_t stopped_index;
    uint64_t next_deadline_us; /* of the running run's entries */
};

/* Queues the entries of a ZN_RAFT_ACT_APPLY. Returns false if memory is short. */
bool zn_applier_enqueue(struct zn_applier *applier, uint64_t first_index,
                        const struct zn_raft_entry *entries, uint32_t entries_n);
/* Frees the queue's memory if the queue is empty. */
void zn_applier_shrink(struct zn_applier *applier);
/* For ZN_STORE_SNAPSHOT_OPENED. */
void zn_applier_snapshot_opened(struct zmqnet_raft *group,
                                const struct zn_store_completion *opened);
/* At the start of a turn: ends a run that the thread has done, or a batch whose time is up. */
void zn_applier_poll(struct zmqnet_raft *group);
/* Starts a run if one is due. Returns true if it was done in the loop: then Raft may have new
 * actions. */
bool zn_applier_turn(struct zmqnet_raft *group);
/* While a run is under way: when its batch ends, or a direct call of it is overdue. */
uint64_t zn_applier_next_us(const struct zn_applier *applier);
/* When the loop ends: fails the direct calls at once. The other calls are completed by the thread
 * that normally runs the callbacks. */
void zn_applier_end(struct zmqnet_raft *group);
/* After zn_applier_end(), in the loop's thread. With apply_in_loop, a snapshot may have held up the
 * last callbacks: waits for its run, and then runs them. */
void zn_applier_drain(struct zmqnet_raft *group);
/* After the end of the loop. Waits for the thread. */
void zn_applier_close(struct zmqnet_raft *group);

#endif
