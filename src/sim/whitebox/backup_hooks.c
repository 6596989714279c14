/* SPDX-License-Identifier: MIT */
/*
 * Checks each change of a name in the directory of scheduled backups against what a power loss at
 * that moment would leave. So a missing sync fails the run without a power loss.
 */
#include <stdlib.h>
#include <string.h>

#include "os/fs.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/fs.h"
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
    return __real_zn_fs_unlink(dir, name);
}
