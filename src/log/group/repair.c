/* SPDX-License-Identifier: MIT */
#include "log/group/repair.h"

#include "log/group/internal.h"
#include "log/group/snapshot_take.h"
#include "log/group/snapshots.h"

static bool has_records(const struct zn_datafile *file)
{
    return file->kind == ZN_DATAFILE_SEGMENT || file->kind == ZN_DATAFILE_MOVED;
}

static bool is_witness_without_state(const struct zn_group *group)
{
    return zn_group_raft_status(group).role == ZMQNET_ROLE_WITNESS &&
           !zn_group_keeps_state(group) && zn_group_applied_index(group) == 0 &&
           group->snapshots.loading_index == 0 && group->apply_driver.stopped_index == 0;
}

void zn_repair_begin(struct zn_group *group, const struct zn_logstore_completion *notice)
{
    const struct zn_datafile *file = &notice->file;
    const char *remedy = NULL;
    if (file->kind == ZN_DATAFILE_SNAPSHOT && is_witness_without_state(group))
        remedy = "a witness needs no snapshot, so the replica deletes this file. Check the disk";
    else if (file->kind == ZN_DATAFILE_SNAPSHOT && file->number > zn_group_applied_index(group))
        remedy = "the replica cannot repair this snapshot, because it has not loaded the snapshot. "
                 "Check the disk. Restart this replica only if a majority is ready without it";
    if (has_records(file) && group->raft && zn_raft_replay_index(group->raft) != 0)
        remedy = "the replica can repair this file only if it has applied the entries in the file. "
                 "Check the disk, and keep the replica running unless its log stops";
    if (remedy)
        zn_events_report_fault(&group->actor, ZN_CONTINUE, &notice->fault, remedy);
    else
        zn_events_report_notice(&group->actor, notice);
    if (file->kind != ZN_DATAFILE_SNAPSHOT)
        return;
    if (file->number == ZN_LEADERLESS_BACKUP_INDEX)
        zn_snapshots_forget_leaderless_backup(&group->snapshots);
    else if (file->number != zn_logstore_snapshot_index(group->store))
        zn_raft_snapshot_replaced(group->raft, file->number); /* it was kept for a transfer only */
}

/* Takes the next step in the repair of a segment. `index` is from zn_logstore_take_wal_repair(). */
static void repair_wal(struct zn_group *group, uint64_t index)
{
    bool keeps_log = zn_roster_self(&group->roster)->wanted != ZMQNET_ROLE_NONE;
    if (index == UINT64_MAX)
        zn_raft_force_record(group->raft);
    else if (!keeps_log && index > zn_group_raft_status(group).commit_index)
        zn_raft_rewrite_uncommitted(group->raft);
    else if (index > zn_logstore_snapshot_index(group->store))
        zn_snapshot_take_for_repair(group, index);
    else
        zn_snapshots_compact(group);
}

bool zn_repair_is_discarding(const struct zn_group *group)
{
    return zn_logstore_snapshot_index(group->store) == 0 &&
           zn_logstore_damaged_files(group->store).snapshot_index != 0;
}

static void repair_snapshot(struct zn_group *group, uint64_t index)
{
    if (zn_repair_is_discarding(group)) {
        if (zn_raft_is_all_on_disk(group->raft))
            zn_logstore_discard_snapshot(group->store);
    } else if (!is_witness_without_state(group)) {
        zn_snapshot_take_for_repair(group, index);
    } else if (zn_raft_forget_snapshot(group->raft)) {
        zn_logstore_forget_snapshot(group->store);
        group->snapshots.is_load_due = false;
        group->snapshots.full = (struct zn_raft_snapshot){0};
        group->startup.found.snapshot = (struct zn_raft_snapshot){0};
    }
}

void zn_repair_tick(struct zn_group *group)
{
    uint64_t damaged_index = zn_logstore_damaged_files(group->store).snapshot_index;
    uint64_t index;
    if (damaged_index != 0)
        repair_snapshot(group, damaged_index);
    if (zn_logstore_take_wal_repair(group->store, &index))
        repair_wal(group, index);
}
