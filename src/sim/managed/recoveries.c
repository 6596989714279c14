/* SPDX-License-Identifier: MIT */
#include "sim/managed/recoveries.h"

#include <assert.h>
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
#include "sim/recipes/disks.h"
#include "sim/service.h"
#include "sim/verdict.h"

#define SIBLINGS_US (40 * ZN_SECOND) /* long enough for each sibling to probe the other */

/* A set of machines has a bit for each host's number. */
static bool is_in(uint32_t machines, const struct sim_host *host)
{
    return (machines >> host->number & 1) != 0;
}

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

/* ---- one recovery ---- */

/* Fills a directory like that of `zmqnet backup --all`. */
static void back_up_all(struct sim_host *host, const char *directory)
{
    for (unsigned log = 0; log < sim_fleet_count_served_logs(host); log++) {
        const struct sim_path subdirectory = sim_path_of_subdirectory(log);
        char path[2 * sizeof subdirectory.text];
        snprintf(path, sizeof path, "%s%s.backup", directory, strrchr(subdirectory.text, '/'));
        sim_operation_finish(
            &(struct sim_operation){.kind = SIM_OPERATION_BACKUP, .path = path, .log = log}, host);
    }
}

/* Adds a backup of the first log to a directory. A recovery must not choose that backup. */
static void add_decoy(struct sim_host *host, const char *directory, bool is_corrupt)
{
    struct sim_link file = {};
    char path[2 * sizeof file.name];
    stpcpy(file.name, is_corrupt ? "corrupt.backup" : "superseded.backup");
    snprintf(path, sizeof path, "%s/%s", directory, file.name);
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_BACKUP, .path = path}, host);
    file.inode = sim_disk_find(host->machine->disk, path);
    if (is_corrupt)
        sim_disks_corrupt_file(host, directory, &file, true);
    sim_managed_await_calls(host);
}

struct sim_backup sim_managed_back_up(struct sim_host *host, bool is_of_all_logs)
{
    static unsigned backups_n;
    struct sim_backup backup = {};
    const bool has_decoys = is_of_all_logs && sim_one_in(2);
    snprintf(backup.path, sizeof backup.path, "/data/backup%u", ++backups_n);
    if (is_of_all_logs)
        sim_disk_replace(host->machine->disk, backup.path, true);
    if (has_decoys)
        add_decoy(host, backup.path, false);
    backup.floor = sim_ledger_floor(sim_fleet.log_id);
    if (is_of_all_logs)
        back_up_all(host, backup.path);
    else
        sim_operation_finish(
            &(struct sim_operation){.kind = SIM_OPERATION_BACKUP, .path = backup.path}, host);
    sim_managed_await_calls(host);
    backup.later = sim_site_of(host)->appends[0].link;
    if (has_decoys)
        add_decoy(host, backup.path, true);
    sim_managed_take_break();
    return backup;
}

/* A recovery, and what the operator knew when it began. */
struct recovery {
    struct sim_recovery_terms terms;
    uint64_t old_log_id;
    unsigned machines_n;
    bool has_two_voters;
};

static struct recovery prepare(struct sim_recovery_terms terms)
{
    return (struct recovery){terms, sim_fleet.log_id, sim_fleet_count_machines(),
                             sim_fleet_count_voters() == 2};
}

/* Takes all other machines out of the operator's cluster, and returns them. */
static uint32_t drop_others(const struct sim_host *survivor)
{
    uint32_t dropped = 0;
    SIM_EACH_REPLICA (host) {
        if (!host->listing.listed || host == survivor)
            continue;
        dropped |= 1u << host->number;
        sim_managed_unlist(host);
    }
    return dropped;
}

