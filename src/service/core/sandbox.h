/* SPDX-License-Identifier: MIT */
/*
 * Runs a service in the calling thread, for its unit tests and for the tools that try a release on
 * a backup. The core, the scheduler and the record store are those of a replica. There is no log:
 * each transaction is applied at once, and the clock moves only when it is told to.
 */
#ifndef ZN_SERVICE_CORE_SANDBOX_H
#define ZN_SERVICE_CORE_SANDBOX_H

#include "records/records.h"
#include "service/core/core.h"
#include "service/core/rollout.h"
#include "service/core/scheduler.h"

/* The records and the clock, which all releases of a service share. It must not move in memory. */
struct zn_sandbox {
    struct zn_records_quota quota;
    struct zn_records records;
    struct zmqnet_txn txn;
    struct zn_bytes entry; /* of the last transaction */
    uint64_t time_us, term, index;
    bool is_in_call;
};

/* `sandbox` must be zeroed. It starts with a copy of the records in `from`, which may be NULL. */
void zn_sandbox_open(struct zn_sandbox *sandbox, uint64_t time_us, const zmqnet_txn *from);
void zn_sandbox_close(struct zn_sandbox *sandbox);

/* One release of the service. The owner zeroes it, opens `core`, and then calls
 * zn_sandbox_join(). */
struct zn_sandbox_release {
    struct zn_sandbox *sandbox;
    struct zn_core core;
    struct zn_scheduler scheduler;
    struct zn_writer step;

    /* To detect work that keeps adding work without a delay. */
    uint64_t instant_us;   /* the time at which the following was counted */
    uint64_t first_serial; /* the last serial number before that time */
    uint64_t last_serial;  /* the last serial number of the present generation */
    uint32_t generations_n;
};

/* Returns 0 or ZMQNET_ENOMEM. The release may be closed in either case, which closes its core. */
int zn_sandbox_join(struct zn_sandbox_release *release, struct zn_sandbox *sandbox);
void zn_sandbox_leave(struct zn_sandbox_release *release);

/* Rolls the release out as the only replica would at its start: compares its schema, builds its
 * indexes, and runs its migrations. It writes no backup, and a failed migration has no back-off.
 * The callbacks run in the calling thread. The release executes if and only if report->standing is
 * ZN_STANDING_EXECUTING. Otherwise the previous release can be used as before. */
void zn_sandbox_deploy(struct zn_sandbox_release *release, struct zn_rollout_report *report);

/* Each returns the result that a client would get, which is valid until the next call. The status
 * is ZMQNET_EDEADLK during another call, and ZMQNET_ENOMEM if the records cannot be used again. */
zmqnet_result zn_sandbox_execute(struct zn_sandbox_release *release, struct zn_slice body,
                                 enum zmqnet_authority authority);
zmqnet_result zn_sandbox_query(struct zn_sandbox_release *release, struct zn_slice body,
                               enum zmqnet_authority authority);

/* Why zn_sandbox_advance() has returned. */
struct zn_sandbox_event {
    enum {
        ZN_SANDBOX_ARRIVED,      /* the clock has reached the end */
        ZN_SANDBOX_TASK,         /* run the task of `order`, and call zn_sandbox_finish() */
        ZN_SANDBOX_TIMER_FAILED, /* the failure is already stored */
        ZN_SANDBOX_ENDLESS,      /* work keeps adding work without a delay */
        ZN_SANDBOX_BROKEN,       /* a step has failed, as for a lack of memory */
    } kind;
    struct zn_order order;
    /* For all kinds but ARRIVED and TASK: a sentence such as "the timer expire: KeyError: 7". */
    char text[4 * ZN_WORK_ERROR_MAX + ZN_FUNCTION_NAME_MAX + 64];
};

/* Moves the clock towards `end_us`, and runs each item at its due time, one after the other. After
 * any event but ARRIVED, the clock stays at the time of that event. The call may be repeated. */
void zn_sandbox_advance(struct zn_sandbox_release *release, uint64_t end_us,
                        struct zn_sandbox_event *event);
/* Stores the outcome of the attempt with this number. */
void zn_sandbox_finish(struct zn_sandbox_release *release, uint64_t number,
                       const struct zn_attempt_outcome *outcome);

#endif
