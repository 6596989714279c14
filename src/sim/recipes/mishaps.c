/* SPDX-License-Identifier: MIT */
/* Damage that no recipe repairs, and the actions of the health report with a peers file. */
#include "sim/recipes/mishaps.h"

#include "sim/availability.h"
#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/kernel/disk.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/report.h"
#include "sim/service.h"
#include "sim/verdict.h"

constexpr uint64_t STAND_IN_US = 8 * ZN_SECOND; /* until a witness stands in for a member */
/* A replica looks for its files every 10 s, and its clock may run at half speed. It finds a full
 * disk only when its next write needs room. */
constexpr uint64_t LATENT_US = 20 * ZN_SECOND;

/* ---- which damage ---- */

static bool is_voter(const struct sim_host *host)
{
    const enum zmqnet_role role = host->listing.role;
    return host->listing.listed && (role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_WITNESS);
}

static bool is_possible(enum sim_mishap mishap, const struct sim_host *host)
{
    const unsigned logs_n = sim_world.plan->logs;
    const unsigned members_n = sim_count_log_members();
    const unsigned voters_n = members_n + sim_count_role(ZMQNET_ROLE_WITNESS);
    const bool is_member = host->listing.role == ZMQNET_ROLE_MEMBER;
    const bool is_managed = sim_is_managed();
    switch (mishap) {
    case SIM_MISHAP_STOPPED:
    case SIM_MISHAP_STOPPED_MAJORITY: return true;
    case SIM_MISHAP_LOST:
    case SIM_MISHAP_EMPTY: return voters_n >= 3 || !is_voter(host);
    case SIM_MISHAP_LOST_MAJORITY: return is_voter(host);
    case SIM_MISHAP_EMPTY_MAJORITY:
        return !is_managed && !sim_is_sharded() && members_n >= 2 && is_member;
    case SIM_MISHAP_LOST_LATEST: return logs_n > 0 && is_member && members_n == 2 && voters_n == 3;
    case SIM_MISHAP_CLOSED_LOG:
        return logs_n > 1 && !sim_is_sharded() && is_member && members_n >= 2;
    case SIM_MISHAP_FULL_DISK:
    case SIM_MISHAP_FULL_MAJORITY:
    case SIM_MISHAP_DELETED: return logs_n > 0 && is_member;
    case SIM_MISHAP_CUT_OFF: return voters_n >= 3;
    case SIM_MISHAP_STALE_FILE: return !is_managed && sim_spare_machine() != nullptr;
    case SIM_MISHAP_HALF_UPGRADE:
        return !is_managed && members_n >= 2 && sim_host_is_log_member(host);
    case SIM_MISHAP_REMOVED: return is_managed;
    case SIM_MISHAP_MOVED: return is_managed && !sim_world.plan->dns;
    case SIM_MISHAP_ANY:
    case SIM_MISHAPS: break;
    }
    return false;
}

enum sim_mishap sim_mishaps_choose(enum sim_mishap wanted, const struct sim_host *host)
{
    if (wanted == SIM_MISHAP_ANY && sim_one_in(3))
        wanted = SIM_MISHAP_LOST_LATEST; /* few clusters have a witness */
    while (!is_possible(wanted, host))
        wanted = sim_random_below(SIM_MISHAPS);
    return wanted;
}

/* ---- the damage ---- */

static void stop(struct sim_host *host)
{
    if (sim_one_in(2))
        sim_service_stop(host);
    sim_service_kill(host);
}

static void lose(struct sim_host *host)
{
    sim_service_kill(host);
    sim_note(SIM_STORY, host->name, "is lost for good");
    host->is_lost = true;
}

static void return_empty(struct sim_host *host)
{
    lose(host);
    sim_deploy_empty_disk(host);
    sim_service_start(host);
}

static void fill_disk(struct sim_host *host)
{
    sim_note(SIM_STORY, host->name, "has a full disk");
    host->machine->faults.until_us[SIM_FAULT_FULL_DISK] = SIM_NEVER;
    host->machine->faults.amount[SIM_FAULT_FULL_DISK] = 0;
    host->machine->on_fault_effect(host->machine);
    sim_report_note_latent_damage(LATENT_US);
}

static void delete_directory(struct sim_host *host)
{
    const struct sim_path path = sim_path_of_top_directory();
    sim_note(SIM_STORY, host->name, "%s is deleted", path.text);
    sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);
    sim_disk_delete(host->machine->disk, path.text);
    sim_report_note_latent_damage(LATENT_US);
}

static void cut_off(const struct sim_host *host, const struct sim_host *spared)
{
    sim_note(SIM_STORY, host->name, "is cut off");
    SIM_EACH_REPLICA (other) {
        if (other == host || other == spared || !other->listing.listed)
            continue;
        host->machine->faults.partitioned_until_us[other->number] = SIM_NEVER;
        other->machine->faults.partitioned_until_us[host->number] = SIM_NEVER;
    }
}

/* Strikes the host, and at least so many other voters that the rest is no majority. */
static void strike_majority(struct sim_host *host, const struct sim_host *spared,
                            void (*strike)(struct sim_host *host))
{
    const unsigned voters_n =
        sim_count_role(ZMQNET_ROLE_MEMBER) + sim_count_role(ZMQNET_ROLE_WITNESS);
    unsigned left_n = voters_n - is_voter(host);
    strike(host);
    SIM_EACH_REPLICA (other) {
        if (other == host || other == spared || !is_voter(other))
            continue;
        if (2 * left_n > voters_n || sim_one_in(4)) {
            strike(other);
            left_n--;
        }
    }
}