static void check_report(const struct recovery *recovery, const struct zmqnet_recovery *report,
                         bool is_repeat)
{
    const struct sim_host *host = recovery->terms.survivor;
    unsigned dropped_n = is_repeat ? 0 : recovery->machines_n - 1;
    if (report->dropped_n != dropped_n)
        SIM_FAIL(CLUSTER, host, "its recovery has dropped %u machines, but reports %u", dropped_n,
                 report->dropped_n);
    if (recovery->terms.backup && !report->may_have_lost_writes)
        SIM_FAIL(CLUSTER, host, "recovers from a backup, and reports that nothing is lost");
    if (recovery->terms.is_certain_loss && !is_repeat &&
        !strstr(report->text, "later writes are lost"))
        SIM_FAIL(CLUSTER, host, "has lost appends for certain, but reports: %s", report->text);
}

/* Returns whether the report says that nothing is lost. A report may be lost in a crash. The
 * survivor then has a new epoch, and refuses to recover again unless it is given a backup. */
static bool begin_epoch(const struct recovery *recovery)
{
    struct sim_host *host = recovery->terms.survivor;
    const struct sim_backup *backup = recovery->terms.backup;
    struct sim_operation op = {.kind = SIM_OPERATION_RECOVER, .path = backup ? backup->path : NULL};
    uint64_t epoch = sim_documents_at(host).epoch, since_us = sim_now_us();
    bool was_unsure = false;
    sim_managed_aim_fault(host);
    while (sim_operation_try(&op, host) != 0) {
        if (op.rc == ZMQNET_ESTATE && sim_documents_at(host).epoch != epoch)
            return false;
        was_unsure |= op.rc != ZMQNET_ESTATE && op.rc != ZMQNET_ECONFIG;
        sim_operation_back_off(&op, since_us);
    }
    /* The report of a repeat is about the epoch that an earlier attempt has begun. */
    bool is_repeat = was_unsure && op.recovery.dropped_n == 0;
    check_report(recovery, &op.recovery, is_repeat);
    sim_managed_aim_fault(host);
    return !is_repeat && !op.recovery.may_have_lost_writes;
}

static void check_contains(const struct sim_host *host, uint64_t floor)
{
    uint64_t lost_n = sim_ledger_count_lost(floor, sim_site_of(host)->appends[0].link);
    if (lost_n > 0)
        SIM_FAIL(LINEARIZABLE, host, "its recovery has lost %" PRIu64 " acknowledged appends",
                 lost_n);
}

static void *recover(void *arg)
{
    const struct recovery *recovery = arg;
    const struct sim_recovery_terms *terms = &recovery->terms;
    struct sim_host *host = terms->survivor;
    const struct sim_site *site = sim_site_of(host);
    uint64_t floor_before = sim_ledger_floor(recovery->old_log_id);
    bool reports_no_loss = begin_epoch(recovery);
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_WAIT}, host);
    sim_managed_await_calls(host);
    if (!sim_fleet_has_log())
        return NULL;
    if (site->appends[0].log_id == recovery->old_log_id)
        SIM_FAIL(CLUSTER, host, "has recovered, but still appends to the previous log");

    check_contains(host, terms->floor);
    if (terms->backup) {
        check_contains(host, terms->backup->floor);
        if (sim_ledger_count_lost(terms->backup->later, site->appends[0].link) == 0)
            SIM_FAIL(CLUSTER, host, "has recovered from a backup, but still has later appends");
    } else if (recovery->has_two_voters && !terms->is_reverted) {
        check_contains(host, sim_ledger_floor(recovery->old_log_id));
    } else if (reports_no_loss && !terms->is_reverted) {
        check_contains(host, floor_before);
    }
    return NULL;
}

/* ---- afterwards ---- */

static void follow_survivor(const struct sim_host *survivor, uint32_t dropped)
{
    sim_fleet.log_id = sim_site_of(survivor)->appends[0].log_id;
    SIM_EACH_REPLICA (host)
        if (is_in(dropped, host))
            sim_credential_revoke(sim_site_of(host)->credential);
}

/* Returns the machines that were dropped. */
static uint32_t continue_alone(struct sim_recovery_terms terms)
{
    struct recovery recovery = prepare(terms);
    uint32_t dropped = drop_others(terms.survivor);
    sim_managed_take_break();
    recover(&recovery);
    follow_survivor(terms.survivor, dropped);
    return dropped;
}

