/* SPDX-License-Identifier: MIT */
#include "disk/files/quarantine.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/simulation.h"
#include "disk/files/segment.h"
#include "disk/files/snapshot_file.h"
#include "os/fs.h"

constexpr size_t COPY_BYTES = 256U << 10;

/* ---- step 2 ---- */

struct quarantine {
    int dir;
    enum zn_location location;
    uint64_t loss_epoch;
    struct zn_datafile damaged;
    const struct zn_manifest *manifest; /* in the data directory */
    const struct zn_metadata *metadata; /* in a subdirectory */
};

static bool goes_along(const struct quarantine *q, const struct zn_datafile *file)
{
    if (strcmp(file->name, q->damaged.name) == 0)
        return true;
    switch (q->damaged.kind) {
    case ZN_DATAFILE_SEGMENT:
        if (file->kind != ZN_DATAFILE_SEGMENT || file->number < q->damaged.number)
            return false;
        return file->number <= q->manifest->last_segment ||
               zn_segment_is_ours(q->dir, q->manifest->wal_id, file);
    case ZN_DATAFILE_MOVED:
        return file->kind == ZN_DATAFILE_MOVED && file->number > q->damaged.number;
    default:
        /* Without the snapshot, the files that it has replaced are worth something again. */
        if (file->kind == ZN_DATAFILE_MOVED)
            return file->number < q->metadata->moved_first;
        return file->kind == ZN_DATAFILE_SNAPSHOT && zn_snapshot_is_ours(q->dir, file);
    }
}

static int rename_files(const struct quarantine *q, struct zn_fault *fault)
{
    struct zn_listing listing;
    int rc = zn_listing_read(&listing, q->dir, q->location, fault);
    for (size_t i = 0; rc == 0 && i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (goes_along(q, file) &&
            zn_fs_rename(q->dir, file->name, zn_datafile_quarantined(file, q->loss_epoch).name) !=
                0)
            rc = zn_fault_io(fault, file->name, errno);
    }
    zn_listing_free(&listing);
    if (rc == 0 && zn_fs_fsync(q->dir) != 0)
        return zn_fault_io(fault, "", errno);
    return rc;
}

/* ---- the intact start of a corrupt segment ---- */

/* The checksums depend on the number of the segment and on the offsets, and the copy keeps both. */
static int write_copy(int fd, struct zn_segment_reader *from, struct zn_fault *fault)
{
    struct zn_segment copy = from->segment;
    uint8_t header[ZN_SEGMENT_HEADER_BYTES];
    copy.capacity = copy.bytes;
    zn_segment_encode_header(&copy, header);
    if (zn_io_write(fd, header, sizeof header, 0) != 0)
        return zn_fault_io(fault, ZN_NEW_SEGMENT_NAME, errno);
    for (uint64_t at = sizeof header; at < copy.bytes; at += COPY_BYTES) {
        const size_t bytes = copy.bytes - at < COPY_BYTES ? (size_t)(copy.bytes - at) : COPY_BYTES;
        const uint8_t *data;
        if (zn_input_read(&from->input, at, bytes, &data, fault) != 0)
            return fault->code;
        if (zn_io_write(fd, data, bytes, at) != 0)
            return zn_fault_io(fault, ZN_NEW_SEGMENT_NAME, errno);
    }
    return zn_fs_fdatasync(fd) == 0 ? 0 : zn_fault_io(fault, ZN_NEW_SEGMENT_NAME, errno);
}

/* Copies the batches before the first damage to the unfinished segment. A full disk must not
 * prevent the quarantine, so there is no copy then. */
static int copy_intact_start(const struct quarantine *q, struct zn_fault *fault)
{
    struct zn_segment_reader reader;
    int rc = zn_segment_read_intact(&reader, q->dir, q->damaged, q->manifest, fault);
    if (rc == 0 && zn_segment_has_records(&reader.segment)) {
        int fd = zn_io_create(q->dir, ZN_NEW_SEGMENT_NAME);
        rc = fd < 0 ? zn_fault_io(fault, ZN_NEW_SEGMENT_NAME, errno)
                    : write_copy(fd, &reader, fault);
        zn_fs_close(&fd);
        if (rc == 0 && zn_fs_fsync(q->dir) != 0)
            rc = zn_fault_io(fault, "", errno);
        if (rc != 0)
            zn_fs_unlink(q->dir, ZN_NEW_SEGMENT_NAME);
    }
    zn_segment_close(&reader);
    return rc != 0 && zn_fault_is_full_disk(fault) ? 0 : rc;
}

