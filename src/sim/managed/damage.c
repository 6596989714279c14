/* SPDX-License-Identifier: MIT */
/* The ledger checks that a machine which heals by itself has lost no acknowledged append. */
#include <string.h>

#include "base/units.h"
#include "mesh/peers/managed.h"
#include "sim/deployment.h"
#include "sim/managed/documents.h"
#include "sim/managed/ledger.h"
#include "sim/managed/mishaps.h"
#include "sim/managed/operations.h"
#include "sim/managed/operator.h"
#include "sim/managed/recipes.h"
#include "sim/managed/recoveries.h"
#include "sim/nemesis.h"
#include "sim/recipes/disks.h"
#include "sim/service.h"
#include "sim/verdict.h"

constexpr uint64_t NOTICED_US = 5 * ZN_SECOND; /* for a new log to begin, or a loss to be found */
constexpr uint64_t ROT_US = 12 * ZN_SECOND;    /* at most, between a corruption and a restart */

#define COPY_FILE "cluster.copy.json"

static const char *const own_files[] = {ZN_MACHINE_FILE, COPY_FILE};

/* ---- what happens to the files ---- */

static struct sim_inode *find(const struct sim_host *host, const char *path)
{
    return sim_disk_find(host->machine->disk, path);
}

static void unlink_durably(struct sim_inode *directory, const char *name)
{
    sim_directory_rename(directory, name, "");
    sim_directory_sync(directory);
}

static unsigned any_log() { return sim_random_below(sim_world.plan->logs); }

static void corrupt_own_file(struct sim_host *host, bool is_one_bit)
{
    const char *name = own_files[sim_random_below(SIM_COUNT(own_files))];
    struct sim_link file = {.inode = sim_directory_find(find(host, SIM_MACHINE_DIR), name)};
    stpcpy(file.name, name);
    (void)sim_documents_at(host); /* which remembers the document while it is intact */
    sim_disks_corrupt_file(host, SIM_MACHINE_DIR, &file, is_one_bit);
}

/* Destroys the log's data directory, its manifest, the log's subdirectory, or its metadata. */
static void destroy_log(struct sim_host *host, unsigned log)
{
    const struct sim_path path =
        sim_one_in(2) ? sim_path_of_data(log) : sim_path_of_subdirectory(log);
    struct sim_inode *inode = find(host, path.text);
    struct sim_inode *directory = inode->parent;
    const char *name = strrchr(path.text, '/') + 1;
    if (sim_one_in(2)) {
        directory = inode;
        name = sim_directory_find(inode, "MANIFEST") ? "MANIFEST" : "METADATA";
        inode = sim_directory_find(directory, name);
    }
    sim_note(SIM_STORY, host->name, "loses %s of %s", name, path.text);
    sim_deploy_forget_state(&host->logs[log]);
    if (!inode->is_directory && sim_one_in(2)) {
        sim_file_truncate(inode, 1);
        sim_file_sync(inode, 0, UINT64_MAX);
    } else {
        unlink_durably(directory, name);
    }
}

static bool has_unreadable_file(const struct sim_host *host)
{
    for (const struct sim_inode *inode = host->machine->disk->inodes; inode; inode = inode->next)
        if (inode->is_unreadable)
            return true;
    return false;
}

/* docs/guides/corruption.md: a replica gives an unreadable file up only if others have a leader.
 * The only machine may therefore refuse to start until its disk is repaired. */
static void start_and_repair_disk(struct sim_host *host)
{
    sim_service_start(host);
    if (!has_unreadable_file(host))
        return;
    sim_excuse(SIM_REASON_UNREADABLE, host, SIM_UNTIL_ENDED);
    sim_sleep(NOTICED_US);
    sim_service_kill(host);
    sim_note(SIM_STORY, host->name, "can read its files again");
    for (struct sim_inode *inode = host->machine->disk->inodes; inode; inode = inode->next)
        inode->is_unreadable = false;
    sim_excuse_end(SIM_REASON_UNREADABLE, host);
    sim_service_start(host);
}

