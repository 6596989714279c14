/* SPDX-License-Identifier: MIT */
/* The recipes of docs/guides/sharding.md: machines come and go, and shards move between them. */
#include "base/units.h"
#include "sim/deployment.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/verdict.h"
#include "sim/workload.h"

#define FREEZE_US (8 * ZN_SECOND)      /* enough for an election and a promotion */
#define MISSED_EDIT_US (8 * ZN_SECOND) /* enough to replace all members of a few shards */

static void list_newcomers(unsigned n)
{
    for (; n > 0 && sim_spare_machine(); n--)
        sim_deploy_list(sim_spare_machine(), ZMQNET_ROLE_MEMBER);
}

static void give_file_and_start(struct sim_host *host)
{
    if (host->enabled)
        return;
    sim_copy_file(host);
    sim_service_start(host);
}

/* As a mistaken `zmqnet reload` would: it may be refused, and nobody checks. */
static void copy_and_hang_up(struct sim_host *host)
{
    sim_copy_file(host);
    sim_service_hang_up(host);
}

static void perhaps_copy_and_hang_up(struct sim_host *host)
{
    if (!sim_one_in(3))
        copy_and_hang_up(host);
}

static void strike(enum sim_action fault, const struct sim_host *host, uint64_t for_us)
{
    sim_nemesis_strike(&(struct sim_step){.action = fault,
                                          .target = host->number,
                                          .for_ms = (uint32_t)(for_us / ZN_MS),
                                          .role = ZMQNET_ROLE_MEMBER});
}

static void finish_reshuffle(uint64_t edited_us)
{
    sim_publish_edit();
    sim_wait_for_move(edited_us);
    SIM_EACH_REPLICA (host)
        if (!host->listing.listed)
            sim_service_stop(host);
}

/* "Any edit of the machines is allowed": this host stays, any other may go, and new ones come. The
 * file reaches only some at first, and those that were to go may stay after all. */
void sim_recipe_reshuffle(const struct sim_host *stays)
{
    uint64_t edited_us = sim_now_us();
    bool goes[SIM_REPLICAS_MAX] = {0};
    bool must_keep_members = stays->listing.role != ZMQNET_ROLE_MEMBER;
    SIM_EACH_REPLICA (host) {
        goes[host->number] =
            host->listing.listed && host != stays && !must_keep_members && !sim_one_in(3);
        host->listing.listed &= !goes[host->number];
    }
    list_newcomers(sim_random_below(4));
    sim_for_each_replica(give_file_and_start);
    sim_for_each_replica(perhaps_copy_and_hang_up);
    sim_sleep(sim_random_below(SIM_MISTAKE_US));
    if (sim_one_in(2)) {
        sim_note(SIM_STORY, "OPERATOR", "lists the old machines again");
        SIM_EACH_REPLICA (host) {
            host->listing.listed |= goes[host->number];
            if (goes[host->number])
                sim_excuse(SIM_REASON_LISTED_AGAIN, host, SIM_UNTIL_ENDED);
        }
    }
    finish_reshuffle(edited_us);
}

/* All others go. The host gets that file last, appends a removal, steps down before it is sent,
 * and is cut off. So the member that it has removed may succeed it. */
void sim_recipe_drop_all_but_partitioned(struct sim_host *stays)
{
    sim_wait_for_calm();
    sim_nemesis_resume();
    SIM_EACH_REPLICA (host)
        host->listing.listed = host == stays;
    SIM_EACH_REPLICA (host)
        if (host->enabled && host != stays)
            copy_and_hang_up(host);
    sim_sleep(SIM_SETTLE_US);
    strike(SIM_DO_BUGGIFY_KIND(STEP_DOWN_AFTER_CHANGE), stays, ZN_SECOND);
    copy_and_hang_up(stays);
    sim_sleep(ZN_SECOND / 2);
    strike(SIM_DO_PARTITION, stays, SIM_MISTAKE_US);
    finish_reshuffle(sim_now_us());
}

static void publish_edit_except_at(const struct sim_host *host)
{
    SIM_EACH_REPLICA (other)
        if (other->listing.listed && other != host)
            copy_and_hang_up(other);
}

/* The host misses its removal, because it lacks that file and its messages to Raft are lost. The
 * shards then move to machines that are already connected to the host, and that learn nothing about
 * it from their snapshots. Finally the file wants the host again. */
void sim_recipe_return_after_missed_removal(struct sim_host *host)
{
    bool is_new[SIM_REPLICAS_MAX] = {0};
    for (unsigned n = 0; n < 3 && sim_spare_machine(); n++) {
        is_new[sim_spare_machine()->number] = true;
        sim_recipe_add(ZMQNET_ROLE_NONE);
    }
    sim_wait_for_calm();
    struct sim_step fault = {.action = SIM_DO_BUGGIFY_KIND(LOST_MESSAGE),
                             .target = host->number,
                             .for_ms = 2 * MISSED_EDIT_US / ZN_MS,
                             .amount = 1};
    sim_nemesis_strike_now(&fault);
    fault.action = SIM_DO_BUGGIFY_KIND(NEEDLESS_SNAPSHOT);
    fault.target = SIM_TARGET_ALL;
    sim_nemesis_strike_now(&fault);
    host->listing.role = ZMQNET_ROLE_NONE;
    publish_edit_except_at(host);
    sim_sleep(MISSED_EDIT_US);

    SIM_EACH_REPLICA (each)
        each->listing.role = is_new[each->number] ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_NONE;
    publish_edit_except_at(host);
    sim_sleep(MISSED_EDIT_US);
    sim_nemesis_resume();
    sim_recipe_set_role(host, ZMQNET_ROLE_MEMBER);
}

