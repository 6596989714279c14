/* SPDX-License-Identifier: MIT */
/*
 * The applier runs the program's callbacks. Except for `save` (capture.h), the callbacks never
 * overlap, and have exclusive access to the state. The applier takes committed entries, and
 * produces a checksum of each entry's result, with which replicas detect divergence. It does not
 * know its owner. The owner only says what the next run may do, and is told what each run has done
 * (struct zn_applier_options).
 *
 * The loop gathers all work that is due into one run. The loop either executes the run itself
 * (apply_in_loop), or hands it to the applier's thread. Taking and loading a snapshot may block, so
 * those runs always go to the thread. Work that becomes due during a run waits for the next run. A
 * run in the thread therefore ends after the callback that uses up its time slice, and leaves the
 * remaining work to the next run.
 *
 * A run of many quick entries is batched: it does not read the clock between callbacks, and the
 * commands that the callbacks append are gathered (log/calls/proposals.h). The loop watches the
 * time instead. If a batched run exceeds its time slice, the loop ends the batch, and the run
 * continues like any other run.
 *
 * At the leader of a transactional log, a run may execute a round of transactions (round.h) where
 * it would otherwise apply entries.
 *
 * If the log has a runner (log/actor/runner.h), the thread hands the rest of a run to the runner
 * before it first calls `execute`, `query` or `apply`. The time slice then starts again.
 *
 * While a callback hangs, the loop fails the overdue calls of the kind ZN_COMPLETION_DIRECT
 * (log/calls/calls.h).
 *
 * The owner publishes the term in which this replica leads. Between any two callbacks, the applier
 * compares that term with the term that it last passed to the program's on_leadership():
 *
 *   - A term is passed once its first entry is applied. The state then contains everything that
 *     earlier leaders have committed (Raft dissertation, 6.4).
 *   - 0 is passed as soon as that term is no longer the published term, or `apply` has stopped.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   applier.c        schedules the program's callbacks
 *   round.c          executes transactions, and encodes their effects
 *   forker.c         gathers the states that share a fork()
 *   capture.c        saves the state beside `apply`
 *   child.c          a child process that saves several states
 *   state_machine.c  applies an entry once; loads a snapshot
 *   advice.c         the parts of messages that depend on the kind of log
 */
#ifndef ZN_LOG_APPLY_APPLIER_H
#define ZN_LOG_APPLY_APPLIER_H

#include <stdatomic.h>

#include "log/actor/events.h"
#include "log/actor/runner.h"
#include "log/apply/capture.h"
#include "log/apply/forker.h"
#include "log/apply/round.h"
#include "log/apply/state_machine.h"
#include "log/calls/calls.h"
#include "log/calls/limits.h"
#include "os/worker.h"

struct zn_committed_entry {
    uint64_t term;
    struct zn_raft_command *command; /* a reference, or NULL if the entry is a no-op */
    uint64_t time_us;
    /* The append that waits for the entry at this replica; or NULL. The thread that swaps the
     * pointer out completes it. */
    _Atomic(struct zn_proposal *) proposal;
    /* The deadline of `proposal` if its kind is ZN_COMPLETION_DIRECT, and otherwise UINT64_MAX. */
    uint64_t deadline_us;
    /* `proposal` has the kind ZN_COMPLETION_DIRECT, and needs a serving replica. The loop then
     * fails it early if a callback is stuck. */
    bool needs_serving;
    bool is_answered;  /* the run has given the caller a definite outcome */
    uint64_t checksum; /* the checksum of the entry's result */
};

enum zn_run_kind {
    ZN_RUN_CALLBACKS, /* an event, ended appends, reads, entries and watches, in this order */
    ZN_RUN_TAKE_SNAPSHOT,
    ZN_RUN_LOAD_SNAPSHOT,
    ZN_RUN_APPLY_TAIL, /* applies the tail of the loaded snapshot (struct zn_log_tail) */
    ZN_RUN_LAST_SYNC,
};

