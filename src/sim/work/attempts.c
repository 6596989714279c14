/* SPDX-License-Identifier: MIT */
#include "sim/work/attempts.h"

#include <inttypes.h>

#include "base/errors.h"
#include "base/le64.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"
#include "sim/work/rules.h"

static constexpr uint64_t GRACE_US = 5 * ZN_SECOND; /* for the running attempts, in a drain */
static constexpr uint64_t DEPOSED_US = ZN_SECOND;   /* until the next leader repeats an attempt */
static constexpr uint64_t REPORTING_US = ZN_MINUTE; /* for which a former leader must report */

struct outcome {
    enum zn_attempt_result result;
    uint64_t retry_delay_us;
    uint64_t error_hash; /* 0 accepts any text */
};

/* All times are on the monotonic clock of the replica. */
struct attempt {
    char id[ZMQNET_TASK_ID_BYTES];
    uint64_t serial, term, failures;
    enum sim_function function;
    struct sim_ticket ticket;
    bool is_suspect;
    uint64_t asked_us; /* when the dispatch that has granted it was sent */

    enum { GRANTED, STARTED, ENDED } run;
    const struct zn_attempt *timer; /* while its step FIRE is in flight */
    uint64_t number, started_us;    /* of a task */
    uint64_t deposed_us;            /* when its term has ended, or 0 */
    bool is_overdue;
    bool may_be_cancelled, is_interrupted;
    bool has_entered; /* its function */

    struct outcome outcome; /* what the scheduler must report */
    enum { UNSENT, SENT, STORED } report;
    bool may_be_forgotten;
};

static struct scheduler {
    const struct sim_host_log *log;
    const struct zn_scheduler *real;
    struct attempt *attempts; /* in the order of their grants */
    size_t attempts_n, attempts_capacity;
    uint64_t turn_us;     /* of the last turn, after which the owner has taken all orders */
    uint32_t in_flight_n; /* steps */
    uint64_t sent_us;     /* of the last dispatch or report */
    struct {
        uint64_t asked_us;   /* of the last attempt that has started, or 0 */
        uint64_t granted_us; /* of the last grant, or 0 */
    } rates[SIM_FUNCTIONS];
} replicas[SIM_REPLICAS_MAX][SIM_PLAIN_LOGS_MAX];

#define EACH_ATTEMPT(a, model)                                                                     \
    for (auto(a) = (model)->attempts; (a) != (model)->attempts + (model)->attempts_n; (a)++)

static struct scheduler *model_at(const struct sim_host_log *log)
{
    return &replicas[log->host->number][log->number];
}

void sim_attempts_reset(const struct sim_host_log *log)
{
    sim_free(model_at(log)->attempts);
    *model_at(log) = (struct scheduler){.log = log};
}

static uint64_t spacing_us(enum sim_function function)
{
    const double rate = sim_functions[function].rate;
    return rate > 0 ? (uint64_t)((double)ZN_SECOND / rate) : 0;
}

static uint64_t deadline_us(const struct attempt *a)
{
    return a->started_us + sim_functions[a->function].timeout_ms * ZN_MS;
}

static bool is_running_task(const struct attempt *a)
{
    return a->run == STARTED && sim_function_is_task(a->function);
}

static bool has_claim(const struct attempt *a, const struct zn_item_claim *claim)
{
    return zn_slice_is(claim->id, a->id) && a->serial == claim->serial && a->term == claim->term &&
           a->failures == claim->failures;
}

/* With `counts_grants`, it also counts the attempts that may never start. */
static uint32_t count_busy_slots(const struct scheduler *model, enum sim_function function,
                                 bool counts_grants)
{
    uint32_t n = 0;
    EACH_ATTEMPT (a, model)
        n += a->function == function && (a->run == STARTED || (counts_grants && a->run == GRANTED));
    return n;
}

static bool runs_suspect(const struct scheduler *model, bool counts_grants)
{
    EACH_ATTEMPT (a, model)
        if (a->is_suspect && !a->is_overdue &&
            (a->run == STARTED || (counts_grants && a->run == GRANTED)))
            return true;
    return false;
}

