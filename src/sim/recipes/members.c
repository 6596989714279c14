/* SPDX-License-Identifier: MIT */
/* The recipes of docs/guides/members.md: the operator edits the peers file. */
#include "base/units.h"
#include "sim/availability.h"
#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/thief.h"
#include "sim/verdict.h"
#include "sim/workload.h"

#define SILENCE_MS 6000                /* after which connections are given up */
#define SHARD_MOVE_US (15 * ZN_SECOND) /* without faults, a shard has moved by then */

void sim_recipe_add(enum zmqnet_role role)
{
    struct sim_host *host = sim_spare_machine();
    sim_deploy_list(host, role);
    sim_for_each_replica(sim_copy_file);
    sim_service_start(host);
    sim_take_break();
    sim_reload_all();
}

static bool has_shard_without_listed_voter(void)
{
    for (unsigned log = 0; sim_is_sharded() && log < sim_world.plan->logs; log++) {
        bool lacks_listed_voter = true;
        SIM_EACH_REPLICA (host)
            lacks_listed_voter &=
                !host->listing.listed || sim_world.voters[log].ids[host->number] == 0;
        if (lacks_listed_voter)
            return true;
    }
    return false;
}

static bool has_any_restarted(uint64_t since_us)
{
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && host->now.started_us >= since_us)
            return true;
    return false;
}

/* docs/guides/sharding.md: only those that run know the machines that the file has dropped. If they
 * restart before a shard has left those, the operator lists them again, without a role. */
void sim_wait_for_move(uint64_t edited_us)
{
    bool was_dropped[SIM_REPLICAS_MAX];
    while (has_shard_without_listed_voter() &&
           sim_now_us() < sim_max(edited_us, sim_world.faults_until_us) + SHARD_MOVE_US)
        sim_sleep(100 * ZN_MS);
    if (has_shard_without_listed_voter() && has_any_restarted(edited_us)) {
        sim_note(SIM_STORY, "OPERATOR", "lists the dropped machines again");
        SIM_EACH_REPLICA (host) {
            was_dropped[host->number] = host->enabled && !host->listing.listed;
            if (was_dropped[host->number]) {
                host->listing.listed = true;
                sim_excuse(SIM_REASON_LISTED_AGAIN, host, SIM_UNTIL_ENDED);
                host->listing.role = ZMQNET_ROLE_NONE;
                host->misses_files = false;
            }
        }
        sim_publish_edit();
        sim_command_wait();
        SIM_EACH_REPLICA (host)
            host->listing.listed &= !was_dropped[host->number];
        sim_publish_edit();
    }
    sim_command_wait();
}

void sim_recipe_remove_replica(struct sim_host *host, bool with_successor)
{
    struct sim_loot loot = sim_thief_steal(host);
    uint64_t edited_us = sim_now_us();
    host->listing.listed = false;
    /* Nobody is there to give it the file. With a witness, the others may need its entries. */
    bool misses_file = !with_successor && sim_count_role(ZMQNET_ROLE_MEMBER) >= 2 &&
                       sim_count_role(ZMQNET_ROLE_WITNESS) == 0 &&
                       (!sim_is_sharded() || sim_world.plan->shard_replicas >= 3) && sim_one_in(2);
    host->misses_files = misses_file;
    if (with_successor)
        sim_recipe_add(host->listing.role);
    else
        sim_publish_edit();
    sim_wait_for_move(edited_us);
    sim_service_stop(host);
    sim_thief_attack(&loot);
}

/* Until its successor runs, the log has the replica and its key, which no peers file has. */
void sim_recipe_replace_stolen(struct sim_host *host)
{
    struct sim_loot loot = sim_thief_steal(host);
    struct sim_host *successor = sim_spare_machine();
    uint64_t edited_us = sim_now_us();
    sim_service_stop(host);
    host->listing.listed = false;
    sim_deploy_list(successor, host->listing.role);
    successor->misses_reloads = true;
    sim_publish_edit();
    sim_thief_attack(&loot);

    successor->misses_reloads = false;
    sim_service_start(successor);
    sim_copy_file(host);
    sim_service_start(host); /* the change may need its vote */
    sim_wait_for_move(edited_us);
    sim_service_stop(host);
}

void sim_recipe_set_role(struct sim_host *host, enum zmqnet_role role)
{
    host->listing.role = role;
    sim_publish_edit();
}

/* The replica restarts while its removal is on the way to slow disks, and no entry follows. */
void sim_recipe_retire(struct sim_host *host)
{
    sim_availability_set_load(SIM_LOAD_NO_APPENDS);
    sim_wait_for_calm();
    host->listing.role = ZMQNET_ROLE_NONE;
    sim_for_each_replica(sim_copy_file);
    sim_service_stop(host);
    sim_nemesis_resume();
    SIM_EACH_REPLICA (other) {
        if (other == host || !other->listing.listed)
            continue;
        const struct sim_step slow = {
            .action = SIM_DO_SLOW_DISK, .target = other->number, .for_ms = 3000, .amount = 600};
        sim_nemesis_strike(&slow);
        sim_service_hang_up(other);
    }
    sim_sleep(sim_random_below(300) * ZN_MS);
    sim_service_start(host);
    sim_reload_all();
}

