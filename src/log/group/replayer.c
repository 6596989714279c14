/* SPDX-License-Identifier: MIT */
#include "log/group/replayer.h"

#include <assert.h>

#include "log/group/internal.h"
#include "log/group/memory.h"

void zn_replayer_release(struct zn_replayer *replayer)
{
    if (!replayer->is_reading && replayer->read.wal.entries.at)
        zn_entries_free(&replayer->read.wal.entries);
}

void zn_replayer_entries_read(struct zn_group *group, const struct zn_logstore_completion *read)
{
    const struct zn_fault *fault = &read->fault;
    group->replayer.is_reading = false;
    if (read->rc == 0 || zn_group_is_stopped(group) || zn_raft_replay_index(group->raft) == 0)
        return;
    bool is_given_up = read->entries->is_given_up;
    ZN_SOMETIMES(!is_given_up, "a replay reads a segment again");
    if (is_given_up && (fault->error == 0 || fault->is_unreadable))
        zn_events_report_fault(&group->actor, ZN_STOP, fault,
                               "the log stops, because the entries in this file have not been "
                               "applied yet. Check the disk, and restart the replica");
}

uint32_t zn_replayer_read(struct zn_group *group, uint64_t index,
                          const struct zn_raft_entry **entries)
{
    struct zn_replayer *replayer = &group->replayer;
    struct zn_wal_entries *wal = &replayer->read.wal;
    if (replayer->is_reading ||
        zn_logstore_backs_off(group->store, ZN_WORK_REPLAY, group->actor.now_us))
        return 0;
    if (wal->first <= index && index < wal->first + wal->entries.n) {
        *entries = wal->entries.at + (index - wal->first);
        return (uint32_t)(wal->first + wal->entries.n - index);
    }

    zn_replayer_release(replayer);
    uint64_t last_index = zn_raft_replay_index(group->raft);
    /* The WAL must have the entry: recovery has seen it, and no snapshot covers it. */
    assert(zn_logstore_has_entry(group->store, index, last_index));
    wal->first = index;
    wal->bytes_max = zn_group_read_bytes_max(group);
    replayer->read.is_replay = true;
    replayer->is_reading = zn_logstore_read_entries(group->store, &replayer->read, last_index);
    return 0;
}

/* A role without a state may run another program. It applies the entries of an earlier role only
 * if it has to: it is still a member, or a repair needs a snapshot. */
static bool needs_entries(const struct zn_group *group)
{
    return zn_group_keeps_state(group) || !zn_raft_is_at_snapshot(group->raft) ||
           zn_logstore_damaged_files(group->store).records;
}

bool zn_replayer_next(struct zn_group *group, struct zn_raft_action *action)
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
