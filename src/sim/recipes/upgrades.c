/* SPDX-License-Identifier: MIT */
/* The recipes of docs/guides/upgrades.md, and the mistakes that operators make with programs. */
#include "sim/availability.h"
#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/verdict.h"

static void install_next_version(struct sim_host *host)
{
    host->version = sim_world.version_max + 1;
    sim_restart_and_wait(host);
    if (!sim_one_in(4))
        return;
    sim_note(SIM_STORY, host->name, "is rolled back");
    host->version = sim_world.version_max;
    sim_restart_and_wait(host);
    host->version = sim_world.version_max + 1;
    sim_restart_and_wait(host);
}

static bool do_all_members_announce(uint32_t version)
{
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && host->listing.role == ZMQNET_ROLE_MEMBER &&
            host->announced_version < version)
            return false;
    return true;
}

/* A member that is down holds up the version, even if it is the last one. */
static void announce_next_version(struct sim_host *host)
{
    sim_service_stop(host);
    sim_take_break();
    host->announced_version = host->version;
    if (do_all_members_announce(host->version))
        sim_world.version_max = host->version;
    sim_service_start(host);
    sim_command_wait();
}

/* First every replica supports the next version, and then they announce it. */
void sim_recipe_upgrade(void)
{
    uint32_t version = sim_world.version_max + 1;
    sim_for_each_replica(install_next_version);
    sim_for_each_replica(announce_next_version);
    SIM_EACH_REPLICA (host) { /* also on the machines that are added later */
        host->version = version;
        host->announced_version = version;
    }
}

/* Supports and announces the version in one restart. A host that is not listed stays stopped. */
static void install_version(struct sim_host *host, uint32_t version)
{
    if (host->announced_version == version)
        return;
    const bool was_enabled = host->enabled;
    if (was_enabled)
        sim_service_stop(host);
    host->version = version;
    host->announced_version = version;
    if (do_all_members_announce(version))
        sim_world.version_max = version;
    if (was_enabled)
        sim_service_start(host);
}

/* Only this host gets the next version. */
void sim_recipe_begin_upgrade(struct sim_host *host)
{
    install_version(host, sim_world.version_max + 1);
}

void sim_recipe_install_newest_version(struct sim_host *host)
{
    uint64_t newest = 0;
    SIM_EACH_REPLICA (other)
        newest = sim_max(newest, other->announced_version);
    install_version(host, (uint32_t)newest);
}

/* Too late: the replica has to stop before the entry with the present version. */
void sim_recipe_roll_back(struct sim_host *host)
{
    sim_service_stop(host);
    host->version--;
    host->announced_version--;
    if (host->restore) /* it may not even read the backup */
        sim_excuse(SIM_REASON_WRONG_START, host, SIM_UNTIL_ENDED);
    sim_service_start(host);
    sim_sleep(SIM_MISTAKE_US);
    sim_service_stop(host);
    sim_excuse_end(SIM_REASON_WRONG_START, host);
    host->version++;
    host->announced_version++;
    sim_service_start(host);
}

/* Of three members, it is the only one that can lead, and another needs the snapshot that it can
 * neither load nor take again. */
void sim_recipe_roll_back_and_lead(struct sim_host *host)
{
    struct sim_host *lagging = sim_other_log_member(host);
    sim_wait_for_calm();
    sim_service_kill(lagging);
    sim_availability_set_load(SIM_LOAD_FULL);
    sim_sleep(SIM_SETTLE_US);
    sim_command_backup(host, 0, true); /* for a full snapshot */
    sim_for_each_replica(sim_service_kill);
    host->version--;
    host->announced_version--;
    uint64_t loaded_index = lagging->logs[0].loaded_index;
    sim_service_start(host);
    sim_service_start(lagging);
    struct sim_wait wait = sim_wait_for(lagging);
    while (lagging->logs[0].loaded_index == loaded_index)
        sim_keep_waiting(&wait, "gets no snapshot from an older program");

    sim_service_stop(host);
    host->version++;
    host->announced_version++;
    sim_for_each_replica(sim_service_start);
    sim_nemesis_resume();
}

/* ---- mistakes with a new machine ---- */

void sim_recipe_start_other_program(struct sim_host *host)
{
    sim_lose_machine(host);
    host->has_other_program = true;
    sim_excuse(SIM_REASON_WRONG_START, host, SIM_UNTIL_ENDED);
    sim_service_start(host);
    sim_sleep(SIM_MISTAKE_US);
    sim_service_kill(host);
    host->has_other_program = false;
    sim_excuse_end(SIM_REASON_WRONG_START, host);
    sim_service_start(host);
}

void sim_recipe_start_with_foreign_state(struct sim_host *host)
{
    struct sim_host_log *log = &host->logs[0];
    sim_wait_for_calm();
    sim_service_stop(host);
    if (log->state.index != 0) {
        log->state.log_id++;
        log->durable = log->state;
        log->is_foreign = true;
    }
    sim_excuse(SIM_REASON_WRONG_START, host, SIM_UNTIL_ENDED);
    sim_service_start(host);
    sim_sleep(SIM_MISTAKE_US);
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    sim_excuse_end(SIM_REASON_WRONG_START, host);
    sim_service_start(host);
    sim_command_wait();
    sim_nemesis_resume();
}
