/* SPDX-License-Identifier: MIT */
/* The program's commands, which set and cancel timers, and enqueue and import tasks. They book what
 * they ask for (items.h), and leave most checks to the model. */
#include <inttypes.h>
#include <stdio.h>

#include "sim/kernel/memory.h"
#include "sim/program.h"
#include "sim/verdict.h"
#include "sim/work.h"
#include "sim/work/callers.h"
#include "sim/work/keys.h"
#include "sim/work/requests.h"
#include "sim/work/tasks.h"

static constexpr uint8_t CHAIN_MAX = 6; /* of timers that set the next one */

static uint32_t timers_n;
static uint32_t deaths_n; /* of processes that a timer has killed */

/* Prefers a slot whose item is running, because a change then races with the attempt. */
static unsigned draw_slot(const struct sim_execution *x, unsigned first, unsigned n)
{
    unsigned slot = first + sim_random_below(n);
    for (int i = 0; i < 3 && x->before.at[slot].state != ZN_ITEM_RUNNING; i++)
        slot = first + sim_random_below(n);
    return slot;
}

/* ---- adding work ---- */

static char key_of(unsigned slot) { return (char)('a' + slot); }

static void set_timer(struct sim_execution *x, uint8_t chain_n)
{
    const unsigned slot =
        sim_one_in(2) ? draw_slot(x, 0, SIM_TIMERS) : sim_random_below(SIM_TIMERS);
    const bool has_key = slot < SIM_KEYED_TIMERS;
    struct sim_booking timer;
    if (sim_booking_get(x->txn, slot, &timer) && !has_key)
        return;
    timer = (struct sim_booking){.number = timers_n++, .function = SIM_FIRE, .chain_n = chain_n};
    if (!sim_one_in(4))
        timer.delay_us = sim_random_below(SIM_TIMER_DELAY_MAX_US >> sim_random_below(8));
    if (sim_one_in(4)) /* half of these times have passed already */
        timer.absolute_us = x->request.time_us + timer.delay_us - (sim_one_in(2) ? 0 : ZN_SECOND);
    if (timer.absolute_us > ZN_WORK_TIME_MAX_US) /* the clock is in 1970 */
        timer.absolute_us = 1;
    if (has_key)
        snprintf(timer.id, sizeof timer.id, "timer:%c", key_of(slot));
    const struct sim_ticket ticket = sim_ticket_of(x->log, SIM_TICKET_OF_ITEM, slot, timer.number);
    zmqnet_timer_set(x->txn, &(struct zmqnet_timer){
                                 .key = has_key ? &(char){key_of(slot)} : nullptr,
                                 .key_bytes = 1,
                                 .delay_us = timer.delay_us,
                                 .time_us = timer.absolute_us,
                                 .command = sim_functions[SIM_FIRE].name,
                                 .body = &ticket,
                                 .body_bytes = sizeof ticket,
                             });
    sim_booking_put(x->txn, slot, &timer);
    x->command.has_set_timer = true;
}

static void cancel_timer(const struct sim_execution *x)
{
    const unsigned slot = draw_slot(x, 0, SIM_KEYED_TIMERS);
    struct sim_booking timer;
    const bool is_set = sim_booking_get(x->txn, slot, &timer);
    if (zmqnet_timer_cancel(x->txn, &(char){key_of(slot)}, 1) != is_set && x->txn->error == 0)
        SIM_WORK_FAIL(x->log, "cancelling says that timer %u is %s", slot,
                      is_set ? "not set" : "set");
    sim_booking_put(x->txn, slot, nullptr);
}

static struct sim_booking draw_task(uint32_t bad_one_in)
{
    const uint8_t function = sim_one_in(6) ? SIM_LONG_TASK : SIM_SHORT_TASK;
    return (struct sim_booking){.number = sim_tasks_draw(bad_one_in), .function = function};
}

