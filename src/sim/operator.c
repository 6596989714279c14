/* SPDX-License-Identifier: MIT */
#include "sim/operator.h"

#include <assert.h>

#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/neighbours.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/idle_shards.h"
#include "sim/recipes/recipes.h"
#include "sim/recipes/redeploy.h"
#include "sim/service.h"
#include "sim/verdict.h"

static uintptr_t recipe_thread;

/* ---- what the docs allow ---- */

/* A member stays a member, and there is one witness at most, beside two members at least. */
static bool may_exchange(enum zmqnet_role goes, enum zmqnet_role comes)
{
    unsigned staying = sim_count_role(ZMQNET_ROLE_MEMBER) - (goes == ZMQNET_ROLE_MEMBER);
    unsigned members = staying + (comes == ZMQNET_ROLE_MEMBER);
    unsigned witnesses = sim_count_role(ZMQNET_ROLE_WITNESS) - (goes == ZMQNET_ROLE_WITNESS) +
                         (comes == ZMQNET_ROLE_WITNESS);
    return staying >= 1 && (witnesses == 0 || (witnesses == 1 && members >= 2));
}

static bool is_allowed(const struct sim_step *step, const struct sim_host *host)
{
    enum zmqnet_role role = host->listing.role;
    bool is_replica = host->listing.listed && host->is_replica;
    bool is_replaceable = is_replica && sim_spare_machine() && may_exchange(role, role);
    if (sim_is_sharded() && !sim_sharding_allows(step))
        return false;
    switch (step->action) {
    case SIM_DO_RESHUFFLE:
    case SIM_DO_NEWCOMERS:
    case SIM_DO_IDLE_FAILOVER:
    case SIM_DO_HUNG_SHARDS: return sim_is_sharded() && is_replica;
    case SIM_DO_ADD: return sim_spare_machine() && may_exchange(ZMQNET_ROLE_NONE, step->role);
    case SIM_DO_REMOVE: return is_replica && may_exchange(role, ZMQNET_ROLE_NONE);
    case SIM_DO_REPLACE: return is_replaceable;
    case SIM_DO_REPLACE_STOLEN: return is_replaceable && sim_world.plan->keys;
    case SIM_DO_REPLACE_DEAD: return is_replaceable && sim_can_be_lost(host);
    case SIM_DO_SET_ROLE:
    case SIM_DO_TAKE_BACK:
        return is_replica && role != step->role && may_exchange(role, step->role);
    case SIM_DO_MOVE: return is_replica;
    case SIM_DO_DNS_OUTAGE: return sim_world.plan->dns && sim_world.subject->is_built_in;
    case SIM_DO_FLOOD:
    case SIM_DO_FLOOD_QUERIES:
    case SIM_DO_OVERLOAD:
        return is_replica && sim_world.subject->is_built_in && !sim_world.plan->apply_in_loop;
    case SIM_DO_LONG_POLLS:
    case SIM_DO_CLAIM_ID: return is_replica && sim_world.subject->is_built_in;
    case SIM_DO_ROTATE_KEY:
    case SIM_DO_REVOKE_KEY: return host->listing.listed && sim_world.plan->keys;
    case SIM_DO_BACKUP_FAILOVER: return sim_count_role(ZMQNET_ROLE_MEMBER) >= 3;
    case SIM_DO_BACKUP:
    case SIM_DO_OVERLAPPING_BACKUPS:
    case SIM_DO_RESTORE:
    case SIM_DO_RESTORE_MISTYPED:
    case SIM_DO_RESTORE_SURVIVOR:
    case SIM_DO_RESTORE_SURVIVORS: return sim_host_has_state(host);
    case SIM_DO_DIVERGE: return sim_host_has_state(host) && sim_other_member(host);
    case SIM_DO_OUTVOTE: return sim_host_has_state(host) && sim_can_be_outvoted(host);
    case SIM_DO_RETIRE:
        return is_replica && role != ZMQNET_ROLE_NONE && may_exchange(role, ZMQNET_ROLE_NONE);
    case SIM_DO_SOLE_MEMBER: return is_replica && role == ZMQNET_ROLE_NONE;
    case SIM_DO_UPGRADE: return sim_world.version_max < sim_world.subject->releases;
    case SIM_DO_ROLL_BACK: return sim_host_has_state(host) && sim_world.version_max > 1;
    case SIM_DO_REDEPLOY: return sim_redeploy_is_possible(host, step->amount);
    case SIM_DO_OTHER_PROGRAM: return sim_host_has_state(host) && sim_can_be_lost(host);
    case SIM_DO_FOREIGN_STATE:
        return sim_host_has_state(host) && sim_can_be_lost(host) && sim_world.plan->state_on_disk;
    case SIM_DO_RESTORE_ONE_LOG: return sim_host_has_state(host) && sim_world.plan->logs > 1;
    case SIM_DO_OMIT_LOG:
        return is_replica && sim_world.plan->logs > 1 &&
               (step->amount < 2 || sim_can_be_lost(host));
    case SIM_DO_LOSE_DISK:
    case SIM_DO_STALE_DISK:
    case SIM_DO_FLIP_BIT:
    case SIM_DO_LOSE_FILE: return is_replica && sim_can_be_lost(host);
    default: return true;
    }
}

