/* SPDX-License-Identifier: MIT */
#include "service/core/scheduler.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/errors.h"
#include "base/le64.h"
#include "base/simulation.h"

#define RETRY_US (200 * ZN_MS)   /* after a step that has failed */
#define GRACE_US (5 * ZN_SECOND) /* for the running attempts, in a drain */
#define RETURN_US (500 * ZN_MS)  /* for the cancelled attempts to return, in a drain */
#define LAST_STEP_US (3 * ZN_SECOND)
#define HAND_OVER_US (3 * ZN_SECOND)
#define DEPOSED_US (500 * ZN_MS) /* rule 5. The next leader waits for a second */
#define REPORTING_US ZN_MINUTE   /* for how long a former leader tries to report an outcome */
/* A fast rate may be made up for during this time, because a dispatch is slower than one start. */
#define RATE_CREDIT_US (20 * ZN_MS)

struct zn_attempt {
    struct zn_attempt *next;
    struct zn_scheduler *scheduler;
    uint64_t number;
    struct zn_grant grant; /* its slices point into `bytes` */
    struct zn_function *function;

    /* A timer is STARTED while its step FIRE is in flight. */
    enum { GRANTED, STARTED, RETURNED } run;
    enum { UNDISTURBED, CANCELLED, TIMED_OUT } interruption;
    bool has_order; /* the owner has not taken the order that follows from the two fields above */
    uint64_t started_us;
    uint64_t deposed_us; /* when the leadership of its term was seen to have ended, or 0 */

    enum { NO_OUTCOME, UNSENT, SENT, STORED } report;
    struct zn_attempt_outcome outcome; /* its error is from malloc() */

    char bytes[];
};

static uint64_t earlier(uint64_t a, uint64_t b) { return a < b ? a : b; }

static bool is_task(const struct zn_attempt *a)
{
    return a->function->kind == ZMQNET_FUNCTION_TASK;
}

static struct zn_task_state *state_of(const struct zn_scheduler *s, const struct zn_attempt *a)
{
    return &s->tasks[a->grant.function];
}

static bool is_leading(const struct zn_scheduler *s) { return s->is_started && s->facts.term != 0; }

int zn_scheduler_open(struct zn_scheduler *s, struct zn_release *release)
{
    s->release = release;
    s->last = &s->first;
    s->due_us = s->rate_limit_end_us = s->review_us = UINT64_MAX;
    s->tasks = calloc(release->functions_n + 1, sizeof *s->tasks);
    return s->tasks ? 0 : ZMQNET_ENOMEM;
}

static void free_attempt(struct zn_attempt *a)
{
    free((void *)(uintptr_t)a->outcome.error.at);
    free(a);
}

void zn_scheduler_close(struct zn_scheduler *s)
{
    for (struct zn_attempt *a = s->first, *next; a; a = next) {
        next = a->next;
        free_attempt(a);
    }
    free(s->tasks);
    *s = (struct zn_scheduler){0};
}

struct zn_scheduler *zn_scheduler_of(const struct zn_attempt *timer) { return timer->scheduler; }

/* ---- the life of an attempt ---- */

static struct zn_slice copy_slice(char **to, struct zn_slice from)
{
    const struct zn_slice copy = {*to, from.n};
    memcpy(*to, from.at, from.n);
    (*to)[from.n] = '\0';
    *to += from.n + 1;
    return copy;
}

static void charge_rate(struct zn_scheduler *s, const struct zn_attempt *a)
{
    struct zn_task_state *state = state_of(s, a);
    uint64_t spacing_us = a->function->spacing_us;
    uint64_t credit_us = spacing_us < RATE_CREDIT_US ? RATE_CREDIT_US : 0;
    if (state->next_start_us + credit_us < s->facts.now_us)
        state->next_start_us = s->facts.now_us - credit_us;
    state->next_start_us += spacing_us;
}

