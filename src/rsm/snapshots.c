/* SPDX-License-Identifier: MIT */
#include "rsm/snapshots.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "rsm/group.h"
#include "storage/compaction.h"
#include "storage/snapshot_file.h"

/* ---- loading ---- */

void zn_snapshots_request_load(struct zn_snapshots *snapshots, const struct zn_raft_snapshot *which)
{
    assert(which->index > 0);
    snapshots->is_load_due = true;
    snapshots->to_load = *which;
}

void zn_snapshots_recovered(struct zn_snapshots *snapshots, const struct zn_raft_snapshot *latest)
{
    snapshots->latest_index = latest->index;
    snapshots->latest_bytes = latest->bytes;
    if (latest->index > 0)
        zn_snapshots_request_load(snapshots, latest);
}

struct zn_raft_snapshot zn_snapshots_take_due_load(struct zn_snapshots *snapshots)
{
    assert(snapshots->is_load_due);
    snapshots->is_load_due = false;
    snapshots->loading_index = snapshots->to_load.index;
    return snapshots->to_load;
}

void zn_snapshots_end_load(struct zmqnet_raft *group)
{
    struct zn_snapshots *snapshots = &group->snapshots;
    bool is_overtaken = snapshots->loading_index < snapshots->latest_index;
    ZN_SOMETIMES(is_overtaken, "a snapshot overtakes one that is being loaded");
    snapshots->loading_index = 0;
    if (is_overtaken)
        zn_snapshots_compact(group);
}

/* ---- compaction ---- */

struct compaction_job {
    struct zn_job job; /* first */
    struct zn_compaction compaction;
    uint64_t free_bytes; /* of the disk, afterwards */
};

static void compact_step(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    struct zn_compaction *compaction = &((struct compaction_job *)job)->compaction;
    job->rc = zn_compact(&group->dir, compaction, &job->fault);
    zn_group_measure_disk(group);
    ((struct compaction_job *)job)->free_bytes = zn_datadir_free_bytes(&group->dir);
}

/* Between two steps, the worker can preallocate a WAL segment. */
static void compact_step_done(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    const struct zn_compaction *compaction = &((struct compaction_job *)job)->compaction;
    zn_events_track(group, ZN_TROUBLE_COMPACTION, job->rc == 0 ? NULL : &job->fault);
    if (job->rc == 0)
        zn_bad_files_compacted(group, compaction->oldest_segment);
    if (compaction->has_more && !zn_group_is_stopped(group)) {
        zn_worker_submit(&group->file_worker, job, compact_step, compact_step_done);
        return;
    }
    group->wal.free_bytes = ((struct compaction_job *)job)->free_bytes;
    assert(group->snapshots.compactions_n > 0);
    group->snapshots.compactions_n--;
    free(job);
}

static size_t count_old_pins(const struct zn_snapshots *snapshots, uint64_t now_us)
{
    uint64_t indexes[ZN_RAFT_BACKUPS_MAX];
    size_t old_n = 0;
    for (size_t i = zn_pins_list(&snapshots->pins, now_us, indexes); i-- > 0;)
        old_n += indexes[i] != ZN_LEADERLESS_BACKUP_INDEX && indexes[i] < snapshots->latest_index;
    return old_n;
}