/* ---- one recipe at a time ---- */

static void follow_recipe(const struct sim_step *step, struct sim_host *host)
{
    switch (step->action) {
    case SIM_DO_ADD: sim_recipe_add(step->role); break;
    case SIM_DO_REMOVE: sim_recipe_remove_replica(host, false); break;
    case SIM_DO_REPLACE: sim_recipe_remove_replica(host, true); break;
    case SIM_DO_REPLACE_DEAD:
        sim_lose_machine(host);
        sim_recipe_remove_replica(host, true);
        break;
    case SIM_DO_REPLACE_STOLEN: sim_recipe_replace_stolen(host); break;
    case SIM_DO_SET_ROLE: sim_recipe_set_role(host, step->role); break;
    case SIM_DO_TAKE_BACK:
        if (step->amount == 1 && step->role == ZMQNET_ROLE_MEMBER && !sim_world.plan->leases)
            sim_recipe_take_back_behind_leader(host);
        else
            sim_recipe_take_back(host, step->role);
        break;
    case SIM_DO_MOVE:
        if (sim_can_be_renamed(host) && (step->amount > 0 || sim_one_in(2)))
            sim_recipe_rename_sole_member(host, step->amount == 2 || sim_one_in(4));
        else
            sim_recipe_move(host);
        break;
    case SIM_DO_RESHUFFLE:
        if (step->amount == 1 && host->listing.role == ZMQNET_ROLE_MEMBER)
            sim_recipe_drop_all_but_partitioned(host);
        else
            sim_recipe_reshuffle(host);
        break;
    case SIM_DO_NEWCOMERS: sim_recipe_start_newcomers_alone(host); break;
    case SIM_DO_IDLE_FAILOVER:
    case SIM_DO_HUNG_SHARDS:
        sim_wait_for_calm();
        if (step->action == SIM_DO_IDLE_FAILOVER)
            sim_sharding_idle_failover(host);
        else
            sim_sharding_hang_others();
        sim_nemesis_resume();
        break;
    case SIM_DO_ROTATE_KEY: sim_recipe_rotate_key(host); break;
    case SIM_DO_REVOKE_KEY:
        if (step->amount == 1 && host->is_replica && sim_other_member(host))
            sim_recipe_revoke_while_down(host);
        else
            sim_recipe_revoke_key(host);
        break;
    case SIM_DO_CLAIM_ID: sim_neighbours_claim_id(host); break;
    case SIM_DO_FLOOD:
    case SIM_DO_FLOOD_QUERIES: sim_recipe_flood(host, step->action == SIM_DO_FLOOD_QUERIES); break;
    case SIM_DO_LONG_POLLS:
        sim_wait_for_calm();
        sim_neighbours_long_polls(host);
        sim_nemesis_resume();
        break;
    case SIM_DO_OVERLOAD:
        sim_wait_for_calm();
        if (step->amount == 1 && sim_world.plan->logs > 1)
            sim_neighbours_overload_one_log(host);
        else
            sim_neighbours_overload(host);
        sim_nemesis_resume();
        break;
    case SIM_DO_DNS_OUTAGE: sim_recipe_outlast_dns_outage(); break;
    case SIM_DO_ROLLING_RESTART: sim_for_each_replica(sim_restart_and_wait); break;
    case SIM_DO_UPGRADE: sim_recipe_upgrade(); break;
    case SIM_DO_ROLL_BACK:
        if (step->amount == 1 && sim_is_one_of_three_members(host))
            sim_recipe_roll_back_and_lead(host);
        else
            sim_recipe_roll_back(host);
        break;
    case SIM_DO_REDEPLOY: sim_redeploy(host, step->amount); break;
    case SIM_DO_OTHER_PROGRAM: sim_recipe_start_other_program(host); break;
    case SIM_DO_FOREIGN_STATE: sim_recipe_start_with_foreign_state(host); break;
    case SIM_DO_BACKUP: sim_recipe_back_up(host); break;
    case SIM_DO_OVERLAPPING_BACKUPS:
        sim_wait_for_calm();
        sim_command_overlapping_backups(host);
        sim_nemesis_resume();
        break;
    case SIM_DO_BACKUP_FAILOVER:
        sim_wait_for_calm();
        sim_command_backup_failover();
        sim_nemesis_resume();
        break;
    case SIM_DO_RESTORE:
    case SIM_DO_RESTORE_MISTYPED:
    case SIM_DO_RESTORE_SURVIVOR: sim_recipe_restore(host, step->action); break;
    case SIM_DO_RESTORE_ONE_LOG: sim_recipe_restore_last_log(host); break;
    case SIM_DO_RESTORE_SURVIVORS: sim_recipe_restore_survivors(host); break;
    case SIM_DO_DIVERGE: sim_recipe_diverge(host); break;
    case SIM_DO_OUTVOTE:
        if (step->amount == 1 && sim_is_one_of_three_members(host))
            sim_recipe_outvote_compacted_leader(host);
        else
            sim_recipe_outvote(host);
        break;
    case SIM_DO_RETIRE: sim_recipe_retire(host); break;
    case SIM_DO_SOLE_MEMBER: sim_recipe_make_sole_member(host); break;
    case SIM_DO_LOSE_DISK:
        sim_lose_machine(host);
        if (step->amount == 1 && sim_is_one_of_three_members(host))
            sim_recipe_try_data_of_other_member(host);
        sim_service_start(host);
        break;
    case SIM_DO_OMIT_LOG: sim_recipe_omit_log(host, step->amount); break;
    case SIM_DO_STALE_DISK: sim_recipe_put_back_image(host); break;
    case SIM_DO_FLIP_BIT:
    case SIM_DO_LOSE_FILE:
        for (uint64_t i = 0; i < sim_max(step->amount, 1); i++)
            sim_recipe_corrupt(host, step->action == SIM_DO_FLIP_BIT);
        sim_nemesis_resume();
        break;
    default: assert(false); /* a step of the nemesis */
    }
}

static void *recipe_main(void *host)
{
    follow_recipe(&sim_world.recipe, host);
    return sim_finish_recipe(NULL);
}

void sim_operator_start_cluster(void)
{
    sim_deploy_first();
    SIM_EACH_HOST (host)
        if (host->listing.listed)
            sim_service_start(host);
    bool has_rival = sim_world.plan->rival_file && sim_world.plan->members >= 3;
    recipe_thread =
        sim_thread_start(has_rival ? sim_recipe_start_with_rival_file : sim_finish_recipe, NULL);
}

void sim_operator_finish(void) { sim_thread_join(recipe_thread); }

void sim_operator_begin(const struct sim_step *step)
{
    char text[SIM_STEP_TEXT_MAX];
    sim_operator_finish();
    struct sim_host *host = sim_host_of_target(step->target);
    if (!is_allowed(step, host)) {
        sim_verdict_skip(step);
        return;
    }
    sim_world.recipe = *step;
    sim_world.recipe.target = host->number;
    sim_world.in_recipe = true;
    sim_world.is_idle = sim_world.plan->idle_recipes;
    sim_note(SIM_STORY, "OPERATOR", "%s", sim_step_text(&sim_world.recipe, text));
    recipe_thread = sim_thread_start(recipe_main, host);
}