/* Returns false if memory is short. */
static bool add_attempt(struct zn_scheduler *s, const struct zn_grant *grant)
{
    assert(grant->function < s->release->functions_n);
    struct zn_attempt *a = malloc(sizeof *a + grant->claim.id.n + grant->body.n + 2);
    if (!a)
        return false;
    *a = (struct zn_attempt){
        .scheduler = s,
        .number = ++s->last_number,
        .grant = *grant,
        .function = &s->release->functions[grant->function],
    };
    char *to = a->bytes;
    a->grant.claim.id = copy_slice(&to, grant->claim.id);
    a->grant.body = copy_slice(&to, grant->body);
    *s->last = a;
    s->last = &a->next;
    s->review_us = 0;
    if (!is_task(a)) {
        s->firing_n++;
        return true;
    }
    a->has_order = true;
    s->orders_n++;
    s->tasks_n++;
    state_of(s, a)->alive_n++;
    charge_rate(s, a);
    return true;
}

/* Without memory for the text of the error, the outcome counts without it. */
static void set_outcome(struct zn_scheduler *s, struct zn_attempt *a,
                        const struct zn_attempt_outcome *outcome)
{
    assert(a->report == NO_OUTCOME);
    size_t n = (size_t)earlier(outcome->error.n, 4 * ZN_WORK_ERROR_MAX);
    char *error = n > 0 ? malloc(n) : NULL;
    a->outcome = *outcome;
    a->outcome.error = (struct zn_slice){0};
    if (error)
        a->outcome.error = (struct zn_slice){memcpy(error, outcome->error.at, n), n};
    a->report = UNSENT;
    s->unsent_n++;
}

static void set_order(struct zn_scheduler *s, struct zn_attempt *a, bool has_order)
{
    s->orders_n = s->orders_n - a->has_order + has_order;
    a->has_order = has_order;
}

/* Frees the attempt's slot. */
static void end_run(struct zn_scheduler *s, struct zn_attempt *a)
{
    assert(a->run != RETURNED);
    a->run = RETURNED;
    s->review_us = 0;
    /* While a suspect runs, a dispatch ignores the due times of the other suspects. */
    s->is_dispatch_due |= a->grant.is_suspect;
    if (!is_task(a)) {
        s->firing_n--;
        return;
    }
    set_order(s, a, false);
    state_of(s, a)->alive_n--;
    state_of(s, a)->overdue_n -= a->interruption == TIMED_OUT;
    s->is_dispatch_due = true;
}

static void fail_for_timeout(struct zn_scheduler *s, struct zn_attempt *a)
{
    char text[80];
    snprintf(text, sizeof text, "it did not finish within its timeout of %g s",
             (double)a->function->timeout_us / (double)ZN_SECOND);
    set_outcome(s, a, &(struct zn_attempt_outcome){ZN_ATTEMPT_FAILED, zn_slice_of(text), 0, 0});
}

static bool has_overdue_twin(const struct zn_scheduler *s, const struct zn_attempt *a)
{
    for (const struct zn_attempt *other = s->first; other; other = other->next)
        if (other != a && other->grant.claim.serial == a->grant.claim.serial &&
            other->interruption == TIMED_OUT && other->run != RETURNED)
            return true;
    return false;
}

static void time_out(struct zn_scheduler *s, struct zn_attempt *a)
{
    ZN_SOMETIMES(true, "an attempt of a task reaches its timeout");
    if (a->interruption == UNDISTURBED)
        set_order(s, a, true);
    a->interruption = TIMED_OUT;
    s->is_dispatch_due |= a->grant.is_suspect;
    state_of(s, a)->overdue_n++;
    zn_function_count(a->function, ZMQNET_CODE_FAILED, s->facts.now_us - a->started_us);
}

static const struct zn_attempt_outcome cancellation = {.result = ZN_ATTEMPT_CANCELLED};

static uint64_t cancel_us(const struct zn_scheduler *s, const struct zn_attempt *a)
{
    uint64_t at_us = s->drain_us != 0 ? s->drain_us + GRACE_US : UINT64_MAX;
    return a->deposed_us != 0 ? earlier(at_us, a->deposed_us + DEPOSED_US) : at_us;
}

