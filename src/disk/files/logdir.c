/* SPDX-License-Identifier: MIT */
#include "disk/files/logdir.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/errors.h"
#include "base/names.h"
#include "base/simulation.h"
#include "disk/files/aside.h"
#include "disk/files/io.h"
#include "disk/files/limits.h"
#include "os/volume.h"

/* ---- what is there ---- */

/* *fd is -1 if there is no such subdirectory. Sets *first to a file in it, or its name to "". */
static int open_and_list(int *fd, const struct zn_datadir *parent, const char *name,
                         struct zn_datafile *first, struct zn_fault *fault)
{
    struct zn_listing listing;
    char path[PATH_MAX + ZN_DATAFILE_NAME_MAX];
    *first = (struct zn_datafile){0};
    snprintf(path, sizeof path, "%s/%s", parent->path, name);
    if (zn_directory_open(fd, parent->fd, name, path, fault) != 0)
        return *fd < 0 && fault->error == ENOENT ? 0 : fault->code;
    if (zn_listing_read(&listing, *fd, ZN_IN_SUBDIRECTORY, fault) != 0)
        return zn_fault_io(fault, name, fault->error);
    for (size_t i = listing.n; i > 0; i--)
        if (strcmp(listing.files[i - 1].name, ZN_NEW_METADATA_NAME) != 0)
            *first = listing.files[i - 1];
    zn_listing_free(&listing);
    return 0;
}

int zn_logdir_read(struct zn_logdir *log, struct zn_datadir *parent, const char *name,
                   struct zn_fault *fault)
{
    struct zn_datafile first;
    *log = ZN_LOGDIR_CLOSED;
    log->parent = parent;
    log->file = zn_datafile_subdirectory(name);
    if (open_and_list(&log->fd, parent, log->file.name, &first, fault) != 0)
        return fault->code;
    *fault = (struct zn_fault){0};
    if (first.name[0] == '\0')
        return 0;
    if (first.kind != ZN_DATAFILE_METADATA)
        return zn_fault_corrupt(fault, ZN_METADATA_NAME, "the file is missing, although %s exists",
                                first.name);
    int rc = zn_metadata_read(log->fd, &log->mirror, &log->metadata, fault);
    /* It was renamed, or the file system ignores case. */
    if (rc == 0 && strcmp(log->metadata.log, name) != 0)
        return zn_fault_refused(fault, log->file.name,
                                "it belongs to %s, so %s cannot use it. To rename a log, back it "
                                "up and restore it under the new name",
                                zn_name_phrase("log", log->metadata.log).text,
                                zn_name_phrase("log", name).text);
    return rc;
}

int zn_logdir_check_replica(const struct zn_logdir *log, const char *replica,
                            struct zn_fault *fault)
{
    if (log->metadata.storage_id == 0 || strcmp(log->metadata.replica, replica) == 0)
        return 0;
    return zn_metadata_refuse_replica(&log->metadata, replica, fault);
}

void zn_logdir_suspend(struct zn_logdir *log, struct zn_fault *fault)
{
    struct stat own;
    if (log->fd >= 0 && zn_fs_fstat(log->fd, &own) == 0) {
        log->device = own.st_dev;
        log->inode = own.st_ino;
        zn_fs_close(&log->fd); /* otherwise it stays open: nothing would identify it again */
    }
    if (fault && log->resume_error != 0 && fault->error == EBADF)
        zn_fault_io(fault, log->file.name, log->resume_error);
}

void zn_logdir_resume(struct zn_logdir *log)
{
    struct stat named;
    log->resume_error = 0;
    if (log->fd >= 0 || log->inode == 0)
        return;
    log->fd = zn_fs_open(log->parent->fd, log->file.name, O_RDONLY | O_DIRECTORY);
    if (log->fd < 0 || zn_fs_fstat(log->fd, &named) != 0)
        log->resume_error = errno;
    else if (named.st_dev != log->device || named.st_ino != log->inode)
        log->resume_error = ENOENT;
    if (log->resume_error != 0)
        zn_fs_close(&log->fd);
}

bool zn_logdir_is_displaced(const struct zn_logdir *log)
{
    struct stat named, own;
    if (log->fd < 0 && log->resume_error != 0)
        return log->resume_error == ENOENT;
    if (zn_fs_lstat(log->parent->fd, log->file.name, &named) != 0)
        return errno == ENOENT;
    return S_ISDIR(named.st_mode) && zn_fs_fstat(log->fd, &own) == 0 &&
           (own.st_dev != named.st_dev || own.st_ino != named.st_ino);
}