/* ---- what must follow ---- */

static bool are_equal(const struct sim_inode *a, const struct sim_inode *b)
{
    if (!a || !b || a->is_unreadable || b->is_unreadable || a->bytes != b->bytes)
        return false;
    for (uint64_t offset = 0; offset < a->bytes; offset += SIM_SECTOR_BYTES) {
        uint8_t of_a[SIM_SECTOR_BYTES];
        uint8_t of_b[SIM_SECTOR_BYTES];
        size_t bytes = sim_file_read(a, of_a, sizeof of_a, offset);
        if (sim_file_read(b, of_b, sizeof of_b, offset) != bytes || memcmp(of_a, of_b, bytes) != 0)
            return false;
    }
    return true;
}

/* Otherwise the next corruption would cost the machine its key. */
static void await_own_files(const struct sim_host *host)
{
    const struct sim_wait wait = sim_wait_for(host);
    while (!are_equal(find(host, SIM_MACHINE_DIR "/" ZN_MACHINE_FILE),
                      find(host, SIM_MACHINE_DIR "/" COPY_FILE)))
        sim_keep_waiting(&wait, "does not repair " ZN_MACHINE_FILE " and its copy");
}

/* Stops so many other voters that the program's log and the system log need the machine's vote. */
static void check_vote(struct sim_host *host)
{
    struct sim_host *absentees[SIM_REPLICAS_MAX];
    size_t absentees_n = 0;
    size_t spare_n = (sim_fleet_count_voters() - 1) / 2;
    if (host->listing.role != ZMQNET_ROLE_MEMBER)
        return;
    SIM_EACH_REPLICA (other) {
        if (other == host || !sim_fleet_votes(other) || absentees_n == spare_n)
            continue;
        absentees[absentees_n++] = other;
        sim_service_kill(other);
    }
    if (sim_fleet_has_log())
        sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_CALL}, host);
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_INVITE}, host);
    while (absentees_n > 0)
        sim_service_start(absentees[--absentees_n]);
}

/* Returns whether the health report has asked for a recovery. */
static bool follow_report(struct sim_host *host, struct sim_recovery_terms terms)
{
    sim_site_of(host)->is_probed = true;
    sim_report_note_damage();
    const bool has_recovered = sim_managed_follow_report(host, &terms);
    sim_site_of(host)->is_probed = false;
    return has_recovered;
}

/* ---- a minority of the voters ---- */

static void grow_to_spare_one()
{
    if (sim_fleet_count_voters() < 3)
        sim_managed_grow_to(3);
}

static void end_process(struct sim_host *host)
{
    if (sim_one_in(2))
        sim_service_stop(host);
    sim_service_kill(host);
}

static void corrupt_any_file(struct sim_host *host, bool is_one_bit)
{
    if (sim_one_in(4)) {
        corrupt_own_file(host, is_one_bit);
        return;
    }
    unsigned log = !sim_fleet_has_log() || sim_one_in(3) ? SIM_SYSTEM_LOG : any_log();
    sim_disks_corrupt_log(host, log, is_one_bit);
    sim_disks_request_scrub(host, log);
}

/* Corruption at the end of a WAL looks like a torn write, which the other machines are certain to
 * notice only if they are all running. So they have no faults meanwhile. */
static void corrupt_and_heal(struct sim_host *host, bool is_one_bit)
{
    sim_managed_await_calm();
    await_own_files(host);
    sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);
    if (sim_one_in(2)) {
        sim_excuse(SIM_REASON_LIVE_DAMAGE, host, SIM_UNTIL_ENDED);
        corrupt_any_file(host, is_one_bit);
        sim_sleep(sim_random_below(ROT_US));
        end_process(host);
        sim_excuse_end(SIM_REASON_LIVE_DAMAGE, host);
    } else {
        end_process(host);
        corrupt_any_file(host, is_one_bit);
    }
    if (sim_one_in(2))
        sim_nemesis_ambush(host, 1 + sim_random_below(8));
    sim_service_start(host);
    sim_managed_settle();
    await_own_files(host);
    sim_excuse_end(SIM_REASON_LOST_FILES, host);
}