/* Returns when the attempt must be checked again. */
static uint64_t review_task(struct zn_scheduler *s, struct zn_attempt *a)
{
    uint64_t now_us = s->facts.now_us;
    uint64_t deadline_us = a->started_us + a->function->timeout_us;
    if (a->interruption != TIMED_OUT && now_us >= deadline_us)
        time_out(s, a);
    if (a->interruption == TIMED_OUT) {
        /* An item that hangs in every attempt must not take all slots of its function. So its
         * failure is reported, and it is retried, only while it occupies a single slot. */
        if (a->report == NO_OUTCOME && !has_overdue_twin(s, a))
            fail_for_timeout(s, a);
        return UINT64_MAX;
    }
    if (a->interruption == UNDISTURBED && now_us >= cancel_us(s, a)) {
        ZN_SOMETIMES(a->deposed_us == 0, "a drain cancels an attempt");
        ZN_SOMETIMES(a->deposed_us != 0, "a former leader cancels an attempt");
        a->interruption = CANCELLED;
        set_order(s, a, true);
    }
    return a->interruption == CANCELLED ? deadline_us : earlier(deadline_us, cancel_us(s, a));
}

/* Applies the timeouts and the cancellations, and frees the attempts that are over. */
static void review(struct zn_scheduler *s)
{
    bool is_busy = false;
    s->review_us = UINT64_MAX;
    for (s->last = &s->first; *s->last;) {
        struct zn_attempt *a = *s->last;
        if (a->deposed_us == 0 && a->grant.claim.term != s->facts.term)
            a->deposed_us = s->facts.now_us;
        if (a->run == GRANTED && (a->deposed_us != 0 || (is_task(a) && s->drain_us != 0))) {
            end_run(s, a);
            set_outcome(s, a, &cancellation);
        }
        if (a->run == STARTED && is_task(a)) {
            s->review_us = earlier(s->review_us, review_task(s, a));
            is_busy |= a->interruption == UNDISTURBED;
        }
        if (a->run == RETURNED && a->report == STORED) {
            s->tasks_n -= is_task(a);
            *s->last = a->next;
            free_attempt(a);
        } else {
            s->last = &a->next;
        }
    }
    if (s->drain_us != 0 && s->quiet_us == 0 && !is_busy)
        s->quiet_us = s->facts.now_us;
}

bool zn_scheduler_take_order(struct zn_scheduler *s, uint64_t now_us, struct zn_order *order)
{
    if (s->orders_n == 0)
        return false;
    struct zn_attempt *a = s->first;
    while (!a->has_order)
        a = a->next;
    set_order(s, a, false);
    *order = (struct zn_order){
        .kind = a->interruption == TIMED_OUT ? ZN_ORDER_TIME_OUT : ZN_ORDER_CANCEL,
        .number = a->number,
        .function = a->grant.function,
        .attempt = (uint32_t)a->grant.claim.failures + 1,
        .id = a->grant.claim.id,
        .body = a->grant.body,
    };
    if (a->run == GRANTED) {
        order->kind = ZN_ORDER_START;
        a->run = STARTED;
        a->started_us = now_us;
        s->review_us = earlier(s->review_us, a->started_us + a->function->timeout_us);
    }
    return true;
}

void zn_scheduler_finish(struct zn_scheduler *s, uint64_t number, uint64_t now_us,
                         const struct zn_attempt_outcome *outcome)
{
    struct zn_attempt *a = s->first;
    while (a && a->number != number)
        a = a->next;
    if (!a || !is_task(a) || a->run != STARTED)
        return;
    /* Rule 6 does not apply if the function has not been told to stop yet. */
    bool is_believed =
        a->interruption == UNDISTURBED || (a->interruption == CANCELLED && a->has_order);
    bool is_done = outcome->result == ZN_ATTEMPT_DONE;
    bool is_failure =
        outcome->result == ZN_ATTEMPT_FAILED || outcome->result == ZN_ATTEMPT_FAILED_FOR_GOOD;
    end_run(s, a);
    if (a->interruption == TIMED_OUT) {
        if (a->report == NO_OUTCOME)
            fail_for_timeout(s, a);
    } else if (!is_believed || (s->is_closing && !is_done)) {
        set_outcome(s, a, &cancellation);
    } else {
        set_outcome(s, a, outcome);
        if (is_done || is_failure)
            zn_function_count(a->function, is_done ? 0 : ZMQNET_CODE_FAILED,
                              now_us - a->started_us);
    }
}