/* The other member misses some writes, which only the witness has acknowledged in its place. */
static void lose_latest(struct sim_host *host)
{
    struct sim_host *stale = sim_other_member(host);
    const enum sim_load load = sim_world.load;
    sim_service_kill(stale);
    sim_availability_set_load(SIM_LOAD_FULL);
    sim_sleep(STAND_IN_US);
    sim_availability_set_load(load);
    lose(host);
    sim_service_start(stale);
}

void sim_mishaps_strike(enum sim_mishap mishap, struct sim_host *host,
                        const struct sim_host *spared)
{
    switch (mishap) {
    case SIM_MISHAP_STOPPED: stop(host); break;
    case SIM_MISHAP_STOPPED_MAJORITY: strike_majority(host, spared, stop); break;
    case SIM_MISHAP_LOST: lose(host); break;
    case SIM_MISHAP_EMPTY: return_empty(host); break;
    case SIM_MISHAP_LOST_MAJORITY: strike_majority(host, spared, lose); break;
    case SIM_MISHAP_EMPTY_MAJORITY:
        strike_majority(host, sim_other_member(host), return_empty);
        break;
    case SIM_MISHAP_LOST_LATEST: lose_latest(host); break;
    case SIM_MISHAP_CLOSED_LOG:
        stop(host);
        host->omits_log = true;
        sim_service_start(host);
        break;
    case SIM_MISHAP_FULL_DISK: fill_disk(host); break;
    case SIM_MISHAP_FULL_MAJORITY: strike_majority(host, spared, fill_disk); break;
    case SIM_MISHAP_DELETED: delete_directory(host); break;
    case SIM_MISHAP_CUT_OFF: cut_off(host, spared); break;
    default: break;
    }
}

void sim_mishaps_linger(enum sim_mishap mishap)
{
    const bool ends_with_faults = mishap == SIM_MISHAP_FULL_DISK ||
                                  mishap == SIM_MISHAP_FULL_MAJORITY ||
                                  mishap == SIM_MISHAP_CUT_OFF;
    sim_report_note_damage();
    /* A replica whose files are deleted must keep running. */
    if (!ends_with_faults && mishap != SIM_MISHAP_DELETED) {
        sim_nemesis_resume();
        sim_sleep(sim_world.recipe.for_ms * ZN_MS);
        sim_nemesis_suspend();
    }
    /* The report calls nobody for 30 s or for 5 minutes, and calls would make that wait costly. */
    if (mishap == SIM_MISHAP_HALF_UPGRADE || (!ends_with_faults && !sim_one_in(3)))
        sim_availability_set_load(SIM_LOAD_NO_CALLS);
}

/* ---- with a peers file ---- */

static uint64_t backup_floors[SIM_LOGS_MAX];

static void replace(struct sim_host *host)
{
    sim_service_kill(host);
    sim_deploy_empty_disk(host);
    host->is_lost = false;
    host->replace = true;
    sim_service_start(host);
}

static void upgrade(struct sim_host *host)
{
    if (sim_uses_core())
        sim_recipe_install_newest_release(host);
    else
        sim_recipe_install_newest_version(host);
}

static void reload()
{
    SIM_EACH_REPLICA (host) {
        host->misses_files = false;
        host->misses_reloads = false;
    }
    sim_publish_edit();
}

static void forget_losses()
{
    SIM_EACH_REPLICA (host)
        host->is_lost = false;
}

static void recover()
{
    sim_recipe_restore_remaining();
    forget_losses();
}

static void restore()
{
    sim_recipe_restore_backups(backup_floors);
    forget_losses();
}

static void follow_report(bool may_lose_writes)
{
    sim_report_follow(&(struct sim_remedies){
        .read = sim_command_read_health,
        .replace = replace,
        .upgrade = upgrade,
        .reload = reload,
        .recover = recover,
        .restore = restore,
        .may_lose_writes = may_lose_writes,
        .has_backup = true,
    });
}

void sim_recipe_follow_report(void) { follow_report(false); }

void sim_recipe_mishap(struct sim_host *host, enum sim_mishap wanted)
{
    sim_wait_for_calm();
    const enum sim_mishap mishap = sim_mishaps_choose(wanted, host);
    const bool loses_writes = sim_mishap_loses_writes(mishap);
    for (unsigned log = 0; loses_writes && log < sim_world.plan->logs; log++)
        backup_floors[log] = sim_command_backup(sim_keeper_of(log, host), log, true);
    if (mishap == SIM_MISHAP_STALE_FILE) {
        host->misses_files = true;
        host->misses_reloads = true;
        sim_recipe_add(sim_one_in(2) ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_NONE);
    } else if (mishap == SIM_MISHAP_HALF_UPGRADE && sim_uses_core()) {
        sim_recipe_begin_rollout(host);
    } else if (mishap == SIM_MISHAP_HALF_UPGRADE) {
        sim_recipe_begin_upgrade(host);
    } else {
        sim_mishaps_strike(mishap, host, nullptr);
    }
    sim_mishaps_linger(mishap);
    follow_report(loses_writes);
    sim_excuse_end(SIM_REASON_LOST_FILES, host);
    forget_losses(); /* a machine that has returned empty has caught up */

    /* The report need not name the machines that have no state, or that are added later. */
    SIM_EACH_REPLICA (other)
        if (mishap == SIM_MISHAP_HALF_UPGRADE && !sim_host_has_state(other))
            upgrade(other);
    sim_nemesis_resume();
}