/* ---- time ---- */

/* Returns the model, which has caught up with the scheduler's last turn. A scheduler also gives
 * itself a turn when it is asked to hand over. */
static struct scheduler *catch_up(const struct zn_scheduler *s)
{
    struct scheduler *model = model_at(s->release->arg);
    const uint64_t now_us = s->facts.now_us;
    model->real = s;
    size_t kept_n = 0;
    EACH_ATTEMPT (a, model) {
        if (a->deposed_us == 0 && a->term != s->facts.term)
            a->deposed_us = now_us;
        a->may_be_cancelled |=
            a->deposed_us != 0 || (s->drain_us != 0 && now_us >= s->drain_us + GRACE_US);
        a->is_overdue |= is_running_task(a) && now_us >= deadline_us(a);
        if (a->run != ENDED || a->report != STORED)
            model->attempts[kept_n++] = *a;
    }
    model->attempts_n = kept_n;
    return model;
}

void sim_attempts_begin_turn(const struct zn_scheduler *s)
{
    const struct scheduler *model = catch_up(s);
    EACH_ATTEMPT (a, model) {
        if (!is_running_task(a) || a->is_interrupted || s->is_closing)
            continue;
        if (model->turn_us >= deadline_us(a))
            SIM_WORK_FAIL(model->log, "does not interrupt the task %s at its timeout", a->id);
        if (a->deposed_us != 0 && model->turn_us >= a->deposed_us + DEPOSED_US)
            SIM_WORK_FAIL(model->log, "no longer leads, but does not cancel the task %s", a->id);
    }
}

void sim_attempts_end_turn(const struct zn_scheduler *s) { catch_up(s)->turn_us = s->facts.now_us; }

/* ---- a scheduler that has nothing to send ---- */

/* An item that hangs in every attempt is retried only while it occupies a single slot. */
static bool has_outcome(const struct scheduler *model, const struct attempt *attempt)
{
    if (attempt->run == ENDED)
        return true;
    EACH_ATTEMPT (a, model)
        if (a != attempt && a->serial == attempt->serial && a->is_overdue && a->run == STARTED)
            return false;
    return attempt->is_overdue;
}

static bool holds(const struct scheduler *model, uint64_t serial)
{
    EACH_ATTEMPT (a, model)
        if (a->serial == serial && a->report == UNSENT)
            return true;
    return false;
}

/* Returns when the item can start, or UINT64_MAX if that takes another event than a time. */
static uint64_t start_us(const struct scheduler *model, const struct sim_item *item)
{
    const struct zn_scheduler_facts *facts = &model->real->facts;
    const enum sim_function function = item->function;
    if (!sim_item_is_pending(item) ||
        (item->state == ZN_ITEM_SUSPECT && runs_suspect(model, true)) ||
        (sim_function_is_task(function) &&
         count_busy_slots(model, function, true) >= sim_functions[function].concurrency))
        return UINT64_MAX;
    const uint64_t wait_us = item->due_us <= facts->time_us
                                 ? 0
                                 : item->due_us - sim_min(facts->clock_us, facts->time_us);
    return sim_max(facts->now_us + wait_us,
                   model->rates[function].granted_us + spacing_us(function));
}

/* The scheduler does not poll. So it must have reported all outcomes, and must wake up for the next
 * item that this leader has applied. */
static void check_idleness(const struct scheduler *model)
{
    const struct zn_scheduler *s = model->real;
    const uint64_t wake_us = zn_scheduler_next_us(s);
    EACH_ATTEMPT (a, model)
        if (is_running_task(a) && !a->is_overdue && wake_us > deadline_us(a))
            SIM_WORK_FAIL(model->log, "sleeps beyond the timeout of the task %s", a->id);
    if (model->in_flight_n > 0 || s->facts.now_us < s->retry_us)
        return;
    EACH_ATTEMPT (a, model)
        if (a->report == UNSENT && !a->may_be_forgotten && has_outcome(model, a))
            SIM_WORK_FAIL(model->log, "does not report the outcome of %s", a->id);
    const struct sim_work_replica *replica = sim_work_replica_of(model->log);
    if (!s->is_started || s->facts.term == 0 || s->drain_us != 0 || s->facts.has_sigterm ||
        replica->execution.is_paused)
        return;
    SIM_EACH_ITEM (item, &replica->applied) {
        if (item->state == ZN_ITEM_RUNNING && !holds(model, item->serial))
            SIM_WORK_FAIL(model->log, "does not requeue %s, which nobody runs", item->id);
        if (start_us(model, item) <= s->facts.now_us || start_us(model, item) < wake_us)
            SIM_WORK_FAIL(model->log, "the scheduler sleeps beyond the time of %s", item->id);
    }
}