/* ---- draining ---- */

bool zn_scheduler_needs_excuse(const struct zn_scheduler *s)
{
    bool has_attempts = s->tasks_n > 0 || s->firing_n > 0 || s->unsent_n > 0;
    bool may_have_claims = has_attempts || s->sent.kind == ZN_STEP_DISPATCH || s->has_strays;
    return is_leading(s) && may_have_claims && s->excused_term != s->facts.term;
}

static bool wants_excuse(const struct zn_scheduler *s)
{
    return (s->drain_us != 0 || s->facts.has_sigterm) && zn_scheduler_needs_excuse(s);
}

static bool has_cancelled_attempts(const struct zn_scheduler *s)
{
    for (const struct zn_attempt *a = s->first; a; a = a->next)
        if (a->run == STARTED && a->interruption == CANCELLED)
            return true;
    return false;
}

bool zn_scheduler_is_drained(const struct zn_scheduler *s)
{
    if (s->quiet_us == 0)
        return false;
    uint64_t waited_us = s->facts.now_us - s->quiet_us;
    bool has_steps = s->sent.kind != 0 || s->firing_n > 0 || s->unsent_n > 0 || wants_excuse(s);
    if (has_steps)
        return waited_us >= LAST_STEP_US;
    return waited_us >= RETURN_US || !has_cancelled_attempts(s);
}

bool zn_scheduler_hand_over(struct zn_scheduler *s, uint64_t now_us)
{
    if (s->facts.term == 0)
        return true;
    s->hand_over_until_us = now_us + HAND_OVER_US;
    struct zn_scheduler_facts facts = s->facts;
    facts.now_us = now_us > facts.now_us ? now_us : facts.now_us;
    zn_scheduler_turn(s, &facts);
    return zn_scheduler_is_drained(s);
}

void zn_scheduler_turn(struct zn_scheduler *s, const struct zn_scheduler_facts *facts)
{
    if (facts->term != s->facts.term) {
        s->is_dispatch_due = true;
        s->has_strays = false;
        s->hand_over_until_us = s->retry_us = s->review_us = 0;
    }
    s->is_dispatch_due |= s->facts.has_sigterm && !facts->has_sigterm;
    s->facts = *facts;
    bool is_draining = s->is_closing || facts->now_us < s->hand_over_until_us;
    if (is_draining != (s->drain_us != 0)) {
        s->drain_us = is_draining ? facts->now_us : 0;
        s->quiet_us = s->review_us = 0;
        s->is_dispatch_due = true;
    }
    if (facts->now_us >= s->review_us)
        review(s);
}

/* ---- sending steps ---- */

bool zn_scheduler_takes_timers(const struct zn_scheduler *s)
{
    return s->quiet_us == 0 && !s->facts.has_sigterm;
}

static bool is_step_due(const struct zn_scheduler *s)
{
    if (s->sent.kind != 0 || s->firing_n > 0 || s->facts.now_us < s->retry_us)
        return false;
    if (s->unsent_n > 0 || wants_excuse(s))
        return true;
    if (!is_leading(s) || !zn_scheduler_takes_timers(s))
        return false;
    return s->is_dispatch_due || s->facts.time_us >= s->due_us ||
           s->facts.now_us >= s->rate_limit_end_us;
}

static void add_outcomes(struct zn_scheduler *s, struct zn_writer *out)
{
    uint64_t n = earlier(s->unsent_n, s->release->limits.batch_max);
    zn_writer_add_word(out, n);
    for (struct zn_attempt *a = s->first; n > 0; a = a->next) {
        if (a->report != UNSENT)
            continue;
        zn_step_add_outcome(out, &a->grant.claim, &a->outcome);
        a->report = SENT;
        s->unsent_n--;
        n--;
    }
}

