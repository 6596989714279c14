/* SPDX-License-Identifier: MIT */
#include "sim/work.h"

#include "service/pool.h"
#include "sim/model.h"
#include "sim/program.h"
#include "sim/releases.h"
#include "sim/work/attempts.h"
#include "sim/work/keys.h"
#include "sim/work/requests.h"
#include "sim/work/rules.h"
#include "sim/work/tasks.h"

/* ---- executions ---- */

void sim_work_before_execution(const struct zn_core *core, const struct zmqnet_request *request,
                               zmqnet_txn *txn)
{
    const struct sim_host_log *log = core->release.arg;
    struct sim_work_replica *replica = sim_work_replica_of(log);
    struct sim_execution *x = &replica->execution;
    *x = (struct sim_execution){
        .log = log,
        .txn = txn,
        .request = *request,
        .declines_timers = core->declines_timers,
        .clock_us = txn->clock_us,
        .begun_us = sim_now_us(),
    };
    sim_items_read(&x->before, log, txn);
    x->is_paused =
        zn_work_is_paused(&(struct zn_work){.copy_id = core->copy_id, .ledger = x->before.ledger});
    sim_keys_begin(x);
    if (request->authority == ZMQNET_AUTHORITY_TIMER)
        replica->step_us = sim_now_us();
    sim_world.core_calls_n += request->authority != ZMQNET_AUTHORITY_ORDINARY ||
                              request->body_bytes == sizeof(struct sim_ticket);
}

void sim_work_after_execution(const struct sim_host_log *log, int code, struct zn_slice reply)
{
    struct sim_execution *x = &sim_work_replica_of(log)->execution;
    const bool is_of_operator = x->request.authority == ZMQNET_AUTHORITY_OPERATOR;
    const bool commits = code == 0 || x->txn->commits_on_refusal;
    if (x->txn->error != 0 || code < 0 || code == ZMQNET_CODE_NOT_YET ||
        (!commits && !is_of_operator))
        return;
    x->code = code;
    x->reply = reply;
    x->expected = x->before;
    sim_items_read(&x->actual, log, x->txn);
    if (is_of_operator)
        sim_requests_follow(x);
    else if (x->request.authority == ZMQNET_AUTHORITY_TIMER)
        sim_rules_step(x);
    else
        sim_rules_command(x);
    if (!commits)
        return;
    sim_rules_compare(x);
    sim_keys_check(x);
}

void sim_work_postponed(const struct sim_host_log *log, const struct zmqnet_request *request)
{
    bool is_append = request->authority == ZMQNET_AUTHORITY_ORDINARY &&
                     request->body_bytes != sizeof(struct sim_ticket);
    if (is_append && sim_model_is_memory_short())
        sim_program_receive(log->host, request->body, request->body_bytes)->may_be_aborted = true;
}

void sim_work_check_records(const struct sim_host_log *log, zmqnet_txn *txn)
{
    if (!sim_uses_core())
        return;
    struct sim_work_replica *replica = sim_work_replica_of(log);
    const struct zn_store store = sim_work_store(txn);
    sim_items_read(&replica->applied, log, txn);
    sim_items_check_bookings(&replica->applied, log, txn);
    replica->applied_keys_n = zn_store_count_kind(&store, ZN_RECORD_OUTCOME);
    sim_keys_check_records(log, txn);
}

/* ---- the process ---- */

struct zmqnet_core_options sim_work_begin(struct sim_host_log *log)
{
    struct sim_work_replica *replica = sim_work_replica_of(log);
    replica->applied = (struct sim_items){};
    replica->applied_keys_n = 0;
    sim_attempts_reset(log);
    struct zmqnet_function *declared = replica->declared;
    memcpy(declared, sim_functions, sizeof sim_functions);
    declared[SIM_SHORT_TASK].run = sim_tasks_run_short;
    declared[SIM_LONG_TASK].run = sim_tasks_run_long;
    declared[SIM_TICK].interval_ms = sim_world.plan->periodic_ms;
    const uint32_t since = sim_since_of(sim_release_at(log)->version);
    declared[SIM_FIRE].since = declared[SIM_KEYED].since = declared[SIM_SHORT_TASK].since = since;
    return (struct zmqnet_core_options){
        .functions = declared,
        .functions_n = SIM_FUNCTIONS,
        .key_lifetime_ms = SIM_KEY_LIFETIME_US / ZN_MS,
    };
}

void sim_work_shrink_limits(struct zn_task_pool *pool)
{
    const struct sim_plan *plan = sim_world.plan;
    struct zn_core_limits *limits = &zn_service_driver_release(zn_task_pool_driver(pool))->limits;
    if (plan->work_batch != 0)
        limits->batch_max = limits->scan_max = plan->work_batch;
    if (plan->keys_max != 0)
        limits->keys_bytes_max = plan->keys_max * SIM_KEY_BYTES;
    limits->backoff_max_us = SIM_BACKOFF_MAX_US;
    limits->postponement_us = SIM_POSTPONEMENT_US;
    limits->key_sweep_us = SIM_KEY_SWEEP_US;
}
