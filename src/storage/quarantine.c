/* SPDX-License-Identifier: MIT */
#include "storage/quarantine.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/simulation.h"
#include "os/fs.h"
#include "storage/segment.h"
#include "storage/snapshot_file.h"

static bool goes_with(const struct zn_datadir *dir, const struct zn_datafile *bad,
                      const struct zn_datafile *file)
{
    if (strcmp(file->name, bad->name) == 0)
        return true;
    if (bad->kind == ZN_DATAFILE_SEGMENT) {
        if (file->kind != ZN_DATAFILE_SEGMENT || file->number < bad->number)
            return false;
        return file->number <= dir->manifest.last_segment ||
               zn_segment_is_ours(dir->fd, dir->manifest.storage_id, file);
    }
    /* Without the snapshot, the files that it has replaced are worth something again. */
    if (file->kind == ZN_DATAFILE_SEGMENT)
        return file->number > 0 && file->number < dir->manifest.checkpoint.first;
    return file->kind == ZN_DATAFILE_SNAPSHOT && zn_snapshot_is_ours(dir->fd, file);
}

static int rename_files(const struct zn_datadir *dir, const struct zn_datafile *bad,
                        struct zn_fault *fault)
{
    struct zn_listing listing;
    int rc = zn_listing_read(&listing, dir->fd, fault);
    for (size_t i = 0; rc == 0 && i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (!goes_with(dir, bad, file))
            continue;
        const struct zn_datafile aside = zn_datafile_quarantined(file, dir->manifest.loss);
        if (zn_fs_rename(dir->fd, file->name, aside.name) != 0)
            rc = zn_fault_io(fault, file->name, errno);
    }
    zn_listing_free(&listing);
    if (rc == 0 && zn_fs_fsync(dir->fd) != 0)
        return zn_fault_io(fault, "", errno);
    return rc;
}

int zn_quarantine(struct zn_datadir *dir, const char *name, struct zn_fault *fault)
{
    struct zn_datafile bad;
    bool is_ours = zn_datafile_parse(name, &bad);
    assert(is_ours && (bad.kind == ZN_DATAFILE_SEGMENT || bad.kind == ZN_DATAFILE_SNAPSHOT));

    ZN_SOMETIMES(bad.kind == ZN_DATAFILE_SEGMENT, "a segment is quarantined");
    ZN_SOMETIMES(bad.kind == ZN_DATAFILE_SNAPSHOT, "a snapshot is quarantined");
    struct zn_manifest next = dir->manifest;
    next.loss = zn_datadir_new_id(next.loss > next.storage_id ? next.loss : next.storage_id);
    int rc = zn_datadir_update(dir, next, fault);
    if (rc == 0)
        rc = rename_files(dir, &bad, fault);
    if (rc != 0)
        return rc;

    if (bad.kind == ZN_DATAFILE_SNAPSHOT) {
        next.snapshot_index = 0;
    } else {
        assert(bad.number >= next.checkpoint.first);
        next.last_segment = bad.number - 1;
        if (next.checkpoint.segment >= bad.number)
            next.checkpoint = (struct zn_checkpoint){.first = next.checkpoint.first};
    }
    return zn_datadir_update(dir, next, fault);
}

int zn_quarantine_release(struct zn_datadir *dir, size_t *files_n, struct zn_fault *fault)
{
    struct zn_listing listing;
    int rc = zn_listing_read(&listing, dir->fd, fault);
    for (size_t i = 0; i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (file->kind != ZN_DATAFILE_QUARANTINED)
            continue;
        if (zn_fs_unlink(dir->fd, file->name) == 0)
            ++*files_n;
        else
            rc = zn_fault_io(fault, file->name, errno);
    }
    zn_listing_free(&listing);
    return rc;
}
