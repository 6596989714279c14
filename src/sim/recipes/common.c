/* SPDX-License-Identifier: MIT */
#include "sim/recipes/common.h"

#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/kernel/disk.h"
#include "sim/nemesis.h"
#include "sim/service.h"

static bool votes(const struct sim_host *host)
{
    return host->listing.role == ZMQNET_ROLE_MEMBER || host->listing.role == ZMQNET_ROLE_WITNESS;
}

/* A log of three voters survives one lost data directory at a time, and a log of two none. */
bool sim_can_be_lost(const struct sim_host *host)
{
    if (sim_is_sharded() && sim_world.plan->shard_replicas < 3)
        return !votes(host);
    return !votes(host) ||
           sim_count_role(ZMQNET_ROLE_MEMBER) + sim_count_role(ZMQNET_ROLE_WITNESS) >= 3;
}

/* NULL: all machines have been used. */
struct sim_host *sim_spare_machine(void)
{
    SIM_EACH_REPLICA (host)
        if (!sim_host_was_listed(host))
            return host;
    return NULL;
}

/* NULL: there is none. */
struct sim_host *sim_other_member(const struct sim_host *than)
{
    SIM_EACH_REPLICA (host)
        if (host != than && host->listing.listed && host->listing.role == ZMQNET_ROLE_MEMBER)
            return host;
    return NULL;
}

bool sim_can_be_outvoted(const struct sim_host *host)
{
    unsigned members = sim_count_role(ZMQNET_ROLE_MEMBER);
    return members - (host->listing.role == ZMQNET_ROLE_MEMBER) > members / 2;
}

bool sim_is_one_of_three_members(const struct sim_host *host)
{
    return host->listing.role == ZMQNET_ROLE_MEMBER && sim_count_role(ZMQNET_ROLE_MEMBER) == 3 &&
           sim_count_role(ZMQNET_ROLE_WITNESS) == 0;
}

void sim_take_break(void)
{
    if (sim_one_in(3))
        sim_sleep(sim_random_below(sim_world.recipe.for_ms + 1) * ZN_MS);
}

/* In any order, with breaks. */
void sim_for_each_replica(void (*act)(struct sim_host *host))
{
    struct sim_host *order[SIM_REPLICAS_MAX] = {0};
    size_t n = 0;
    SIM_EACH_REPLICA (host) {
        if (!host->listing.listed && !host->enabled)
            continue;
        uint32_t slot = sim_random_below(n + 1);
        order[n++] = order[slot];
        order[slot] = host;
    }
    for (size_t i = 0; i < n; i++) {
        act(order[i]);
        sim_take_break();
    }
}

void sim_copy_file(struct sim_host *host)
{
    if (host->misses_files)
        return;
    sim_note(SIM_STORY, host->name, "gets the new peers file");
    sim_deploy_peers(host->machine);
}

void sim_reload(struct sim_host *host)
{
    if (host->listing.listed && !host->may_give_up)
        sim_command_reload(host);
}

/* "Give the new file to clients last." */
void sim_reload_all(void)
{
    sim_for_each_replica(sim_reload);
    SIM_EACH_HOST (host) {
        if (!host->is_replica && host->listing.listed) {
            sim_deploy_peers(host->machine);
            sim_service_hang_up(host);
        }
    }
}

void sim_publish_edit(void)
{
    sim_for_each_replica(sim_copy_file);
    sim_reload_all();
}

void sim_restart(struct sim_host *host)
{
    sim_service_stop(host);
    sim_take_break();
    sim_service_start(host);
}

void sim_restart_and_wait(struct sim_host *host)
{
    sim_restart(host);
    sim_command_wait();
}

void sim_wait_for_calm(void)
{
    sim_nemesis_suspend();
    sim_command_wait();
    sim_sleep(SIM_SETTLE_US);
    sim_command_wait();
}

/* While a witness stands in for a member, only one data directory has the newest entries, and the
 * witness cannot make up for its loss. */
void sim_lose_machine(struct sim_host *host)
{
    if (sim_count_role(ZMQNET_ROLE_WITNESS) > 0 && host->listing.role == ZMQNET_ROLE_MEMBER)
        sim_wait_for_calm();
    else
        sim_command_wait();
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    sim_nemesis_resume();
    sim_take_break();
}

void sim_copy_data(const struct sim_host *from, struct sim_host *to)
{
    struct sim_disk *disk = to->machine->disk;
    sim_note(SIM_STORY, to->name, "gets the data directories of %s", from->name);
    sim_directory_copy(disk, sim_disk_find(from->machine->disk, "/data"),
                       sim_disk_find(disk, "/data"));
}

/* Once the log exists, the replicas always run with --replace; shards must be safe without it.
 * --restore may be left over. */
void *sim_finish_recipe(void *unused)
{
    sim_command_wait();
    SIM_EACH_REPLICA (host) {
        host->restore = host->restore && !sim_one_in(4);
        host->replace = !sim_is_sharded();
        for (unsigned log = 0; log < SIM_LOGS_MAX; log++)
            host->logs[log].restores = false;
    }
    sim_world.in_recipe = false;
    sim_world.is_idle = false;
    return unused;
}
