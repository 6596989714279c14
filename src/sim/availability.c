/* SPDX-License-Identifier: MIT */
#include "sim/availability.h"

#include "base/units.h"
#include "sim/verdict.h"

#define CALM_US (5 * ZN_SECOND)
#define ELECTION_MS 1000 /* a planned leadership transfer may take this long */
#define DELAYS_MAX 30    /* syncs and packets for one call; one in their tail counts tenfold */

static bool reports_ready(const struct sim_host *replica, unsigned log)
{
    return replica->logs[sim_is_sharded() ? sim_world.plan->logs : log].now.is_ready;
}

bool sim_availability_is_ready(const struct sim_host_log *at)
{
    if (at->host->is_replica)
        return reports_ready(at->host, at->number);
    SIM_EACH_REPLICA (replica)
        if (replica->listing.listed && !reports_ready(replica, at->number))
            return false;
    return true;
}

static bool was_calm_before(uint64_t time_us)
{
    uint64_t calm_us = sim_max(sim_world.faults_until_us, sim_world.disturbed_us);
    SIM_EACH_REPLICA (replica)
        calm_us = sim_max(calm_us, replica->machine->faults.delays_until_us);
    return !sim_world.in_recipe && calm_us + CALM_US <= time_us;
}

static bool is_load_moderate(void)
{
    const struct sim_plan *plan = sim_world.plan;
    return sim_world.load == SIM_LOAD_NO_CALLS ||
           (!sim_plan_strains_link(plan) && !sim_plan_strains_runner(plan));
}

void sim_availability_set_load(enum sim_load load)
{
    if (!is_load_moderate())
        sim_world.disturbed_us = sim_now_us();
    sim_world.load = load;
}

bool sim_availability_is_calm_since(uint64_t time_us)
{
    return was_calm_before(time_us) && is_load_moderate();
}

bool sim_availability_suffices(uint32_t timeout_ms)
{
    const struct sim_plan *plan = sim_world.plan;
    return timeout_ms >= ELECTION_MS + DELAYS_MAX * (plan->sync_us + plan->latency_us) / ZN_MS;
}

bool sim_availability_is_due(uint64_t begun_us, uint32_t timeout_ms)
{
    return was_calm_before(begun_us) && is_load_moderate() && sim_availability_suffices(timeout_ms);
}

void sim_availability_await_calm(void)
{
    if (!is_load_moderate())
        sim_availability_set_load(SIM_LOAD_NO_CALLS);
    struct sim_wait wait = sim_wait_for(NULL);
    while (!was_calm_before(sim_now_us()))
        sim_keep_waiting(&wait, "processes keep restarting without a fault");
}
