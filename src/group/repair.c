/* SPDX-License-Identifier: MIT */
#include "group/repair.h"

#include "group/internal.h"

static bool has_records(const struct zn_datafile *file)
{
    return file->kind == ZN_DATAFILE_SEGMENT || file->kind == ZN_DATAFILE_MOVED;
}

void zn_repair_begin(struct zmqnet_raft *group, const struct zn_datafile *file,
                     const struct zn_fault *fault)
{
    const char *remedy = "the replica repairs it from memory: keep it running until `zmqnet "
                         "inspect` finds every file sound, and check the disk";
    if (file->kind == ZN_DATAFILE_SNAPSHOT && file->number > zn_group_applied_index(group))
        remedy = "the replica has not loaded it, so cannot repair it: check the disk, and start "
                 "the replica again only if a majority is ready without it";
    if (has_records(file) && group->raft && zn_raft_replay_index(group->raft) != 0)
        remedy = "the replica can repair it only if it has applied its entries: check the disk, "
                 "and keep the replica running unless its log stops";
    zn_events_report_fault(group, ZN_CONTINUE, fault, remedy);
    if (file->kind != ZN_DATAFILE_SNAPSHOT)
        return;
    if (file->number == ZN_LEADERLESS_BACKUP_INDEX)
        zn_snapshots_forget_leaderless_backup(&group->snapshots);
    else if (file->number != zn_store_snapshot_index(group->store))
        zn_raft_snapshot_replaced(group->raft, file->number); /* it was kept for a transfer only */
}

void zn_repair_end(struct zmqnet_raft *group, const struct zn_datafile *file)
{
    bool is_shared = file->kind == ZN_DATAFILE_MANIFEST || file->kind == ZN_DATAFILE_SEGMENT;
    const char *how = "";
    if (file->kind == ZN_DATAFILE_SNAPSHOT)
        how = ": a new snapshot has replaced it";
    else if (has_records(file))
        how = ": other files have all that it had";
    zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED, "%s%s%s is repaired%s",
                     is_shared ? "" : zn_datafile_subdirectory(group->options.name).name,
                     is_shared ? "" : "/", file->name, how);
}

/* Takes the next step in the repair of a segment. `index` is from zn_store_take_wal_repair(). */
static void repair_wal(struct zmqnet_raft *group, uint64_t index)
{
    bool keeps_log = zn_roster_self(&group->roster)->wanted != ZMQNET_ROLE_NONE;
    if (index == UINT64_MAX)
        zn_raft_force_record(group->raft);
    else if (!keeps_log && index > zn_group_raft_status(group).commit_index)
        zn_raft_rewrite_uncommitted(group->raft);
    else if (index > zn_store_snapshot_index(group->store))
        zn_snapshot_take_for_repair(group, index);
    else
        zn_snapshots_compact(group);
}

void zn_repair_tick(struct zmqnet_raft *group)
{
    uint64_t bad_index = zn_store_bad_files(group->store).snapshot_index;
    uint64_t index;
    if (bad_index != 0)
        zn_snapshot_take_for_repair(group, bad_index);
    if (zn_store_take_wal_repair(group->store, &index))
        repair_wal(group, index);
}
