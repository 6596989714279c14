/* SPDX-License-Identifier: MIT */
#include "sim/recipes/common.h"

#include "sim/availability.h"
#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/memory.h"
#include "sim/nemesis.h"
#include "sim/service.h"
#include "sim/verdict.h"

struct sim_host *sim_spare_machine(void)
{
    SIM_EACH_REPLICA (host)
        if (!sim_host_was_listed(host))
            return host;
    return NULL;
}

struct sim_host *sim_other_member(const struct sim_host *than)
{
    SIM_EACH_REPLICA (host)
        if (host != than && host->listing.listed && host->listing.role == ZMQNET_ROLE_MEMBER)
            return host;
    return NULL;
}

struct sim_host *sim_other_log_member(const struct sim_host *than)
{
    SIM_EACH_REPLICA (host)
        if (host != than && sim_host_is_log_member(host))
            return host;
    return NULL;
}

bool sim_is_one_of_three_members(const struct sim_host *host)
{
    return host->listing.role == ZMQNET_ROLE_MEMBER && sim_count_log_members() == 3 &&
           sim_count_role(ZMQNET_ROLE_WITNESS) == 0;
}

void sim_watch_health(void)
{
    if (sim_world.plan->checks_health && sim_world.load == SIM_LOAD_FULL)
        sim_report_watch(sim_command_read_health);
}

void sim_take_break(void)
{
    sim_watch_health();
    if (sim_one_in(3))
        sim_sleep(sim_random_below(sim_world.recipe.for_ms + 1) * ZN_MS);
}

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

/* The reload crosses the message with which a leader quiesces its shard. It is made with SIGHUP,
 * because the command would first need several round trips. */
static void reload_as_shards_quiesce(struct sim_host *host)
{
    sim_sometimes_await("a shard quiesces", sim_now_us() + SIM_QUIESCED_US);
    sim_service_hang_up(host);
    struct sim_wait wait = sim_wait_for(host);
    while (host->now.hang_up)
        sim_keep_waiting(&wait, "does not reload after SIGHUP");
}

void sim_reload(struct sim_host *host)
{
    if (!host->listing.listed || host->misses_reloads || host->has_old_log)
        return;
    /* Without calls, nothing wakes a shard by accident, so the moment of the reload matters. */
    bool are_shards_idle = sim_is_sharded() && sim_world.load == SIM_LOAD_NO_CALLS;
    bool needs_force = sim_world.recipe.action == SIM_DO_RESHUFFLE;
    if (are_shards_idle && !needs_force && !sim_one_in(4)) {
        reload_as_shards_quiesce(host);
        return;
    }
    if (are_shards_idle)
        sim_sleep(SIM_QUIESCED_US);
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

static uint64_t restored_backups_hash;

static uint64_t hash_backups(void)
{
    uint64_t hash = 0;
    for (unsigned log = 0; log < sim_world.plan->logs; log++) {
        const struct sim_inode *file =
            sim_disk_find(sim_world.console->disk, sim_path_of_backup(log).text);
        uint8_t *data = sim_alloc((size_t)file->bytes);
        size_t bytes = sim_file_read(file, data, (size_t)file->bytes, 0);
        for (size_t i = 0; i < bytes; i++)
            hash = (hash ^ data[i]) * UINT64_C(0x100000001b3); /* the step of FNV-1a */
        sim_free(data);
    }
    return hash;
}

void sim_note_restored_backups(void) { restored_backups_hash = hash_backups(); }

bool sim_have_backups_changed(void) { return hash_backups() != restored_backups_hash; }

/* Once the log exists, the replicas always run with --replace; shards must be safe without it.
 * --restore may be left over. */
void *sim_finish_recipe(void *unused)
{
    sim_command_wait();
    SIM_EACH_REPLICA (host) {
        host->restore = host->restore && !sim_one_in(4);
        host->replace = !sim_is_sharded();
        sim_excuse_end(SIM_REASON_LISTED_AGAIN, host);
        for (unsigned log = 0; log < SIM_LOGS_MAX; log++)
            host->logs[log].restores = false;
    }
    sim_world.in_recipe = false;
    sim_excuse(SIM_REASON_RESTART, nullptr, sim_now_us()); /* for the first startup */
    sim_excuse_end(SIM_REASON_RECIPE, nullptr);
    sim_excuse_end(SIM_REASON_DEPLOY, nullptr);
    sim_availability_set_load(SIM_LOAD_FULL);
    return unused;
}
