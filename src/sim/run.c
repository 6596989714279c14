/* SPDX-License-Identifier: MIT */
#include "sim/run.h"

#include <inttypes.h>

#include "sim/commands.h"
#include "sim/history.h"
#include "sim/kernel/memory.h"
#include "sim/leadership.h"
#include "sim/nemesis.h"
#include "sim/operator.h"
#include "sim/service.h"
#include "sim/workload.h"

/* Longer than a replica stays ready without a leader, and than two comparisons of the states. */
#define HOLD_US (4 * ZN_SECOND)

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

static void check_that_calls_succeed(void)
{
    sim_workload_probe();
    sim_sleep(HOLD_US);
    SIM_EACH_HOST (host) {
        struct sim_violation wait = sim_wait_for(host);
        for (unsigned log = 0; host->listing.listed && log < sim_world.plan->logs; log++)
            for (const char *kind; (kind = sim_workload_unproved(&host->logs[log])) != NULL;)
                sim_keep_waiting(&wait, "log %u: no %s succeeds here", log, kind);
    }
}

static void check_that_states_converge(unsigned log)
{
    uint64_t floor = sim_history_floor(log);
    SIM_EACH_REPLICA (host) {
        struct sim_violation wait = sim_wait_for(host);
        const struct sim_state *state = &host->logs[log].state;
        while (sim_host_has_state(host) && state->length < floor)
            sim_keep_waiting(&wait, "log %u: has %" PRIu64 " of %" PRIu64 " acknowledged appends",
                             log, state->length, floor);
    }
    struct sim_violation wait = sim_wait_for(NULL);
    while (!sim_leadership_is_held(log))
        sim_keep_waiting(&wait, "log %u: no program is told that it leads", log);
    sim_note(SIM_STORY, "cluster", "log %u: all states have its %" PRIu64 " appends", log, floor);
}

static void *console_main(void *unused)
{
    (void)unused;
    sim_nemesis_open();
    sim_thread_start(sim_service_manager_main, NULL);
    sim_operator_start_cluster();
    play(sim_world.plan);
    sim_operator_finish();
    sim_nemesis_finish();

    sim_command_wait();
    check_that_calls_succeed();
    sim_command_wait();
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        check_that_states_converge(log);
    SIM_EACH_HOST (host)
        sim_service_stop(host);
    sim_verdict_pass();
}

void sim_run(const struct sim_plan *plan, const struct sim_run_options *options,
             struct sim_outcome *outcome)
{
    sim_memory_open();
    sim_trace_open(options->verbosity);
    sim_verdict_open(outcome, options->unexpected);
    sim_events_open(plan->seed);
    sim_world_open(plan);
    sim_process_start(sim_world.console, console_main, NULL);
    for (;;)
        sim_events_step();
}