static void perhaps_copy_and_reload(struct sim_host *host)
{
    if (sim_one_in(3))
        return;
    sim_copy_file(host);
    if (!sim_one_in(3))
        sim_reload(host);
}

/* "To take an edit back, even an unfinished one, reload the previous file." */
void sim_recipe_take_back(struct sim_host *host, enum zmqnet_role role)
{
    enum zmqnet_role before = host->listing.role;
    host->listing.role = role;
    sim_for_each_replica(perhaps_copy_and_reload);
    sim_note(SIM_STORY, "OPERATOR", "goes back to the old peers file");
    sim_recipe_set_role(host, before);
}

void sim_recipe_move(struct sim_host *host)
{
    bool by_restart = sim_one_in(2);
    if (by_restart)
        sim_service_stop(host);
    host->listing.port++;
    sim_for_each_replica(sim_copy_file);
    if (by_restart)
        sim_service_start(host);
    else
        sim_service_hang_up(host);
    sim_reload_all();
}

/* Its data moves to a machine with another name, address and key, in a file with three members. One
 * of the empty ones may have its former name. */
void sim_recipe_rename_sole_member(struct sim_host *host, bool starts_alone)
{
    if (sim_one_in(2))
        sim_service_stop(host);
    else
        sim_service_kill(host);
    struct sim_host *renamed = sim_spare_machine();
    sim_deploy_list(renamed, ZMQNET_ROLE_MEMBER);
    sim_copy_data(host, renamed);
    for (unsigned log = 0; log < SIM_LOGS_MAX; log++) {
        renamed->logs[log].durable = host->logs[log].durable;
        renamed->logs[log].state = host->logs[log].durable;
    }
    sim_deploy_empty_disk(host);
    host->restore = false;
    host->listing.listed = sim_one_in(2);
    while (sim_count_role(ZMQNET_ROLE_MEMBER) < 3)
        sim_deploy_list(sim_spare_machine(), ZMQNET_ROLE_MEMBER);

    SIM_EACH_HOST (each) {
        if (!each->listing.listed)
            continue;
        each->replace = false; /* all the same, they must not bootstrap another log */
        sim_deploy_peers(each->machine);
        if (!each->is_replica)
            sim_service_terminate(each);
    }
    if (sim_one_in(2))
        sim_nemesis_ambush(renamed, 1 + sim_random_below(4));
    if (starts_alone) {
        sim_service_start(renamed);
        sim_sleep(SIM_MISTAKE_US);
        if (renamed->logs[0].leads_term != 0)
            SIM_FAIL(INTEGRITY, renamed, "leads, although the others may have another log");
    }
    sim_for_each_replica(sim_service_start);
}

/* While all others are down, a replica that keeps no log gets a file in which only it does. */
void sim_recipe_make_sole_member(struct sim_host *host)
{
    struct sim_listing right[SIM_REPLICAS_MAX];
    sim_wait_for_calm();
    SIM_EACH_REPLICA (other) {
        sim_service_kill(other);
        right[other->number] = other->listing;
        other->listing.role = other == host ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_NONE;
    }
    sim_copy_file(host);
    SIM_EACH_REPLICA (other)
        other->listing = right[other->number];
    host->replace = false;
    host->restore = false;
    sim_service_start(host);
    sim_nemesis_resume();
    sim_sleep(SIM_MISTAKE_US);

    sim_service_kill(host);
    sim_copy_file(host);
    sim_for_each_replica(sim_service_start);
}

/* ---- docs/reference/peers-file.md ---- */

/* Unlike no-dns, this outage ends only when calls succeed again over new connections. */
void sim_recipe_outlast_dns_outage(void)
{
    sim_wait_for_calm();
    sim_workload_probe();
    sim_workload_await_probes();

    SIM_EACH_HOST (host)
        host->machine->faults.until_us[SIM_FAULT_NO_DNS] = SIM_NEVER;
    sim_publish_edit();
    sim_nemesis_strike_now(&(struct sim_step){.action = SIM_DO_MUTE,
                                              .target = SIM_TARGET_ALL,
                                              .for_ms = SILENCE_MS,
                                              .role = ZMQNET_ROLE_MEMBER});
    sim_sleep(SILENCE_MS * ZN_MS);
    sim_workload_probe();
    sim_workload_await_probes();

    sim_nemesis_suspend(); /* ends the outage */
    sim_nemesis_resume();
}
