/* SPDX-License-Identifier: MIT */
#include "disk/files/datadir.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/units.h"
#include "disk/files/io.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/file.h"
#include "os/fork.h"
#include "os/fs.h"
#include "os/local_socket.h"
#include "os/socket.h"
#include "os/volume.h"

#define ID_RANDOM_BITS 22 /* below the milliseconds since 1970, as in member ids */

uint64_t zn_datadir_new_id(uint64_t above)
{
    uint64_t unix_ms = zn_clock_read_us(CLOCK_REALTIME) / ZN_MS;
    uint64_t random = zn_rand_incarnation() >> (64 - ID_RANDOM_BITS);
    uint64_t id = unix_ms << ID_RANDOM_BITS | random;
    return id > above ? id : above + 1 + random;
}

/* ---- any directory ---- */

int zn_directory_open(int *fd, int parent, const char *name, const char *path,
                      struct zn_fault *fault)
{
    struct stat attributes;
    char distrust[ZN_FILE_FAULT_MAX];
    const char *file = parent == AT_FDCWD ? "" : name;
    *fd = zn_fs_open(parent, name, O_RDONLY | O_DIRECTORY);
    if (*fd < 0 || zn_fs_fstat(*fd, &attributes) != 0)
        return zn_fault_io(fault, file, errno);
    if (zn_file_fault(&attributes, path, ZN_FILE_DATA_DIR, distrust) && !zn_volume_has(*fd, *fd))
        return zn_fault_refused(fault, file, "%s", distrust);
    return 0;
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

int zn_directory_sync_seen(int fd, const char *name, struct zn_fault *fault)
{
    if (sync_by_name(fd, name, 0) != 0 || zn_fs_fsync(fd) != 0)
        return zn_fault_io(fault, name, errno);
    return 0;
}

uint64_t zn_directory_measure(int fd, enum zn_location location)
{
    struct zn_listing listing;
    struct zn_fault fault;
    struct stat attributes;
    uint64_t bytes = 0;
    zn_listing_read(&listing, fd, location, &fault);
    for (size_t i = 0; i < listing.n; i++)
        if (listing.files[i].kind != ZN_DATAFILE_SUBDIRECTORY &&
            zn_fs_lstat(fd, listing.files[i].name, &attributes) == 0)
            bytes += (uint64_t)attributes.st_blocks * 512;
    zn_listing_free(&listing);
    return bytes;
}

/* ---- open and close ---- */

int zn_datadir_refuse_former(const struct zn_listing *listing, struct zn_fault *fault)
{
    const struct zn_datafile *former = zn_listing_find(listing, ZN_DATAFILE_FORMER);
    if (!former || zn_listing_find(listing, ZN_DATAFILE_MANIFEST))
        return 0; /* beside a manifest, such a file is the user's */
    return zn_fault_refused(
        fault, former->name,
        "this file suggests that the directory uses an earlier storage format, which this version "
        "of zmqnet cannot read. The directory is unchanged. Use another directory");
}

/* Reads the manifest, which stays all zero if there is no WAL yet. */
static int identify(struct zn_datadir *dir, struct zn_fault *fault)
{
    struct zn_listing listing;
    zn_manifest_entries_free(&dir->entries);
    dir->manifest = (struct zn_manifest){0};
    *fault = (struct zn_fault){0};
    int rc = zn_listing_read(&listing, dir->fd, ZN_IN_DATADIR, fault);
    if (rc == 0)
        rc = zn_datadir_refuse_former(&listing, fault);
    const struct zn_datafile *of_wal = zn_listing_find(&listing, ZN_DATAFILE_SEGMENT);
    if (!of_wal)
        of_wal = zn_listing_find(&listing, ZN_DATAFILE_QUARANTINED);
    if (rc == 0 && zn_listing_find(&listing, ZN_DATAFILE_MANIFEST))
        rc = zn_manifest_read(dir->fd, &dir->mirror, &dir->manifest, &dir->entries, fault);
    else if (rc == 0 && of_wal)
        rc = zn_fault_corrupt(fault, ZN_MANIFEST_NAME, "the file is missing, although %s exists",
                              of_wal->name);
    dir->may_have_quarantine =
        zn_listing_find(&listing, ZN_DATAFILE_QUARANTINED) || dir->manifest.held_segment != 0;
    zn_listing_free(&listing);
    return rc;
}

static int lock(struct zn_datadir *dir, struct zn_fault *fault)
{
    dir->lock_fd = zn_io_open_lock(dir->fd, ZN_LOCK_NAME);
    if (dir->lock_fd >= 0 && zn_fs_lock(dir->lock_fd) == 0)
        return 0;
    if (dir->lock_fd >= 0 && errno == EWOULDBLOCK)
        return zn_fault_refused(fault, "",
                                "another process is using the directory. Stop that process first");
    return zn_fault_io(fault, ZN_LOCK_NAME, errno);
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

int zn_datadir_make(const char *path)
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

static int create_manifest(struct zn_datadir *dir, struct zn_fault *fault)
{
    if (sync_parent(dir, fault) != 0)
        return fault->code;
    /* Also those that were there: the process that made them may not have got this far. */
    if (each_ancestor(dir->path, sync_name) != 0)
        return zn_fault_io(fault, "..", errno);
    dir->manifest.wal_id = zn_datadir_new_id(0);
    dir->manifest.checkpoint.first = 1;
    return zn_manifest_write(dir->fd, &dir->mirror, &dir->manifest, &dir->entries, fault);
}

int zn_datadir_open(struct zn_datadir *dir, const char *path, struct zn_fault *fault)
{
    struct stat attributes;
    *dir = ZN_DATADIR_CLOSED;
    dir->path = path;
    if (zn_datadir_make(path) != 0)
        return zn_fault_io(fault, "", errno);
    if (!zn_fs_realpath(path, dir->real_path))
        dir->real_path[0] = '\0';
    if (zn_directory_open(&dir->fd, AT_FDCWD, path, path, fault) != 0)
        return fault->code;
    if (zn_fs_fstat(dir->fd, &attributes) != 0)
        return zn_fault_io(fault, "", errno);
    dir->device = attributes.st_dev;
    dir->inode = attributes.st_ino;
    return 0;
}

int zn_datadir_lock(struct zn_datadir *dir, struct zn_fault *fault)
{
    /* Also before the lock, which would add a file to a directory that is refused. */
    if (identify(dir, fault) != 0)
        return fault->code;
    if (dir->manifest.wal_id == 0)
        zn_volume_adopt(dir->fd);
    int rc = lock(dir, fault);
    if (rc == 0)
        rc = identify(dir, fault);
    if (rc == 0 && dir->manifest.wal_id == 0)
        rc = create_manifest(dir, fault);
    else if (rc == 0)
        rc = zn_directory_sync_seen(dir->fd, ZN_MANIFEST_NAME, fault);
    dir->wal_id = dir->manifest.wal_id;
    return rc;
}

void zn_datadir_set_clofork(struct zn_datadir *dir, bool clofork)
{
    dir->is_inheritable = !clofork;
    zn_fd_set_clofork(dir->lock_fd, clofork);
    zn_fd_set_clofork(dir->fd, clofork);
}

int zn_datadir_listen(struct zn_datadir *dir, int *fd)
{
    *fd = -1;
    if (dir->has_socket)
        return 0;
    dir->has_socket = true;
    *fd = zn_local_socket_listen(dir->fd, dir->real_path);
    dir->socket_fd = *fd;
    return *fd < 0 ? errno : 0;
}

/* `fd` may be -1. Closes a renewed socket that nobody has taken. */
static void set_renewed_socket(struct zn_datadir *dir, int fd)
{
    int previous = atomic_exchange(&dir->renewed_socket_fd, fd);
    if (previous >= 0)
        zn_socket_close(previous);
}

void zn_datadir_keep_socket(struct zn_datadir *dir)
{
    if (dir->has_socket && zn_local_socket_is_missing(dir->fd, dir->real_path))
        set_renewed_socket(dir, zn_local_socket_listen(dir->fd, dir->real_path));
}

void zn_datadir_close(struct zn_datadir *dir)
{
    /* Under the lock, or the socket could be that of the next process. */
    if (dir->has_socket && !dir->is_inheritable)
        zn_local_socket_remove(dir->fd);
    dir->has_socket = false;
    set_renewed_socket(dir, -1);
    zn_fs_close(&dir->lock_fd);
    zn_fs_close(&dir->fd);
    zn_manifest_entries_free(&dir->entries);
}

/* ---- the manifest ---- */

/* No file can be made in a directory that was removed. Making another one is left to the operator:
 * the removal may be meant, or the path may now lead to another disk. */
static int adopt_new_directory(struct zn_datadir *dir, struct zn_fault *fault)
{
    struct zn_datadir fresh = ZN_DATADIR_CLOSED;
    struct zn_listing listing = {0};
    fresh.path = dir->real_path[0] != '\0' ? dir->real_path : dir->path;
    int rc = zn_directory_open(&fresh.fd, AT_FDCWD, fresh.path, fresh.path, fault);
    if (rc == 0)
        rc = zn_listing_read(&listing, fresh.fd, ZN_IN_DATADIR, fault);
    if (rc == 0 && listing.n > 0)
        rc = zn_fault_refused(
            fault, "",
            "the directory was replaced by one that contains other files, such as %s. Keep the "
            "replica running, and put an empty directory in its place",
            listing.files[0].name);
    if (rc == 0)
        zn_volume_adopt(fresh.fd);
    if (rc == 0)
        rc = lock(&fresh, fault);
    if (rc == 0)
        rc = sync_parent(&fresh, fault);
    /* The numbers stay, since other threads use them. */
    if (rc == 0 && (zn_fs_dup(fresh.lock_fd, dir->lock_fd) < 0 || zn_fs_dup(fresh.fd, dir->fd) < 0))
        rc = zn_fault_io(fault, "", errno);
    if (rc == 0 && dir->has_socket)
        set_renewed_socket(dir, zn_local_socket_listen(dir->fd, dir->real_path));
    zn_listing_free(&listing);
    zn_datadir_close(&fresh);
    return rc;
}

int zn_datadir_update(struct zn_datadir *dir, struct zn_manifest next, struct zn_fault *fault)
{
    int rc = zn_manifest_write(dir->fd, &dir->mirror, &next, &dir->entries, fault);
    if (rc != 0 && fault->error == ENOENT) {
        atomic_store(&dir->was_removed, true);
        rc = adopt_new_directory(dir, fault);
        if (rc == 0)
            rc = zn_manifest_write(dir->fd, &dir->mirror, &next, &dir->entries, fault);
    }
    dir->mirror.is_unsure = rc != 0;
    if (rc == 0)
        dir->manifest = next;
    return rc;
}

int zn_datadir_checkpoint(struct zn_datadir *dir, const struct zn_checkpoint *checkpoint,
                          struct zn_fault *fault)
{
    struct zn_manifest next = dir->manifest;
    if (!dir->mirror.is_unsure && memcmp(checkpoint, &next.checkpoint, sizeof *checkpoint) == 0)
        return 0;
    zn_manifest_set_checkpoint(&next, checkpoint);
    return zn_datadir_update(dir, next, fault);
}

/* In memory even if the update fails: a loss that is noted in vain costs only a member id. */
int zn_datadir_note_loss(struct zn_datadir *dir, struct zn_manifest_entry *entry,
                         uint64_t held_segment, struct zn_fault *fault)
{
    struct zn_manifest *manifest = &dir->manifest;
    manifest->loss_epoch = zn_datadir_new_id(manifest->loss_epoch);
    dir->may_have_quarantine = true;
    if (manifest->held_segment < held_segment)
        manifest->held_segment = held_segment;
    for (size_t i = 0; i < dir->entries.n; i++)
        if (!entry || entry == &dir->entries.at[i])
            dir->entries.at[i].loss_epoch = manifest->loss_epoch;
    return zn_datadir_update(dir, *manifest, fault);
}

/* ---- space ---- */

void zn_datadir_measure(struct zn_datadir *dir)
{
    atomic_store(&dir->used_bytes, zn_directory_measure(dir->fd, ZN_IN_DATADIR));
}

uint64_t zn_datadir_free_bytes(const struct zn_datadir *dir)
{
    uint64_t bytes;
    return zn_fs_free_bytes(dir->fd, &bytes) == 0 ? bytes : UINT64_MAX / 2;
}