/* ---- steps ---- */

static bool is_true(const struct attempt *a, const struct zn_attempt_outcome *reported)
{
    struct outcome outcome = a->outcome;
    if (a->is_overdue)
        outcome = (struct outcome){.result = ZN_ATTEMPT_FAILED};
    else if (a->run == GRANTED)
        outcome = (struct outcome){.result = ZN_ATTEMPT_CANCELLED};
    else if (a->run == STARTED)
        return false;
    return reported->result == outcome.result && reported->retry_at_us == 0 &&
           reported->retry_delay_us == outcome.retry_delay_us &&
           (outcome.error_hash == 0 || zn_slice_hash(reported->error) == outcome.error_hash);
}

static void send_report(const struct scheduler *model, const struct sim_report *report)
{
    EACH_ATTEMPT (a, model) {
        if (a->report == UNSENT && has_claim(a, &report->claim) && is_true(a, &report->outcome)) {
            if (a->run == GRANTED) {
                a->run = ENDED;
                a->outcome = (struct outcome){.result = ZN_ATTEMPT_CANCELLED};
            }
            a->report = SENT;
            return;
        }
    }
    SIM_WORK_FAIL(model->log, "reports an outcome (%d) for %.*s that no attempt has had",
                  report->outcome.result, ZN_SLICE_SHOWN(report->claim.id));
}

static void send_dispatch(const struct scheduler *model, const struct sim_dispatch *step)
{
    for (size_t i = 0; i < step->held.n; i += 8)
        if (!holds(model, zn_le64_get((const uint8_t *)step->held.at + i)))
            SIM_WORK_FAIL(model->log, "holds an item for which it has no attempt");
    EACH_ATTEMPT (a, model) {
        if (a->report != UNSENT || zn_slice_has_word(step->held, a->serial))
            continue;
        /* The scheduler drops a grant for which it has no memory. */
        if (a->run != GRANTED && !a->may_be_forgotten)
            SIM_WORK_FAIL(model->log, "gives up %s before it has reported its outcome", a->id);
        a->run = a->run == GRANTED ? ENDED : a->run;
        a->report = STORED;
    }
    const bool is_leaving = model->real->drain_us != 0 || model->real->facts.has_sigterm;
    if (step->head.flags & ZN_STEP_EXCUSES && !is_leaving)
        SIM_WORK_FAIL(model->log, "excuses its term, although nobody has asked it to stop");
    if (step->head.flags & ZN_STEP_TAKES_SUSPECT && runs_suspect(model, false))
        SIM_WORK_FAIL(model->log, "asks for a suspect while another one runs");
    for (enum sim_function function = 0; function < SIM_FUNCTIONS; function++)
        if (sim_function_is_task(function) && is_leaving && step->slots[function] > 0)
            SIM_WORK_FAIL(model->log, "asks for more tasks during a drain");
}

static void send_fire(const struct scheduler *model, struct zn_slice step,
                      const struct zn_attempt *timer)
{
    struct zn_step_head head;
    struct zn_item_claim claim;
    if (zn_step_take_head(&step, &head) && zn_step_take_claim(&step, &claim)) {
        EACH_ATTEMPT (a, model) {
            if (a->run == GRANTED && has_claim(a, &claim)) {
                a->run = STARTED;
                a->timer = timer;
                return;
            }
        }
    }
    SIM_WORK_FAIL(model->log, "fires a timer that it was not granted");
}

