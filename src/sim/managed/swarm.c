/* SPDX-License-Identifier: MIT */
#include "sim/swarm.h"
#include "base/rand.h"
#include "sim/kernel/event.h"
#include "sim/managed/managed.h"
#include "sim/managed/recipes.h"

#define RECIPE_MS 4000 /* between the starts of two recipes */
#define MACHINES 4     /* most steps aim at the first machines, because joins reuse those */

static uint32_t below(struct zn_rand *r, size_t n) { return (uint32_t)zn_rand_below(r, n); }

static bool one_in(struct zn_rand *r, uint32_t n) { return below(r, n) == 0; }

/* One of the values; a repeated one is more likely. */
#define PICK(r, ...)                                                                               \
    ((const uint32_t[]){                                                                           \
        __VA_ARGS__}[below(r, sizeof((uint32_t[]){__VA_ARGS__}) / sizeof(uint32_t))])

/* From 1 to `most`, with small values about as likely as large ones. */
static uint32_t any_magnitude(struct zn_rand *r, uint32_t most)
{
    uint32_t limit = most >> below(r, 6);
    return 1 + below(r, limit > 0 ? limit : 1);
}

/* Most seeds run the default product: a service with the core, from zmqnet_service_open(). */
static void draw_program(struct sim_plan *plan, struct zn_rand *r)
{
    plan->service_open = !one_in(r, 6);
    plan->reopens = !one_in(r, 3);
    plan->transactions = !one_in(r, 8);
    plan->core = plan->transactions && !one_in(r, 8);
    if (plan->core)
        sim_swarm_draw_work(plan, r);
}

static void draw_machines(struct sim_plan *plan, struct zn_rand *r)
{
    plan->apply_in_loop = one_in(r, 3);
    plan->leases = one_in(r, 4);
    plan->snapshot_entries = PICK(r, 0, 20, 100);
    plan->calls_per_s = PICK(r, 3, 5, 10);
    plan->drift_percent = PICK(r, 0, 0, 1, 30);
    plan->preempt_one_in = PICK(r, 0, 4, 30);
    plan->latency_us = PICK(r, 30, 200, 200, 2000, 20000);
    plan->short_io = one_in(r, 2);
    plan->sync_us = PICK(r, 50, 500, 500, 8000);
    plan->disk_mib = PICK(r, 16, 64);
    plan->direct_io = one_in(r, 2);
    plan->uring = plan->direct_io && one_in(r, 2);
    plan->operation_faults = PICK(r, 0, 2, 6, 20, 20);
    plan->overlay = one_in(r, 4);
    plan->mounted_logs = one_in(r, 4);
}

/* The program of a managed cluster has no slow or failing callbacks. */
static enum sim_action draw_fault_kind(struct zn_rand *r)
{
    if (one_in(r, 3))
        return PICK(r, SIM_DO_KILL, SIM_DO_POWER_LOSS, SIM_DO_PARTITION, SIM_DO_POWER_LOSS_AT_DISK);
    enum sim_actor actor = one_in(r, 6) ? SIM_BUGGIFY : SIM_NEMESIS;
    for (;;) {
        enum sim_action action = below(r, sim_actions_n);
        bool needs_callbacks = action == SIM_DO_SCARCE_MEMORY ||
                               (action >= SIM_DO_SLOW_CALLBACKS && action <= SIM_DO_CANNOT_APPLY);
        if (sim_actions[action].actor == actor && !needs_callbacks)
            return action;
    }
}

/* Each fault comes shortly before or after the start of a step. A seed has only a few kinds. */
static void draw_faults(struct sim_plan *plan, struct zn_rand *r, uint32_t faults_n)
{
    const struct sim_plan before = *plan;
    enum sim_action kinds[4];
    for (size_t i = 0; i < SIM_COUNT(kinds); i++)
        kinds[i] = draw_fault_kind(r);
    for (uint32_t n = faults_n; n > 0; n--) {
        struct sim_step fault = {.role = ZMQNET_ROLE_MEMBER};
        fault.action = kinds[below(r, SIM_COUNT(kinds))];
        fault.at_ms = before.steps_n > 0 ? before.steps[below(r, before.steps_n)].at_ms : 0;
        fault.at_ms += any_magnitude(r, RECIPE_MS);
        if (one_in(r, 5) && fault.at_ms > 500)
            fault.at_ms -= 500;
        fault.target = below(r, MACHINES);
        if (one_in(r, 3))
            fault.target = PICK(r, SIM_TARGET_LEADER, SIM_TARGET_ALL, SIM_TARGET_ALL,
                                SIM_TARGET_LEADER, SIM_REPLICAS_MAX);
        fault.for_ms = any_magnitude(r, 12000);
        if (sim_actions[fault.action].amount_max > 0)
            fault.amount = any_magnitude(r, sim_actions[fault.action].amount_max);
        sim_plan_add(plan, &fault);
    }
}