/* Shards come to the host while the first replica is frozen, and then the host alone gets the old
 * file back. It asks that replica, which wakes up as a leader of configurations without it. */
void sim_recipe_take_back_behind_leader(struct sim_host *host)
{
    struct sim_host *leader = &sim_world.hosts[0];
    enum zmqnet_role before = host->listing.role;
    sim_wait_for_calm();
    sim_nemesis_resume();
    sim_nemesis_freeze(leader, FREEZE_US, host);
    host->listing.role = ZMQNET_ROLE_MEMBER;
    SIM_EACH_REPLICA (other)
        if (other->listing.listed && other != leader)
            copy_and_hang_up(other);
    sim_sleep(FREEZE_US - ZN_SECOND);
    host->listing.role = before;
    copy_and_hang_up(host);
    sim_sleep(SIM_MISTAKE_US);
    sim_publish_edit();
}

static void make_calls_at_every_shard(void)
{
    sim_workload_probe();
    sim_workload_await_probes();
    sim_workload_end_probes();
}

/* The plan must make the disk too small for the shards that the file places there. The move waits,
 * calls go on, and the operator then either enlarges the disk or takes the edit back. */
void sim_recipe_add_small_machine(uint32_t disk_mib)
{
    struct sim_host *host = sim_spare_machine();
    const struct sim_host_log *sharded = &host->logs[sim_world.plan->logs];
    sim_wait_for_calm();
    make_calls_at_every_shard(); /* so that each has a snapshot, which shows its size */
    sim_sleep(SIM_SETTLE_US);
    host->machine->hardware.disk_fills = true;
    host->machine->hardware.disk_bytes = (uint64_t)disk_mib << 20;
    sim_recipe_add(ZMQNET_ROLE_MEMBER);
    struct sim_wait wait = sim_wait_for(host);
    while (sharded->now.awaiting_space_n == 0)
        sim_keep_waiting(&wait, "does not report that the move waits for space");
    make_calls_at_every_shard();
    sim_sleep(SIM_MISTAKE_US);
    if (sharded->now.is_short_of_space)
        SIM_FAIL(RESOURCES, host, "has accepted so many shards that it has no room for entries");

    sim_nemesis_resume();
    if (sim_one_in(2))
        host->machine->hardware.disk_fills = false;
    else
        sim_recipe_remove_replica(host, false);
}

/* A new machine must refuse to restore a backup from which the log did not start. The operator
 * follows the advice in the refusal. */
static void restart_newcomers_without_restore(const bool was_there[SIM_REPLICAS_MAX])
{
    sim_sleep(SIM_MISTAKE_US);
    sim_note(SIM_STORY, "OPERATOR", "restarts the new machines without --restore");
    SIM_EACH_REPLICA (host) {
        if (!host->listing.listed || was_there[host->number])
            continue;
        sim_service_kill(host);
        host->restore = false;
        sim_excuse_end(SIM_REASON_WRONG_START, host);
        sim_service_start(host);
    }
}

/* New machines are all that runs, and may be all that the file wants for a shard. They have the
 * options of the old ones. Or their file drops all old ones but `stays`, which runs too. */
void sim_recipe_start_newcomers_alone(const struct sim_host *stays)
{
    bool was_there[SIM_REPLICAS_MAX];
    bool drops = stays->listing.listed && sim_one_in(2);
    bool is_restore_left = false;
    SIM_EACH_REPLICA (host) {
        is_restore_left |= host->restore;
        was_there[host->number] = host->listing.listed;
        sim_service_kill(host);
    }
    bool is_other_backup = is_restore_left && sim_have_backups_changed();
    list_newcomers(4);
    SIM_EACH_REPLICA (host)
        if (drops && was_there[host->number] && host != stays)
            host->listing.listed = false;
    sim_for_each_replica(sim_copy_file);
    SIM_EACH_REPLICA (host) {
        bool is_new = host->listing.listed && !was_there[host->number];
        host->enabled = is_new || (drops && host == stays);
        for (unsigned log = 0; is_new && is_restore_left && log < sim_world.plan->logs; log++) {
            const struct sim_path path = sim_path_of_backup(log);
            sim_deploy_copy(path.text, host->machine, path.text);
            host->restore = true;
            if (is_other_backup)
                sim_excuse(SIM_REASON_WRONG_START, host, SIM_UNTIL_ENDED);
        }
    }
    sim_sleep(SIM_MISTAKE_US);
    SIM_EACH_REPLICA (host)
        host->listing.listed |= was_there[host->number];
    sim_for_each_replica(sim_copy_file);
    sim_for_each_replica(sim_service_start);
    if (is_other_backup)
        restart_newcomers_without_restore(was_there);
    sim_reload_all();
}
