/* SPDX-License-Identifier: MIT */
/* The names of the checks, and the functions that end a run. docs/internals/simulator.md describes
 * each check. */
#ifndef ZN_SIM_VERDICT_H
#define ZN_SIM_VERDICT_H

#include "sim/sometimes.h"
#include "sim/world.h"

#define SIM_CHECKS(X)                                                                              \
    X(NONE, "none")                                                                                \
    X(CRASH, "crash")               /* an assertion, a signal, a sanitizer, an endless loop */     \
    X(RAFT, "raft")                 /* whitebox/raft_checker.h */                                  \
    X(ONE_LOG, "one-log")           /* only a restore starts a second log of a name */             \
    X(DURABILITY, "durability")     /* whitebox/storage_hooks.c */                                 \
    X(LINEARIZABLE, "linearizable") /* includes that no acknowledged append is lost */             \
    X(AT_MOST_ONCE, "at-most-once") /* no entry, handler or completion runs twice */               \
    /* A call that ends as "never applied" or "never sent" never takes effect. */                  \
    X(NEVER, "never")                                                                              \
    X(INTEGRITY, "integrity")     /* bodies, replies and snapshots arrive unchanged */             \
    X(DELIVERY, "delivery")       /* whitebox/delivery_hooks.c */                                  \
    X(TRANSACTION, "transaction") /* transactions.h */                                             \
    X(WORK, "work")               /* work.h */                                                     \
    X(UPGRADE, "upgrade")         /* rollouts.h */                                                 \
    /* Only the client that owns a session uses it, and that client confirms only appends whose */ \
    /* outcome it knows. */                                                                        \
    X(SESSION, "session")                                                                          \
    /* The time of entries follows a majority of the clocks, and only a reset sets it back. */     \
    X(TIME, "time")                                                                                \
    X(STRANGER, "stranger")                                                                        \
    X(REVOKED_KEY, "revoked-key")                                                                  \
    X(CLUSTER, "cluster") /* the rules of a managed cluster (managed/managed.h) */                 \
    X(FALSE_ALARM, "false-alarm")                                                                  \
    /* A real divergence raises an alarm that survives a restart, and no other replica receives */ \
    /* the diverged state. */                                                                      \
    X(DIVERGENCE, "divergence")                                                                    \
    X(LEADERSHIP, "leadership") /* the rules of on_leadership */                                   \
    /* A replica serves no calls if it has stopped, has too old a version, runs another */         \
    /* program, or has the state of another log. */                                                \
    X(UNFIT, "unfit")                                                                              \
    X(STORING, "storing") /* storing a snapshot from the leader never waits for the program */     \
    /* A new leader that is still replaying its log hands leadership over if another member has */ \
    /* applied everything. */                                                                      \
    X(BACKLOG, "backlog")                                                                          \
    X(GIVES_UP, "gives-up") /* no replica refuses to start, or stops, without a cause */           \
    X(WATCH, "watch")                                                                              \
    /* A flood locks no other caller out, and a call that is shed ends as "full". */               \
    X(OVERLOAD, "overload")                                                                        \
    X(AVAILABILITY, "availability") /* availability.h */                                           \
    X(READINESS, "readiness")       /* the rules of log/host/shards/shard_map.h */                 \
    X(HEALTH, "health")             /* the health report tells whether a log makes progress */     \
    X(DEADLINE, "deadline")                                                                        \
    X(RESOURCES, "resources") /* memory stays bounded, and nothing leaks */                        \
    /* Calls cause a bounded number of entries, messages and turns. */                             \
    X(AMPLIFICATION, "amplification")                                                              \
    X(LIVENESS, "liveness")                                                                        \
    /* REPLICAS_DIFFER and INVARIANT are checks of a user's program. */                            \
    X(REPLICAS_DIFFER, "replicas-differ")                                                          \
    X(INVARIANT, "invariant")                                                                      \
    X(CALLBACK, "callback") /* no callback fails, or breaks its contract */                        \
    X(PROGRESS, "progress") /* the run has reached the minimums of SIM_PROGRESS */                 \
    X(EXCUSE, "excuse")     /* each excuse ends (excuses.h) */                                     \
    X(DETERMINISM, "determinism")                                                                  \
    X(PLAN, "plan") /* a strict run skips no step */

enum sim_check {
#define X(name, text) SIM_CHECK_##name,
    SIM_CHECKS(X)
#undef X
};

