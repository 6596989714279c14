/* SPDX-License-Identifier: MIT */
#include "sim/known.h"

/* ---- overload ---- */

/* Each open append is proposed again once a second, whether the leader has it or not. */
static bool slow_commit_multiplies_entries(const struct sim_violation *v)
{
    return v->check == SIM_CHECK_AMPLIFICATION && sim_now_us() - v->since_us >= ZN_SECOND;
}

/* A timeout waits for all that the thread of the callbacks has been given, not for one callback. */
static bool timeout_waits_for_batch(const struct sim_violation *v)
{
    if (v->check != SIM_CHECK_DEADLINE || !v->in_callbacks)
        return false;
    const struct sim_machine *machine = v->host->machine;
    return sim_machine_had(machine, SIM_FAULT_SLOW_CALLBACKS, v->since_us) ||
           sim_machine_had(machine, SIM_FAULT_SLOW_DISK, v->since_us) ||
           sim_machine_had(machine, SIM_FAULT_HUNG_DISK, v->since_us);
}

const struct sim_known sim_known[] = {
    {"slow_commit_multiplies_entries", slow_commit_multiplies_entries, .run_goes_on = true},
    {"timeout_waits_for_batch", timeout_waits_for_batch, .run_goes_on = true},
};
const size_t sim_known_n = SIM_COUNT(sim_known);

const struct sim_known *sim_known_match(const struct sim_violation *violation)
{
    for (size_t i = 0; i < sim_known_n; i++)
        if (sim_known[i].matches(violation))
            return &sim_known[i];
    return NULL;
}
