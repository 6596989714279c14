/* SPDX-License-Identifier: MIT */
#include "sim/operator.h"

#include <assert.h>

#include "sim/availability.h"
#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/neighbours.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/verdict.h"

static uintptr_t recipe_thread;

/* If both sides of a dispute compact the disputed entry, no third replica can decide it. */
static bool takes_snapshots_often(void)
{
    const struct sim_plan *plan = sim_world.plan;
    return plan->log_entries != 0 || plan->snapshot_entries != 0 || plan->backups_s != 0;
}

/* These recipes are about the state of log 0 at their host. */
static bool needs_state_of_first_log(enum sim_action action)
{
    switch (action) {
    case SIM_DO_ROLL_BACK:
    case SIM_DO_REDEPLOY:
    case SIM_DO_FOREIGN_STATE:
    case SIM_DO_OVERLAPPING_BACKUPS:
    case SIM_DO_DIVERGE:
    case SIM_DO_OUTVOTE: return true;
    default: return false;
    }
}

static void follow_recipe(const struct sim_step *step, struct sim_host *host)
{
    const struct sim_cluster cluster = sim_world_cluster();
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
        if (sim_rules_can_be_renamed(&cluster, host->number) && (step->amount > 0 || sim_one_in(2)))
            sim_recipe_rename_sole_member(host, step->amount == 2 || sim_one_in(4));
        else
            sim_recipe_move(host);
        break;
    case SIM_DO_RESHUFFLE:
        if (step->amount == 1 && host->listing.role == ZMQNET_ROLE_MEMBER)
            sim_recipe_drop_all_but_partitioned(host);
        else if (step->amount == 2 && sim_spare_machine() && sim_other_member(host))
            sim_recipe_return_after_missed_removal(host);
        else
            sim_recipe_reshuffle(host);
        break;
    case SIM_DO_NEWCOMERS: sim_recipe_start_newcomers_alone(host); break;
    case SIM_DO_BREAK_SHARDS: sim_recipe_break_shards(host); break;
    case SIM_DO_SMALL_NEWCOMER: sim_recipe_add_small_machine(step->amount); break;
    case SIM_DO_IDLE_FAILOVER:
    case SIM_DO_HUNG_SHARDS:
        sim_wait_for_calm();
        if (step->action == SIM_DO_IDLE_FAILOVER)
            sim_recipe_idle_failover(host);
        else
            sim_recipe_hang_other_shards();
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
        else if (step->amount == 2 && sim_is_transactional())
            sim_neighbours_slow_transaction(host);
        else if (step->amount == 3 && sim_is_transactional())
            sim_neighbours_stream_after_stall(host);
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
    case SIM_DO_REDEPLOY: sim_recipe_redeploy(host, step->amount); break;
    case SIM_DO_ROLL_OUT:
    case SIM_DO_ROLL_OUT_AT_ONCE:
    case SIM_DO_ROLL_OUT_WITHOUT: sim_recipe_roll_out(host, step); break;
    case SIM_DO_CANARY: sim_recipe_start_canary(host); break;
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
    case SIM_DO_RESTORE_SURVIVOR:
        if (step->action == SIM_DO_RESTORE_SURVIVOR && step->amount == 1)
            sim_recipe_back_up_without(host);
        sim_recipe_restore(host, step->action);
        break;
    case SIM_DO_RESTORE_ONE_LOG:
        if (step->amount == 2 && sim_is_sharded())
            sim_recipe_restart_last_shard_empty();
        else
            sim_recipe_restore_last_log(host);
        break;
    case SIM_DO_RESTORE_SURVIVORS: sim_recipe_restore_survivors(host); break;
    case SIM_DO_OLD_MACHINES: sim_recipe_bring_back_old_machines(host, step->amount); break;
    case SIM_DO_DIVERGE: sim_recipe_diverge(host); break;
    case SIM_DO_OUTVOTE:
        if (step->amount == 1 && sim_is_one_of_three_members(host) && !takes_snapshots_often())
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
    case SIM_DO_REVERT_ALL: sim_recipe_revert_all(host, step->amount == 1); break;
    case SIM_DO_MISHAP: sim_recipe_mishap(host, step->amount); break;
    case SIM_DO_UNMOUNT_ALL: sim_recipe_unmount_all(); break;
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
    if (sim_world.load == SIM_LOAD_NO_CALLS)
        sim_sleep(SIM_QUIESCED_US);
    follow_recipe(&sim_world.recipe, host);
    return sim_finish_recipe(NULL);
}

void sim_operator_start_cluster(void)
{
    sim_deploy_first();
    SIM_EACH_HOST (host)
        if (host->listing.listed)
            sim_service_start(host);
    const struct sim_plan *plan = sim_world.plan;
    void *(*recipe)(void *) = sim_finish_recipe;
    if (plan->rival_file == 3 && plan->members >= 3 && sim_is_sharded())
        recipe = sim_recipe_start_without_prepared_member;
    else if (plan->rival_file != 0 && plan->members >= 3)
        recipe = sim_recipe_start_with_rival_file;
    sim_world.in_recipe = recipe != sim_finish_recipe;
    if (sim_world.in_recipe)
        sim_excuse(SIM_REASON_RECIPE, nullptr, SIM_UNTIL_ENDED);
    recipe_thread = sim_thread_start(recipe, NULL);
}

void sim_operator_finish(void) { sim_thread_join(recipe_thread); }

void sim_operator_begin(const struct sim_step *step)
{
    char text[SIM_STEP_TEXT_MAX];
    sim_operator_finish();
    struct sim_host *host = sim_host_of_target(step->target);
    const struct sim_cluster cluster = sim_world_cluster();
    if (!sim_rules_allow(&cluster, step, host->number)) {
        sim_verdict_skip(step);
        return;
    }
    if (needs_state_of_first_log(step->action)) /* a plan cannot know where a shard is placed */
        host = sim_keeper_of(0, host);
    sim_world.recipe = *step;
    sim_world.recipe.target = host->number;
    sim_world.in_recipe = true;
    bool is_deploy = step->action == SIM_DO_ROLLING_RESTART || step->action == SIM_DO_UPGRADE;
    sim_excuse(is_deploy ? SIM_REASON_DEPLOY : SIM_REASON_RECIPE, nullptr, SIM_UNTIL_ENDED);
    sim_availability_set_load(sim_world.plan->idle_recipes);
    sim_note(SIM_STORY, "OPERATOR", "%s", sim_step_text(&sim_world.recipe, text));
    recipe_thread = sim_thread_start(recipe_main, host);
}
