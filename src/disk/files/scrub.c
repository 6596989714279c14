/* SPDX-License-Identifier: MIT */
#include "disk/files/scrub.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>

#include "disk/files/limits.h"
#include "disk/files/snapshots.h"

void zn_scrub_skip(struct zn_scrub *scrub)
{
    scrub->offset = 0;
    if (scrub->kind == ZN_DATAFILE_SEGMENT || scrub->kind == ZN_DATAFILE_MOVED)
        scrub->number++;
    else
        *scrub = (struct zn_scrub){.kind = scrub->kind + 1};
}

/* end: where its batches end; 0: where the file does. */
static int scrub_records(struct zn_scrub *scrub, int dir, struct zn_datafile file,
                         uint64_t owner_id, uint64_t end, struct zn_fault *fault)
{
    const struct zn_record_visitor validate = {zn_record_replay, NULL};
    struct zn_segment_reader reader;
    int rc = zn_segment_open(&reader, dir, file, owner_id, ZN_IO_DIRECT, fault);
    if (end == 0)
        end = reader.segment.capacity;
    if (scrub->offset > 0)
        reader.segment.bytes = scrub->offset;
    if (rc == 0)
        rc = zn_segment_read_known(&reader, reader.segment.bytes + ZN_SCRUB_STEP_BYTES, end,
                                   &validate, fault);
    if (rc == 0)
        scrub->offset = reader.segment.bytes;
    if (rc == 0 && scrub->offset >= end)
        zn_scrub_skip(scrub);
    zn_segment_close(&reader);
    return rc;
}

/* ---- the WAL ---- */

bool zn_scrub_plan_wal(struct zn_scrub *scrub, const struct zn_wal *wal)
{
    if (scrub->kind == ZN_DATAFILE_MANIFEST)
        return true;
    assert(scrub->kind == ZN_DATAFILE_SEGMENT);
    if (scrub->last_segment == 0)
        scrub->last_segment = wal->current.segment.number + 1;
    if (!zn_wal_segment_from(wal, scrub->number, &scrub->segment) ||
        scrub->segment.number > scrub->last_segment) {
        *scrub = ZN_SCRUB_OF_LOG;
        return false;
    }
    if (scrub->number != scrub->segment.number)
        scrub->offset = 0;
    scrub->number = scrub->segment.number;
    return true;
}

int zn_scrub_wal_step(struct zn_scrub *scrub, struct zn_datadir *dir, struct zn_fault *fault)
{
    if (scrub->kind == ZN_DATAFILE_SEGMENT)
        return scrub_records(scrub, dir->fd, zn_datafile_segment(scrub->number), dir->wal_id,
                             scrub->segment.bytes, fault);
    int rc = zn_manifest_verify(dir->fd, &dir->mirror, &dir->manifest, &dir->entries, fault);
    if (rc == 0)
        zn_scrub_skip(scrub);
    return rc;
}

/* ---- a log ---- */

/* This reads more than a step, so it is done once: afterwards the checksums cover it. */
static int validate_once(struct zn_logdir *log, struct zn_snapshot_reader *reader,
                         struct zn_fault *fault)
{
    if (reader->header.last_checksum == log->trusted_snapshot)
        return 0;
    int rc = zn_snapshot_validate(reader, fault);
    if (rc == 0)
        log->trusted_snapshot = reader->header.last_checksum;
    return rc;
}

/* A newer snapshot is read from the same offset on, or a busy log would see no end. */
static int scrub_snapshot(struct zn_scrub *scrub, struct zn_logdir *log, struct zn_fault *fault)
{
    struct zn_snapshot_reader reader;
    size_t bytes = ZN_SCRUB_STEP_BYTES;
    const uint8_t *data;
    int rc = zn_snapshot_open(&reader, log->fd, zn_datafile_snapshot(log->metadata.snapshot_index),
                              ZN_IO_DIRECT, fault);
    if (rc == 0)
        rc = zn_snapshot_check_log(&reader, &log->metadata, fault);
    if (rc == 0)
        rc = validate_once(log, &reader, fault);
    if (rc == 0)
        rc = zn_snapshot_read_chunk(&reader, scrub->offset, &bytes, &data, fault);
    if (rc == 0)
        scrub->offset += bytes;
    if (rc == 0 && scrub->offset >= reader.header.of.bytes)
        zn_scrub_skip(scrub);
    zn_snapshot_close(&reader);
    return rc;
}

/* Moves on to a file that the metadata names, or to the end. */
static void plan_log(struct zn_scrub *scrub, const struct zn_metadata *metadata)
{
    if (scrub->kind == ZN_DATAFILE_SNAPSHOT && metadata->snapshot_index == 0)
        zn_scrub_skip(scrub);
    if (scrub->kind == ZN_DATAFILE_MOVED && scrub->number < metadata->moved_first)
        *scrub = (struct zn_scrub){.kind = ZN_DATAFILE_MOVED, .number = metadata->moved_first};
    if (scrub->kind == ZN_DATAFILE_MOVED && scrub->number >= metadata->moved_end)
        *scrub = (struct zn_scrub){.kind = ZN_DATAFILE_SUBDIRECTORY};
}

