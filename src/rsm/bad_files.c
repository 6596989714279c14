/* SPDX-License-Identifier: MIT */
/* Judges the failed reads of a running replica, and notes which files repair.c has to replace. */
#include <assert.h>

#include "rsm/group.h"

/* A failing disk may take minutes for one read, so a streak is forgotten only after long. */
#define STREAK_GAP_US (300 * ZN_SECOND)

/* Whether the I/O error has lasted. The first one of a streak is reported. */
static bool stays_unreadable(struct zmqnet_raft *r, const struct zn_datafile *file,
                             const struct zn_fault *fault)
{
    struct zn_read_failures *streak = &r->bad.failures[file->kind];
    if (streak->error != fault->error || streak->number != file->number ||
        r->now_us > streak->last_us + STREAK_GAP_US) {
        *streak = (struct zn_read_failures){fault->error, file->number, 1, r->now_us};
        zn_ordered_fault(r, ZN_GOES_ON, fault, NULL);
    } else if (r->now_us >= streak->last_us + ZN_RAFT_RETRY_US) {
        streak->n++;
        streak->last_us = r->now_us;
    }
    return fault->is_unreadable && streak->n >= ZN_UNREADABLE_TRIES;
}

static bool is_known(const struct zmqnet_raft *r, const struct zn_datafile *file)
{
    switch (file->kind) {
    case ZN_DATAFILE_MANIFEST: return r->bad.manifest;
    case ZN_DATAFILE_SNAPSHOT: return file->number != 0 && file->number == r->bad.snapshot;
    default: return file->number <= r->wal.retired;
    }
}

static void note_snapshot(struct zmqnet_raft *r, uint64_t index)
{
    if (index == 0)
        r->unapplied_backup.index = 0;
    else if (index == r->latest)
        r->bad.snapshot = index;
    else
        zn_raft_snapshot_replaced(r->core, index); /* it was kept for a transfer only */
    r->bad.last_snapshot = index;
}

bool zn_bad_file_note(struct zmqnet_raft *r, const struct zn_fault *fault)
{
    struct zn_datafile file;
    bool is_ours = zn_datafile_parse(fault->file, &file);
    assert(is_ours && file.kind <= ZN_DATAFILE_SEGMENT);
    if (is_known(r, &file))
        return true;
    if (fault->error != 0 && !stays_unreadable(r, &file, fault))
        return false;
    r->bad.failures[file.kind] = (struct zn_read_failures){0};
    zn_ordered_fault(r, ZN_GOES_ON, fault, "the replica repairs it from memory; check the disk");
    if (file.kind == ZN_DATAFILE_MANIFEST) {
        r->bad.manifest = true;
    } else if (file.kind == ZN_DATAFILE_SNAPSHOT) {
        note_snapshot(r, file.number);
    } else {
        r->bad.segment = file.number;
        zn_wal_retire(&r->wal, file.number);
    }
    return true;
}

void zn_bad_file_new_snapshot(struct zmqnet_raft *r)
{
    if (r->bad.snapshot == 0)
        return;
    zn_raft_snapshot_replaced(r->core, r->bad.snapshot);
    zn_ordered_say(r, ZN_GOES_ON, 0, "%s is repaired: a new snapshot has replaced it",
                   zn_datafile_snapshot(r->bad.snapshot).name);
    r->bad.snapshot = 0;
}

void zn_bad_file_compacted(struct zmqnet_raft *r, uint64_t oldest_segment)
{
    if (r->bad.segment == 0 || r->bad.segment >= oldest_segment)
        return;
    zn_ordered_say(r, ZN_GOES_ON, 0, "%s is repaired: other files have all that it had",
                   zn_datafile_segment(r->bad.segment).name);
    r->bad.segment = 0;
}
