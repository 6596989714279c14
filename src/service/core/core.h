/* SPDX-License-Identifier: MIT */
/*
 * The service core: timers, tasks, idempotency keys, upgrades, and the requests of the tools.
 * Services in C, Python and Node.js all use it, and the simulator runs it. It treats the bodies of
 * calls as opaque bytes. This layer is pure. docs/internals/service-core.md explains the design.
 *
 * A core stands between a transactional log and the program. It passes each call on to the
 * program's `execute` or `query`, except for the steps of a scheduler and the requests of the
 * tools. Meanwhile the program reaches the core through the call's transaction.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   sandbox.c    runs a core and a scheduler on records in memory, for the tests of a service
 *   rollout.c    decides how a release takes effect at this replica
 *   migration.c  runs the migrations on a clone of the records
 *   scheduler.c  decides when the leader appends steps, and tracks the attempts in its process
 *   core.c       runs calls and timers; what the program calls during a transaction
 *   requests.c   the requests of the tools
 *   deploy.c     the steps of a rollout
 *   manifest.c   the stored version, announcements, indexes and attempts
 *   census.c     counts the stored work
 *   steps.c      the appends of a scheduler: their encoding, and what they do
 *   work.c       the rules: retries, lost attempts, schedules, and a clock that has gone back
 *   cron.c       the times of a cron expression, which the packages ask for
 *   keys.c       idempotency keys: their outcomes, lifetimes and share of the store
 *   holds.c      which tasks keep an idempotency key from expiring
 *   release.c    the functions that the program has declared
 *   item.c       the records and the queues of timers and tasks
 *   store.c      the core's keys in the record store
 *   slice.c      encodings
 */
#ifndef ZN_SERVICE_CORE_CORE_H
#define ZN_SERVICE_CORE_CORE_H

#include "service/core/deploy.h"
#include "service/core/keys.h"
#include "service/core/running.h"

/* The call that the program is running. */
struct zn_core_call {
    enum zmqnet_authority authority;
    struct zn_work work;
    uint64_t savepoint;           /* from before the program's first write */
    struct zn_function *function; /* under which the call is counted, or NULL */

    bool has_entered; /* the program has called zmqnet_txn_enter() */
    int refusal;      /* the code with which that function has refused the call, or 0 */

    /* The call is the command of a timer, and has set another timer for the same function. */
    bool continues_chain;

    enum {
        ZN_KEY_NONE,    /* the call has no idempotency key, or has only looked it up */
        ZN_KEY_NEW,     /* the call's outcome must be stored */
        ZN_KEY_REPEAT,  /* the caller gets `first` instead of the program's result */
        ZN_KEY_NO_ROOM, /* the call is refused */
    } key_state;
    struct zn_key_outcome first;
    struct zn_fingerprints fingerprints;
    size_t key_bytes, task_bytes;
};

/* Only one callback at a time may use a core. Its `release` is constant, apart from the counters,
 * so other threads may read the release. */
struct zn_core {
    struct zn_release release;

    /* The owner sets these after zn_core_open(). The callbacks receive release.arg. */
    int (*execute)(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg);
    int (*query)(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                 void *arg);    /* may be NULL */
    uint64_t (*clock_us)(void); /* a monotonic clock for the counters; may be NULL */
    struct zn_notes notes;      /* may stay zero */
    struct zn_running *running; /* where to note the function that runs; may be NULL */
    unsigned char secret[16];   /* random, so that the ids of two cores differ */
    /* zn_stack_has_below() of os/thread.h; may be NULL */
    bool (*stack_has_below)(const void *frame, const void *data);

    bool declines_timers; /* a step FIRE gives its timer back. The owner sets it before a step */
    uint64_t copy_id;     /* as in struct zn_work. The owner sets it before a call */
    /* For a step PUBLISH. The owner sets it before the step, and frees it if it is still set. */
    struct zn_tree_diff *publication;

