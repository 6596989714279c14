/* SPDX-License-Identifier: MIT */
#include "sim/work/callers.h"

#include <inttypes.h>

#include "sim/availability.h"
#include "sim/verdict.h"
#include "sim/work.h"
#include "sim/work/keys.h"
#include "sim/work/requests.h"
#include "sim/work/tasks.h"

static constexpr uint64_t CALL_US = 120 * ZN_MS; /* the mean time between two calls in a cluster */
static constexpr uint64_t IDLE_US = 2 * ZN_SECOND;

static constexpr struct sim_request RESET_CLOCK = {"{\"admin\":\"reset_clock\"}"};
static constexpr char RESUME[] = "{\"admin\":\"resume\"}";

static enum { AS_PLANNED, QUIET, BUSY } phase;

/* The console has no node, so it leaves its requests for the replicas to send. */
static struct sim_request requests[SIM_PLAIN_LOGS_MAX];

bool sim_callers_are_quiet_by_plan(void)
{
    const uint64_t quiet_us = sim_world.plan->quiet_from_ms * ZN_MS;
    return phase == AS_PLANNED && quiet_us != 0 && sim_now_us() >= quiet_us;
}

bool sim_callers_are_quiet(void) { return phase == QUIET || sim_callers_are_quiet_by_plan(); }

/* ---- copies ---- */

static struct copies {
    enum { NO_COPIES, COPIES_PAUSED, COPIES_MAY_RUN } state;
    uint64_t log_id[SIM_PLAIN_LOGS_MAX];
    bool is_resumed[SIM_PLAIN_LOGS_MAX]; /* since the console last cleared it */
} copies;

void sim_work_expect_copies(void) { copies = (struct copies){.state = COPIES_PAUSED}; }

void sim_work_let_resume(void) { copies.state = COPIES_MAY_RUN; }

void sim_callers_check_copy(const struct sim_execution *x)
{
    if (x->log->now.restores_copy)
        copies.log_id[x->log->number] = x->request.log_id;
    if (x->request.authority == ZMQNET_AUTHORITY_TIMER && copies.state == COPIES_PAUSED &&
        x->request.log_id == copies.log_id[x->log->number])
        SIM_WORK_FAIL(x->log, "a copy fires a timer before it is resumed");
}

static void on_resumed(const zmqnet_result *result, void *is_resumed)
{
    *(bool *)is_resumed |= result->status == 0 && result->code == 0;
}

static void resume_copy(const struct sim_host_log *log)
{
    const struct zmqnet_raft_call options = {.timeout_ms = 1500,
                                             .authority = ZMQNET_AUTHORITY_OPERATOR};
    if (copies.state == COPIES_MAY_RUN && !copies.is_resumed[log->number])
        (void)!zmqnet_raft_append_async(log->raft, RESUME, strlen(RESUME), &options, on_resumed,
                                        &copies.is_resumed[log->number]);
}

/* ---- calls ---- */

static void operate(const struct sim_host_log *log, const char *json)
{
    sim_work_append(log, ZMQNET_AUTHORITY_OPERATOR, json, strlen(json));
}

static void call_at_random(const struct sim_host_log *log)
{
    const uint32_t choice = sim_random_below(32);
    if (choice < 6) {
        operate(log, sim_requests_draw(&sim_work_replica_of(log)->applied).json);
    } else if (choice < 8) {
        operate(log, RESET_CLOCK.json);
    } else if (choice < 10 && sim_world.plan->task_keys) {
        operate(log, sim_one_in(3) ? SIM_SHORTEN_KEYS : SIM_RESTORE_KEYS);
    } else {
        struct sim_ticket ticket = sim_keys_draw_call(log);
        if (choice >= 27)
            ticket.kind = choice < 30 ? SIM_TICKET_OF_IMPORT : SIM_TICKET_OF_CLAIM;
        sim_work_append(log, ZMQNET_AUTHORITY_ORDINARY, &ticket, sizeof ticket);
    }
}

static void call(const struct sim_host_log *log)
{
    const struct sim_request request = requests[log->number];
    const bool is_busy = !sim_callers_are_quiet() && sim_world.load == SIM_LOAD_FULL;
    requests[log->number].json[0] = '\0';
    if (is_busy || phase == QUIET)
        resume_copy(log);
    if (request.json[0] != '\0')
        operate(log, request.json);
    else if (is_busy)
        call_at_random(log);
}

void *sim_work_main(void *arg)
{
    const struct sim_host *host = arg;
    while (!host->now.terminate) {
        const struct sim_host_log *log = &host->logs[sim_random_below(host->now.logs_n)];
        if (log->raft)
            call(log);
        sim_wait(host, sim_now_us() + sim_random_below(2 * CALL_US * sim_world.plan->members));
    }
    return nullptr;
}

/* ---- liveness ---- */

/* Returns the replica that has last executed a request of the log, among those that should have its
 * state. Other hosts may still run another cluster. */
