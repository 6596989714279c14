/* SPDX-License-Identifier: MIT */
/* The checks by name, and how a run ends. */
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
    X(LINEARIZABLE, "linearizable") /* which includes that nothing acknowledged is lost */         \
    X(AT_MOST_ONCE, "at-most-once") /* entries, handlers and completions */                        \
    X(NEVER, "never")               /* "never applied" and "never sent" are true */                \
    X(INTEGRITY, "integrity")       /* bodies, replies and snapshots arrive as they were */        \
    X(DELIVERY, "delivery")         /* whitebox/delivery_hooks.c */                                \
    X(TRANSACTION, "transaction")   /* transactions.h */                                           \
    X(SESSION, "session")           /* only its client speaks for one, and truly */                \
    X(TIME, "time")                 /* of entries: monotonic, and that of a majority */            \
    X(REVOKED_KEY, "revoked-key")                                                                  \
    X(FALSE_ALARM, "false-alarm")                                                                  \
    X(DIVERGENCE, "divergence") /* a true alarm lasts, and a diverged state goes nowhere */        \
    X(LEADERSHIP, "leadership") /* the rules of on_leadership */                                   \
    X(UNFIT, "unfit")     /* a stopped, outdated or other program, or a foreign state, is used */  \
    X(STORING, "storing") /* it never waits for the program */                                     \
    X(BACKLOG, "backlog") /* a leader does not replay beside a member that can serve */            \
    X(GIVES_UP, "gives-up") /* a replica does not start, or stops, without a cause */              \
    X(WATCH, "watch")                                                                              \
    X(OVERLOAD, "overload") /* a flood keeps nobody out, and what is shed ends as "full" */        \
    X(AVAILABILITY, "availability") /* availability.h */                                           \
    X(READINESS, "readiness")       /* the rules of log/host/shards/shard_map.h */                 \
    X(DEADLINE, "deadline")                                                                        \
    X(RESOURCES, "resources")         /* bounds of memory; leaks */                                \
    X(AMPLIFICATION, "amplification") /* of entries, messages and turns */                         \
    X(LIVENESS, "liveness")                                                                        \
    X(REPLICAS_DIFFER, "replicas-differ") /* this and the next one: of a user's program */         \
    X(INVARIANT, "invariant")                                                                      \
    X(CALLBACK, "callback") /* one fails, or breaks its contract */                                \
    X(PROGRESS, "progress") /* the run has tested too little */                                    \
    X(DETERMINISM, "determinism")                                                                  \
    X(PLAN, "plan") /* in a strict run: a step was skipped */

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

/* A Raft instance after its last step. */
struct sim_replica_report {
    uint64_t seen_us;
    const char *state; /* a literal; NULL: there has been none */
    enum zmqnet_role role;
    uint64_t term, snapshot_index, applied_index, commit_index, persisted_index, last_index;
};

/* In memory that the runner shares, so it outlives a crash. */
struct sim_outcome {
    enum sim_check failed;
    char text[SIM_TEXT_MAX];
    bool has_verdict; /* not if the program under test has called exit(0) */
    bool is_endless;  /* it has used up its CPU time, as each try to shrink it would */
    char activity[SIM_TEXT_MAX / 2]; /* what a crash at this moment is blamed on; or "" */
    uint64_t hash, virtual_us;
    uint32_t skipped_recipes_n;
    struct sim_replica_report replicas[SIM_LOGS_MAX][SIM_REPLICAS_MAX];
    struct sim_sometimes sometimes;
};

const char *sim_check_name(enum sim_check check);

/* `is_strict`, for regression plans: no step may be skipped. */
void sim_verdict_open(struct sim_outcome *outcome, bool is_strict);
_Noreturn void sim_verdict_pass(void);
/* Counts one event that a check has seen. */
void sim_verdict_count(enum sim_progress kind);
/* At the end of a run: fails unless every count has reached its minimum. */
void sim_verdict_check_progress(void);
/* Until the next call, a crash or an exit happens "while ...". */
void sim_verdict_blame(const char *activity);
/* What a failure will say of this replica. */
struct sim_replica_report *sim_verdict_replica(const struct sim_host_log *at);
/* The step does not apply to the cluster as it is. */
void sim_verdict_skip(const struct sim_step *step);

/* Ends the run. `host` is where, or whom it is about; it may be NULL. */
_Noreturn void sim_fail(enum sim_check check, const struct sim_host *host, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
#define SIM_FAIL(name, host, ...) sim_fail(SIM_CHECK_##name, host, __VA_ARGS__)

struct sim_wait {
    const struct sim_host *host; /* for whom; may be NULL */
    uint64_t since_us;
};

/* For a loop that waits for something: sleeps a little, and fails the check of liveness if neither
 * a fault nor the beginning of the wait is recent. `format` says what is missing. */
void sim_keep_waiting(const struct sim_wait *wait, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static inline struct sim_wait sim_wait_for(const struct sim_host *host)
{
    return (struct sim_wait){.host = host, .since_us = sim_now_us()};
}

#endif
