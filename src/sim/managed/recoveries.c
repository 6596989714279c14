/* SPDX-License-Identifier: MIT */
#include <inttypes.h>
#include <string.h>

#include "base/units.h"
#include "sim/deployment.h"
#include "sim/managed/documents.h"
#include "sim/managed/ledger.h"
#include "sim/managed/operations.h"
#include "sim/managed/operator.h"
#include "sim/managed/recipes.h"
#include "sim/managed/thief.h"
#include "sim/nemesis.h"
#include "sim/service.h"
#include "sim/verdict.h"

#define SIBLINGS_US (40 * ZN_SECOND) /* long enough for each sibling to probe the other */
#define DAMAGED_US (5 * ZN_SECOND)   /* long enough for a new log to begin */

struct recovery {
    struct sim_host *survivor;
    const char *backup; /* or NULL */
    bool has_two_voters;
    uint64_t floor; /* the list that the recovered log must contain, or 0 */
};

/* ---- disasters ---- */

static void lose_majority(const struct sim_host *survivor)
{
    unsigned voters_n = sim_fleet_count_voters(), running_n = voters_n;
    bool kills_all = sim_one_in(2);
    SIM_EACH_REPLICA (host) {
        if (host == survivor || !host->listing.listed || (!kills_all && 2 * running_n <= voters_n))
            continue;
        running_n -= sim_fleet_votes(host);
        sim_service_kill(host);
    }
}

/* The survivor then knows none of the keys with which the other machines return. */
static void change_keys_without(struct sim_host *survivor)
{
    sim_service_kill(survivor);
    SIM_EACH_REPLICA (host)
        if (host != survivor && host->listing.listed)
            sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_ROTATE}, host);
    SIM_EACH_REPLICA (host)
        if (host->listing.listed)
            sim_service_kill(host);
    sim_service_start(survivor);
}

/* Cuts the host off from the other machines until the given time. */
static void isolate(const struct sim_host *host, uint64_t until_us)
{
    sim_note(SIM_STORY, host->name, until_us == 0 ? "is connected again" : "is cut off");
    SIM_EACH_REPLICA (other) {
        if (other == host)
            continue;
        host->machine->faults.partitioned_until_us[other->number] = until_us;
        other->machine->faults.partitioned_until_us[host->number] = until_us;
    }
}

/* ---- one recovery ---- */

/* A report may be lost in a crash. The survivor then has a new epoch, and refuses to recover again
 * unless it is given a backup. */
static struct zmqnet_recovery run_recovery(const struct recovery *recovery)
{
    struct sim_host *host = recovery->survivor;
    struct sim_operation op = {.kind = SIM_OPERATION_RECOVER, .path = recovery->backup};
    uint64_t epoch = sim_documents_at(host).epoch, since_us = sim_now_us();
    sim_managed_aim_fault(host);
    while (sim_operation_try(&op, host) != 0) {
        if (op.rc == ZMQNET_ESTATE && sim_documents_at(host).epoch != epoch)
            return (struct zmqnet_recovery){.may_have_lost_writes = true};
        sim_operation_back_off(&op, since_us);
    }
    sim_managed_aim_fault(host);
    return op.recovery;
}

static void *recover(void *arg)
{
    const struct recovery *recovery = arg;
    struct sim_host *host = recovery->survivor;
    const struct sim_site *site = sim_site_of(host);
    uint64_t old_log_id = sim_fleet.log_id;
    uint64_t floor_before = sim_ledger_floor(old_log_id);
    const struct zmqnet_recovery report = run_recovery(recovery);
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_WAIT}, host);
    sim_managed_await_calls(host);
    if (!sim_fleet_has_log())
        return NULL;
    if (site->append.log_id == old_log_id)
        SIM_FAIL(CLUSTER, host, "has recovered, but still appends to the previous log");

    uint64_t floor = recovery->floor;
    if (recovery->has_two_voters && !recovery->backup)
        floor = sim_ledger_floor(old_log_id);
    else if (!report.may_have_lost_writes)
        floor = floor_before;
    uint64_t lost_n = sim_ledger_count_lost(floor, site->append.link);
    if (lost_n > 0)
        SIM_FAIL(LINEARIZABLE, host, "its recovery has lost %" PRIu64 " acknowledged appends",
                 lost_n);
    return NULL;
}

/* ---- the recipe ---- */

static void take_backup(struct recovery *recovery)
{
    static char path[32];
    static unsigned backups_n;
    snprintf(path, sizeof path, "/data/backup%u", ++backups_n);
    recovery->floor = sim_ledger_floor(sim_fleet.log_id);
    recovery->backup = path;
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_BACKUP, .path = path},
                         recovery->survivor);
    sim_managed_take_break();
}

/* Neither sibling may be fenced. The clients may have followed either, so they get new files. */
static void keep_one_sibling(struct sim_host *sibling)
{
    isolate(sibling, 0);
    sim_sleep(SIBLINGS_US);
    sim_managed_await_calls(sibling);
    sim_managed_wipe(sibling);
    SIM_EACH_HOST (client)
        if (!client->is_replica && client->listing.listed)
            sim_managed_grant(client);
}

static void bring_back(struct sim_host *host)
{
    if (!host->enabled && sim_one_in(3)) {
        sim_managed_wipe(host);
        return;
    }
    sim_service_start(host);
    sim_managed_await_fence(host);
}

