/* SPDX-License-Identifier: MIT */
#include "storage/compaction.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "storage/snapshot_file.h"

/* At a time: with `mount -o discard`, appends wait while the disk frees the blocks of a file. */
#define FREE_BYTES (8 << 20)

static bool is_obsolete(const struct zn_datadir *dir, const struct zn_compaction *compaction,
                        const struct zn_datafile *file)
{
    if (file->kind == ZN_DATAFILE_SEGMENT)
        return file->number > 0 && file->number < compaction->oldest_segment;
    if (file->kind != ZN_DATAFILE_SNAPSHOT || file->number >= compaction->snapshot_index)
        return false;
    for (size_t i = 0; i < compaction->in_use_n; i++)
        if (file->number == compaction->in_use[i])
            return false;
    return file->number == compaction->bad_snapshot || zn_snapshot_is_ours(dir->fd, file);
}

/* Truncates a large file, unless somebody has made a link to it. Returns whether it has. */
static bool truncate_step(const struct zn_datadir *dir, const char *name)
{
    struct stat attributes;
    int fd = zn_fs_open(dir->fd, name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK);
    bool is_truncated = fd >= 0 && zn_fs_fstat(fd, &attributes) == 0 && attributes.st_nlink == 1 &&
                        attributes.st_size > FREE_BYTES + ZN_SNAPSHOT_HEADER_BYTES &&
                        zn_fs_ftruncate(fd, (uint64_t)attributes.st_size - FREE_BYTES) == 0 &&
                        zn_fs_fdatasync(fd) == 0;
    zn_fs_close(&fd);
    return is_truncated;
}

int zn_compact(struct zn_datadir *dir, struct zn_compaction *compaction, struct zn_fault *fault)
{
    struct zn_listing listing;
    /* A later step goes by the manifest of the first one, or by a newer one. */
    int rc = 0;
    if (!compaction->has_more)
        rc = zn_datadir_checkpoint(dir, &compaction->checkpoint, fault);
    compaction->has_more = false;
    if (rc != 0)
        return rc;
    assert(compaction->oldest_segment <= dir->manifest.checkpoint.first);
    assert(compaction->snapshot_index <= dir->manifest.snapshot_index);

    rc = zn_listing_read(&listing, dir->fd, fault);
    for (size_t i = 0; i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (!is_obsolete(dir, compaction, file))
            continue;
        if (file->kind == ZN_DATAFILE_SNAPSHOT && truncate_step(dir, file->name))
            compaction->has_more = true;
        else if (zn_fs_unlink(dir->fd, file->name) != 0 && errno != ENOENT)
            rc = zn_fault_io(fault, file->name, errno);
    }
    zn_listing_free(&listing);
    return rc;
}

static bool is_left_over(const struct zn_datadir *dir, const struct zn_datafile *file)
{
    switch (file->kind) {
    case ZN_DATAFILE_UNFINISHED: return strcmp(file->name, ZN_INCOMING_NAME) != 0;
    case ZN_DATAFILE_SEGMENT:
        return file->number > 0 && file->number < dir->manifest.checkpoint.first;
    case ZN_DATAFILE_SNAPSHOT:
        /* A newer one stays until it is overtaken: somebody may have brought it back. */
        return (file->number == 0 || file->number < dir->manifest.snapshot_index) &&
               zn_snapshot_is_ours(dir->fd, file);
    default: return false;
    }
}

bool zn_compact_leftovers(struct zn_datadir *dir)
{
    assert(!dir->is_unsure);
    struct zn_listing listing;
    struct zn_fault fault;
    bool has_quarantine = zn_listing_read(&listing, dir->fd, &fault) != 0;
    for (size_t i = 0; i < listing.n; i++) {
        if (listing.files[i].kind == ZN_DATAFILE_QUARANTINED)
            has_quarantine = true;
        else if (is_left_over(dir, &listing.files[i]))
            zn_fs_unlink(dir->fd, listing.files[i].name);
    }
    zn_listing_free(&listing);
    return has_quarantine;
}
