/* SPDX-License-Identifier: MIT */
#include "base/units.h"
#include "sim/availability.h"
#include "sim/managed/gate.h"
#include "sim/managed/managed.h"
#include "sim/managed/mishaps.h"
#include "sim/managed/operations.h"
#include "sim/managed/operator.h"
#include "sim/managed/process.h"
#include "sim/managed/program.h"
#include "sim/managed/recipes.h"
#include "sim/nemesis.h"
#include "sim/service.h"
#include "sim/verdict.h"
#include "sim/work.h"

#define REVOKED_CALLS_US (2 * ZN_SECOND)

/* ---- recipes ---- */

static void revoke_and_grant(struct sim_host *client, uint32_t variant)
{
    sim_managed_revoke(client, variant == 1);
    if (variant == 2)
        sim_managed_recover(sim_fleet_any(NULL), sim_random_below(SIM_RECOVERY_OF_SIBLINGS));
    sim_site_of(client)->is_probed = true;
    sim_sleep(REVOKED_CALLS_US);
    sim_managed_grant(client);
}

static void add_machine(const struct sim_step *step, struct sim_host *host)
{
    if (sim_fleet_count_machines() >= SIM_MANAGED_MACHINES_MAX)
        sim_managed_remove(sim_fleet_any(NULL), SIM_REMOVAL_ALIVE);
    enum zmqnet_role role = step->role;
    if (role == ZMQNET_ROLE_WITNESS && (sim_count_role(role) > 0 || sim_fleet_count_voters() < 2))
        role = ZMQNET_ROLE_MEMBER;
    host = sim_managed_outsider(host);
    switch (step->action) {
    case SIM_DO_JOIN_RACE: sim_managed_join_race(host); break;
    case SIM_DO_JOIN_LATE: sim_managed_join_late(host); break;
    case SIM_DO_JOIN_AND_DIE: sim_managed_join_and_die(host); break;
    default: sim_managed_join(host, role, step->amount);
    }
}

static void *recipe_main(void *unused)
{
    const struct sim_step *step = &sim_world.recipe;
    struct sim_host *target = &sim_world.hosts[step->target];
    struct sim_host *host =
        target->is_replica && target->listing.listed ? target : sim_fleet_any(NULL);
    if (sim_one_in(3))
        sim_managed_leave_token();
    if (sim_one_in(4))
        sim_managed_leave_grant();
    if (sim_one_in(3))
        sim_managed_make_mistake();
    switch (step->action) {
    case SIM_DO_EXPEL: sim_managed_remove(host, step->amount); break;
    case SIM_DO_ROTATE:
        if (step->amount == 2)
            sim_managed_rotate_all();
        else
            sim_managed_rotate(host, step->amount == 1);
        break;
    case SIM_DO_DAMAGE: sim_managed_damage(host, step->amount); break;
    case SIM_DO_FLIP_BIT:
    case SIM_DO_LOSE_FILE:
        sim_managed_corrupt(host, step->action == SIM_DO_FLIP_BIT, step->amount);
        break;
    case SIM_DO_LOSE_DISK: sim_managed_lose_disk(host); break;
    case SIM_DO_STALE_DISK: sim_managed_revert(host, step->amount); break;
    case SIM_DO_REVERT_ALL: sim_managed_revert_all(host); break;
    case SIM_DO_OMIT_LOG: sim_managed_close_log(host, step->amount); break;
    case SIM_DO_MISHAP: sim_managed_mishap(host, step->amount); break;
    case SIM_DO_CLONE: sim_managed_clone(host, step->amount); break;
    case SIM_DO_RECOVER: sim_managed_recover(host, step->amount); break;
    case SIM_DO_REVOKE:
        revoke_and_grant(target->is_replica ? &sim_world.hosts[SIM_REPLICAS_MAX] : target,
                         step->amount);
        break;
    case SIM_DO_READDRESS:
        if (step->amount == 0)
            sim_managed_readdress(host);
        else
            sim_managed_readdress_all(step->amount == 2);
        break;
    default: add_machine(step, target);
    }
    sim_managed_settle();
    sim_gate_try_all_keys();
    sim_world.load = SIM_LOAD_FULL;
    sim_world.in_recipe = false;
    sim_excuse_end(SIM_REASON_RECIPE, nullptr);
    return unused;
}