/*
 * What every run of the built-in subject must do: name, minimum, text. A check that sees nothing
 * cannot fail, and nobody would notice that. For example, the linker silently stops redirecting a
 * call to whitebox/ when the caller and the function end up in the same file.
 */
#define SIM_PROGRESS(X)                                                                            \
    X(APPENDS, 16, "acknowledged appends")                                                         \
    X(READS, 2, "answered reads and queries")                                                      \
    X(RECEIPTS, 2, "receipts of the mesh")                                                         \
    X(AVAILABLE_CALLS, 16, "calls that had to succeed")                                            \
    X(RAFT_ACTIONS, 2, "actions of Raft")                                                          \
    X(RAFT_PROPOSALS, 16, "proposals to Raft")                                                     \
    X(RAFT_RECORDS, 2, "records of Raft")                                                          \
    X(WAL_BATCHES, 2, "writes to a WAL")                                                           \
    X(MANIFESTS, 1, "updates of a manifest")                                                       \
    X(METADATA, 1, "updates of a log's metadata")                                                  \
    X(SESSION_RESULTS, 16, "results in client sessions")

enum sim_progress {
#define X(name, minimum, text) SIM_PROGRESS_##name,
    SIM_PROGRESS(X)
#undef X
        SIM_PROGRESS_KINDS
};

#define SIM_TEXT_MAX 768

/* The state of a Raft instance after its last step. It is printed if the run fails. */
struct sim_replica_report {
    uint64_t seen_us;
    const char *state; /* a string literal, or NULL if there has been no Raft instance */
    enum zmqnet_role role;
    uint64_t term, snapshot_index, applied_index, commit_index, persisted_index, last_index;
};

/* The result of a run. It is stored in memory that is shared with the runner, so it survives a
 * crash of the run. */
struct sim_outcome {
    enum sim_check failed;
    char text[SIM_TEXT_MAX];
    bool has_verdict; /* false if the program under test has called exit(0) */
    /* The run has exceeded its limit of CPU time. Each attempt to shrink the plan would exceed the
     * limit too. */
    bool is_endless;
    /* The activity that a crash at this moment is blamed on, or "". */
    char activity[SIM_TEXT_MAX / 2];
    uint64_t hash, virtual_us;
    uint32_t skipped_recipes_n;
    struct sim_replica_report replicas[SIM_LOGS_MAX][SIM_REPLICAS_MAX];
    struct sim_sometimes sometimes;
    struct sim_excuse_times excuses;
};

const char *sim_check_name(enum sim_check check);

/* Sets where the result of this run is stored. With `is_strict`, which regression plans use, a
 * skipped step fails the run. */
void sim_verdict_open(struct sim_outcome *outcome, bool is_strict);
/* Ends the run, which passes unless an excuse has never ended. */
[[noreturn]] void sim_verdict_pass(void);
/* Counts one event of this kind towards its minimum in SIM_PROGRESS. */
void sim_verdict_count(enum sim_progress kind);
/* Fails the run unless every count has reached its minimum in SIM_PROGRESS. Call this at the end of
 * a run. */
void sim_verdict_check_progress(void);
/* Sets the activity that a failure names ("while ...") if the process crashes or exits before the
 * next call of this function. */
void sim_verdict_blame(const char *activity);
/* Returns the report on this replica that is printed if the run fails. */
struct sim_replica_report *sim_verdict_replica(const struct sim_host_log *at);
/* Records that the step was skipped, because it does not apply to the current cluster. */
void sim_verdict_skip(const struct sim_step *step);

/* Ends the run with a failure of `check`. `host` is the host that the failure concerns, or NULL. */
[[noreturn]] void sim_fail(enum sim_check check, const struct sim_host *host, const char *format,
                           ...) __attribute__((format(printf, 3, 4)));
#define SIM_FAIL(name, host, ...) sim_fail(SIM_CHECK_##name, host, __VA_ARGS__)

struct sim_wait {
    const struct sim_host *host; /* the host that is waited for, or NULL */
    uint64_t since_us;
};

/* Call this in a loop that waits for a condition. It sleeps briefly. It fails the check of liveness
 * if both the last fault and the start of the wait are too long ago. `format` describes what has
 * not happened yet. */
void sim_keep_waiting(const struct sim_wait *wait, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Returns whether sim_keep_waiting() would fail now. */
bool sim_is_overdue(const struct sim_wait *wait);
static inline struct sim_wait sim_wait_for(const struct sim_host *host)
{
    return (struct sim_wait){.host = host, .since_us = sim_now_us()};
}

#endif
