/* SPDX-License-Identifier: MIT */
#include "storage/datadir.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/errors.h"
#include "base/names.h"
#include "base/simulation.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/file.h"
#include "os/fork.h"
#include "os/fs.h"
#include "os/volume.h"
#include "storage/names.h"

#define ID_RANDOM_BITS 22 /* below the milliseconds since 1970, as in member ids */

uint64_t zn_datadir_new_id(uint64_t above)
{
    uint64_t unix_ms = zn_clock_read_us(CLOCK_REALTIME) / ZN_MS;
    uint64_t random = zn_rand_incarnation() >> (64 - ID_RANDOM_BITS);
    uint64_t id = unix_ms << ID_RANDOM_BITS | random;
    return id > above ? id : above + 1 + random;
}

/* ---- open and close ---- */

static int open_directory(struct zn_datadir *dir, struct zn_fault *fault)
{
    struct stat attributes;
    char distrust[ZN_FILE_FAULT_MAX];
    dir->fd = zn_fs_open(AT_FDCWD, dir->path, O_RDONLY | O_DIRECTORY);
    if (dir->fd < 0 || zn_fs_fstat(dir->fd, &attributes) != 0)
        return zn_fault_io(fault, "", errno);
    if (zn_file_fault(&attributes, dir->path, ZN_FILE_DATA_DIR, distrust) &&
        !zn_volume_has(dir->fd, dir->fd))
        return zn_fault_refused(fault, "", "%s", distrust);
    return 0;
}

/* As after a start that has failed, perhaps for a wrong name. */
static bool is_unused(const struct zn_manifest *manifest)
{
    return manifest->origin.log_id == 0 && manifest->snapshot_index == 0 &&
           manifest->pledge.attempt == 0;
}

/* Reads dir->manifest, which stays all zero if the directory is new. */
static int identify(struct zn_datadir *dir, const char *replica, const char *log,
                    struct zn_fault *fault)
{
    struct zn_listing listing;
    zn_raft_command_drop(&dir->manifest.origin.members);
    dir->manifest = (struct zn_manifest){0};
    *fault = (struct zn_fault){0};
    int rc = zn_listing_read(&listing, dir->fd, fault);
    if (listing.n > 0 && listing.files[0].kind == ZN_DATAFILE_MANIFEST) {
        rc = zn_manifest_read(dir->fd, &dir->manifest, &dir->other_copy, fault);
        if (rc == 0 && strcmp(dir->manifest.replica, replica) != 0)
            rc = zn_manifest_refuse_replica(&dir->manifest, replica, fault);
        else if (rc == 0 && is_unused(&dir->manifest))
            snprintf(dir->manifest.log, sizeof dir->manifest.log, "%s", log);
        else if (rc == 0 && strcmp(dir->manifest.log, log) != 0)
            rc = zn_fault_refused(fault, "",
                                  "the directory belongs to %s: give %s its own; a log is renamed "
                                  "by a backup and a restore",
                                  zn_name_phrase("log", dir->manifest.log).text,
                                  zn_name_phrase("log", log).text);
    } else {
        for (size_t i = 0; rc == 0 && i < listing.n; i++)
            if (strcmp(listing.files[i].name, ZN_NEW_MANIFEST_NAME) != 0)
                rc = zn_fault_corrupt(fault, ZN_MANIFEST_NAME,
                                      "the file is missing, though %s is there",
                                      listing.files[i].name);
    }
    zn_listing_free(&listing);
    return rc;
}

/* The program may have made it, under its umask. One that the group cannot enter stays private. */
static void share_new_directory(const struct zn_datadir *dir)
{
    struct stat attributes;
    if (zn_fs_fstat(dir->fd, &attributes) == 0 && (attributes.st_mode & S_IXGRP))
        zn_volume_share(dir->fd, dir->fd, S_IRWXG);
}

static int lock(struct zn_datadir *dir, struct zn_fault *fault)
{
    dir->lock_fd = zn_fs_open(dir->fd, ZN_LOCK_NAME, O_CREAT | O_RDWR | O_NOFOLLOW);
    /* If it is not empty, somebody has given this name to another file. */
    struct stat file;
    if (dir->lock_fd >= 0 && zn_fs_fstat(dir->lock_fd, &file) == 0 && file.st_size == 0)
        zn_volume_share(dir->fd, dir->lock_fd, S_IRGRP | S_IWGRP);
    if (dir->lock_fd >= 0 && zn_fs_lock(dir->lock_fd) == 0)
        return 0;
    if (dir->lock_fd >= 0 && errno == EWOULDBLOCK)
        return zn_fault_refused(fault, "",
                                "another process uses the directory: stop that process first");
    return zn_fault_io(fault, ZN_LOCK_NAME, errno);
}