int zn_scrub_log_step(struct zn_scrub *scrub, struct zn_logdir *log, struct zn_fault *fault)
{
    const struct zn_metadata *metadata = &log->metadata;
    int rc = 0;
    plan_log(scrub, metadata);
    if (scrub->kind == ZN_DATAFILE_METADATA) {
        rc = zn_metadata_verify(log->fd, &log->mirror, metadata, fault);
        if (rc == 0)
            zn_scrub_skip(scrub);
    } else if (scrub->kind == ZN_DATAFILE_SNAPSHOT) {
        rc = scrub_snapshot(scrub, log, fault);
    } else if (scrub->kind == ZN_DATAFILE_MOVED) {
        rc = scrub_records(scrub, log->fd, zn_datafile_moved(scrub->number), metadata->storage_id,
                           0, fault);
    }
    plan_log(scrub, metadata);
    return rc;
}

/* ---- when ---- */

bool zn_scrub_take_turn(struct zn_scrub_schedule *schedule, const struct zn_scrub *scrub,
                        uint64_t now_us)
{
    bool begins_pass = scrub->kind == ZN_DATAFILE_MANIFEST;
    if (now_us < schedule->next_step_us || (begins_pass && now_us < schedule->next_pass_us))
        return false;
    if (begins_pass) {
        schedule->begun_us = now_us;
        schedule->next_pass_us = now_us + ZN_SCRUB_PERIOD_US;
    }
    return true;
}

/* ---- the quick check ---- */

void zn_quick_check_plan(struct zn_quick_check *check, const struct zn_wal *wal)
{
    *check = (struct zn_quick_check){.lock_mtime = check->lock_mtime};
    struct zn_segment oldest;
    if (!zn_wal_segment_from(wal, wal->retired + 1, &oldest))
        return;
    check->closed_first = oldest.number;
    check->closed_end = wal->current.segment.number;
    if (wal->next.fd >= 0)
        check->open[check->open_n++] = wal->next;
    if (wal->current.fd < 0)
        check->closed_end++;
    else if (wal->current.segment.number > wal->retired)
        check->open[check->open_n++] = wal->current;
}

/* `inode` 0: any. */
static int check_attributes(int dir, const char *name, uint64_t bytes_min, ino_t inode,
                            struct zn_fault *fault)
{
    struct stat found;
    if (zn_fs_lstat(dir, name, &found) != 0)
        return errno == ENOENT ? zn_fault_corrupt(fault, name, "the file is missing") : 0;
    if (inode != 0 && found.st_ino != inode)
        return zn_fault_corrupt(fault, name, "it was replaced by another file");
    uint64_t bytes = (uint64_t)found.st_size;
    if (S_ISREG(found.st_mode) && bytes < bytes_min)
        return zn_fault_corrupt(fault, name, "it is truncated to %" PRIu64 " bytes", bytes);
    return 0;
}

static void check_lock(struct zn_quick_check *check, const struct zn_datadir *dir)
{
    struct stat lock;
    if (zn_fs_lstat(dir->fd, ZN_LOCK_NAME, &lock) != 0)
        return;
    check->is_lock_touched = lock.st_mtim.tv_sec != check->lock_mtime.tv_sec ||
                             lock.st_mtim.tv_nsec != check->lock_mtime.tv_nsec;
    check->lock_mtime = lock.st_mtim;
}

int zn_quick_check_wal(struct zn_quick_check *check, const struct zn_datadir *dir,
                       struct zn_fault *fault)
{
    check_lock(check, dir);
    int rc = 0;
    if (!dir->mirror.is_unsure)
        rc = check_attributes(dir->fd, ZN_MANIFEST_NAME, 2 * ZN_MANIFEST_SLOT_BYTES, 0, fault);
    /* The newest first, since its repair also replaces all before it. */
    for (size_t i = 0; rc == 0 && i < check->open_n; i++) {
        const struct zn_open_segment *open = &check->open[i];
        rc = check_attributes(dir->fd, zn_datafile_segment(open->segment.number).name,
                              open->segment.capacity, open->inode, fault);
    }
    for (uint64_t end = check->closed_end; rc == 0 && end > check->closed_first; end--)
        rc = check_attributes(dir->fd, zn_datafile_segment(end - 1).name,
                              ZN_SEGMENT_HEADER_BYTES + ZN_BLOCK_BYTES, 0, fault);
    return rc;
}

int zn_quick_check_log(const struct zn_logdir *log, uint64_t damaged_moved, struct zn_fault *fault)
{
    const struct zn_metadata *metadata = &log->metadata;
    int rc = 0;
    if (!log->mirror.is_unsure && zn_logdir_is_displaced(log))
        return zn_fault_corrupt(fault, ZN_METADATA_NAME, "its subdirectory is missing or replaced");
    if (!log->mirror.is_unsure)
        rc = check_attributes(log->fd, ZN_METADATA_NAME, 2 * ZN_METADATA_SLOT_BYTES, 0, fault);
    for (uint64_t n = metadata->moved_end - 1;
         rc == 0 && n >= metadata->moved_first && n > damaged_moved; n--)
        rc = check_attributes(log->fd, zn_datafile_moved(n).name,
                              ZN_SEGMENT_HEADER_BYTES + ZN_BLOCK_BYTES, 0, fault);
    if (rc == 0 && metadata->snapshot_index != 0)
        rc = check_attributes(log->fd, zn_datafile_snapshot(metadata->snapshot_index).name,
                              ZN_SNAPSHOT_HEADER_BYTES, 0, fault);
    return rc;
}