static int compare_words(const void *a, const void *b)
{
    uint64_t first = zn_le64_get(a), second = zn_le64_get(b);
    return (first > second) - (first < second);
}

/* The outcomes of this step are stored before the dispatch looks for items that are not held. */
static void add_held(const struct zn_scheduler *s, struct zn_writer *out)
{
    size_t start = out->bytes.n;
    size_t n = 0;
    zn_writer_add_word(out, 0);
    for (const struct zn_attempt *a = s->first; a; a = a->next) {
        if (a->report == NO_OUTCOME || a->report == UNSENT) {
            zn_writer_add_word(out, a->grant.claim.serial);
            n++;
        }
    }
    if (out->has_failed)
        return;
    zn_le64_put(out->bytes.data + start, n);
    qsort(out->bytes.data + start + 8, n, 8, compare_words);
}

static uint64_t free_slots(const struct zn_scheduler *s, uint32_t number)
{
    const struct zn_function *function = &s->release->functions[number];
    const struct zn_task_state *state = &s->tasks[number];
    uint64_t now_us = s->facts.now_us;
    if (s->drain_us != 0 || s->facts.has_sigterm || s->tasks_n >= ZN_TASKS_RUNNING_MAX)
        return 0;
    uint64_t slots = function->concurrency - state->alive_n;
    if (function->spacing_us == 0)
        return slots;
    if (now_us < state->next_start_us)
        return 0;
    uint64_t credit_us = earlier(now_us - state->next_start_us, RATE_CREDIT_US - 1);
    return earlier(slots, 1 + credit_us / function->spacing_us);
}

static uint64_t dispatch_flags(const struct zn_scheduler *s)
{
    bool has_suspect = false;
    for (const struct zn_attempt *a = s->first; a; a = a->next)
        has_suspect |= a->grant.is_suspect && a->run != RETURNED && a->interruption != TIMED_OUT;
    uint64_t flags = zn_scheduler_takes_timers(s) ? ZN_STEP_TAKES_TIMERS : 0;
    flags |= has_suspect ? 0 : ZN_STEP_TAKES_SUSPECT;
    flags |= wants_excuse(s) ? ZN_STEP_EXCUSES : 0;
    flags |= s->checked_term != s->facts.term ? ZN_STEP_CHECKS_SCHEDULES : 0;
    return flags;
}

static bool take_timer(struct zn_scheduler *s, struct zn_writer *out, struct zn_attempt **timer)
{
    /* The timers were granted last, and are started in order. */
    struct zn_attempt *a = *timer ? (*timer)->next : s->first;
    while (a && (a->run != GRANTED || is_task(a)))
        a = a->next;
    *timer = a;
    if (!a)
        return false;
    a->run = STARTED;
    zn_step_add_head(out, (struct zn_step_head){ZN_STEP_FIRE, a->grant.claim.term, 0});
    zn_step_add_claim(out, &a->grant.claim);
    return true;
}

bool zn_scheduler_take_step(struct zn_scheduler *s, struct zn_writer *out,
                            struct zn_attempt **timer)
{
    zn_writer_reset(out);
    if (s->firing_n > 0)
        return take_timer(s, out, timer);
    *timer = NULL;
    if (!is_step_due(s))
        return false;
    s->sent = (struct zn_step_head){ZN_STEP_REPORT, 0, 0};
    if (is_leading(s))
        s->sent = (struct zn_step_head){ZN_STEP_DISPATCH, s->facts.term, dispatch_flags(s)};
    s->sent_us = s->facts.now_us;
    zn_step_add_head(out, s->sent);
    add_outcomes(s, out);
    if (s->sent.kind == ZN_STEP_REPORT)
        return true;
    add_held(s, out);
    for (uint32_t i = 0; i < s->release->functions_n; i++)
        if (s->release->functions[i].kind == ZMQNET_FUNCTION_TASK)
            zn_writer_add_word(out, free_slots(s, i));
    s->is_dispatch_due = false;
    s->due_us = s->rate_limit_end_us = UINT64_MAX;
    return true;
}