/* Returns 0, or -1 with errno. */
static int sync_by_name(int dir_fd, const char *name, int flags)
{
    int fd = zn_fs_open(dir_fd, name, O_RDONLY | flags);
    if (fd < 0)
        return -1;
    int rc = zn_fs_fsync(fd);
    zn_fs_close(&fd);
    return rc;
}

/* For a new directory. If this user cannot read its parent, another one has made both. */
static int sync_parent(const struct zn_datadir *dir, struct zn_fault *fault)
{
    if (sync_by_name(dir->fd, "..", O_DIRECTORY) != 0 && errno != EACCES)
        return zn_fault_io(fault, "..", errno);
    return 0;
}

/* Calls `visit` for each directory that the path names before its last one, from the top. Returns
 * 0, or -1 with errno. */
static int each_ancestor(const char *path, int (*visit)(const char *ancestor))
{
    char ancestor[PATH_MAX];
    for (size_t n = 0; path[n] != '\0' && n < sizeof ancestor; n++) {
        ancestor[n] = '\0';
        if (n > 0 && path[n] == '/' && visit(ancestor) != 0)
            return -1;
        ancestor[n] = path[n];
    }
    return 0;
}

static int make_directory(const char *path)
{
    return zn_volume_mkdir(path) == 0 || errno == EEXIST ? 0 : -1;
}

static int make_with_parents(const char *path)
{
    if (make_directory(path) == 0)
        return 0;
    if (errno != ENOENT || each_ancestor(path, make_directory) != 0)
        return -1;
    return make_directory(path);
}

/* Makes the name of a directory durable. No replica has made one in a parent that it cannot read,
 * or on a file system that cannot sync. */
static int sync_name(const char *path)
{
    char parent[PATH_MAX + sizeof "/.."];
    snprintf(parent, sizeof parent, "%s/..", path);
    if (sync_by_name(AT_FDCWD, parent, O_DIRECTORY) == 0)
        return 0;
    return errno == EACCES || errno == EINVAL || errno == EROFS ? 0 : -1;
}

static int create_manifest(struct zn_datadir *dir, const char *replica, const char *log,
                           struct zn_fault *fault)
{
    if (sync_parent(dir, fault) != 0)
        return fault->code;
    /* Also those that were there: the process that made them may not have got this far. */
    if (each_ancestor(dir->path, sync_name) != 0)
        return zn_fault_io(fault, "..", errno);
    dir->manifest.storage_id = zn_datadir_new_id(0);
    dir->manifest.checkpoint.first = 1;
    snprintf(dir->manifest.replica, sizeof dir->manifest.replica, "%s", replica);
    snprintf(dir->manifest.log, sizeof dir->manifest.log, "%s", log);
    return zn_manifest_create(dir->fd, &dir->manifest, fault);
}

int zn_datadir_open(struct zn_datadir *dir, const char *path, const char *replica, const char *log,
                    struct zn_fault *fault)
{
    *dir = ZN_DATADIR_CLOSED;
    dir->path = path;
    if (make_with_parents(path) != 0)
        return zn_fault_io(fault, "", errno);
    if (!zn_fs_realpath(path, dir->real_path))
        dir->real_path[0] = '\0';
    int rc = open_directory(dir, fault);
    /* Once before the lock, so that a directory that is refused does not even get that file. */
    if (rc == 0)
        rc = identify(dir, replica, log, fault);
    if (rc == 0 && dir->manifest.storage_id == 0)
        share_new_directory(dir);
    if (rc == 0)
        rc = lock(dir, fault);
    if (rc == 0)
        rc = identify(dir, replica, log, fault);
    if (rc != 0)
        return rc;
    if (dir->manifest.storage_id == 0)
        return create_manifest(dir, replica, log, fault);

    /* The last process may have been killed before a sync. What this one has seen has to be
     * durable before it builds on that, or overwrites the other copy of the manifest. */
    dir->is_unsure = true;
    if (sync_by_name(dir->fd, ZN_MANIFEST_NAME, 0) != 0 || zn_fs_fsync(dir->fd) != 0)
        return zn_fault_io(fault, ZN_MANIFEST_NAME, errno);
    return 0;
}

void zn_datadir_set_clofork(const struct zn_datadir *dir, bool clofork)
{
    zn_fd_set_clofork(dir->lock_fd, clofork);
    zn_fd_set_clofork(dir->fd, clofork);
}

void zn_datadir_close(struct zn_datadir *dir)
{
    zn_fs_close(&dir->lock_fd);
    zn_fs_close(&dir->fd);
    zn_raft_command_drop(&dir->manifest.origin.members);
}

/* ---- the manifest ---- */

/* No file can be made in a directory that was removed. Making another one is left to the operator:
 * the removal may be meant, or the path may now lead to another disk. */
