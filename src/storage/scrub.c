/* SPDX-License-Identifier: MIT */
#include "storage/scrub.h"

#include <errno.h>
#include <inttypes.h>

#include "storage/snapshots.h"

void zn_scrub_skip(struct zn_scrub *scrub)
{
    scrub->offset = 0;
    if (scrub->kind == ZN_DATAFILE_MANIFEST)
        scrub->kind = ZN_DATAFILE_SNAPSHOT;
    else if (scrub->kind == ZN_DATAFILE_SNAPSHOT)
        *scrub = (struct zn_scrub){.kind = ZN_DATAFILE_SEGMENT};
    else
        scrub->number++;
}

bool zn_scrub_plan(struct zn_scrub *scrub, const struct zn_wal *wal, uint64_t snapshot_index)
{
    if (scrub->kind == ZN_DATAFILE_MANIFEST)
        return true;
    if (scrub->kind == ZN_DATAFILE_SNAPSHOT) {
        /* A newer snapshot is read from the same offset on, or a busy log would see no end. */
        scrub->number = snapshot_index;
        if (snapshot_index > 0)
            return true;
        zn_scrub_skip(scrub);
    }
    if (scrub->last_segment == 0)
        scrub->last_segment = wal->current.segment.number + 1;
    if (!zn_wal_segment_from(wal, scrub->number, &scrub->segment) ||
        scrub->segment.number > scrub->last_segment) {
        *scrub = (struct zn_scrub){0};
        return false;
    }
    if (scrub->number != scrub->segment.number)
        scrub->offset = 0;
    scrub->number = scrub->segment.number;
    return true;
}

static int scrub_manifest(struct zn_datadir *dir, struct zn_fault *fault)
{
    struct zn_manifest found;
    int other;
    if (dir->is_unsure)
        return 0; /* a failed write may have torn a copy; the next checkpoint writes both */
    int rc = zn_manifest_read(dir->fd, &found, &other, fault);
    zn_raft_command_drop(&found.origin.members);
    if (rc != 0)
        return rc;
    dir->other_copy = other;
    if (found.storage_id != dir->manifest.storage_id || found.sequence != dir->manifest.sequence)
        return zn_fault_corrupt(fault, ZN_MANIFEST_NAME, "it is not what was written last");
    return fault->code;
}

/* This reads more than a step, so it is done once: afterwards the checksums vouch for it. */
static int validate_once(struct zn_datadir *dir, struct zn_snapshot_reader *reader,
                         struct zn_fault *fault)
{
    if (reader->header.last_checksum == dir->trusted_snapshot)
        return 0;
    int rc = zn_snapshot_validate(reader, fault);
    if (rc == 0)
        dir->trusted_snapshot = reader->header.last_checksum;
    return rc;
}

static int scrub_snapshot(struct zn_scrub *scrub, struct zn_datadir *dir, bool *is_done,
                          struct zn_fault *fault)
{
    struct zn_snapshot_reader reader;
    size_t bytes = ZN_SCRUB_STEP_BYTES;
    const uint8_t *data;
    int rc = zn_snapshot_open(&reader, dir->fd, zn_datafile_snapshot(scrub->number), ZN_IO_DIRECT,
                              fault);
    if (rc == 0 && scrub->number == dir->manifest.snapshot_index)
        rc = zn_snapshot_check_log(&reader, &dir->manifest, fault);
    if (rc == 0)
        rc = validate_once(dir, &reader, fault);
    if (rc == 0)
        rc = zn_snapshot_read_chunk(&reader, scrub->offset, &bytes, &data, fault);
    if (rc == 0)
        scrub->offset += bytes;
    *is_done = scrub->offset >= reader.header.of.bytes;
    zn_snapshot_close(&reader);
    return rc;
}

static int scrub_segment(struct zn_scrub *scrub, int dir, bool *is_done, struct zn_fault *fault)
{
    const struct zn_segment *known = &scrub->segment;
    struct zn_segment_reader reader;
    int rc = zn_segment_open(&reader, dir, known->storage_id, known->number, ZN_IO_DIRECT, fault);
    if (scrub->offset > 0)
        reader.segment.bytes = scrub->offset;
    if (rc == 0)
        rc = zn_segment_read_known(&reader, reader.segment.bytes + ZN_SCRUB_STEP_BYTES,
                                   known->bytes, NULL, fault);
    if (rc == 0)
        scrub->offset = reader.segment.bytes;
    *is_done = scrub->offset >= known->bytes;
    zn_segment_close(&reader);
    return rc;
}