/* Puts the copy in the place of the quarantined segment. An interrupted quarantine may have made
 * that copy. The unfinished segment of a preallocation has no batch with its own number. */
static int publish_intact_start(const struct quarantine *q, bool *is_published,
                                struct zn_fault *fault)
{
    struct zn_datafile unfinished = q->damaged;
    struct zn_segment_reader reader;
    stpcpy(unfinished.name, ZN_NEW_SEGMENT_NAME);
    int rc = zn_segment_open(&reader, q->dir, unfinished, q->manifest->wal_id, ZN_IO_CACHED, fault);
    if (rc == 0)
        rc = zn_segment_read_known(&reader, reader.segment.capacity, reader.segment.capacity,
                                   nullptr, fault);
    *is_published = rc == 0 && zn_segment_has_records(&reader.segment);
    zn_segment_close(&reader);
    ZN_SOMETIMES(*is_published, "the intact start of a quarantined segment is kept");
    if (*is_published && zn_io_publish(q->dir, unfinished.name, q->damaged.name) != 0)
        return zn_fault_io(fault, q->damaged.name, errno);
    return rc != 0 && fault->error != 0 ? rc : 0;
}

/* ---- all steps ---- */

int zn_quarantine_wal(struct zn_datadir *dir, const struct zn_fault *cause, struct zn_fault *fault)
{
    struct quarantine q = {.dir = dir->fd, .location = ZN_IN_DATADIR, .manifest = &dir->manifest};
    bool is_ours = zn_datafile_parse(cause->file, q.location, &q.damaged);
    assert(is_ours && q.damaged.kind == ZN_DATAFILE_SEGMENT);
    assert(q.damaged.number >= dir->manifest.checkpoint.first);
    ZN_SOMETIMES(true, "a segment is quarantined");
    ZN_SOMETIMES(dir->entries.n > 1, "a segment of several logs is quarantined");

    int rc = zn_datadir_note_loss(dir, NULL, 0, fault);
    q.loss_epoch = dir->manifest.loss_epoch;
    bool has_copy = false;
    if (rc == 0 && !cause->is_unreadable)
        rc = copy_intact_start(&q, fault);
    if (rc == 0)
        rc = rename_files(&q, fault);
    if (rc == 0 && !cause->is_unreadable)
        rc = publish_intact_start(&q, &has_copy, fault);
    if (rc != 0)
        return rc;
    struct zn_manifest next = dir->manifest;
    next.last_segment = has_copy ? q.damaged.number : q.damaged.number - 1;
    if (next.checkpoint.segment >= q.damaged.number)
        next.checkpoint = (struct zn_checkpoint){.first = next.checkpoint.first};
    return zn_datadir_update(dir, next, fault);
}

int zn_quarantine_log(struct zn_logdir *log, const char *name, uint64_t first_new,
                      struct zn_fault *fault)
{
    struct quarantine q = {
        .dir = log->fd, .location = ZN_IN_SUBDIRECTORY, .metadata = &log->metadata};
    if (!zn_datafile_parse(name, q.location, &q.damaged))
        return zn_logdir_abandon_wal(log, first_new, fault);
    assert(q.damaged.kind == ZN_DATAFILE_SNAPSHOT || q.damaged.kind == ZN_DATAFILE_MOVED);
    ZN_SOMETIMES(q.damaged.kind == ZN_DATAFILE_SNAPSHOT, "a snapshot is quarantined");
    ZN_SOMETIMES(q.damaged.kind == ZN_DATAFILE_MOVED, "moved records are quarantined");

