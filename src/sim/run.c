/* SPDX-License-Identifier: MIT */
#include "sim/run.h"

#include "base/units.h"
#include "sim/availability.h"
#include "sim/commands.h"
#include "sim/kernel/memory.h"
#include "sim/nemesis.h"
#include "sim/operator.h"
#include "sim/service.h"
#include "sim/thief.h"

/* A step that has to wait delays all later ones, so that faults still strike the recipe that they
 * were planned for. */
static void play(const struct sim_plan *plan)
{
    uint32_t last_ms = 0;
    for (const struct sim_step *step = plan->steps; step < plan->steps + plan->steps_n; step++) {
        sim_sleep((step->at_ms - last_ms) * ZN_MS);
        last_ms = step->at_ms;
        if (sim_actions[step->action].actor == SIM_OPERATOR)
            sim_operator_begin(step);
        else
            sim_nemesis_strike(step);
    }
}

static void *console_main(void *unused)
{
    (void)unused;
    sim_nemesis_open();
    sim_thread_start(sim_service_manager_main, NULL);
    sim_operator_start_cluster();
    uintptr_t stranger = sim_world.plan->stranger ? sim_thief_start_stranger() : 0;
    play(sim_world.plan);
    sim_operator_finish();
    sim_nemesis_finish();
    if (sim_world.plan->stranger)
        sim_thief_stop_stranger(stranger);
    /* No replica can catch up while entries arrive faster than it applies them. */
    if (sim_plan_strains_runner(sim_world.plan))
        sim_availability_set_load(SIM_LOAD_NO_CALLS);

    sim_command_wait();
    if (sim_world.subject->check_recovery)
        sim_world.subject->check_recovery();
    SIM_EACH_HOST (host)
        sim_service_stop(host);
    if (sim_world.subject->clean_up)
        sim_world.subject->clean_up();
    if (!sim_is_excused(SIM_CLAUSE_MINIMUMS, nullptr, sim_now_us()))
        sim_verdict_check_progress();
    sim_verdict_pass();
}

static void excuse_settings(const struct sim_plan *plan)
{
    const bool holds[SIM_REASONS_N] = {
        [SIM_REASON_SLOW_COMMITS] = plan->sync_us >= 200 * ZN_MS || sim_plan_strains_link(plan),
        [SIM_REASON_DRIFT] = plan->drift_percent > 0,
        [SIM_REASON_LATENCY] = plan->latency_us > ZN_MS,
        [SIM_REASON_SLOW_SYNCS] = plan->sync_us > ZN_MS,
        [SIM_REASON_PREFERRED_LEADER] = plan->preferred_leader != 0,
        [SIM_REASON_FEW_SESSIONS] = plan->sessions != 0,
        [SIM_REASON_FEW_REPLIES] = plan->session_reply_bytes != 0,
        [SIM_REASON_STATE_ON_DISK] = plan->state_on_disk != 0,
        [SIM_REASON_SEVERAL_CLUSTERS] = plan->managed != 0,
        [SIM_REASON_USER_PROGRAM] = !sim_world.subject->is_built_in,
    };
    for (enum sim_reason reason = 0; reason < SIM_REASONS_N; reason++)
        if (holds[reason])
            sim_excuse(reason, nullptr, SIM_UNTIL_ENDED);
}

void sim_run(const struct sim_plan *plan, const struct sim_run_options *options,
             struct sim_outcome *outcome)
{
    struct sim_plan fitted = *plan;
    if (plan->managed && sim_world.subject->managed)
        sim_world.subject = sim_world.subject->managed;
    else
        fitted.managed = 0;
    if (fitted.managed)
        sim_world.subject->fit(&fitted);
    else if (!sim_world.subject->open_log)
        fitted.logs = 0;
    else if (fitted.logs == 0)
        fitted.logs = 1;
    if (!sim_world.subject->is_built_in) {
        fitted.checks_health = 0;
        fitted.core = 0;
        fitted.service_open = 0;
        fitted.shard_replicas = 0;
        fitted.session_reply_bytes = 0;
    }
    if (fitted.keys)
        fitted.stranger = 0;
    if (fitted.stranger) {
        fitted.clients = 0;
        fitted.local_socket = 1;
    }
    if (fitted.shard_replicas > 0 || fitted.logs == 0)
        fitted.service_open = 0;
    if (fitted.shard_replicas > 0 || fitted.service_open)
        fitted.sharing = SIM_LOGS_MAX;
    /* The shrinker may have turned the shards off. */
    if (fitted.shard_replicas == 0 && fitted.logs > SIM_PLAIN_LOGS_MAX)
        fitted.logs = SIM_PLAIN_LOGS_MAX;
    sim_memory_open();
    sim_trace_open(options->verbosity);
    sim_verdict_open(outcome, options->is_strict);
    sim_events_open(plan->seed);
    sim_world_open(&fitted);
    excuse_settings(&fitted);
    sim_availability_set_load(SIM_LOAD_FULL);
    sim_process_start(sim_world.console,
                      fitted.managed ? sim_world.subject->console_main : console_main, NULL);
    for (;;)
        sim_events_step();
}
