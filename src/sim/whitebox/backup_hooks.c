/* SPDX-License-Identifier: MIT */
/*
 * Checks each change of a name in the directory of scheduled backups against what a power loss at
 * that moment would leave. So a missing sync fails the run without a power loss. Also checks what
 * each real power loss has left, and that closing a log does not wait for a share that hangs.
 */
#include <stdlib.h>
#include <string.h>

#include "log/backup/limits.h"
#include "log/backup/schedule.h"
#include "os/fs.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/fs.h"
#include "sim/managed/documents.h"
#include "sim/verdict.h"
#include "sim/whitebox/wrap.h"

/* The length of the index and the time at the end of a name (log/backup/rotation.h). */
#define SUFFIX_BYTES (sizeof "000000004711-20270104T031500Z.backup" - 1)

static struct sim_inode *backups_directory(int dir)
{
    struct sim_inode *directory = sim_disk_find(sim_this_machine()->disk, SIM_BACKUPS_DIR);
    return dir >= 0 && sim_fs_inode(dir) == directory ? directory : NULL;
}

static uint64_t index_of(const char *name)
{
    return strtoull(name + strlen(name) - SUFFIX_BYTES, NULL, 10);
}

static bool has_same_log_id(const char *a, const char *b)
{
    return strlen(a) == strlen(b) && memcmp(a, b, strlen(a) - SUFFIX_BYTES) == 0;
}

SIM_WRAP(zn_fs_rename);
int __wrap_zn_fs_rename(int dir, const char *from, const char *to)
{
    struct sim_inode *directory = backups_directory(dir);
    const struct sim_inode *file = directory ? sim_directory_find(directory, from) : NULL;
    if (file && !sim_file_is_durable(file, 0, UINT64_MAX))
        SIM_FAIL(DURABILITY, sim_this_host(), "%s gets its name before it is durable", to);
    if (sim_is_managed())
        sim_documents_check_rename(dir, from, to);
    return __real_zn_fs_rename(dir, from, to);
}

/* A duplicate may always be removed. Any other backup may be removed only if enough others remain.
 * In both cases, a backup that has at least the same entries must survive a power loss. */
static void check_removal(const struct sim_inode *directory, const char *name)
{
    unsigned others_n = 0;
    bool has_successor = false, has_duplicate = false;
    for (size_t i = 0; i < directory->links.n; i++) {
        const struct sim_link *other = &directory->links.at[i];
        if (!has_same_log_id(name, other->name) || strcmp(name, other->name) == 0 ||
            !sim_inode_has_durable_path(other->inode))
            continue;
        others_n++;
        has_successor |= index_of(other->name) >= index_of(name);
        has_duplicate |= index_of(other->name) == index_of(name);
    }
    ZN_SOMETIMES(!has_duplicate, "a scheduled backup is rotated away");
    if (!has_successor || (others_n < SIM_BACKUPS_KEPT && !has_duplicate))
        SIM_FAIL(DURABILITY, sim_this_host(), "%s is removed before a newer backup is safe", name);
}

SIM_WRAP(zn_fs_unlink);
int __wrap_zn_fs_unlink(int dir, const char *name)
{
    const struct sim_inode *directory = backups_directory(dir);
    if (directory && name[0] != '.')
        check_removal(directory, name);
    if (strcmp(name, SIM_FOREIGN_FILE) == 0)
        SIM_FAIL(DURABILITY, sim_this_host(), "deletes a file that belongs to somebody else");
    return __real_zn_fs_unlink(dir, name);
}

SIM_WRAP(zn_backup_schedule_stop);
void __wrap_zn_backup_schedule_stop(struct zn_backup_schedule *schedule)
{
    const struct sim_machine *machine = sim_this_machine();
    uint64_t began_us = sim_now_us();
    __real_zn_backup_schedule_stop(schedule);
    uint64_t waited_us = sim_machine_to_local_us(machine, sim_now_us() - began_us);
    if (machine->faults.until_us[SIM_FAULT_HUNG_SHARE] > began_us &&
        !sim_is_excused(SIM_CLAUSE_SHARE, sim_this_host(), began_us) &&
        machine->faults.resumed_us <= began_us && waited_us > ZN_BACKUP_CLEANUP_US + ZN_SECOND)
        SIM_FAIL(LIVENESS, sim_this_host(), "waits for a share that hangs");
}

/* The backups in a directory whose contents would survive a power loss. */
struct census {
    unsigned n;
    unsigned durable_n; /* those whose names would survive too */
    uint64_t durable_index;
    const struct sim_inode *unfinished;
};

static struct census take_census(const struct sim_inode *directory)
{
    struct census census = {0};
    for (size_t i = 0; directory && i < directory->links.n; i++) {
        const struct sim_link *link = &directory->links.at[i];
        if (link->name[0] == '.') {
            census.unfinished = link->inode;
        } else if (sim_file_is_durable(link->inode, 0, UINT64_MAX)) {
            census.n++;
            if (!sim_inode_has_durable_path(link->inode))
                continue;
            census.durable_n++;
            census.durable_index = sim_max(census.durable_index, index_of(link->name));
        }
    }
    return census;
}

SIM_WRAP(sim_disk_lose_power);
void __wrap_sim_disk_lose_power(struct sim_disk *disk)
{
    const struct sim_inode *directory = sim_disk_find(disk, SIM_BACKUPS_DIR);
    const struct census before = take_census(directory);
    bool is_synced = before.unfinished && sim_file_is_durable(before.unfinished, 0, UINT64_MAX);
    ZN_SOMETIMES(before.unfinished && !is_synced, "power fails while a backup is written");
    ZN_SOMETIMES(is_synced && before.unfinished->bytes > 0,
                 "power fails before a backup gets its name");
    ZN_SOMETIMES(before.n > before.durable_n, "power fails before a backup's name is durable");
    ZN_SOMETIMES(before.durable_n > SIM_BACKUPS_KEPT, "power fails before a backup is removed");
    ZN_SOMETIMES(directory && directory->durable_links.n > directory->links.n,
                 "power fails before the removal of a backup is durable");

    __real_sim_disk_lose_power(disk);
    const struct census after = take_census(sim_disk_find(disk, SIM_BACKUPS_DIR));
    if (after.n < sim_min(before.durable_n, SIM_BACKUPS_KEPT) ||
        after.durable_index < before.durable_index)
        SIM_FAIL(DURABILITY, NULL, "a power loss leaves %u of %u scheduled backups", after.n,
                 before.durable_n);
}