    struct zn_metadata next = log->metadata;
    zn_metadata_note_loss(&next);
    q.loss_epoch = next.loss_epoch;
    int rc = zn_logdir_update(log, next, fault);
    if (rc == 0 && q.damaged.kind == ZN_DATAFILE_MOVED)
        rc = zn_logdir_abandon_wal(log, first_new, fault);
    if (rc == 0)
        rc = rename_files(&q, fault);
    if (rc != 0)
        return rc;
    if (q.damaged.kind == ZN_DATAFILE_SNAPSHOT) {
        next.snapshot_index = 0;
    } else {
        assert(next.moved_first <= q.damaged.number && q.damaged.number < next.moved_end);
        next.moved_end = q.damaged.number;
    }
    return zn_logdir_update(log, next, fault);
}

/* ---- the end ---- */

static bool may_have_files(const struct zn_logdir *log)
{
    struct zn_listing listing;
    struct zn_fault fault;
    bool may_have = zn_listing_read(&listing, log->fd, ZN_IN_SUBDIRECTORY, &fault) != 0 ||
                    zn_listing_find(&listing, ZN_DATAFILE_QUARANTINED);
    zn_listing_free(&listing);
    return may_have;
}

static bool is_needed(const struct zn_datadir *dir)
{
    for (size_t i = 0; i < dir->entries.n; i++)
        if (dir->entries.at[i].loss_epoch != 0)
            return true;
    return false;
}

bool zn_quarantine_exists(struct zn_logdir *log)
{
    struct zn_datadir *dir = log->parent;
    zn_mutex_lock(&dir->mutex);
    bool exists = zn_manifest_entries_find(&dir->entries, log->metadata.log)->loss_epoch != 0;
    zn_mutex_unlock(&dir->mutex);
    return exists || may_have_files(log);
}

static int delete_files(int dir, enum zn_location location, size_t *files_n, struct zn_fault *fault)
{
    struct zn_listing listing;
    int rc = zn_listing_read(&listing, dir, location, fault);
    for (size_t i = 0; i < listing.n; i++) {
        const struct zn_datafile *file = &listing.files[i];
        if (file->kind != ZN_DATAFILE_QUARANTINED)
            continue;
        if (zn_fs_unlink(dir, file->name) == 0)
            ++*files_n;
        else
            rc = zn_fault_io(fault, file->name, errno);
    }
    zn_listing_free(&listing);
    return rc;
}

int zn_quarantine_release_wal(struct zn_datadir *dir, size_t *files_n, struct zn_fault *fault)
{
    if (!dir->may_have_quarantine || is_needed(dir))
        return 0;
    struct zn_manifest next = dir->manifest;
    next.held_segment = 0;
    /* The files may go only when the manifest on the disk agrees that no log needs them. */
    bool must_write = dir->mirror.is_unsure || dir->manifest.held_segment != 0;
    int rc = must_write ? zn_datadir_update(dir, next, fault) : 0;
    if (rc == 0)
        rc = delete_files(dir->fd, ZN_IN_DATADIR, files_n, fault);
    dir->may_have_quarantine = rc != 0;
    zn_datadir_measure(dir);
    return rc;
}

static int release_entry(struct zn_datadir *dir, const struct zn_metadata *metadata,
                         size_t *files_n, struct zn_fault *fault)
{
    struct zn_manifest_entry *entry = zn_manifest_entries_find(&dir->entries, metadata->log);
    if (entry->loss_epoch == metadata->wal_loss_epoch)
        entry->loss_epoch = 0;
    ZN_SOMETIMES(is_needed(dir), "a quarantine stays for another log");
    if (zn_datadir_update(dir, dir->manifest, fault) != 0)
        return fault->code;
    return zn_quarantine_release_wal(dir, files_n, fault);
}

int zn_quarantine_release(struct zn_logdir *log, size_t *files_n, struct zn_fault *fault)
{
    if (delete_files(log->fd, ZN_IN_SUBDIRECTORY, files_n, fault) != 0)
        return fault->code;
    zn_mutex_lock(&log->parent->mutex);
    int rc = release_entry(log->parent, &log->metadata, files_n, fault);
    zn_mutex_unlock(&log->parent->mutex);
    return rc;
}