void sim_managed_recover(struct sim_host *host, enum sim_recovery how)
{
    if (how == SIM_RECOVERY_FROM_BACKUP && !sim_fleet_has_log())
        how = SIM_RECOVERY_AFTER_DEATHS;
    sim_managed_grow_to(how == SIM_RECOVERY_FROM_BACKUP ? 1 : 2);
    if (how == SIM_RECOVERY_AFTER_ABSENCE)
        sim_managed_grow_to(3);
    if (host->listing.role != ZMQNET_ROLE_MEMBER)
        host = sim_fleet_any_member(NULL);
    struct recovery recovery = {.survivor = host, .has_two_voters = sim_fleet_count_voters() == 2};
    struct recovery of_sibling = recovery;
    of_sibling.survivor = how == SIM_RECOVERY_OF_SIBLINGS ? sim_fleet_any_member(host) : NULL;
    struct sim_stolen_key key = {0};
    if (sim_fleet_count_machines() > 1)
        key = sim_steal_machine_key(sim_fleet_any(host));

    if (how == SIM_RECOVERY_FROM_BACKUP)
        take_backup(&recovery);
    if (how == SIM_RECOVERY_AFTER_ABSENCE)
        change_keys_without(host);
    else if (how == SIM_RECOVERY_AFTER_DEATHS || (recovery.backup && sim_one_in(2)))
        lose_majority(host);
    else if (!recovery.backup)
        isolate(host, SIM_NEVER);
    if (of_sibling.survivor)
        isolate(of_sibling.survivor, SIM_NEVER);
    bool is_dropped[SIM_REPLICAS_MAX];
    SIM_EACH_REPLICA (other) {
        is_dropped[other->number] = other->listing.listed && other != host;
        if (is_dropped[other->number])
            sim_managed_unlist(other);
    }
    sim_managed_take_break();

    uintptr_t thread = 0;
    if (of_sibling.survivor) {
        is_dropped[of_sibling.survivor->number] = false;
        sim_site_of(of_sibling.survivor)->may_be_fenced = false;
        thread = sim_thread_start(recover, &of_sibling);
    }
    recover(&recovery);
    if (of_sibling.survivor)
        sim_thread_join(thread);
    sim_fleet.log_id = sim_site_of(host)->append.log_id;
    SIM_EACH_REPLICA (other)
        if (is_dropped[other->number])
            sim_credential_revoke(sim_site_of(other)->credential);
    if (key.owner && sim_one_in(3))
        sim_use_stolen_key(&key);

    sim_managed_take_break();
    isolate(host, 0);
    if (of_sibling.survivor)
        keep_one_sibling(of_sibling.survivor);
    SIM_EACH_REPLICA (other)
        if (is_dropped[other->number])
            bring_back(other);
}

/* ---- damage ---- */

/* Destroys the directory of the logs, its manifest, the log's subdirectory, or the log's metadata.
 * The recipes of recipes/disks.c cover the other files, which a log quarantines by itself. */
static void destroy_files(struct sim_host *host)
{
    struct sim_path path = sim_one_in(2) ? sim_path_of_data(0) : sim_path_of_subdirectory(0);
    struct sim_inode *inode = sim_disk_find(host->machine->disk, path.text);
    struct sim_inode *directory = inode->parent;
    const char *name = strrchr(path.text, '/') + 1;
    if (sim_one_in(2)) {
        directory = inode;
        name = sim_directory_find(inode, "MANIFEST") ? "MANIFEST" : "METADATA";
        inode = sim_directory_find(directory, name);
    }
    sim_note(SIM_STORY, host->name, "loses %s", name);
    sim_deploy_forget_state(&host->logs[0]);
    if (!inode->is_directory && sim_one_in(2)) {
        sim_file_truncate(inode, 1);
        sim_file_sync(inode, 0, UINT64_MAX);
    } else {
        sim_directory_rename(directory, name, "");
    }
    sim_directory_sync(directory);
}

/* The members leave last, because the removal of any machine needs two of them. */
static void shrink_to(const struct sim_host *host)
{
    SIM_EACH_REPLICA (other)
        if (other->listing.listed && other->listing.role != ZMQNET_ROLE_MEMBER)
            sim_managed_remove(other, SIM_REMOVAL_ALIVE);
    while (sim_fleet_count_machines() > 1)
        sim_managed_remove(sim_fleet_any(host), SIM_REMOVAL_ALIVE);
}

void sim_managed_damage(struct sim_host *host, bool is_alone)
{
    if (!sim_fleet_has_log())
        return;
    if (host->listing.role != ZMQNET_ROLE_MEMBER)
        host = sim_fleet_any_member(NULL);
    struct recovery recovery = {.survivor = host};
    if (is_alone) {
        shrink_to(host);
        take_backup(&recovery);
    } else {
        sim_managed_grow_to(3);
    }
    sim_service_kill(host);
    destroy_files(host);
    sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);
    uint64_t damaged_us = sim_now_us();
    sim_managed_aim_fault(host);
    sim_service_start(host);
    if (is_alone) {
        sim_site_of(host)->is_probed = true;
        sim_sleep(DAMAGED_US);
        if (sim_site_of(host)->append.begun_us >= damaged_us)
            SIM_FAIL(ONE_LOG, host, "has lost its log, but acknowledges an append");
        recover(&recovery);
        sim_fleet.log_id = sim_site_of(host)->append.log_id;
    }
    sim_managed_settle();
    sim_excuse_end(SIM_REASON_LOST_FILES, host);
}