void sim_managed_corrupt(struct sim_host *host, bool is_one_bit, unsigned n)
{
    grow_to_spare_one();
    for (uint64_t i = 0; i < sim_max(n, 1); i++)
        corrupt_and_heal(host, is_one_bit);
    if (sim_one_in(2))
        check_vote(host);
    sim_nemesis_resume();
}

static void damage_minority(struct sim_host *host)
{
    sim_managed_grow_to(3);
    sim_service_kill(host);
    destroy_log(host, !sim_fleet_has_log() || sim_one_in(4) ? SIM_SYSTEM_LOG : any_log());
    sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);
    sim_managed_aim_fault(host);
    sim_service_start(host);
    sim_managed_settle();
    sim_excuse_end(SIM_REASON_LOST_FILES, host);
    if (sim_one_in(2))
        check_vote(host);
}

void sim_managed_lose_disk(struct sim_host *host)
{
    struct sim_site *site = sim_site_of(host);
    sim_managed_grow_to(3);
    sim_service_kill(host);
    if (sim_fleet_has_log() && sim_host_has_state(host) && sim_one_in(3)) {
        /* Its logs have other members, which must keep it from creating a cluster. */
        sim_note(SIM_STORY, host->name, "loses " ZN_MACHINE_FILE " and its copy");
        for (size_t i = 0; i < SIM_COUNT(own_files); i++)
            unlink_durably(find(host, SIM_MACHINE_DIR), own_files[i]);
    } else {
        sim_deploy_empty_disk(host);
        site->creates = false; /* no recipe for production leaves that option set */
    }
    sim_managed_unlist(host);
    site->is_joining = true; /* if it still has its token, which it has used */
    site->is_probed = true;
    sim_excuse(SIM_REASON_WRONG_START, host, SIM_UNTIL_ENDED);
    uint64_t lost_us = sim_now_us();
    sim_service_start(host);
    sim_sleep(NOTICED_US);
    if (site->appends[0].begun_us >= lost_us || site->broadcast.begun_us >= lost_us)
        SIM_FAIL(ONE_LOG, host, "has lost its key, but acknowledges a call");
    sim_managed_write_off(host);
    sim_excuse_end(SIM_REASON_WRONG_START, host);
}

/* ---- half or more of the voters ---- */

/* Only after a clean stop can a machine tell a corrupt end of its WAL from a torn write. */
static void damage_alone(struct sim_host *host)
{
    sim_managed_shrink_to(host);
    const struct sim_backup backup = sim_managed_back_up(host, true);
    if (sim_one_in(2)) {
        sim_service_kill(host);
        destroy_log(host, sim_one_in(4) ? SIM_SYSTEM_LOG : any_log());
    } else {
        sim_managed_await_calm();
        await_own_files(host);
        sim_service_stop(host);
        corrupt_any_file(host, sim_one_in(2));
        sim_nemesis_resume();
    }
    sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);
    sim_managed_aim_fault(host);
    start_and_repair_disk(host);
    if (sim_one_in(2)) { /* the first start may have hidden the damage from the second */
        sim_sleep(sim_random_below(2 * ZN_SECOND));
        sim_service_kill(host);
        sim_service_start(host);
    }
    (void)follow_report(host, (struct sim_recovery_terms){.survivor = host, .backup = &backup});
    sim_managed_settle();
    await_own_files(host);
    check_vote(host);
    sim_excuse_end(SIM_REASON_LOST_FILES, host);
}