/* ---- the results of steps ---- */

/* Rule 2. */
static void dispatch_again(struct zn_scheduler *s)
{
    s->is_dispatch_due = s->has_strays = true;
    s->retry_us = s->facts.now_us + RETRY_US;
}

static void fire_ended(struct zn_scheduler *s, struct zn_attempt *timer,
                       const zmqnet_result *result)
{
    struct zn_slice reply = {result->reply, result->reply_bytes};
    uint64_t outcome = ZN_ATTEMPT_FAILED;
    end_run(s, timer);
    bool has_run = zn_error_is_abort(result->status) ||
                   (result->status == 0 && result->code == 0 &&
                    zn_slice_take_words(&reply, &outcome, 1) && outcome <= ZN_ATTEMPT_CANCELLED);
    ZN_SOMETIMES(!has_run, "the step that fires a timer has no result");
    if (!has_run)
        outcome = ZN_ATTEMPT_CANCELLED;
    if (outcome == ZN_ATTEMPT_DONE)
        timer->report = STORED;
    else
        set_outcome(s, timer,
                    &(struct zn_attempt_outcome){(enum zn_attempt_result)outcome, reply, 0, 0});
}

static void take_grants(struct zn_scheduler *s, struct zn_slice reply)
{
    uint64_t next_us;
    if (!zn_slice_take_words(&reply, &next_us, 1))
        return; /* a later leader has executed the step */
    zn_scheduler_wake(s, next_us);
    s->has_strays = false;
    if (s->sent.flags & ZN_STEP_CHECKS_SCHEDULES)
        s->checked_term = s->sent.term;
    if (s->sent.flags & ZN_STEP_EXCUSES)
        s->excused_term = s->sent.term;
    for (struct zn_grant grant; zn_step_take_grant(&reply, &grant);)
        if (!add_attempt(s, &grant))
            dispatch_again(s);
    for (uint32_t i = 0; i < s->release->functions_n; i++)
        if (s->release->functions[i].spacing_us != 0 && s->tasks[i].next_start_us > s->sent_us)
            s->rate_limit_end_us = earlier(s->rate_limit_end_us, s->tasks[i].next_start_us);
}

void zn_scheduler_step_ended(struct zn_scheduler *s, struct zn_attempt *timer,
                             const zmqnet_result *result)
{
    if (timer) {
        fire_ended(s, timer, result);
        return;
    }
    assert(s->sent.kind != 0);
    bool is_stored = result->status == 0 && result->code == 0;
    for (struct zn_attempt *a = s->first; a; a = a->next) {
        if (a->report != SENT)
            continue;
        bool is_stale = a->deposed_us != 0 && s->facts.now_us > a->deposed_us + REPORTING_US;
        a->report = is_stored || (is_stale && !is_leading(s)) ? STORED : UNSENT;
        s->unsent_n += a->report == UNSENT;
        s->review_us = 0;
    }
    ZN_SOMETIMES(!is_stored, "a dispatch or a report has no result");
    if (!is_stored)
        dispatch_again(s);
    else if (s->sent.kind == ZN_STEP_DISPATCH)
        take_grants(s, (struct zn_slice){result->reply, result->reply_bytes});
    s->sent.kind = 0;
}

uint64_t zn_scheduler_next_us(const struct zn_scheduler *s)
{
    const struct zn_scheduler_facts *facts = &s->facts;
    uint64_t next_us = s->review_us;
    if (s->retry_us > facts->now_us)
        return earlier(next_us, s->retry_us);
    if (s->sent.kind != 0 || s->firing_n > 0 || !is_leading(s) || !zn_scheduler_takes_timers(s))
        return next_us;
    /* While the log's time stands still, it is the clocks that must reach the due time. */
    if (s->due_us != UINT64_MAX && s->due_us > facts->clock_us)
        next_us = earlier(next_us, facts->now_us + (s->due_us - facts->clock_us));
    return earlier(next_us, s->rate_limit_end_us);
}
