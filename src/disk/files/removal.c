/* SPDX-License-Identifier: MIT */
#include "disk/files/removal.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/names.h"
#include "base/shard_name.h"
#include "base/simulation.h"
#include "disk/files/aside.h"
#include "disk/files/logdir.h"

static bool is_shard(const char *name)
{
    struct zn_shard_name shard;
    return zn_shard_name_parse(name, &shard);
}

static bool is_shard_of(const char *name, const char *log)
{
    struct zn_shard_name shard;
    return zn_shard_name_parse(name, &shard) && strcmp(shard.log, log) == 0;
}

static void count_removed(struct zn_log_removal *removal, const char *name)
{
    removal->was_found = true;
    removal->shards_n += is_shard(name);
}

/* ---- the removal ---- */

static int set_aside(struct zn_log_removal *removal, struct zn_datadir *dir, const char *name,
                     struct zn_fault *fault)
{
    const struct zn_datafile subdirectory = zn_datafile_subdirectory(name);
    uint64_t id = removal->aside_id != 0 ? removal->aside_id : zn_datadir_new_id(0);
    struct stat attributes;
    if (zn_fs_lstat(dir->fd, subdirectory.name, &attributes) != 0)
        return errno == ENOENT ? 0 : zn_fault_io(fault, subdirectory.name, errno);
    const int error =
        zn_aside_move(dir->fd, subdirectory.name, zn_aside_removed_name(name, id).text);
    if (error != 0)
        return zn_fault_io(fault, subdirectory.name, error);
    removal->aside_id = id;
    if (!zn_manifest_entries_find(&dir->entries, name)) /* otherwise forget() counts it */
        count_removed(removal, name);
    return 0;
}

static int sync_names(const struct zn_datadir *dir, struct zn_fault *fault)
{
    return zn_fs_fsync(dir->fd) == 0 ? 0 : zn_fault_io(fault, "", errno);
}

static int set_shards_aside(struct zn_log_removal *removal, struct zn_datadir *dir,
                            struct zn_fault *fault)
{
    struct zn_listing listing;
    int rc = zn_listing_read(&listing, dir->fd, ZN_IN_DATADIR, fault);
    for (size_t i = 0; rc == 0 && i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (file->kind == ZN_DATAFILE_SUBDIRECTORY &&
            is_shard_of(zn_datafile_log(file), removal->log))
            rc = set_aside(removal, dir, zn_datafile_log(file), fault);
    }
    zn_listing_free(&listing);
    return rc;
}

static int forget(struct zn_log_removal *removal, struct zn_datadir *dir, struct zn_fault *fault)
{
    for (size_t i = dir->entries.n; i-- > 0;) {
        struct zn_manifest_entry *entry = &dir->entries.at[i];
        if (strcmp(entry->log, removal->log) == 0 || is_shard_of(entry->log, removal->log)) {
            count_removed(removal, entry->log);
            zn_manifest_entries_remove(&dir->entries, entry);
        }
    }
    for (size_t i = 0; i < dir->entries.n; i++)
        if (dir->entries.at[i].log[0] != '\0' && !is_shard(dir->entries.at[i].log))
            zn_names_add(removal->others, dir->entries.at[i].log);
    ZN_SOMETIMES(removal->was_found && dir->entries.n > 0, "one of several logs is removed");
    return zn_datadir_update(dir, dir->manifest, fault);
}

/* The shards go before their log, whose metadata has the generations that keep an old copy of a
 * shard from serving. The manifest goes last, so that it can never name too few logs. */
static int remove_files(struct zn_log_removal *removal, struct zn_datadir *dir,
                        struct zn_fault *fault)
{
    if (set_shards_aside(removal, dir, fault) != 0 || sync_names(dir, fault) != 0 ||
        set_aside(removal, dir, removal->log, fault) != 0 || sync_names(dir, fault) != 0)
        return fault->code;
    return forget(removal, dir, fault);
}

/* ---- a shard that restarts empty ---- */

/* Checks that the directory has the log of this shard, and finds the name of its replica. */
static int find_replica(struct zn_datadir *dir, const char *name, char replica[ZN_NAME_MAX + 1],
                        struct zn_fault *fault)
{
    struct zn_shard_name shard;
    struct zn_logdir log;
    bool is_parsed = zn_shard_name_parse(name, &shard);
    assert(is_parsed);
    int rc = zn_logdir_read(&log, dir, shard.log, fault);
    if (rc == 0 &&
        (log.metadata.shards_n != shard.count || !log.metadata.bootstrap.identity.log_id))
        rc = zn_fault_refused(fault, "",
                              "the directory has no log \"%s\" with %u shards. Check the name of "
                              "the shard. On a new machine, first let the replica join the others",
                              shard.log, shard.count);
    memcpy(replica, log.metadata.replica, ZN_NAME_MAX + 1);
    zn_logdir_close(&log);
    return rc;
}

/* Leaves the subdirectory as the option `restore` would, but without a snapshot. */
static int create_empty(struct zn_datadir *dir, const char *name, const char *replica,
                        struct zn_fault *fault)
{
    struct zn_logdir log;
    int rc = zn_logdir_read(&log, dir, name, fault);
    if (rc == 0)
        rc = zn_logdir_claim(&log, &(struct zn_claim){.replica = replica}, fault);
    struct zn_metadata next = log.metadata;
    next.bootstrap.log_exists = true;
    next.origin.backup_id = ZN_EMPTY_BACKUP_ID;
    if (rc == 0)
        rc = zn_logdir_update(&log, next, fault);
    zn_logdir_close(&log);
    return rc;
}

/* ---- the directory ---- */

/* Opening and locking would create a data directory at a mistyped path. */
static int check_path(const char *path, struct zn_fault *fault)
{
    struct stat manifest;
    int fd = zn_fs_open(AT_FDCWD, path, O_RDONLY | O_DIRECTORY);
    int error = fd < 0 || zn_fs_lstat(fd, ZN_MANIFEST_NAME, &manifest) != 0 ? errno : 0;
    zn_fs_close(&fd);
    if (error == ENOENT || error == ENOTDIR)
        return zn_fault_refused(
            fault, "",
            "it is not a data directory, because it has no file " ZN_MANIFEST_NAME
            ". Specify the data directory of the replica. For a service in Python or Node.js, that "
            "is the subdirectory `log` of its directory");
    return error == 0 ? 0 : zn_fault_io(fault, "", error);
}

int zn_remove_log(struct zn_log_removal *removal, struct zn_fault *fault)
{
    struct zn_datadir dir = ZN_DATADIR_CLOSED;
    char replica[ZN_NAME_MAX + 1];
    int rc = check_path(removal->path, fault);
    if (rc == 0)
        rc = zn_datadir_open(&dir, removal->path, fault);
    if (rc == 0)
        rc = zn_datadir_lock(&dir, fault);
    if (rc == 0 && removal->restarts_empty)
        rc = find_replica(&dir, removal->log, replica, fault);
    if (rc == 0)
        rc = remove_files(removal, &dir, fault);
    if (rc == 0 && removal->restarts_empty)
        rc = create_empty(&dir, removal->log, replica, fault);
    zn_datadir_close(&dir);
    return rc;
}