static void compact(struct zmqnet_raft *group, uint64_t latest_bytes)
{
    struct zn_snapshots *snapshots = &group->snapshots;
    struct compaction_job *job = calloc(1, sizeof *job);
    if (!job)
        return; /* the next compaction deletes more */
    /* As much of the WAL stays as the state is long. A follower that receives the state then finds
     * the entries that came meanwhile, provided that its link is faster than they come. */
    uint64_t full_bytes = snapshots->full.bytes;
    uint64_t kept_bytes = latest_bytes > full_bytes ? latest_bytes : full_bytes;

    struct zn_compaction *compaction = &job->compaction;
    compaction->oldest_segment = zn_wal_compact(&group->wal, snapshots->latest_index, kept_bytes);
    compaction->checkpoint = zn_wal_checkpoint(&group->wal);
    compaction->snapshot_index = snapshots->latest_index;
    compaction->bad_snapshot = group->bad_files.last_snapshot_index;
    zn_raft_snapshots_in_use(group->raft, compaction->in_use);
    compaction->in_use_n = ZN_RAFT_PEERS_MAX;
    if (snapshots->loading_index != 0)
        compaction->in_use[compaction->in_use_n++] = snapshots->loading_index;
    compaction->in_use_n +=
        zn_pins_list(&snapshots->pins, group->now_us, compaction->in_use + compaction->in_use_n);
    compaction->in_use[compaction->in_use_n++] = zn_snapshots_recent_full(snapshots, group->now_us);
    zn_snapshots_forget_leaderless_backup(snapshots); /* no further client begins with it */
    snapshots->old_pins_n = count_old_pins(snapshots, group->now_us);
    snapshots->kept_bytes = kept_bytes;
    snapshots->compactions_n++;
    zn_worker_submit(&group->file_worker, &job->job, compact_step, compact_step_done);
}

void zn_snapshots_compact(struct zmqnet_raft *group) { compact(group, 0); }

void zn_snapshots_tick(struct zmqnet_raft *group)
{
    const struct zn_snapshots *snapshots = &group->snapshots;
    if (snapshots->compactions_n > 0)
        return;
    bool is_unpinned = snapshots->old_pins_n > 0 &&
                       count_old_pins(snapshots, group->now_us) < snapshots->old_pins_n;
    if (is_unpinned || zn_wal_count_surplus(&group->wal, snapshots->kept_bytes) > 0)
        compact(group, snapshots->kept_bytes);
}

void zn_snapshots_write_failed(struct zmqnet_raft *group, const struct zn_fault *fault)
{
    if ((fault->error == ENOSPC || fault->error == EDQUOT) && group->wal.recyclable_n > 0)
        group->wal.free_bytes = 0; /* until it is measured again */
}

void zn_snapshots_add(struct zmqnet_raft *group, const struct zn_raft_snapshot *latest)
{
    if (latest->index >= group->snapshots.latest_index) {
        zn_bad_files_snapshot_taken(group);
        group->snapshots.latest_index = latest->index;
        group->snapshots.latest_bytes = latest->bytes;
    }
    compact(group, latest->bytes);
}

/* ---- reading ---- */

void zn_snapshots_set_full(struct zn_snapshots *snapshots, const struct zn_raft_snapshot *taken,
                           bool is_full, uint64_t now_us)
{
    if (taken->index < snapshots->latest_index)
        return; /* overtaken by one from the leader */
    if (is_full) {
        snapshots->full = *taken;
        snapshots->full_us = now_us;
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

void zn_snapshots_drop_revoked(struct zmqnet_raft *group)
{
    struct zn_pins *pins = &group->snapshots.pins;
    for (size_t i = 0; i < ZN_RAFT_BACKUPS_MAX; i++)
        if (zn_node_is_revoked(group->node, pins->at[i].holder.caller))
            zn_pins_release(pins, pins->at[i].holder);
}

static void read_chunk(struct zn_job *job)
{
    const struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    struct zn_chunk_read *read = (struct zn_chunk_read *)job;
    struct zn_snapshot_reader reader;
    const uint8_t *chunk;
    job->rc = zn_snapshot_open(&reader, group->dir.fd, zn_datafile_snapshot(read->index),
                               ZN_IO_CACHED, &job->fault);
    if (job->rc == 0)
        job->rc = zn_snapshot_read_chunk(&reader, read->offset, &read->bytes, &chunk, &job->fault);
    if (job->rc != 0)
        read->bytes = 0;
    read->has_more = read->bytes > 0 && read->offset + read->bytes < reader.header.of.bytes;
    if (read->bytes > 0)
        memcpy(read->data, chunk, read->bytes);
    zn_snapshot_close(&reader);
}

void zn_snapshots_read_chunk(struct zmqnet_raft *group, struct zn_chunk_read *read, zn_job_fn *done)
{
    zn_worker_submit(&group->file_worker, &read->job, read_chunk, done);
}