/* `backup` is a path, or NULL. */
static void check_refusal(struct sim_host *host, const char *backup, const char *why)
{
    struct sim_operation op = {.kind = SIM_OPERATION_RECOVER, .path = backup};
    uint64_t epoch = sim_documents_at(host).epoch;
    if (sim_operation_try(&op, host) == 0 || sim_documents_at(host).epoch != epoch)
        SIM_FAIL(CLUSTER, host, "recovers although %s", why);
}

static void bring_back(uint32_t dropped)
{
    SIM_EACH_REPLICA (host) {
        if (!is_in(dropped, host))
            continue;
        if (host->is_lost || (!host->enabled && sim_one_in(3))) {
            sim_managed_wipe(host);
            continue;
        }
        sim_service_start(host);
        sim_managed_await_fence(host);
        if (sim_one_in(4))
            check_refusal(host, NULL, "it is fenced");
    }
}

void sim_managed_recover_on(struct sim_recovery_terms terms) { bring_back(continue_alone(terms)); }

/* ---- two recoveries ---- */

/* Neither sibling may be fenced. The clients may have followed either, so they get new files. */
static uint32_t recover_siblings(struct sim_host *host)
{
    struct sim_host *sibling = sim_fleet_any_member(host);
    struct recovery own = prepare((struct sim_recovery_terms){.survivor = host});
    struct recovery of_sibling = prepare((struct sim_recovery_terms){.survivor = sibling});
    sim_managed_isolate(host, SIM_NEVER);
    sim_managed_isolate(sibling, SIM_NEVER);
    uint32_t dropped = drop_others(host) & ~(1u << sibling->number);
    sim_site_of(sibling)->may_be_fenced = false;
    sim_managed_take_break();
    uintptr_t thread = sim_thread_start(recover, &of_sibling);
    recover(&own);
    sim_thread_join(thread);
    follow_survivor(host, dropped);

    sim_managed_take_break();
    sim_managed_isolate(host, 0);
    sim_managed_isolate(sibling, 0);
    sim_sleep(SIBLINGS_US);
    sim_managed_await_calls(sibling);
    sim_managed_wipe(sibling);
    sim_managed_grant_all();
    return dropped;
}

static uint32_t recover_twice(struct sim_host *host)
{
    const struct sim_backup backup = sim_managed_back_up(host, sim_one_in(2));
    const struct sim_recovery_terms second = {.survivor = host, .backup = &backup};
    struct sim_recovery_terms first = second;
    if (sim_fleet_count_voters() > 1 && sim_one_in(2))
        first.backup = NULL;
    if (!first.backup || sim_one_in(2))
        lose_majority(host);
    uint32_t dropped;
    if (sim_one_in(2)) {
        dropped = continue_alone(first);
    } else {
        const struct recovery unfinished = prepare(first);
        dropped = drop_others(host);
        (void)begin_epoch(&unfinished);
    }
    (void)continue_alone(second);
    follow_survivor(host, dropped);
    return dropped;
}

static struct sim_host *find_newcomer(uint32_t dropped)
{
    struct sim_host *host = sim_world.hosts;
    while (host->listing.listed || is_in(dropped, host))
        host++;
    assert(host->is_replica);
    return host;
}

static uint32_t recover_around_join(struct sim_host *host)
{
    struct sim_backup backup;
    struct sim_recovery_terms second = {.survivor = host};
    if (sim_fleet_has_log() && sim_one_in(3)) {
        backup = sim_managed_back_up(host, sim_one_in(2));
        second.backup = &backup;
    }
    lose_majority(host);
    uint32_t dropped = continue_alone((struct sim_recovery_terms){.survivor = host});
    struct sim_host *newcomer = find_newcomer(dropped);
    sim_managed_join(newcomer, ZMQNET_ROLE_MEMBER, SIM_JOIN_AT_OPEN);
    sim_managed_settle();

    if (!second.backup && sim_one_in(2))
        second.survivor = newcomer;
    if (!second.backup || sim_one_in(2))
        lose_majority(second.survivor);
    /* Only a machine that they know can fence the machines of the first epoch. */
    SIM_EACH_REPLICA (old) {
        if (second.survivor == newcomer && is_in(dropped, old)) {
            sim_managed_wipe(old);
            dropped &= ~(1u << old->number);
        }
    }
    return dropped | continue_alone(second);
}