static void enqueue_task(const struct sim_execution *x)
{
    const unsigned slot = SIM_TIMERS + sim_random_below(SIM_TASKS);
    struct sim_booking task;
    if (sim_booking_get(x->txn, slot, &task))
        return;
    task = draw_task(3);
    const struct sim_ticket ticket = sim_ticket_of(x->log, SIM_TICKET_OF_ITEM, slot, task.number);
    if (zmqnet_task_enqueue(x->txn, sim_functions[task.function].name, &ticket, sizeof ticket,
                            task.id) == 0)
        sim_tasks_check_id(x->log, task.number, task.id);
    sim_booking_put(x->txn, slot, &task);
}

void sim_work_add_some(const struct sim_host_log *log)
{
    while (sim_uses_core() && !sim_callers_are_quiet() && sim_one_in(3)) {
        struct sim_execution *x = &sim_work_replica_of(log)->execution;
        switch (sim_random_below(6)) {
        case 0: cancel_timer(x); break;
        case 1:
        case 2: enqueue_task(x); break;
        default: set_timer(x, sim_one_in(4) ? CHAIN_MAX : 0);
        }
    }
}

/* ---- imports ---- */

/* Makes a request of the packages (service/core/requests.h). Returns 0 or an error. */
static int ask_core(const struct sim_execution *x, const char *json)
{
    struct zn_slice reply;
    const int code = zn_core_request(x->txn, zn_slice_of(json), &reply);
    if (code > 0 && x->txn->error == 0)
        SIM_WORK_FAIL(x->log, "refuses %s: %.*s", json, ZN_SLICE_SHOWN(reply));
    return code < 0 ? code : x->txn->error;
}

/* Replaces a task as an import does. That is the only way for a task to get the id of an earlier
 * one, whose attempt may still run. It is also a short way to the last of 110 attempts. */
static int import_task(const struct sim_execution *x)
{
    static constexpr uint16_t FAILURES[] = {
        0, 0, 0, 1, 1, 4, ZN_WORK_ATTEMPTS - 2, ZN_WORK_ATTEMPTS - 1};
    const unsigned slot = draw_slot(x, SIM_TIMERS, SIM_TASKS);
    struct sim_booking old;
    int code = zmqnet_txn_enter(x->txn, "import");
    if (code != 0 || sim_callers_are_quiet() || !sim_booking_get(x->txn, slot, &old))
        return code;
    const uint16_t failures = FAILURES[sim_random_below(SIM_COUNT(FAILURES))];
    struct sim_booking task = draw_task(failures > 0 ? 1 : 3);
    memcpy(task.id, old.id, sizeof task.id);
    task.failures = failures;
    task.is_suspended = sim_one_in(16);
    if (failures >= sim_functions[SIM_SHORT_TASK].attempts)
        task.function = SIM_LONG_TASK;
    sim_booking_put(x->txn, slot, &task);

    const struct sim_ticket ticket = sim_ticket_of(x->log, SIM_TICKET_OF_ITEM, slot, task.number);
    char body[6 * sizeof ticket + 1];
    for (size_t i = 0; i < sizeof ticket; i++)
        snprintf(body + 6 * i, 7, "\\u%04x", ((const uint8_t *)&ticket)[i]);
    struct sim_request put;
    snprintf(put.json, sizeof put.json,
             "{\"admin\":\"put_item\",\"kind\":\"task\",\"id\":\"%s\",\"call\":\"%s\","
             "\"body\":\"%s\",\"due_us\":%" PRIu64 ",\"failures\":%u,\"suspended\":%s}",
             task.id, sim_functions[task.function].name, body, x->request.time_us, task.failures,
             task.is_suspended ? "true" : "false");
    code = ask_core(x, sim_requests_for_id("discard", task.id).json);
    return code != 0 ? code : ask_core(x, put.json);
}

/* ---- lost attempts ---- */

/* Rewrites an item as if the leader of another term had claimed it, after several lost attempts. A
 * run has too few crashes to reach the last of those by itself. If an attempt of the item is
 * running, its outcome now looks like the report of a former leader. */
