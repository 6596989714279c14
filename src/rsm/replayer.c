/* SPDX-License-Identifier: MIT */
#include "rsm/replayer.h"

#include <assert.h>

#include "rsm/group.h"

void zn_replayer_release(struct zn_replayer *replayer)
{
    if (!replayer->is_reading && replayer->wal.entries.at)
        zn_entries_free(&replayer->wal.entries);
}

static void read_segment(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    struct zn_replayer *replayer = &group->replayer;
    job->rc = zn_wal_read(&group->dir, &replayer->segment, &replayer->wal, &job->fault);
    if (job->rc == 0 && replayer->wal.entries.n == 0)
        job->rc = zn_fault_corrupt(&job->fault, zn_datafile_segment(replayer->segment.number).name,
                                   "it has changed since the start");
}

static void segment_read(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    const struct zn_fault *fault = &job->fault;
    group->replayer.is_reading = false;
    if (job->rc == 0 || zn_group_is_stopped(group) || zn_raft_replay_index(group->raft) == 0)
        return;
    group->replayer.retry_us = group->now_us + ZN_RAFT_RETRY_US;
    bool is_given_up = zn_bad_files_read_failed(group, fault);
    ZN_SOMETIMES(!is_given_up, "a replay reads a segment again");
    if (is_given_up && (fault->error == 0 || fault->is_unreadable))
        zn_events_report_fault(group, ZN_STOP, fault,
                               "its entries are not applied yet: check the disk, and start the "
                               "replica again");
}

uint32_t zn_replayer_read(struct zmqnet_raft *group, uint64_t index,
                          const struct zn_raft_entry **entries)
{
    struct zn_replayer *replayer = &group->replayer;
    struct zn_wal_entries *wal = &replayer->wal;
    if (replayer->is_reading || group->now_us < replayer->retry_us)
        return 0;
    if (wal->first <= index && index < wal->first + wal->entries.n) {
        *entries = wal->entries.at + (index - wal->first);
        return (uint32_t)(wal->first + wal->entries.n - index);
    }

    zn_replayer_release(replayer);
    uint64_t last_index = zn_raft_replay_index(group->raft);
    bool is_in_wal = zn_wal_find(&group->wal, index, last_index, &replayer->segment);
    assert(is_in_wal); /* recovery has seen it, and no snapshot covers it */
    wal->first = index;
    replayer->is_reading = true;
    zn_worker_submit(&group->file_worker, &replayer->job, read_segment, segment_read);
    return 0;
}

/* A role without a state may run another program. It applies the entries of an earlier role only
 * if it has to: it is still a member, or a repair needs a snapshot. */
static bool needs_entries(const struct zmqnet_raft *group)
{
    return zn_group_keeps_state(group) || !zn_raft_is_at_snapshot(group->raft) ||
           group->bad_files.segment != 0;
}

bool zn_replayer_next(struct zmqnet_raft *group, struct zn_raft_action *action)
{
    if (zn_raft_replay_index(group->raft) == 0) {
        zn_replayer_release(&group->replayer);
        return false;
    }
    uint64_t index = zn_raft_next_to_apply(group->raft);
    if (index == 0 || !needs_entries(group))
        return false;
    const struct zn_raft_entry *entries;
    uint32_t entries_n = zn_replayer_read(group, index, &entries);
    if (entries_n == 0)
        return false;
    zn_raft_apply_from_wal(group->raft, entries, entries_n, action);
    return true;
}