void sim_attempts_take_step(const struct zn_scheduler *s, const struct zn_writer *step,
                            const struct zn_attempt *timer)
{
    struct scheduler *model = catch_up(s);
    if (!step) {
        check_idleness(model);
        return;
    }
    model->in_flight_n++;
    if (step->has_failed)
        return;
    if (timer) {
        send_fire(model, zn_writer_slice(step), timer);
        return;
    }
    const struct sim_dispatch *parsed = sim_dispatch_parse(model->log, zn_writer_slice(step));
    model->sent_us = s->facts.now_us;
    for (size_t i = 0; i < parsed->reports_n; i++)
        send_report(model, &parsed->reports[i]);
    if (parsed->head.kind == ZN_STEP_DISPATCH)
        send_dispatch(model, parsed);
}

/* An aborted transaction is a failure of the timer. Any other step without a result is none. */
static void end_fire(struct attempt *a, const zmqnet_result *result)
{
    struct zn_slice reply = {result->reply, result->reply_bytes};
    uint64_t word = zn_error_is_abort(result->status) ? ZN_ATTEMPT_FAILED : ZN_ATTEMPT_CANCELLED;
    if (result->status == 0 && result->code == 0)
        zn_slice_take_words(&reply, &word, 1);
    a->run = ENDED;
    a->timer = nullptr;
    a->outcome = (struct outcome){.result = (enum zn_attempt_result)word};
    a->report = word == ZN_ATTEMPT_DONE ? STORED : UNSENT;
}

static void add_grant(struct scheduler *model, const struct zn_grant *grant)
{
    model->attempts = sim_grow(model->attempts, &model->attempts_capacity, model->attempts_n + 1,
                               sizeof *model->attempts);
    struct attempt *a = &model->attempts[model->attempts_n++];
    *a = (struct attempt){
        .serial = grant->claim.serial,
        .term = grant->claim.term,
        .failures = grant->claim.failures,
        .function = grant->function,
        .is_suspect = grant->is_suspect,
        .asked_us = model->sent_us,
    };
    memcpy(a->id, grant->claim.id.at, grant->claim.id.n);
    memcpy(&a->ticket, grant->body.at, grant->body.n);
    model->rates[a->function].granted_us = model->real->facts.now_us;
}

void sim_attempts_step_ended(const struct zn_scheduler *s, const struct zn_attempt *timer,
                             const zmqnet_result *result)
{
    struct scheduler *model = catch_up(s);
    const bool is_stored = result->status == 0 && result->code == 0;
    model->in_flight_n--;
    EACH_ATTEMPT (a, model) {
        if (timer && a->timer == timer)
            end_fire(a, result);
        if (timer || a->report != SENT)
            continue;
        a->report = is_stored ? STORED : UNSENT;
        a->may_be_forgotten = a->deposed_us != 0 && s->facts.now_us > a->deposed_us + REPORTING_US;
    }
    struct zn_slice reply = {result->reply, result->reply_bytes};
    uint64_t next_us;
    if (!timer && is_stored && zn_slice_take_words(&reply, &next_us, 1))
        for (struct zn_grant grant; zn_step_take_grant(&reply, &grant);)
            add_grant(model, &grant);
}

/* ---- tasks ---- */

static struct attempt *running_task(const struct scheduler *model, uint64_t number)
{
    EACH_ATTEMPT (a, model)
        if (is_running_task(a) && a->number == number)
            return a;
    SIM_WORK_FAIL(model->log, "interrupts or ends an attempt that does not run");
}

static void start(struct scheduler *model, uint64_t now_us, const struct zn_order *order)
{
    struct attempt *granted = nullptr;
    EACH_ATTEMPT (a, model)
        if (a->run == GRANTED && zn_slice_is(order->id, a->id))
            granted = a;
    if (!granted || granted->term != model->real->facts.term)
        SIM_WORK_FAIL(model->log, "starts the task %s without a grant of its term", order->id.at);
    const enum sim_function function = granted->function;
    if (count_busy_slots(model, function, false) >= sim_functions[function].concurrency)
        SIM_WORK_FAIL(model->log, "exceeds the concurrency of \"%s\"",
                      sim_functions[function].name);
    /* The time from a dispatch to its start varies, so the rate is measured at the dispatch. */
    uint64_t *asked_us = &model->rates[function].asked_us;
    if (*asked_us != 0 && granted->asked_us < *asked_us + spacing_us(function))
        SIM_WORK_FAIL(model->log, "exceeds the rate of \"%s\"", sim_functions[function].name);
    *asked_us = granted->asked_us;
    granted->run = STARTED;
    granted->number = order->number;
    granted->started_us = now_us;
    granted->outcome = (struct outcome){.result = ZN_ATTEMPT_FAILED}; /* if no thread starts */
}