void zn_logdir_close(struct zn_logdir *log)
{
    zn_fs_close(&log->fd);
    zn_metadata_free(&log->metadata);
}

/* ---- a log that goes ---- */

static int empty(struct zn_datadir *dir, const struct zn_datafile *deleted, struct zn_fault *fault)
{
    struct zn_listing listing = {0};
    int fd = zn_fs_open(dir->fd, deleted->name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    int error = fd < 0 ? errno : 0;
    if (error == 0 && zn_listing_read(&listing, fd, ZN_IN_SUBDIRECTORY, fault) != 0)
        error = fault->error;
    for (size_t i = 0; error == 0 && i < listing.n; i++)
        if (zn_fs_unlink(fd, listing.files[i].name) != 0)
            error = errno;
    zn_listing_free(&listing);
    zn_fs_close(&fd);
    bool is_no_directory = error == ENOENT || error == ENOTDIR || error == ELOOP;
    return error == 0 || is_no_directory ? 0 : zn_fault_io(fault, deleted->name, error);
}

/* Files that are not ours stay, under a name that is not ours either. */
int zn_logdir_remove_tombstone(struct zn_datadir *dir, const char *log, struct zn_fault *fault)
{
    const struct zn_datafile deleted = zn_datafile_deleted(log);
    int error = zn_fs_rmdir(dir->fd, deleted.name) == 0 ? 0 : errno;
    if (error == ENOTEMPTY || error == ENOTDIR) {
        const struct zn_aside_name aside = zn_aside_removed_name(log, zn_datadir_new_id(0));
        error = zn_fs_rename(dir->fd, deleted.name, aside.text) == 0 ? 0 : errno;
    }
    return error == 0 || error == ENOENT ? 0 : zn_fault_io(fault, deleted.name, error);
}

/* The subdirectory has been renamed. If there is one again, the shard has come back since. */
static int forget_deleted(struct zn_datadir *dir, const char *log, struct zn_fault *fault)
{
    const struct zn_datafile subdirectory = zn_datafile_subdirectory(log);
    struct zn_manifest_entry *entry = zn_manifest_entries_find(&dir->entries, log);
    struct stat attributes;
    if (zn_fs_lstat(dir->fd, subdirectory.name, &attributes) == 0)
        return 0;
    if (errno != ENOENT || zn_fs_fsync(dir->fd) != 0)
        return zn_fault_io(fault, subdirectory.name, errno);
    if (entry)
        zn_manifest_entries_remove(&dir->entries, entry);
    return zn_datadir_update(dir, dir->manifest, fault);
}

int zn_logdir_delete(struct zn_logdir *log, struct zn_fault *fault)
{
    struct zn_datadir *dir = log->parent;
    const char *name = zn_datafile_log(&log->file);
    const struct zn_datafile deleted = zn_datafile_deleted(name);
    const int error = zn_aside_rename(dir->fd, log->file.name, deleted.name);
    if (error != 0)
        return zn_fault_io(fault, log->file.name, error);
    zn_mutex_lock(&dir->mutex);
    int rc = forget_deleted(dir, name, fault);
    zn_mutex_unlock(&dir->mutex);
    return rc != 0 ? rc : empty(dir, &deleted, fault);
}

static int finish_deletion(struct zn_datadir *dir, const struct zn_datafile *deleted,
                           struct zn_fault *fault)
{
    ZN_SOMETIMES(true, "a start finishes the deletion of a shard");
    const char *log = zn_datafile_log(deleted);
    const int error =
        zn_aside_resume_rename(dir->fd, zn_datafile_subdirectory(log).name, deleted->name);
    int rc =
        error != 0 ? zn_fault_io(fault, deleted->name, error) : forget_deleted(dir, log, fault);
    return rc != 0 ? rc : empty(dir, deleted, fault);
}

int zn_logdir_finish_deletions(struct zn_datadir *dir, struct zn_fault *fault)
{
    struct zn_listing listing;
    int rc = zn_listing_read(&listing, dir->fd, ZN_IN_DATADIR, fault);
    for (size_t i = 0; rc == 0 && i < listing.n; i++)
        if (listing.files[i].kind == ZN_DATAFILE_DELETED)
            rc = finish_deletion(dir, &listing.files[i], fault);
    zn_listing_free(&listing);
    return rc;
}

/* ---- a new subdirectory: with the parent's mutex ---- */

/* *fd: an empty one, or -1. Its name is durable afterwards. */
static int make_subdirectory(const struct zn_logdir *log, int *fd, struct zn_fault *fault)
{
    int parent = log->parent->fd;
    if (*fd < 0 && zn_fs_mkdir(parent, log->file.name) == 0)
        *fd = zn_fs_open(parent, log->file.name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    if (*fd < 0)
        return zn_fault_io(fault, log->file.name, errno);
    zn_volume_share_subdirectory(parent, *fd);
    return zn_fs_fsync(parent) == 0 ? 0 : zn_fault_io(fault, log->file.name, errno);
}

static int put_entry(struct zn_logdir *log, struct zn_manifest_entry **entry,
                     struct zn_fault *fault)
{
    struct zn_datadir *dir = log->parent;
    const char *name = log->metadata.log;
    if (!zn_manifest_entries_find(&dir->entries, name) && dir->entries.n == ZN_DATADIR_LOGS_MAX)
        return zn_fault_refused(fault, "",
                                "the directory already contains %d logs, which is the limit. Use "
                                "another data directory, or remove a log",
                                ZN_DATADIR_LOGS_MAX);
    for (size_t i = 0; i < dir->entries.n; i++)
        if (dir->entries.at[i].storage_id == log->metadata.storage_id)
            return zn_fault_refused(fault, log->file.name,
                                    "it has the same storage id as %s. Move this subdirectory out "
                                    "of the data directory",
                                    zn_name_phrase("log", dir->entries.at[i].log).text);
    if (!zn_manifest_entries_put(&dir->entries, name, log->metadata.storage_id))
        return zn_fault_io(fault, "", ENOMEM);
    dir->mirror.is_unsure = true;
    *entry = zn_manifest_entries_find(&dir->entries, name);
    return 0;
}

static uint64_t new_storage_id(const struct zn_datadir *dir)
{
    uint64_t highest = dir->wal_id;
    for (size_t i = 0; i < dir->entries.n; i++)
        if (highest < dir->entries.at[i].storage_id)
            highest = dir->entries.at[i].storage_id;
    return zn_datadir_new_id(highest);
}

static int missing(const struct zn_logdir *log, struct zn_fault *fault)
{
    return zn_fault_corrupt(fault, log->file.name,
                            "it is missing or empty, although the WAL exists");
}

/* Into the manifest, in the place of any other log of its name, whose records may be held. */
static int enter(struct zn_logdir *log, bool holds_segments, struct zn_fault *fault)
{
    struct zn_datadir *dir = log->parent;
    struct zn_manifest_entry *entry;
    if (put_entry(log, &entry, fault) != 0)
        return fault->code;
    if (!holds_segments)
        return zn_datadir_update(dir, dir->manifest, fault);
    int rc = zn_datadir_note_loss(dir, entry, dir->manifest.last_segment, fault);
    log->metadata.wal_loss_epoch = entry->loss_epoch;
    return rc;
}

static int begin(struct zn_logdir *log, const struct zn_claim *claim, struct zn_fault *fault)
{
    struct zn_datadir *dir = log->parent;
    const char *name = zn_datafile_log(&log->file);
    bool is_lost = zn_manifest_entries_find(&dir->entries, name) != NULL;
    ZN_SOMETIMES(is_lost, "a start misses the subdirectory of a log");
    if (is_lost && !claim->may_lose && !claim->restores)
        return missing(log, fault);

    struct zn_metadata *metadata = &log->metadata;
    uint64_t storage_id = claim->storage_id != 0 ? claim->storage_id : new_storage_id(dir);
    *metadata = (struct zn_metadata){.storage_id = storage_id,
                                     .bootstrap.log_exists = is_lost,
                                     .moved_first = 1,
                                     .moved_end = 1};
    snprintf(metadata->replica, sizeof metadata->replica, "%s", claim->replica);
    snprintf(metadata->log, sizeof metadata->log, "%s", name);
    /* In such an order that after a crash a lost one is still lost, and a new one still new. */
    if (is_lost && enter(log, claim->keeps_log, fault) != 0)
        return fault->code;
    if (make_subdirectory(log, &log->fd, fault) != 0 ||
        zn_metadata_write(log->fd, &log->mirror, metadata, fault) != 0)
        return fault->code;
    if (!is_lost && enter(log, false, fault) != 0)
        return fault->code;
    *fault = (struct zn_fault){0};
    if (is_lost)
        missing(log, fault);
    return 0;
}

int zn_logdir_claim(struct zn_logdir *log, const struct zn_claim *claim, struct zn_fault *fault)
{
    *fault = (struct zn_fault){0};
    if (log->metadata.storage_id != 0)
        return log->mirror.is_unsure ? zn_directory_sync_seen(log->fd, ZN_METADATA_NAME, fault) : 0;
    zn_mutex_lock(&log->parent->mutex);
    int rc = begin(log, claim, fault);
    zn_mutex_unlock(&log->parent->mutex);
    return rc;
}

/* ---- updates ---- */

static int make_again(struct zn_logdir *log, struct zn_fault *fault)
{
    struct zn_datafile first;
    int fd;
    zn_mutex_lock(&log->parent->mutex);
    int rc = open_and_list(&fd, log->parent, log->file.name, &first, fault);
    if (rc == 0 && first.name[0] != '\0')
        rc = zn_fault_refused(fault, log->file.name,
                              "it was replaced by a directory that contains other files, such as "
                              "%s. Keep the replica running, and move that directory aside",
                              first.name);
    if (rc == 0)
        rc = make_subdirectory(log, &fd, fault);
    if (rc != 0 && fault->error == ENOENT)
        atomic_store(&log->parent->was_removed, true);
    zn_mutex_unlock(&log->parent->mutex);
    if (rc == 0 && log->fd < 0) {
        log->fd = fd;
        return 0;
    }
    /* The number stays, since other threads use it. */
    if (rc == 0 && zn_fs_dup(fd, log->fd) < 0)
        rc = zn_fault_io(fault, log->file.name, errno);
    zn_fs_close(&fd);
    return rc;
}

int zn_logdir_update(struct zn_logdir *log, struct zn_metadata next, struct zn_fault *fault)
{
    uint64_t wal_end = atomic_load(&log->parent->wal_end);
    if (next.wal_end < wal_end)
        next.wal_end = wal_end;
    int rc = zn_logdir_is_displaced(log) ? zn_fault_io(fault, log->file.name, ENOENT)
                                         : zn_metadata_write(log->fd, &log->mirror, &next, fault);
    if (rc != 0 && fault->error == ENOENT) {
        atomic_store(&log->was_removed, true);
        rc = make_again(log, fault);
        if (rc == 0)
            rc = zn_metadata_write(log->fd, &log->mirror, &next, fault);
    }
    log->mirror.is_unsure = rc != 0;
    if (rc != 0)
        return rc;
    zn_raft_command_ref(next.origin.members);
    zn_blob_ref(next.generations);
    zn_metadata_free(&log->metadata);
    log->metadata = next;
    return 0;
}

int zn_logdir_sync(struct zn_logdir *log, struct zn_fault *fault)
{
    return log->mirror.is_unsure ? zn_logdir_update(log, log->metadata, fault) : 0;
}

void zn_metadata_note_loss(struct zn_metadata *metadata)
{
    uint64_t above =
        metadata->loss_epoch > metadata->storage_id ? metadata->loss_epoch : metadata->storage_id;
    metadata->loss_epoch = zn_datadir_new_id(above);
}

void zn_logdir_measure(struct zn_logdir *log)
{
    atomic_store(&log->used_bytes, zn_directory_measure(log->fd, ZN_IN_SUBDIRECTORY));
}

/* ---- whether it fits the WAL ---- */

/* With the parent's mutex. */
static int abandon(struct zn_datadir *dir, struct zn_manifest_entry *entry, uint64_t wal_first,
                   struct zn_fault *fault)
{
    if (entry->wal_first < wal_first)
        entry->wal_first = wal_first;
    return zn_datadir_note_loss(dir, entry, wal_first - 1, fault);
}

int zn_logdir_abandon_wal(struct zn_logdir *log, uint64_t wal_first, struct zn_fault *fault)
{
    struct zn_datadir *dir = log->parent;
    zn_mutex_lock(&dir->mutex);
    struct zn_manifest_entry *entry =
        zn_manifest_entries_find(&dir->entries, zn_datafile_log(&log->file));
    assert(entry);
    int rc = abandon(dir, entry, wal_first, fault);
    zn_mutex_unlock(&dir->mutex);
    return rc;
}

/* With the parent's mutex: enters a log that the manifest does not name. */
static int take_in(struct zn_logdir *log, uint64_t first_new, struct zn_manifest_entry **entry,
                   struct zn_fault *fault)
{
    if (put_entry(log, entry, fault) != 0)
        return fault->code;
    /* It had no record yet: a startup was interrupted. */
    if (log->metadata.origin.group_id == 0)
        return zn_datadir_update(log->parent, log->parent->manifest, fault);
    return abandon(log->parent, *entry, first_new, fault);
}

/* What cannot be read now is checked when its log is opened. */
static bool is_newer(struct zn_datadir *dir, const struct zn_manifest_entry *entry,
                     uint64_t first_new)
{
    struct zn_logdir log;
    struct zn_fault fault;
    bool is_newer = zn_logdir_read(&log, dir, entry->log, &fault) == 0 &&
                    log.metadata.storage_id == entry->storage_id &&
                    (entry->loss_epoch == 0 || entry->loss_epoch == log.metadata.wal_loss_epoch) &&
                    zn_metadata_is_newer(&log.metadata, first_new);
    zn_logdir_close(&log);
    return is_newer;
}

int zn_logdir_note_newer(struct zn_datadir *dir, uint64_t first_new, struct zn_fault *fault)
{
    for (size_t i = 0; i < dir->entries.n; i++) {
        struct zn_manifest_entry *entry = &dir->entries.at[i];
        if (is_newer(dir, entry, first_new) && zn_datadir_note_loss(dir, entry, 0, fault) != 0)
            return fault->code;
    }
    return 0;
}

int zn_logdir_admit(struct zn_logdir *log, uint64_t first_new, bool may_lose,
                    struct zn_fault *fault)
{
    struct zn_datadir *dir = log->parent;
    struct zn_metadata next = log->metadata;
    int rc = 0;

    zn_mutex_lock(&dir->mutex);
    struct zn_manifest_entry *entry = zn_manifest_entries_find(&dir->entries, next.log);
    uint64_t wal_end = atomic_load(&dir->wal_end); /* the other logs may have gone on */
    const char *why =
        zn_metadata_find_loss(&next, entry, wal_end > first_new ? wal_end : first_new);
    /* Or the metadata is from before its log began. */
    bool has_log = next.origin.group_id != 0 ||
                   (entry && entry->storage_id == next.storage_id && entry->wal_first > 0);
    if (why && has_log && !may_lose)
        rc = zn_fault_corrupt(fault, log->file.name, "%s", why);
    else if (!entry || entry->storage_id != next.storage_id)
        rc = take_in(log, first_new, &entry, fault);
    if (rc == 0 && why) {
        /* It had no record, so it needs no quarantine, unless it replaces a lost subdirectory. */
        if (!has_log && next.wal_loss_epoch == 0)
            entry->loss_epoch = 0;
        dir->mirror.is_unsure = true;
        next.wal_loss_epoch = entry->loss_epoch;
        if (next.wal_first < entry->wal_first)
            next.wal_first = entry->wal_first;
    }
    zn_mutex_unlock(&dir->mutex);
    if (rc != 0)
        return rc;

    *fault = (struct zn_fault){0};
    if (!why)
        return 0;
    /* The segments that the WAL has lost leave their numbers to new ones. */
    if (next.wal_first > first_new)
        next.wal_first = first_new;
    next.wal_end = 0;
    if (has_log)
        zn_metadata_note_loss(&next);
    rc = zn_logdir_update(log, next, fault);
    ZN_SOMETIMES(has_log, "a log finds that the WAL has lost its records");
    if (rc == 0 && has_log)
        zn_fault_corrupt(fault, log->file.name, "%s", why);
    return rc;
}

/* ---- for people ---- */

int zn_fault_explain(const struct zn_fault *fault, const char *path, const char *log,
                     const char *then, struct zmqnet_diag *diag)
{
    assert(fault->code != 0);
    if (!then && fault->error != 0)
        then = zn_fault_remedy(fault->error);
    struct zn_datafile file;
    bool is_inside = zn_datafile_parse(fault->file, ZN_IN_SUBDIRECTORY, &file);
    bool is_whole = zn_datafile_parse(fault->file, ZN_IN_DATADIR, &file) &&
                    file.kind == ZN_DATAFILE_SUBDIRECTORY;
    int code = fault->code == ZMQNET_EPROTO ? ZMQNET_ECONFIG : fault->code;
    const char *verdict = fault->file[0] ? ": " : "";
    if (fault->code == ZMQNET_EPROTO && !is_whole)
        verdict = " is corrupt: ";
    char next_sentence[sizeof diag->text] = "";
    if (then && *then)
        snprintf(next_sentence, sizeof next_sentence, ". %c%s",
                 *then >= 'a' && *then <= 'z' ? *then - 'a' + 'A' : *then, then + 1);
    return zn_error_set_for_path(
        diag, code, path, ": %s%s%s%s%s%s", is_inside ? zn_datafile_subdirectory(log).name : "",
        is_inside ? "/" : "", fault->file, verdict, fault->what, next_sentence);
}