/* The first log still has a leader, and must keep all of its appends. */
static void lose_second_log(struct sim_host *host)
{
    const struct sim_path path = sim_path_of_subdirectory(1);
    sim_service_kill(host);
    const uint64_t intact = sim_ledger_floor(sim_fleet.log_id);
    sim_note(SIM_STORY, host->name, "loses %s", path.text);
    sim_deploy_forget_state(&host->logs[1]);
    unlink_durably(find(host, path.text)->parent, strrchr(path.text, '/') + 1);
    sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);
    sim_service_start(host);
    if (!follow_report(host, (struct sim_recovery_terms){.survivor = host, .floor = intact}))
        SIM_FAIL(DURABILITY, host, "serves a log that it has lost");
    sim_excuse_end(SIM_REASON_LOST_FILES, host);
}

/* docs/guides/runbook.md: "A recovery without a backup continues with the data that is still
 * intact". Here that is everything before one record in the middle of the WAL. */
static void damage_without_backup(struct sim_host *host)
{
    sim_managed_shrink_to(host);
    if (sim_fleet_count_served_logs(host) > 1 && sim_one_in(2)) {
        sim_managed_await_calls(host);
        lose_second_log(host);
        return;
    }
    sim_managed_await_calm();
    const struct sim_links *files = &find(host, sim_path_of_data(0).text)->links;
    struct sim_inode *segment;
    uint64_t intact, offset;
    do { /* a start need not read an earlier segment, because snapshots may cover it */
        intact = sim_ledger_floor(sim_fleet.log_id);
        sim_managed_await_calls(host);
        segment = sim_disks_find_newest(files)->inode;
        offset = segment->appended_offset;
        sim_managed_await_calls(host);
    } while (sim_disks_find_newest(files)->inode != segment || segment->appended_offset <= offset);
    sim_service_kill(host);
    sim_note(SIM_STORY, host->name, "has a corrupt record in the middle of its WAL");
    sim_file_write(segment, "garbage", strlen("garbage"), offset);
    sim_file_sync(segment, 0, UINT64_MAX);
    sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);
    sim_service_start(host);
    const struct sim_recovery_terms terms = {
        .survivor = host, .floor = intact, .is_certain_loss = true};
    if (!follow_report(host, terms))
        SIM_FAIL(DURABILITY, host, "serves although its WAL is corrupt");
    sim_excuse_end(SIM_REASON_LOST_FILES, host);
    sim_nemesis_resume();
}

/* The recovery may run at a damaged machine, and must then fetch the data from an intact one. */
static void damage_majority(struct sim_host *intact)
{
    sim_managed_grow_to(2);
    struct sim_recovery_terms terms = {.survivor = sim_fleet_any_member(nullptr),
                                       .floor = sim_ledger_floor(sim_fleet.log_id)};
    sim_managed_await_calm();
    unsigned voters_n = sim_fleet_count_voters();
    unsigned lost_n = 0;
    SIM_EACH_REPLICA (host) {
        if (host == intact || !sim_fleet_votes(host) || 2 * lost_n >= voters_n)
            continue;
        lost_n++;
        sim_service_kill(host);
        destroy_log(host, 0);
        sim_excuse(SIM_REASON_LOST_FILES, host, SIM_UNTIL_ENDED);
        sim_service_start(host);
    }
    sim_sleep(ZN_SECOND); /* until the calls that the lost voters have stored are answered */
    sim_nemesis_resume();
    (void)follow_report(intact, terms);
    sim_managed_settle();
    SIM_EACH_REPLICA (host)
        sim_excuse_end(SIM_REASON_LOST_FILES, host);
}

void sim_managed_damage(struct sim_host *host, enum sim_damage how)
{
    if (host->listing.role != ZMQNET_ROLE_MEMBER)
        host = sim_fleet_any_member(nullptr);
    if (!sim_fleet_has_log())
        how = SIM_DAMAGE_MINORITY; /* only the system log can be damaged */
    switch (how) {
    case SIM_DAMAGE_MINORITY: damage_minority(host); break;
    case SIM_DAMAGE_ALONE: damage_alone(host); break;
    case SIM_DAMAGE_MAJORITY: damage_majority(host); break;
    case SIM_DAMAGE_WITHOUT_BACKUP: damage_without_backup(host); break;
    }
}
