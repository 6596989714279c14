/* SPDX-License-Identifier: MIT */
#include "rsm/bad_files.h"

#include <assert.h>

#include "rsm/group.h"

/* A failing disk may take minutes for one read, so a streak is forgotten only after long. */
#define STREAK_GAP_US (300 * ZN_SECOND)

/* Whether the I/O error has lasted. The first one of a streak is reported. */
static bool stays_unreadable(struct zmqnet_raft *group, const struct zn_datafile *file,
                             const struct zn_fault *fault)
{
    struct zn_read_failures *streak = &group->bad_files.failures[file->kind];
    if (streak->error != fault->error || streak->file_number != file->number ||
        group->now_us > streak->last_us + STREAK_GAP_US) {
        *streak = (struct zn_read_failures){
            .error = fault->error,
            .file_number = file->number,
            .n = 1,
            .last_us = group->now_us,
        };
        zn_events_report_fault(group, ZN_CONTINUE, fault, NULL);
    } else if (group->now_us >= streak->last_us + ZN_RAFT_RETRY_US) {
        streak->n++;
        streak->last_us = group->now_us;
    }
    return fault->is_unreadable && streak->n >= ZN_UNREADABLE_TRIES;
}

static bool is_known(const struct zmqnet_raft *group, const struct zn_datafile *file)
{
    const struct zn_bad_files *bad = &group->bad_files;
    switch (file->kind) {
    case ZN_DATAFILE_MANIFEST: return bad->manifest;
    case ZN_DATAFILE_SNAPSHOT: return file->number != 0 && file->number == bad->snapshot_index;
    default: return file->number <= group->wal.retired;
    }
}

static void give_up_snapshot(struct zmqnet_raft *group, uint64_t index)
{
    if (index == ZN_LEADERLESS_BACKUP_INDEX)
        zn_snapshots_forget_leaderless_backup(&group->snapshots);
    else if (index == group->snapshots.latest_index)
        group->bad_files.snapshot_index = index;
    else
        zn_raft_snapshot_replaced(group->raft, index); /* it was kept for a transfer only */
    group->bad_files.last_snapshot_index = index;
}

bool zn_bad_files_read_failed(struct zmqnet_raft *group, const struct zn_fault *fault)
{
    struct zn_bad_files *bad = &group->bad_files;
    struct zn_datafile file;
    bool is_ours = zn_datafile_parse(fault->file, &file);
    assert(is_ours && file.kind <= ZN_DATAFILE_SEGMENT);
    if (is_known(group, &file))
        return true;
    /* Faults seldom come alone, and a file that could not be read has not been verified. */
    zn_scrub_request(&group->repair.schedule);
    if (fault->error != 0 && !stays_unreadable(group, &file, fault))
        return false;
    bad->failures[file.kind] = (struct zn_read_failures){0};
    const char *remedy = "the replica repairs it from memory: keep it running until `zmqnet "
                         "inspect` finds every file sound, and check the disk";
    if (file.kind == ZN_DATAFILE_SNAPSHOT && file.number > zn_group_applied_index(group))
        remedy = "the replica has not loaded it, so cannot repair it: check the disk, and start "
                 "the replica again only if a majority is ready without it";
    if (file.kind == ZN_DATAFILE_SEGMENT && zn_raft_replay_index(group->raft) != 0)
        remedy = "the replica can repair it only if it has applied its entries: check the disk, "
                 "and keep the replica running unless its log stops";
    zn_events_report_fault(group, ZN_CONTINUE, fault, remedy);
    if (file.kind == ZN_DATAFILE_MANIFEST) {
        bad->manifest = true;
    } else if (file.kind == ZN_DATAFILE_SNAPSHOT) {
        give_up_snapshot(group, file.number);
    } else {
        bad->segment = file.number;
        zn_wal_retire(&group->wal, file.number);
    }
    return true;
}

/* The open segment would go on taking records, until the scrubber came to it. */
void zn_bad_files_check_directory(struct zmqnet_raft *group)
{
    struct zn_bad_files *bad = &group->bad_files;
    struct zn_wal *wal = &group->wal;
    bad->directory = bad->directory && zn_bad_files_any(bad);
    if (!group->raft || !atomic_load(&group->dir.was_removed))
        return;
    atomic_store(&group->dir.was_removed, false);
    if (bad->directory)
        return;
    bad->directory = true;
    bad->manifest = true;
    if (group->snapshots.latest_index != 0)
        give_up_snapshot(group, group->snapshots.latest_index);
    bad->segment = wal->next.fd >= 0 ? wal->next.segment.number : wal->current.segment.number;
    zn_wal_retire(wal, bad->segment);
}

void zn_bad_files_manifest_written(struct zmqnet_raft *group)
{
    if (!group->bad_files.manifest)
        return;
    zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED, "%s is repaired",
                     ZN_MANIFEST_NAME);
    group->bad_files.manifest = false;
}

void zn_bad_files_snapshot_taken(struct zmqnet_raft *group)
{
    struct zn_bad_files *bad = &group->bad_files;
    if (bad->snapshot_index == 0)
        return;
    zn_raft_snapshot_replaced(group->raft, bad->snapshot_index);
    zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED,
                     "%s is repaired: a new snapshot has replaced it",
                     zn_datafile_snapshot(bad->snapshot_index).name);
    bad->snapshot_index = 0;
}

void zn_bad_files_compacted(struct zmqnet_raft *group, uint64_t oldest_segment)
{
    struct zn_bad_files *bad = &group->bad_files;
    if (bad->segment == 0 || bad->segment >= oldest_segment)
        return;
    zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED,
                     "%s is repaired: other files have all that it had",
                     zn_datafile_segment(bad->segment).name);
    bad->segment = 0;
}
