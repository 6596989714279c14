/* SPDX-License-Identifier: MIT */
#include "disk/files/compaction.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/simulation.h"
#include "disk/files/snapshot_file.h"

/* At a time: with `mount -o discard`, appends wait while the disk frees the blocks of a file. */
#define FREE_BYTES (8 << 20)

/* ---- the WAL ---- */

/* Returns 0, or -1 with errno. */
static int remove_segment(const struct zn_datadir *dir, const struct zn_datafile *file)
{
    const struct zn_manifest *manifest = &dir->manifest;
    ZN_SOMETIMES(file->number <= manifest->held_segment, "compaction quarantines a segment");
    if (file->number <= manifest->held_segment)
        return zn_fs_rename(dir->fd, file->name,
                            zn_datafile_quarantined(file, manifest->loss_epoch).name);
    return zn_fs_unlink(dir->fd, file->name);
}

int zn_compact_wal(struct zn_datadir *dir, const struct zn_checkpoint *checkpoint,
                   uint64_t oldest_segment, struct zn_fault *fault)
{
    struct zn_listing listing;
    if (zn_datadir_checkpoint(dir, checkpoint, fault) != 0)
        return fault->code;
    assert(oldest_segment <= dir->manifest.checkpoint.first);
    int rc = zn_listing_read(&listing, dir->fd, ZN_IN_DATADIR, fault);
    for (size_t i = 0; i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (file->kind != ZN_DATAFILE_SEGMENT || file->number == 0 ||
            file->number >= oldest_segment)
            continue;
        if (remove_segment(dir, file) != 0 && errno != ENOENT)
            rc = zn_fault_io(fault, file->name, errno);
    }
    zn_listing_free(&listing);
    return rc;
}

/* ---- a subdirectory ---- */

static bool is_obsolete(const struct zn_logdir *log, const struct zn_compaction *compaction,
                        const struct zn_datafile *file)
{
    if (file->kind == ZN_DATAFILE_MOVED)
        return file->number < compaction->oldest_moved;
    if (file->kind != ZN_DATAFILE_SNAPSHOT || file->number >= compaction->snapshot_index)
        return false;
    for (size_t i = 0; i < compaction->in_use_n; i++)
        if (file->number == compaction->in_use[i])
            return false;
    return file->number == compaction->damaged_snapshot || zn_snapshot_is_ours(log->fd, file);
}

/* Truncates a large file, unless somebody has made a link to it. Returns whether it has. */
static bool truncate_step(const struct zn_logdir *log, const char *name)
{
    struct stat attributes;
    int fd = zn_fs_open(log->fd, name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK);
    bool is_truncated = fd >= 0 && zn_fs_fstat(fd, &attributes) == 0 && attributes.st_nlink == 1 &&
                        attributes.st_size > FREE_BYTES + ZN_SNAPSHOT_HEADER_BYTES &&
                        zn_fs_ftruncate(fd, (uint64_t)attributes.st_size - FREE_BYTES) == 0 &&
                        zn_fs_fdatasync(fd) == 0;
    zn_fs_close(&fd);
    return is_truncated;
}

int zn_compact(struct zn_logdir *log, struct zn_compaction *compaction, struct zn_fault *fault)
{
    struct zn_listing listing;
    struct zn_metadata next = log->metadata;
    assert(compaction->oldest_moved <= compaction->moved_first);
    assert(compaction->moved_first <= next.moved_end);
    assert(compaction->snapshot_index <= next.snapshot_index);
    compaction->has_more = false;
    next.moved_first = compaction->moved_first;
    int rc = next.moved_first > log->metadata.moved_first ? zn_logdir_update(log, next, fault)
                                                          : zn_logdir_sync(log, fault);
    if (rc != 0)
        return rc;

    rc = zn_listing_read(&listing, log->fd, ZN_IN_SUBDIRECTORY, fault);
    for (size_t i = 0; i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (!is_obsolete(log, compaction, file))
            continue;
        if (file->kind == ZN_DATAFILE_SNAPSHOT && truncate_step(log, file->name))
            compaction->has_more = true;
        else if (zn_fs_unlink(log->fd, file->name) != 0 && errno != ENOENT)
            rc = zn_fault_io(fault, file->name, errno);
    }
    zn_listing_free(&listing);
    return rc;
}

/* A snapshot that is newer than the metadata's was renamed just before the process ended. Nothing
 * has relied on that file, and it takes the space that is reserved for the next snapshot. But if
 * the log has lost its snapshot, an operator may have put that file back, so it is kept. */
static bool is_unused_snapshot(const struct zn_metadata *metadata, uint64_t index)
{
    bool has_lost_snapshot = metadata->snapshot_index == 0 && metadata->loss_epoch != 0;
    return index == 0 || (index != metadata->snapshot_index && !has_lost_snapshot);
}

static bool is_left_over(const struct zn_logdir *log, const struct zn_datafile *file)
{
    switch (file->kind) {
    case ZN_DATAFILE_UNFINISHED: return strcmp(file->name, ZN_INCOMING_NAME) != 0;
    case ZN_DATAFILE_MOVED:
        return file->number < log->metadata.moved_first || file->number == log->metadata.moved_end;
    case ZN_DATAFILE_SNAPSHOT:
        return is_unused_snapshot(&log->metadata, file->number) &&
               zn_snapshot_is_ours(log->fd, file);
    default: return false;
    }
}

void zn_compact_leftovers(struct zn_logdir *log)
{
    assert(!log->mirror.is_unsure);
    struct zn_listing listing;
    struct zn_fault fault;
    zn_listing_read(&listing, log->fd, ZN_IN_SUBDIRECTORY, &fault);
    for (size_t i = 0; i < listing.n; i++)
        if (is_left_over(log, &listing.files[i]))
            zn_fs_unlink(log->fd, listing.files[i].name);
    zn_listing_free(&listing);
}
