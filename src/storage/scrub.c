/* SPDX-License-Identifier: MIT */
#include "storage/scrub.h"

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