static int adopt_new_directory(struct zn_datadir *dir, struct zn_fault *fault)
{
    struct zn_datadir fresh = ZN_DATADIR_CLOSED;
    struct zn_listing listing = {0};
    fresh.path = dir->real_path[0] != '\0' ? dir->real_path : dir->path;
    int rc = open_directory(&fresh, fault);
    if (rc == 0)
        rc = zn_listing_read(&listing, fresh.fd, fault);
    if (rc == 0 && listing.n > 0)
        rc = zn_fault_refused(fault, "",
                              "the directory was replaced by one with other files, such as %s: "
                              "keep the replica running, and put an empty one in its place",
                              listing.files[0].name);
    if (rc == 0)
        share_new_directory(&fresh);
    if (rc == 0)
        rc = lock(&fresh, fault);
    if (rc == 0)
        rc = sync_parent(&fresh, fault);
    /* The numbers stay, since other threads use them. */
    if (rc == 0 && (zn_fs_dup(fresh.lock_fd, dir->lock_fd) < 0 || zn_fs_dup(fresh.fd, dir->fd) < 0))
        rc = zn_fault_io(fault, "", errno);
    zn_listing_free(&listing);
    zn_datadir_close(&fresh);
    return rc;
}

int zn_datadir_update(struct zn_datadir *dir, struct zn_manifest next, struct zn_fault *fault)
{
    /* A failed update may have reached the disk, so its sequence number is not used again. */
    dir->manifest.sequence++;
    next.sequence = dir->manifest.sequence;
    int rc = zn_manifest_write(dir->fd, &next, &dir->other_copy, fault);
    if (rc != 0 && fault->error == ENOENT)
        rc = zn_manifest_create(dir->fd, &next, fault);
    if (rc != 0 && fault->error == ENOENT) {
        atomic_store(&dir->was_removed, true);
        rc = adopt_new_directory(dir, fault);
        if (rc == 0)
            rc = zn_manifest_create(dir->fd, &next, fault);
    }
    ZN_SOMETIMES(rc != 0, "an update of the manifest fails");
    dir->is_unsure = rc != 0;
    if (rc != 0)
        return rc;
    zn_raft_command_ref(next.origin.members);
    zn_raft_command_drop(&dir->manifest.origin.members);
    dir->manifest = next;
    return 0;
}

int zn_datadir_set_origin(struct zn_datadir *dir, const struct zn_origin *origin,
                          struct zn_fault *fault)
{
    assert(dir->manifest.origin.log_id == 0 && origin->log_id != 0);
    struct zn_manifest next = dir->manifest;
    next.origin = *origin;
    return zn_datadir_update(dir, next, fault);
}

int zn_datadir_set_knows_of_log(struct zn_datadir *dir, struct zn_fault *fault)
{
    struct zn_manifest next = dir->manifest;
    next.knows_of_log = true;
    return zn_datadir_update(dir, next, fault);
}

int zn_datadir_checkpoint(struct zn_datadir *dir, const struct zn_checkpoint *checkpoint,
                          struct zn_fault *fault)
{
    struct zn_manifest next = dir->manifest;
    if (!dir->is_unsure && memcmp(checkpoint, &next.checkpoint, sizeof *checkpoint) == 0)
        return 0;
    zn_manifest_set_checkpoint(&next, checkpoint);
    return zn_datadir_update(dir, next, fault);
}

/* ---- space ---- */

void zn_datadir_measure(struct zn_datadir *dir)
{
    struct zn_listing listing;
    struct zn_fault fault;
    struct stat attributes;
    uint64_t bytes = 0;
    zn_listing_read(&listing, dir->fd, &fault);
    for (size_t i = 0; i < listing.n; i++)
        if (zn_fs_lstat(dir->fd, listing.files[i].name, &attributes) == 0)
            bytes += (uint64_t)attributes.st_blocks * 512;
    zn_listing_free(&listing);
    atomic_store(&dir->used_bytes, bytes);
}

uint64_t zn_datadir_free_bytes(const struct zn_datadir *dir)
{
    uint64_t bytes;
    return zn_fs_free_bytes(dir->fd, &bytes) == 0 ? bytes : UINT64_MAX / 2;
}

/* ---- for people ---- */

int zn_datadir_explain(const struct zn_datadir *dir, const struct zn_fault *fault, const char *then,
                       struct zmqnet_diag *diag)
{
    assert(fault->code != 0);
    if (!then && fault->error == ENOENT && dir->fd >= 0)
        then = "it was removed while the replica ran, whose memory may now hold the last copy: "
               "keep the replica running until `zmqnet inspect` finds every file sound; if the "
               "directory is gone, make it again (mkdir -m 700, as the replica's user)";
    if (!then && fault->error != 0)
        then = zn_fault_remedy(fault->error);
    int code = fault->code;
    const char *verdict = fault->file[0] ? ": " : "";
    if (code == ZMQNET_EPROTO) {
        code = ZMQNET_ECONFIG;
        verdict = " is corrupt: ";
    }
    return zn_error_set(diag, code, "%.200s: %s%s%s%s%s", dir->path, fault->file, verdict,
                        fault->what, then ? ": " : "", then ? then : "");
}