int zn_scrub_step(struct zn_scrub *scrub, struct zn_datadir *dir, struct zn_fault *fault)
{
    bool is_done = true;
    int rc;
    if (scrub->kind == ZN_DATAFILE_MANIFEST)
        rc = scrub_manifest(dir, fault);
    else if (scrub->kind == ZN_DATAFILE_SNAPSHOT)
        rc = scrub_snapshot(scrub, dir, &is_done, fault);
    else
        rc = scrub_segment(scrub, dir->fd, &is_done, fault);
    if (rc == 0 && is_done)
        zn_scrub_skip(scrub);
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

/* ---- the light scrub ---- */

void zn_light_scrub_plan(struct zn_light_scrub *light, const struct zn_wal *wal,
                         uint64_t snapshot_index)
{
    *light =
        (struct zn_light_scrub){.snapshot_index = snapshot_index, .lock_mtime = light->lock_mtime};
    struct zn_segment oldest;
    if (!zn_wal_segment_from(wal, wal->retired + 1, &oldest))
        return;
    light->closed_first = oldest.number;
    light->closed_end = wal->current.segment.number;
    if (wal->next.fd >= 0)
        light->open[light->open_n++] = wal->next;
    if (wal->current.fd < 0)
        light->closed_end++;
    else if (wal->current.segment.number > wal->retired)
        light->open[light->open_n++] = wal->current;
}

/* `inode` 0: any. */
static int check_attributes(const struct zn_datadir *dir, const char *name, uint64_t bytes_min,
                            ino_t inode, struct zn_fault *fault)
{
    struct stat found;
    if (zn_fs_lstat(dir->fd, name, &found) != 0)
        return errno == ENOENT ? zn_fault_corrupt(fault, name, "the file is missing") : 0;
    if (inode != 0 && found.st_ino != inode)
        return zn_fault_corrupt(fault, name, "another file has taken its place");
    uint64_t bytes = (uint64_t)found.st_size;
    if (S_ISREG(found.st_mode) && bytes < bytes_min)
        return zn_fault_corrupt(fault, name, "it is truncated to %" PRIu64 " bytes", bytes);
    return 0;
}

static void check_lock(struct zn_light_scrub *light, const struct zn_datadir *dir)
{
    struct stat lock;
    if (zn_fs_lstat(dir->fd, ZN_LOCK_NAME, &lock) != 0)
        return;
    light->is_lock_touched = lock.st_mtim.tv_sec != light->lock_mtime.tv_sec ||
                             lock.st_mtim.tv_nsec != light->lock_mtime.tv_nsec;
    light->lock_mtime = lock.st_mtim;
}

int zn_light_scrub_run(struct zn_light_scrub *light, const struct zn_datadir *dir,
                       struct zn_fault *fault)
{
    check_lock(light, dir);
    int rc = 0;
    if (!dir->is_unsure)
        rc = check_attributes(dir, ZN_MANIFEST_NAME, 2 * ZN_MANIFEST_COPY_BYTES, 0, fault);
    /* The newest first, since its repair also replaces all before it. */
    for (size_t i = 0; rc == 0 && i < light->open_n; i++) {
        const struct zn_open_segment *open = &light->open[i];
        rc = check_attributes(dir, zn_datafile_segment(open->segment.number).name,
                              open->segment.capacity, open->inode, fault);
    }
    for (uint64_t end = light->closed_end; rc == 0 && end > light->closed_first; end--)
        rc = check_attributes(dir, zn_datafile_segment(end - 1).name,
                              ZN_SEGMENT_HEADER_BYTES + ZN_BLOCK_BYTES, 0, fault);
    if (rc == 0 && light->snapshot_index != 0)
        rc = check_attributes(dir, zn_datafile_snapshot(light->snapshot_index).name,
                              ZN_SNAPSHOT_HEADER_BYTES, 0, fault);
    return rc;
}