void sim_attempts_take_order(const struct zn_scheduler *s, uint64_t now_us,
                             const struct zn_order *order)
{
    struct scheduler *model = catch_up(s);
    if (order->kind == ZN_ORDER_START) {
        start(model, now_us, order);
        return;
    }
    struct attempt *a = running_task(model, order->number);
    if (a->is_interrupted ||
        !(order->kind == ZN_ORDER_CANCEL ? a->may_be_cancelled : a->is_overdue))
        SIM_WORK_FAIL(model->log, "interrupts the task %s without a reason", a->id);
    a->is_interrupted = true;
}

uint64_t sim_attempts_enter(const struct sim_host_log *log, enum sim_function function,
                            const zmqnet_task *task)
{
    EACH_ATTEMPT (a, model_at(log)) {
        if (is_running_task(a) && !a->has_entered && a->function == function &&
            strcmp(task->id, a->id) == 0 && task->attempt == a->failures + 1 &&
            task->body_bytes == sizeof a->ticket &&
            memcmp(task->body, &a->ticket, sizeof a->ticket) == 0 &&
            ((const char *)task->body)[task->body_bytes] == '\0') {
            a->has_entered = true;
            return a->number;
        }
    }
    SIM_WORK_FAIL(log, "runs attempt %u of the task %s, but no grant has that number and body",
                  task->attempt, task->id);
}

/* zmqnet_task_wait() lets other threads run, which may move the attempt, or interrupt it. */
void sim_attempts_leave(const struct sim_host_log *log, uint64_t number, zmqnet_task *task,
                        int code)
{
    const struct scheduler *model = model_at(log);
    const bool was_interrupted = running_task(model, number)->is_interrupted;
    const bool is_cancelled = zmqnet_task_wait(task, 0);
    struct attempt *a = running_task(model, number);
    if (is_cancelled ? !a->is_interrupted && !model->real->is_closing : was_interrupted)
        SIM_WORK_FAIL(log, "zmqnet_task_wait() tells the task %s that it is %s", a->id,
                      is_cancelled ? "cancelled" : "not cancelled");
    a->outcome = (struct outcome){.result = ZN_ATTEMPT_DONE};
    if (code == 0)
        return;
    a->outcome = (struct outcome){
        .result = task->is_permanent ? ZN_ATTEMPT_FAILED_FOR_GOOD : ZN_ATTEMPT_FAILED,
        .retry_delay_us = task->retry_ms * ZN_MS,
        .error_hash = task->error[0] != '\0' ? zn_slice_hash(zn_slice_of(task->error)) : 0,
    };
    if (code == ZMQNET_CODE_NOT_YET)
        a->outcome.result = ZN_ATTEMPT_POSTPONED;
}

/* An interrupted function may have left its work unfinished. And during a stop, the program may
 * already have closed what the function needs. So neither result counts. */
void sim_attempts_finish(const struct zn_scheduler *s, uint64_t number)
{
    struct attempt *a = running_task(catch_up(s), number);
    const struct sim_machine *machine = sim_this_machine();
    a->run = ENDED;
    if (a->is_interrupted || (s->is_closing && a->outcome.result != ZN_ATTEMPT_DONE))
        a->outcome = (struct outcome){.result = ZN_ATTEMPT_CANCELLED};
    if (sim_machine_has(machine, SIM_FAULT_NO_MEMORY) ||
        sim_machine_has(machine, SIM_FAULT_SCARCE_MEMORY))
        a->outcome.error_hash = 0;
}