    /* What the manifest of this revision means for a call. */
    struct zn_core_gate {
        char revision[ZN_REVISION_BYTES_MAX];
        size_t revision_bytes;
        uint32_t version;     /* of the data */
        bool is_open;         /* the release may run on the data */
        uint64_t frozen_term; /* in this term a migration is running, so nothing may write */
    } gate;
    struct zn_core_manifest manifest; /* scratch space */
    /* During a migration, by function: its stored work must still be converted. */
    bool has_old_work[ZMQNET_FUNCTIONS_MAX];
    uint32_t migration; /* the number of the migration that is running */
    /* The hashes of the names under which that migration has stored converted work, as words. */
    struct zn_writer converted;

    uint64_t ids_n;
    struct zn_core_call call;
    char key[ZN_WORK_KEY_MAX];  /* the idempotency key of `call` */
    char task[ZN_WORK_KEY_MAX]; /* the id of the task that `call` names */
    struct zn_writer scratch, reply;
};

/* Returns the same codes as zn_release_open(). The core may be closed in any case. */
int zn_core_open(struct zn_core *core, const struct zmqnet_function *functions, size_t functions_n,
                 struct zmqnet_diag *diag);
void zn_core_close(struct zn_core *core);

/* ---- for the owner ---- */

/* Takes the place of the program's `execute`. Afterwards, core->call.work.first_due_us says when
 * the leader's scheduler must dispatch at the latest. */
int zn_core_execute(struct zn_core *core, const struct zmqnet_request *request, zmqnet_txn *txn,
                    const void **reply, size_t *reply_bytes);
/* Takes the place of the program's `query`. A query has no time of its own, so `now_us` is the
 * replica's best guess of the log's time. */
int zn_core_query(struct zn_core *core, const struct zmqnet_query *query, uint64_t now_us,
                  const void **reply, size_t *reply_bytes);
struct zn_store zn_core_store(struct zn_core *core, zmqnet_txn *txn);
/* Returns whether the program's code may read these records. */
bool zn_core_admits(struct zn_core *core, zmqnet_txn *txn);

/* ---- for migration.c ---- */

void zn_core_begin_call(struct zn_core *core, zmqnet_txn *txn, enum zmqnet_authority authority,
                        uint64_t now_us, uint64_t term);
/* For the current call. The manifest has not been read. */
struct zn_deploy zn_core_deploy(struct zn_core *core);
/* Returns whether `data` points to a local variable of a callback that has returned to `frame`. */
static inline bool zn_core_is_local(const struct zn_core *core, const void *frame, const void *data)
{
    return core->stack_has_below && core->stack_has_below(frame, data);
}
/* Fails the transaction, and returns false, unless such a timer or task may be stored. */
bool zn_core_check_work(zmqnet_txn *txn, enum zn_work_kind kind, const char *function,
                        size_t body_bytes);

/* ---- for the packages, during `execute` or `query`; zmqnet_service.h has the rest ---- */

/* Looks up the call's idempotency key. `spelling` identifies the call, and may be empty in a second
 * lookup. `task` is the id of the task that makes the call, in any service, or empty. Returns true
 * if the callback must now return, because the core has the answer.
 *
 * Unless `is_final` is set, the function only finds a repeat. So a package can answer a repeat
 * before it decodes the arguments, which this release may no longer accept. With `is_final`, the
 * function also refuses a key that belongs to another call or has no room, and makes the core store
 * the outcome of this call. */
bool zn_core_is_repeat(zmqnet_txn *txn, struct zn_slice key, struct zn_slice task,
                       struct zn_slice spelling, bool is_final);

/* In a migration, a record that has been replaced or deleted stays in memory until the callback
 * returns, because the callback may still point into it. This function frees those records. A
 * package calls it regularly, at a time when it has no such pointer, not even as a scan's
 * cursor. */
void zn_core_release_replaced(zmqnet_txn *txn);

/* Answers a request of requests.h. Returns 0, the code of a refusal, or ZMQNET_ENOMEM. *reply is
 * valid until the next request. */
int zn_core_request(zmqnet_txn *txn, struct zn_slice request, struct zn_slice *reply);

#endif