/* ---- the recipe ---- */

/* The cluster must continue as if nobody had tried. */
static void try_corrupt_backup(struct sim_host *host)
{
    const struct sim_backup backup = sim_managed_back_up(host, false);
    struct sim_link file = {.inode = sim_disk_find(host->machine->disk, backup.path)};
    stpcpy(file.name, strrchr(backup.path, '/') + 1);
    sim_disks_corrupt_file(host, "/data", &file, sim_one_in(2));
    check_refusal(host, backup.path, "its backup is corrupt");
    sim_managed_settle();
}

static void try_foreign_backup(struct sim_host *host)
{
    static const char path[] = "/data/foreign";
    struct sim_host *outsider = sim_managed_outsider(host);
    sim_managed_start_outsider(outsider, false);
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_BACKUP, .path = path},
                         outsider);
    sim_managed_copy_backup(outsider, path, host);
    sim_managed_wipe(outsider);
    sim_managed_await_calls(host); /* a sole machine without data would take the backup */
    check_refusal(host, SIM_COPIED_BACKUP, "its backup is of another installation");
}

static uint32_t recover_once(struct sim_host *host, enum sim_recovery how)
{
    struct sim_backup backup;
    struct sim_recovery_terms terms = {.survivor = host};
    if (sim_fleet_has_log() && sim_one_in(4))
        try_foreign_backup(host);
    if (how == SIM_RECOVERY_FROM_BACKUP) {
        if (sim_one_in(3))
            try_corrupt_backup(host);
        backup = sim_managed_back_up(host, sim_one_in(2));
        terms.backup = &backup;
    }
    if (how == SIM_RECOVERY_AFTER_ABSENCE)
        change_keys_without(host);
    else if (how == SIM_RECOVERY_IN_PARTITION)
        sim_managed_isolate(host, SIM_NEVER);
    else if (how == SIM_RECOVERY_AFTER_DEATHS || sim_one_in(2))
        lose_majority(host);
    return continue_alone(terms);
}

void sim_managed_recover(struct sim_host *host, enum sim_recovery how)
{
    bool needs_backup = how == SIM_RECOVERY_FROM_BACKUP || how == SIM_RECOVERY_TWICE;
    if (needs_backup && !sim_fleet_has_log())
        how = SIM_RECOVERY_AFTER_DEATHS;
    sim_managed_grow_to(needs_backup && sim_fleet_has_log() ? 1 : 2);
    if (how == SIM_RECOVERY_AFTER_ABSENCE)
        sim_managed_grow_to(3);
    if (host->listing.role != ZMQNET_ROLE_MEMBER)
        host = sim_fleet_any_member(NULL);
    if (sim_fleet_count_served_logs(host) == sim_world.plan->logs && sim_one_in(6)) {
        sim_managed_await_calm();
        check_refusal(host, NULL, "every log has a leader");
        sim_nemesis_resume();
    }
    struct sim_stolen_key key = {0};
    if (sim_fleet_count_machines() > 1)
        key = sim_steal_machine_key(sim_fleet_any(host));

    uint32_t dropped;
    switch (how) {
    case SIM_RECOVERY_OF_SIBLINGS: dropped = recover_siblings(host); break;
    case SIM_RECOVERY_TWICE: dropped = recover_twice(host); break;
    case SIM_RECOVERY_AROUND_JOIN: dropped = recover_around_join(host); break;
    default: dropped = recover_once(host, how);
    }
    if (key.owner && sim_one_in(3))
        sim_use_stolen_key(&key);
    sim_managed_take_break();
    if (how == SIM_RECOVERY_IN_PARTITION)
        sim_managed_isolate(host, 0);
    bring_back(dropped);
}