static int forge_claim(struct sim_execution *x)
{
    static constexpr uint64_t LOSSES[] = {0, 0, 1, 1, 1, 2, ZN_LOSSES_OF_CULPRIT - 1};
    static constexpr uint64_t TERMS_AHEAD = 1000000; /* so that no leader of the run has the term */
    const int code = zmqnet_txn_enter(x->txn, "forge");
    if (code != 0 || sim_callers_are_quiet())
        return code;
    const struct zn_store store = zn_core_store(x->txn->core, x->txn);
    SIM_EACH_ITEM (item, &x->before) {
        struct zn_item stored;
        if (item->term == 0 || item->state == ZN_ITEM_SUSPENDED || sim_one_in(2) ||
            !zn_item_find(&store, zn_slice_of(item->id), &stored))
            continue;
        zn_item_unqueue(&store, &stored);
        item->state = stored.state = ZN_ITEM_RUNNING;
        item->term = stored.term = x->request.term + TERMS_AHEAD;
        item->losses = stored.losses = LOSSES[sim_random_below(SIM_COUNT(LOSSES))];
        zn_item_write(&store, &stored);
    }
    x->txn->core->call.work.first_due_us = 0; /* a new leader begins with a dispatch too */
    return 0;
}

/* ---- timers ---- */

static int draw_ending(struct sim_execution *x)
{
    switch (sim_random_below(20)) {
    case 0:
    case 1: return ZMQNET_EINVAL;
    case 2: return ZMQNET_CODE_FAILED;
    case 3: return ZMQNET_CODE_NOT_YET;
    case 4: return SIM_REFUSED_CODE;
    case 5: x->command.commits_on_refusal = true; return SIM_REFUSED_CODE;
    default: return 0;
    }
}

static int fire(struct sim_execution *x, const struct sim_ticket *ticket)
{
    const uint32_t number = sim_ticket_number(ticket);
    struct sim_booking timer;
    sim_note(SIM_DETAIL, x->log->host->name, "log %u: fires timer %u", x->log->number, number);
    if (!sim_booking_get(x->txn, ticket->slot, &timer) || timer.number != number)
        SIM_WORK_FAIL(x->log, "timer %u fires, but it has fired, or was replaced or cancelled",
                      number);
    sim_ticket_check_version(x->log, ticket);
    if (sim_callers_are_quiet_by_plan() && deaths_n < sim_world.plan->deadly_timers) {
        deaths_n++;
        sim_memory_set_scarce(false); /* which would otherwise strike another process */
        sim_aim_kill(x->log->host);
        sim_sleep(1);
    }
    sim_booking_put(x->txn, ticket->slot, nullptr);
    /* A chain keeps the scheduler at work during a quiet period. */
    if (timer.chain_n > 0) {
        set_timer(x, timer.chain_n - 1);
        if (sim_one_in(3))
            enqueue_task(x);
    }
    return draw_ending(x);
}

/* ---- all commands ---- */

static int run(struct sim_execution *x, const struct zmqnet_request *request, const void **reply,
               size_t *reply_bytes)
{
    const struct sim_ticket *ticket = request->body;
    if (request->authority == ZMQNET_AUTHORITY_TIMER) /* the periodic command has no ticket */
        return request->body_bytes == sizeof *ticket ? fire(x, ticket) : draw_ending(x);
    if (request->authority == ZMQNET_AUTHORITY_TASK)
        return sim_keys_call_of_task(x);
    if (ticket->kind == SIM_TICKET_OF_IMPORT)
        return import_task(x);
    if (ticket->kind == SIM_TICKET_OF_CLAIM)
        return forge_claim(x);
    return sim_keys_call(x, draw_ending(x), reply, reply_bytes);
}

bool sim_work_execute(struct sim_host_log *log, const struct zmqnet_request *request,
                      zmqnet_txn *txn, const void **reply, size_t *reply_bytes, int *code)
{
    if (!sim_uses_core() || (request->authority != ZMQNET_AUTHORITY_TIMER &&
                             request->body_bytes != sizeof(struct sim_ticket)))
        return false;
    struct sim_execution *x = &sim_work_replica_of(log)->execution;
    sim_callers_check_copy(x);
    if (!sim_world.plan->apply_in_loop)
        sim_program_take_time(log);
    *code = run(x, request, reply, reply_bytes);
    if (txn->error != 0) /* the bookings may be incomplete */
        *code = txn->error;
    else if (x->command.commits_on_refusal)
        zmqnet_txn_commit_on_refusal(txn);
    x->command.has_run = true;
    x->command.code = *code;
    return true;
}
