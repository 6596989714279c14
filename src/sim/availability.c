/* SPDX-License-Identifier: MIT */
#include "sim/availability.h"

#include "base/units.h"
#include "sim/verdict.h"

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

static bool is_load_moderate(void)
{
    const struct sim_plan *plan = sim_world.plan;
    return sim_world.load == SIM_LOAD_NO_CALLS ||
           (!sim_plan_strains_link(plan) && !sim_plan_strains_runner(plan));
}

void sim_availability_set_load(enum sim_load load)
{
    sim_world.load = load;
    if (is_load_moderate())
        sim_excuse_end(SIM_REASON_OVERLOAD, nullptr);
    else
        sim_excuse(SIM_REASON_OVERLOAD, nullptr, SIM_UNTIL_ENDED);
}

bool sim_availability_suffices(uint32_t timeout_ms)
{
    const struct sim_plan *plan = sim_world.plan;
    return timeout_ms >= ELECTION_MS + DELAYS_MAX * (plan->sync_us + plan->latency_us) / ZN_MS;
}

void sim_availability_await_calm(void)
{
    if (!is_load_moderate())
        sim_availability_set_load(SIM_LOAD_NO_CALLS);
    struct sim_wait wait = sim_wait_for(NULL);
    while (sim_is_excused(SIM_CLAUSE_CALLS, nullptr, sim_now_us()))
        sim_keep_waiting(&wait, "processes keep restarting without a fault");
}
