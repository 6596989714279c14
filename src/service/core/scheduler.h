/* SPDX-License-Identifier: MIT */
/*
 * The scheduler of one replica. While the replica leads, the scheduler appends the steps of
 * steps.h, and tracks the attempts that run in this process. It is a pure state machine: its owner
 * appends the steps, and runs the tasks as the orders say.
 *
 *   1. It does not poll. A dispatch returns the next due time, and the owner reports each
 *      transaction that adds work. Only one dispatch or report is in flight, and the timers of one
 *      dispatch fire before the next dispatch.
 *   2. It holds an item from the grant until the log has stored the outcome. A dispatch requeues
 *      every other RUNNING item, so any step without a result is followed by a dispatch.
 *   3. An attempt keeps its slot until its function has returned, even after its timeout.
 *   4. Before the replica stops or hands over, the scheduler drains. It starts no more tasks,
 *      excuses its term, waits for the running attempts, and cancels those that take too long.
 *   5. After the leadership was lost without a drain, the attempts are cancelled just before the
 *      next leader repeats them.
 *   6. What a function returns after its cancellation is ignored, because the function may have
 *      left its work unfinished.
 */
#ifndef ZN_SERVICE_CORE_SCHEDULER_H
#define ZN_SERVICE_CORE_SCHEDULER_H

#include "service/core/steps.h"

struct zn_attempt;

struct zn_scheduler_facts {
    uint64_t now_us; /* a monotonic time */
    uint64_t term;   /* in which this replica leads, or 0 */
    /* At the leader: the clocks of the majority, and the log's time, which may be later. */
    uint64_t clock_us, time_us;
    bool has_sigterm; /* the process is about to get SIGTERM */
};

/* The owner zeroes it, and calls zn_scheduler_open(). */
struct zn_scheduler {
    struct zn_release *release;
    struct zn_scheduler_facts facts; /* of the last turn */
    bool is_started;                 /* the owner sets it once the program can run work */

    /* When to dispatch: at once, at a time of the log, or at a monotonic time. */
    bool is_dispatch_due;
    uint64_t due_us, rate_limit_end_us;
    uint64_t retry_us; /* after a failed step, no step is sent until then */

    /* The dispatch or report that is in flight. Its kind is 0 if there is none. */
    struct zn_step_head sent;
    uint64_t sent_us;
    uint32_t firing_n;     /* the timers that are claimed, and have no result yet */
    bool has_strays;       /* the log may have RUNNING items that this scheduler does not hold */
    uint64_t checked_term; /* the last term in which the schedules were checked */
    uint64_t excused_term;

    /* Rule 4. */
    bool is_closing;
    uint64_t hand_over_until_us; /* a drain for a transfer ends unless it is requested again */
    uint64_t drain_us;           /* when the drain began, or 0 */
    uint64_t quiet_us;           /* when its last attempt ended or was cancelled, or 0 */

    struct zn_attempt *first, **last; /* in the order of their grants */
    uint64_t last_number;
    uint32_t tasks_n;  /* the attempts of tasks, until their outcomes are stored */
    uint32_t unsent_n; /* the outcomes that no step contains yet */
    uint32_t orders_n;
    uint64_t review_us; /* when the attempts must next be checked for timeouts and cancellations */
    struct zn_task_state {
        uint32_t alive_n;   /* the attempts that have a slot */
        uint32_t overdue_n; /* those of them whose timeout has expired */
        uint64_t next_start_us;
    } * tasks; /* by the number of the function */
};

/* Returns 0 or ZMQNET_ENOMEM. The scheduler may be closed in either case. */
int zn_scheduler_open(struct zn_scheduler *s, struct zn_release *release);
void zn_scheduler_close(struct zn_scheduler *s);

/* A transaction at this leader has added work that is due at this time of the log. */
static inline void zn_scheduler_wake(struct zn_scheduler *s, uint64_t due_us)
{
    if (due_us < s->due_us)
        s->due_us = due_us;
}

/* A turn consists of zn_scheduler_turn(), and then of taking all steps and orders. */
void zn_scheduler_turn(struct zn_scheduler *s, const struct zn_scheduler_facts *facts);
/* Returns the monotonic time at which the next turn is due, or UINT64_MAX. */
uint64_t zn_scheduler_next_us(const struct zn_scheduler *s);

/* ---- steps ---- */

/* Less than two timers may take. So a batch of timers that hang blocks other commands only once. */
#define ZN_STEP_TIMEOUT_US (2 * ZN_TIMER_US)

/* Writes the next step to `out`, or returns false if there is none. *timer is the timer that the
 * step fires, or NULL. The owner must report the result of each step, even if out->has_failed. */
bool zn_scheduler_take_step(struct zn_scheduler *s, struct zn_writer *out,
                            struct zn_attempt **timer);
void zn_scheduler_step_ended(struct zn_scheduler *s, struct zn_attempt *timer,
                             const zmqnet_result *result);
struct zn_scheduler *zn_scheduler_of(const struct zn_attempt *timer);

/* ---- tasks ---- */

struct zn_order {
    enum zn_order_kind {
        ZN_ORDER_START,    /* call the function, and afterwards zn_scheduler_finish() */
        ZN_ORDER_TIME_OUT, /* make the function return, because its timeout has expired */
        ZN_ORDER_CANCEL,   /* make the function return, because the replica no longer leads */
    } kind;
    uint64_t number; /* identifies the attempt */
    uint32_t function;
    uint32_t attempt; /* 1, plus the number of attempts that have failed */
    /* These are valid until zn_scheduler_finish(). Each is followed by a NUL. */
    struct zn_slice id, body;
};

/* An attempt gets START, and at most one further order. */
bool zn_scheduler_take_order(struct zn_scheduler *s, uint64_t now_us, struct zn_order *order);
/* The function of an attempt has returned. Does nothing if the number is unknown. */
void zn_scheduler_finish(struct zn_scheduler *s, uint64_t number, uint64_t now_us,
                         const struct zn_attempt_outcome *outcome);

/* ---- rule 4 ---- */

/* Begins the last drain. From now on a failure does not count, because the program may already have
 * closed what the task needs. */
static inline void zn_scheduler_begin_close(struct zn_scheduler *s) { s->is_closing = true; }
/* Begins or continues a drain. Returns zn_scheduler_is_drained(). */
bool zn_scheduler_hand_over(struct zn_scheduler *s, uint64_t now_us);
/* Returns whether a drain is complete, or has taken so long that nobody should wait for it. */
bool zn_scheduler_is_drained(const struct zn_scheduler *s);
/* Timers keep firing while a drain waits for tasks. Once they stop, the owner must also make the
 * core decline the timers that are claimed already, because the excuse waits behind them. */
bool zn_scheduler_takes_timers(const struct zn_scheduler *s);
/* Returns whether the death of this process would now count against a task or a timer. */
bool zn_scheduler_needs_excuse(const struct zn_scheduler *s);

#endif