static const struct sim_work_replica *last_leader(const struct sim_host_log *log)
{
    const struct sim_work_replica *last = sim_work_replica_of(log);
    SIM_EACH_REPLICA (host) {
        const struct sim_work_replica *replica = sim_work_replica_of(&host->logs[log->number]);
        if (sim_host_has_state(host) && replica->execution.begun_us > last->execution.begun_us)
            last = replica;
    }
    return last;
}

/* An idle log has not shown yet what the last change of a clock has done to it. */
static bool may_be_ahead(const struct sim_host_log *log)
{
    const struct sim_execution *last = &last_leader(log)->execution;
    SIM_EACH_REPLICA (host) {
        const uint64_t set_us = host->machine->realtime_set_us;
        if (set_us != 0 && set_us + ZN_SECOND > last->begun_us)
            return true;
    }
    return last->request.time_us > last->clock_us + ZN_SECOND;
}

/* Without a periodic command, a scheduler that has no work must also stop appending. */
static bool is_idle(const struct sim_host_log *log)
{
    return sim_world.plan->periodic_ms != 0 || sim_now_us() > last_leader(log)->step_us + IDLE_US;
}

struct backlog {
    uint32_t pending_n, suspended_n;
    const struct sim_item *suspended; /* any of them */
};

/* A timer for an absolute time in the far future stays, and so does the periodic command. */
static struct backlog backlog_of(const struct sim_host_log *log)
{
    const uint64_t far_us = last_leader(log)->execution.clock_us + 2 * SIM_TIMER_DELAY_MAX_US;
    struct backlog backlog = {};
    SIM_EACH_ITEM (item, &sim_work_replica_of(log)->applied) {
        if (item->state == ZN_ITEM_SUSPENDED) {
            backlog.suspended_n++;
            backlog.suspended = item;
        } else if (item->function != SIM_TICK && item->planned_us <= far_us) {
            backlog.pending_n++;
        }
    }
    return backlog;
}

/* A retry wakes the scheduler, so the operator makes it only when no other work is left. */
static void await_items(const struct sim_host_log *log)
{
    struct sim_wait wait = sim_wait_for(log->host);
    uint32_t fewest_n = UINT32_MAX;
    for (;;) {
        const struct backlog backlog = backlog_of(log);
        const uint32_t left_n = backlog.pending_n + backlog.suspended_n;
        if (left_n == 0 && is_idle(log))
            return;
        if (may_be_ahead(log))
            requests[log->number] = RESET_CLOCK;
        else if (backlog.pending_n == 0 && backlog.suspended)
            requests[log->number] = sim_requests_for_id("retry", backlog.suspended->id);
        if (left_n < fewest_n) {
            fewest_n = left_n;
            wait = sim_wait_for(log->host);
        }
        sim_keep_waiting(&wait, "log %u: the scheduler %s, with %u pending and %u suspended items",
                         log->number, is_idle(log) ? "stalls" : "keeps appending",
                         backlog.pending_n, backlog.suspended_n);
    }
}

static void await_keys(const struct sim_host_log *log)
{
    const struct sim_work_replica *replica = sim_work_replica_of(log);
    const struct sim_wait wait = sim_wait_for(log->host);
    while (replica->applied_keys_n > 0) {
        if (may_be_ahead(log))
            requests[log->number] = RESET_CLOCK;
        sim_keep_waiting(&wait, "log %u: %" PRIu64 " idempotency keys never expire", log->number,
                         replica->applied_keys_n);
    }
}

/* Each run replaces the command's item. */
static void await_periodic_run(const struct sim_host_log *log)
{
    const struct sim_item *item = &sim_work_replica_of(log)->applied.at[SIM_PERIODIC_SLOT];
    const struct sim_wait wait = sim_wait_for(log->host);
    const uint64_t serial = item->serial;
    while (item->serial == serial) {
        if (may_be_ahead(log))
            requests[log->number] = RESET_CLOCK;
        sim_keep_waiting(&wait, "log %u: the periodic command has stopped", log->number);
    }
}

static void await_replica(const struct sim_host_log *log)
{
    await_items(log);
    await_keys(log);
    for (int i = 0; i < 2 && sim_world.plan->periodic_ms != 0; i++)
        await_periodic_run(log);
}

void sim_work_reset_clocks(void)
{
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        requests[log] = RESET_CLOCK;
}

void sim_work_resume(void)
{
    sim_work_let_resume();
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        stpcpy(requests[log].json, RESUME);
}

void sim_work_await_all(void)
{
    if (!sim_uses_core())
        return;
    const enum sim_load load = sim_world.load;
    phase = QUIET;
    memset(copies.is_resumed, 0, sizeof copies.is_resumed); /* a restore may have undone that */
    sim_availability_set_load(SIM_LOAD_NO_CALLS);
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        SIM_EACH_REPLICA (host)
            if (sim_host_has_state(host))
                await_replica(&host->logs[log]);
    sim_note(SIM_STORY, "cluster", "has no more timers or tasks");
    phase = BUSY;
    sim_availability_set_load(load);
}
