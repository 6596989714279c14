/* SPDX-License-Identifier: MIT */
/* zmqnet-system-sim: the simulator with its built-in subject, which tests zmqnet itself. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "sim/campaign.h"
#include "sim/commands.h"
#include "sim/hand_written.h"
#include "sim/history.h"
#include "sim/leadership.h"
#include "sim/managed/managed.h"
#include "sim/program.h"
#include "sim/recipes/recipes.h"
#include "sim/rollouts.h"
#include "sim/swarm.h"
#include "sim/transactions.h"
#include "sim/verdict.h"
#include "sim/watchers.h"
#include "sim/work.h"
#include "sim/workload.h"

/* Longer than a replica stays ready without a leader, and than two comparisons of the states. */
#define HOLD_US (4 * ZN_SECOND)

static const char usage[] =
    "usage: zmqnet-system-sim random [OPTION...]     run a random plan for each seed\n"
    "       zmqnet-system-sim run FILE [OPTION...]   run the plan in FILE\n"
    "\n"
    "Without --seeds the simulator runs one seed, and prints its plan and timeline.\n"
    "\n"
    "  --seed N      use seed N, or start at seed N with --seeds\n"
    "  --seeds N     run N seeds, and print the failures, the excuses and the rare states\n"
    "                (`run` prints the last two only with --verbose)\n"
    "  --minutes N   keep starting new seeds for N minutes, instead of --seeds\n"
    "  --jobs N      run N seeds in parallel (default: 1)\n"
    "  --first       stop at the first failure\n"
    "  --out DIR     shrink the first failure, print its timeline, and save its plan in DIR\n"
    "  --strict      fail if a step is skipped, or if no seed reaches a `reach` goal\n"
    "  --twice       run each seed again, and fail unless the trace hash is the same\n"
    "  --verbose     print every call, entry and disk write (with --seeds, each trace hash)\n"
    "\n"
    "The exit code is 0 if the test passed, 1 if it failed, and 2 for a usage error.\n";

/* Multiples of the golden ratio spread evenly over the plans. So a few consecutive seeds visit
 * plans on all topics, and a few hundred seeds visit every plan. */
static void read_hand_written(struct sim_plan *plan, uint32_t turn)
{
    uint32_t fraction = turn * UINT32_C(0x9e3779b9);
    const struct sim_hand_written *chosen =
        &sim_hand_written[(uint64_t)fraction * sim_hand_written_n >> 32];
    FILE *from = fmemopen((void *)chosen->text, strlen(chosen->text), "r");
    assert(from);
    if (!sim_plan_parse(plan, from, chosen->name))
        exit(2);
    fclose(from);
    plan->origin = chosen->name;
}

/* The even seeds are managed. In the others, the three kinds of swarm.h take turns. A seed that
 * draws everything costs about as much CPU time as three others, so it has one turn in five. */
static void draw(struct sim_plan *plan, uint32_t seed)
{
    bool is_managed = seed % 2 == 0 || seed >= SIM_MANAGED_SEEDS;
    if (is_managed && seed < SIM_SHARDED_SEEDS) {
        sim_managed_draw(plan, seed);
        sim_swarm_draw_mishap(plan);
        return;
    }
    uint32_t slot = seed / 2 % 5;
    uint32_t turn = seed / 10 * 2 + slot % 2;
    if (slot == 4 || seed >= SIM_SHARDED_SEEDS) {
        sim_swarm_draw(plan, seed);
    } else if (slot >= 2) {
        sim_swarm_draw_scenario(plan, seed, turn);
    } else {
        read_hand_written(plan, turn);
        if (plan->managed) {
            sim_managed_vary(plan, seed);
            return;
        }
        sim_swarm_vary(plan, seed);
    }
    sim_swarm_draw_program_kind(plan);
    sim_swarm_draw_core(plan);
    sim_swarm_draw_opening(plan);
    sim_swarm_draw_health(plan);
    sim_swarm_draw_runner(plan);
    sim_swarm_draw_backups(plan);
    if (!plan->origin)
        sim_swarm_draw_mishap(plan);
}

static void check_that_calls_succeed(void)
{
    sim_workload_probe();
    sim_sleep(HOLD_US);
    sim_workload_await_probes();
    sim_workload_burst_when_calm();
}

static void check_that_states_converge(unsigned log)
{
    uint64_t floor = sim_history_floor(log);
    SIM_EACH_REPLICA (host) {
        struct sim_wait wait = sim_wait_for(host);
        const struct sim_state *state = &host->logs[log].state;
        while (sim_log_is_kept(&host->logs[log]) && state->length < floor)
            sim_keep_waiting(&wait, "log %u: has %" PRIu64 " of %" PRIu64 " acknowledged appends",
                             log, state->length, floor);
    }
    struct sim_wait wait = sim_wait_for(NULL);
    while (!sim_leadership_is_held(log))
        sim_keep_waiting(&wait, "log %u: no program is told that it leads", log);
    sim_note(SIM_STORY, "cluster", "log %u: all states have its %" PRIu64 " appends", log, floor);
}

static void check_recovery(void)
{
    sim_work_await_all();
    check_that_calls_succeed();
    sim_work_await_all();
    sim_command_wait();
    for (unsigned log = 0; log < sim_world.plan->logs; log++)
        check_that_states_converge(log);
    sim_rollouts_await_tidy();
    sim_watchers_await_last_value();
    sim_transactions_check_status();
    sim_command_await_no_quarantine();
    /* This comes last, because an action could hide that the cluster does not heal by itself. */
    sim_recipe_follow_report();
}

static void *make_calls(void *arg)
{
    struct sim_host *host = arg;
    if (!host->logs[0].now.pool)
        return sim_workload_main(host);
    uintptr_t thread = sim_thread_start(sim_work_main, host);
    sim_workload_main(host);
    sim_thread_join(thread);
    return NULL;
}

static uint32_t version_of(uint32_t release) { return release; }

static void check_closed(struct sim_host *host)
{
    sim_workload_check_closed(host);
    sim_watchers_check_closed(host);
}

int main(int argc, char **argv)
{
    static const struct sim_subject built_in = {
        .name = "zmqnet-system-sim",
        .usage = usage,
        .is_built_in = true,
        .draw = draw,
        .managed = &sim_managed_subject,
        .releases = UINT32_MAX,
        .version_of = version_of,
        .open_log = sim_transactions_open,
        .records = &sim_transactions_observer,
        .handle = sim_program_handle,
        .work = make_calls,
        .closed = check_closed,
        .check_recovery = check_recovery,
    };
    return sim_campaign_main(argc, argv, &built_in);
}