/* What the owner wants of the next run. All zero is a run that leaves the state alone. */
struct zn_run_plan {
    enum zn_run_kind kind;
    bool is_state_whole; /* no snapshot is partly loaded, so callbacks may read the state */

    /* For ZN_RUN_CALLBACKS. */
    bool may_apply;  /* the run may apply the queued entries, and run the watches */
    bool may_answer; /* the run may answer the appends that wait for those entries */
    bool is_quick;   /* recent entries were applied fast enough for a batch */
    bool is_forced;  /* the run is due even if it has nothing to do */
    /* A round of transactions that the run executes instead of applying entries and running
     * watches, or NULL. */
    struct zn_round *round;

    /* For ZN_RUN_LOAD_SNAPSHOT, which follows zn_state_machine_read_snapshot(). */
    struct zn_raft_snapshot snapshot;
    bool must_replace; /* load even if the state on disk is up to date */
    /* 0, or the error from opening the snapshot. After an error, the run loads nothing and only
     * reports the error. */
    int open_rc;
};

struct zn_applier_run {
    struct zn_run_plan plan;
    bool is_in_thread;
    bool is_in_runner;
    uint64_t slice_end_us;
    /* No read has succeeded in this run yet, so the next callback runs even if time is up. */
    bool must_progress;
    /* The last run had no time left for entries, so this run skips the reads. A round counts as
     * entries. */
    bool are_entries_first;
    bool were_watches_skipped; /* the last run had no time left for watches */

    /* What ZN_RUN_CALLBACKS has to do. */
    struct zn_raft_event event;
    struct zn_proposal *ended; /* proposals that ended without an entry applied here */
    struct zn_read *reads;
    uint32_t entries_n; /* the number of entries to apply: all that are queued, or none */
    struct zn_watch *watches;

    /* The outcome. */
    uint32_t applied_n;    /* fewer than entries_n if rc is not 0, or time is up */
    uint32_t executed_n;   /* the number of the round's requests that were executed */
    uint64_t apply_us;     /* how long the entries, or the requests, took */
    uint64_t waited_us;    /* how long the run waited for the runner */
    int rc;                /* the result of the state machine's function, or of `sync` */
    struct zn_fault fault; /* why loading has failed */
};

struct zn_applier_options {
    struct zn_calls *calls;   /* these calls must have the same actor as the applier */
    struct zn_events *events; /* events for the program; NULL if another applier delivers them */
    struct zn_pool *pool;     /* provides the applier's threads; if NULL, it has its own */
    /* May be NULL. The hook may change until the first run. */
    const struct zn_runner_hook *runner;
    /* Both callbacks run in the loop. After zn_applier_end(), they may run in the applier's thread
     * instead. `plan` fills in a zeroed plan for the next run. `ended` is called after a run, and
     * finds the applied entries at the front of the queue. Both are NULL for an owner without a
     * state, whose applier only delivers events. */
    void (*plan)(void *arg, struct zn_run_plan *plan);
    void (*ended)(void *arg, const struct zn_applier_run *run);
    void *arg;
};

/* While `is_running` is set, the run, its entries and the state machine belong to the applier's
 * thread, or to the runner for which that thread waits. */
struct zn_applier {
    struct zn_applier_options options;
    struct zn_actor *actor;
    struct zn_state_machine machine; /* the owner opens and closes it, if it has a state */
    struct zn_capture capture;

    struct zn_worker worker;
    struct zn_job job;
    struct zn_job last_job;
    bool is_running;
    struct zn_applier_run run;
    /* When the loop will end the run's batch, or 0 if the run is not batched. Only the loop writes
     * this field. */
    atomic_ullong batch_end_us;
    uint64_t next_deadline_us; /* the earliest deadline among the entries of the current run */
    /* The name and start time of the callback that runs in the thread. That thread writes them; in
     * a batched run the loop does, too. */
    _Atomic(const char *) callback;
    atomic_ullong callback_us; /* 0: no callback is running */
    /* During `execute`: the time until which the transaction's caller waits. It is 0 for other
     * callbacks. */
    atomic_ullong patience_us;