static bool has_recipe(const struct sim_step *step)
{
    bool is_variant = step->amount <= sim_actions[step->action].amount_max;
    switch (step->action) {
    case SIM_DO_FLIP_BIT:
    case SIM_DO_LOSE_FILE:
    case SIM_DO_LOSE_DISK:
    case SIM_DO_MISHAP:
    case SIM_DO_REVERT_ALL: return true;
    case SIM_DO_STALE_DISK: return is_variant;
    case SIM_DO_OMIT_LOG: return is_variant && sim_world.plan->logs > 1;
    default: return is_variant && sim_action_is_managed(step->action);
    }
}

static uintptr_t begin_recipe(const struct sim_step *step)
{
    char text[SIM_STEP_TEXT_MAX];
    if (!has_recipe(step)) {
        sim_verdict_skip(step);
        return 0;
    }
    sim_world.recipe = *step;
    sim_world.recipe.target = sim_host_of_target(step->target)->number;
    sim_world.in_recipe = true;
    sim_excuse(SIM_REASON_RECIPE, nullptr, SIM_UNTIL_ENDED);
    sim_world.load = sim_world.plan->idle_recipes;
    sim_note(SIM_STORY, "OPERATOR", "%s", sim_step_text(&sim_world.recipe, text));
    return sim_thread_start(recipe_main, NULL);
}

/* ---- a run ---- */

static void form_cluster(const struct sim_plan *plan)
{
    SIM_EACH_HOST (host) {
        host->listing.port = ZMQNET_CLUSTER_PORT; /* the nemesis may strike it before it joins */
        sim_site_of(host)->credential = sim_credential_new(host->name);
        sim_managed_leave_foreign_file(host);
    }
    struct sim_host *next = sim_world.hosts;
    sim_managed_create(next++);
    sim_managed_settle();
    for (unsigned i = 1; i < plan->members; i++)
        sim_managed_join(next++, ZMQNET_ROLE_MEMBER, SIM_JOIN_AT_OPEN);
    if (plan->witnesses)
        sim_managed_join(next++, ZMQNET_ROLE_WITNESS, SIM_JOIN_AT_OPEN);
    if (plan->observers)
        sim_managed_join(next++, ZMQNET_ROLE_OBSERVER, SIM_JOIN_AT_OPEN);
    if (plan->relays)
        sim_managed_join(next, ZMQNET_ROLE_NONE, SIM_JOIN_AT_OPEN);
    for (unsigned i = 0; i < plan->clients; i++)
        sim_managed_grant(&sim_world.hosts[SIM_REPLICAS_MAX + i]);
    sim_managed_settle();
}

/* The times of the steps count from the moment when the first cluster is complete. */
static void *console_main(void *unused)
{
    const struct sim_plan *plan = sim_world.plan;
    (void)unused;
    sim_nemesis_open();
    sim_thread_start(sim_service_manager_main, NULL);
    form_cluster(plan);
    sim_fleet.is_formed = true;

    uintptr_t recipe = 0;
    uint32_t last_ms = 0;
    for (const struct sim_step *step = plan->steps; step < plan->steps + plan->steps_n; step++) {
        sim_sleep((step->at_ms - last_ms) * ZN_MS);
        last_ms = step->at_ms;
        if (sim_actions[step->action].actor != SIM_OPERATOR) {
            sim_nemesis_strike(step);
            continue;
        }
        sim_thread_join(recipe);
        recipe = begin_recipe(step);
    }
    sim_thread_join(recipe);
    sim_nemesis_finish();

    sim_managed_settle();
    sim_work_await_all();
    sim_availability_await_calm();
    sim_managed_await_appends(sim_fleet_any(NULL));
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_CALL}, sim_fleet_any(NULL));
    (void)sim_managed_follow_report(sim_fleet_any(nullptr), nullptr);
    SIM_EACH_HOST (host)
        sim_service_stop(host);
    sim_verdict_pass();
}

static void fit(struct sim_plan *plan)
{
    plan->members = (uint32_t)sim_min(plan->members, SIM_MANAGED_MACHINES_MAX - 2);
    plan->logs = (uint32_t)sim_min(plan->logs, SIM_MANAGED_LOGS_MAX);
    plan->sharing = 0;
    plan->shard_replicas = 0;
    plan->state_on_disk = 0;
    plan->core &= plan->logs > 0;
    plan->log_entries = 0;
    plan->disk_fills = 0;
    plan->checks_costs = 0;
}

const struct sim_subject sim_managed_subject = {
    .is_built_in = true,
    .fit = fit,
    .console_main = console_main,
    .host_main = sim_managed_host_main,
    .records = &sim_managed_observer,
};
