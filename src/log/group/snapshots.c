/* SPDX-License-Identifier: MIT */
#include "log/group/snapshots.h"

#include <assert.h>

#include "base/limits.h"
#include "base/units.h"
#include "disk/files/limits.h"
#include "log/group/internal.h"
#include "log/group/limits.h"

#define LEADERLESS_AWAITED_US (2 * ZN_SECOND)

/* ---- loading ---- */

void zn_snapshots_request_load(struct zn_snapshots *snapshots, const struct zn_raft_snapshot *which)
{
    assert(which->index > 0);
    snapshots->is_load_due = true;
    snapshots->to_load = *which;
}

struct zn_raft_snapshot zn_snapshots_take_due_load(struct zn_snapshots *snapshots)
{
    assert(snapshots->is_load_due);
    snapshots->is_load_due = false;
    snapshots->loading_index = snapshots->to_load.index;
    return snapshots->to_load;
}

void zn_snapshots_end_load(struct zn_group *group)
{
    struct zn_snapshots *snapshots = &group->snapshots;
    bool is_overtaken = snapshots->loading_index < zn_logstore_snapshot_index(group->store);
    ZN_SOMETIMES(is_overtaken, "a snapshot overtakes one that is being loaded");
    snapshots->loading_index = 0;
    if (is_overtaken)
        zn_snapshots_compact(group);
}

/* ---- compaction ---- */

/* Counts the backups and the transfers that keep a snapshot other than the latest one. */
static size_t count_old_pins(const struct zn_group *group)
{
    uint64_t latest_index = zn_logstore_snapshot_index(group->store);
    uint64_t indexes[ZN_RAFT_BACKUPS_MAX];
    size_t old_n = 0;
    for (size_t i = zn_pins_list(&group->snapshots.pins, group->actor.now_us, indexes); i-- > 0;)
        old_n += indexes[i] != ZN_LEADERLESS_BACKUP_INDEX && indexes[i] < latest_index;
    uint64_t sent[ZN_RAFT_PEERS_MAX];
    zn_raft_snapshots_in_use(group->raft, sent);
    for (size_t i = 0; i < ZN_RAFT_PEERS_MAX; i++)
        old_n += sent[i] != 0 && sent[i] < latest_index;
    return old_n;
}

static void compact(struct zn_group *group, uint64_t latest_bytes)
{
    struct zn_snapshots *snapshots = &group->snapshots;
    /* Keep as many bytes of the WAL as the state has. A follower that receives the state then finds
     * the entries that came meanwhile, provided that its link is faster than they come. */
    uint64_t full_bytes = snapshots->full.bytes;
    uint64_t kept_bytes = latest_bytes > full_bytes ? latest_bytes : full_bytes;

    uint64_t in_use[ZN_SNAPSHOTS_IN_USE_MAX] = {0};
    zn_raft_snapshots_in_use(group->raft, in_use);
    size_t n = ZN_RAFT_PEERS_MAX;
    if (snapshots->loading_index != 0)
        in_use[n++] = snapshots->loading_index;
    n += zn_pins_list(&snapshots->pins, group->actor.now_us, in_use + n);
    in_use[n++] = zn_snapshots_recent_full(snapshots, group->actor.now_us);
    if (!zn_logstore_compact(group->store, kept_bytes, in_use, n))
        return;                                       /* the next compaction deletes more */
    zn_snapshots_forget_leaderless_backup(snapshots); /* no further client begins with it */
    snapshots->old_pins_n = count_old_pins(group);
    snapshots->kept_bytes = kept_bytes;
}

void zn_snapshots_compact(struct zn_group *group) { compact(group, 0); }

void zn_snapshots_tick(struct zn_group *group)
{
    const struct zn_snapshots *snapshots = &group->snapshots;
    if (zn_logstore_status(group->store).is_compacting)
        return;
    bool is_unpinned = snapshots->old_pins_n > 0 && count_old_pins(group) < snapshots->old_pins_n;
    if (is_unpinned)
        compact(group, snapshots->kept_bytes);
}

void zn_snapshots_add(struct zn_group *group, const struct zn_raft_snapshot *latest)
{
    if (latest->index >= zn_logstore_snapshot_index(group->store)) {
        uint64_t damaged_index = zn_logstore_damaged_files(group->store).snapshot_index;
        if (damaged_index != 0)
            zn_raft_snapshot_replaced(group->raft, damaged_index);
        zn_logstore_adopt_snapshot(group->store, latest);
    }
    compact(group, latest->bytes);
}

/* ---- reading ---- */

uint64_t zn_snapshots_recent_full(const struct zn_snapshots *snapshots, uint64_t now_us)
{
    return now_us < snapshots->full_us + ZN_RAFT_BACKUP_IDLE_US ? snapshots->full.index : 0;
}

void zn_snapshots_set_leaderless_backup(struct zn_snapshots *snapshots,
                                        const struct zn_raft_snapshot *taken, uint64_t now_us)
{
    snapshots->leaderless_awaited_us = now_us + LEADERLESS_AWAITED_US;
    snapshots->leaderless_backup = *taken;
}

void zn_snapshots_forget_leaderless_backup(struct zn_snapshots *snapshots)
{
    snapshots->leaderless_backup.index = 0;
    snapshots->leaderless_awaited_us = 0;
}

void zn_snapshots_set_full(struct zn_group *group, const struct zn_raft_snapshot *taken,
                           bool is_full)
{
    struct zn_snapshots *snapshots = &group->snapshots;
    if (taken->index < zn_logstore_snapshot_index(group->store))
        return; /* overtaken by one from the leader */
    if (is_full) {
        snapshots->full = *taken;
        snapshots->full_us = group->actor.now_us;
    } else if (snapshots->full.index == taken->index) {
        snapshots->full.index = 0; /* a repair has replaced that file */
    }
}

void zn_snapshots_hold_for_backup(struct zn_snapshots *snapshots, struct zn_pin_holder holder,
                                  uint64_t index, uint64_t now_us)
{
    zn_pins_set(&snapshots->pins, holder, index, now_us);
    if (index == ZN_LEADERLESS_BACKUP_INDEX)
        snapshots->leaderless_awaited_us = 0;
}

void zn_snapshots_drop_revoked(struct zn_group *group)
{
    struct zn_pins *pins = &group->snapshots.pins;
    for (size_t i = 0; i < ZN_RAFT_BACKUPS_MAX; i++)
        if (zn_node_is_revoked(group->actor.node, pins->at[i].holder.caller, ZMQNET_RIGHT_OPERATE))
            zn_pins_release(pins, pins->at[i].holder);
}

void zn_snapshots_chunk_read(struct zn_group *group, const struct zn_logstore_completion *read)
{
    struct zn_snapshot_chunk *chunk = (struct zn_snapshot_chunk *)read->chunk;
    chunk->done(group, chunk, read->rc == 0 ? NULL : &read->fault);
}