    /* Committed entries. The owner adds no more until all of these are applied. */
    struct zn_committed_entry *queue;
    uint64_t first_index;
    uint32_t queued_n, queued_max;

    /* The term in which this replica leads, as set by the owner. It is 0 if this replica does not
     * lead, or should not. */
    atomic_ullong leader_term;
    /* The term that was last passed to on_leadership(). This field belongs to the run. */
    uint64_t told_term;
};

/* `applier` must be zeroed. Starts no thread, and cannot fail. */
void zn_applier_open(struct zn_applier *applier, struct zn_actor *actor,
                     const struct zn_applier_options *options);

/* ---- entries ---- */

/* Queues the entries of a ZN_RAFT_ACT_APPLY. The queue must be empty. Returns false if memory is
 * short. */
bool zn_applier_enqueue(struct zn_applier *applier, uint64_t first_index,
                        const struct zn_raft_entry *entries, uint32_t entries_n);
/* Drops the queued entries. No run may be under way. */
void zn_applier_clear_queue(struct zn_applier *applier);
/* Frees the queue's memory if the queue is empty. */
void zn_applier_shrink(struct zn_applier *applier);

/* ---- turns ---- */

/* At the start of a turn: ends a run that the thread has done, or a batch whose time is up. */
void zn_applier_poll(struct zn_applier *applier);
/* Fails the overdue calls, and starts a run if one is due. Returns true if the run was done in the
 * loop: then its callbacks may have made new calls. */
bool zn_applier_turn(struct zn_applier *applier);
/* Returns the time at which the applier next needs a turn for a batch, a read or a direct call, or
 * UINT64_MAX. */
uint64_t zn_applier_next_us(const struct zn_applier *applier);

/* Returns how long the current callback has been running, if that is ZN_CALLBACK_STUCK_US or
 * longer, so that queries should no longer wait for it. Otherwise returns 0. */
static inline uint64_t zn_applier_busy_us(const struct zn_applier *applier)
{
    uint64_t since_us = atomic_load(&applier->callback_us);
    uint64_t now_us = applier->actor->now_us;
    return since_us != 0 && now_us >= since_us + ZN_CALLBACK_STUCK_US ? now_us - since_us : 0;
}

/* Returns how long the current callback has been running, if that is so long that the replica is
 * impaired. Otherwise returns 0. A slow transaction does not count as stuck while its caller still
 * waits, because each new leader would then start the transaction again, and no leader would commit
 * it. */
static inline uint64_t zn_applier_stuck_us(const struct zn_applier *applier)
{
    if (applier->actor->now_us < atomic_load(&applier->patience_us))
        return 0;
    return zn_applier_busy_us(applier);
}

/* Implements zmqnet_raft_txn(). Any thread may call it. */
zmqnet_txn *zn_applier_txn(struct zn_applier *applier);

/* Returns whether on_leadership() must be called. The loop may ask only while no run is under
 * way. */
bool zn_applier_is_leadership_due(const struct zn_applier *applier);
/* Returns whether all calls and callbacks have ended, and no event waits. */
bool zn_applier_is_idle(const struct zn_applier *applier);

/* ---- the end, in this order, after zn_calls_stop() ---- */

/* When the loop ends: fails the direct calls at once. The other calls are completed by the thread
 * that normally runs the callbacks. */
void zn_applier_end(struct zn_applier *applier);
/* With apply_in_loop, a snapshot may have delayed the last callbacks. This function waits for the
 * snapshot's run, and then runs those callbacks. Call it in the loop's thread. */
void zn_applier_drain(struct zn_applier *applier);
/* Waits for the applier's thread. Call it after the loop has ended, or while the applier is
 * idle. */
void zn_applier_join(struct zn_applier *applier);
/* Waits for the thread that runs `save`, unless the owner already has, and frees the applier's
 * remaining resources. */
void zn_applier_close(struct zn_applier *applier);

#endif