static struct sim_step draw_recipe(const struct sim_plan *plan, struct zn_rand *r, uint32_t at_ms)
{
    struct sim_step step = {.at_ms = at_ms, .role = ZMQNET_ROLE_MEMBER};
    step.action = PICK(r, SIM_DO_JOIN, SIM_DO_JOIN, SIM_DO_JOIN, SIM_DO_JOIN, SIM_DO_JOIN_RACE,
                       SIM_DO_JOIN_LATE, SIM_DO_JOIN_AND_DIE, SIM_DO_EXPEL, SIM_DO_EXPEL,
                       SIM_DO_EXPEL, SIM_DO_ROTATE, SIM_DO_ROTATE, SIM_DO_REVOKE, SIM_DO_REVOKE,
                       SIM_DO_READDRESS, SIM_DO_READDRESS, SIM_DO_RECOVER, SIM_DO_RECOVER,
                       SIM_DO_RECOVER, SIM_DO_RECOVER, SIM_DO_DAMAGE, SIM_DO_DAMAGE);
    if (one_in(r, 4))
        step.action = PICK(r, SIM_DO_FLIP_BIT, SIM_DO_LOSE_FILE, SIM_DO_LOSE_FILE, SIM_DO_LOSE_DISK,
                           SIM_DO_STALE_DISK, SIM_DO_STALE_DISK, SIM_DO_REVERT_ALL, SIM_DO_DAMAGE);
    if (one_in(r, 20))
        step.action = SIM_DO_CLONE;
    if (one_in(r, 7))
        step.action = PICK(r, SIM_DO_EXPEL, SIM_DO_EXPEL, SIM_DO_JOIN_LATE);
    if (plan->logs > 1 && one_in(r, 2))
        step.action = SIM_DO_OMIT_LOG;
    step.target = one_in(r, 4) ? SIM_TARGET_LEADER : below(r, MACHINES);
    step.for_ms = any_magnitude(r, 3000);
    step.amount = below(r, sim_actions[step.action].amount_max + 1);
    if (step.action == SIM_DO_FLIP_BIT || step.action == SIM_DO_LOSE_FILE)
        step.amount = 1 + below(r, 3);
    if (step.action == SIM_DO_EXPEL && one_in(r, 2))
        step.amount = SIM_REMOVAL_STOLEN;
    if (sim_action_has_role(step.action) && one_in(r, 4))
        step.role = PICK(r, ZMQNET_ROLE_OBSERVER, ZMQNET_ROLE_WITNESS, ZMQNET_ROLE_NONE);
    return step;
}

void sim_managed_draw(struct sim_plan *plan, uint32_t seed)
{
    struct zn_rand r;
    zn_rand_seed(&r, ~(uint64_t)seed);
    sim_plan_init(plan);
    plan->seed = seed;
    plan->managed = 1;
    plan->logs = PICK(&r, 0, 1, 1, 1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 2);
    plan->members = PICK(&r, 1, 1, 2, 2, 3, 3, 3, 4);
    plan->witnesses = plan->members == 2 && one_in(&r, 4);
    plan->observers = one_in(&r, 10);
    plan->clients = PICK(&r, 0, 1, 1);
    plan->dns = one_in(&r, 6);
    plan->idle_recipes = one_in(&r, 5) ? SIM_LOAD_NO_CALLS : SIM_LOAD_FULL;
    draw_program(plan, &r);
    draw_machines(plan, &r);
    for (uint32_t i = 0, n = PICK(&r, 1, 2, 3, 5); i < n; i++) {
        const struct sim_step step = draw_recipe(plan, &r, 500 + i * RECIPE_MS);
        sim_plan_add(plan, &step);
    }
    draw_faults(plan, &r, PICK(&r, 0, 2, 4, 8, 16));
}

void sim_managed_vary(struct sim_plan *plan, uint32_t seed)
{
    struct zn_rand r;
    zn_rand_seed(&r, ~(uint64_t)seed);
    plan->seed = seed;
    draw_program(plan, &r);
    draw_machines(plan, &r);
    draw_faults(plan, &r, PICK(&r, 1, 1, 2, 4));
}
