/* SPDX-License-Identifier: MIT */
#include "rsm/snapshot_transfer.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "rsm/group.h"
#include "storage/snapshots.h"

/* ---- the leader ---- */

struct outgoing_chunk {
    struct zn_chunk_read read; /* first */
    int to;
    struct zn_raft_message message;
    uint8_t data[];
};

static void on_chunk_read(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    struct outgoing_chunk *chunk = (struct outgoing_chunk *)job;
    if (!zn_group_is_stopped(group)) {
        zn_outbox_resume(group, chunk->to);
        if (job->rc != 0)
            zn_bad_files_read_failed(group, &job->fault);
        else if (chunk->read.bytes == chunk->message.install_snapshot.chunk_bytes)
            zn_outbox_send_raft(group, &chunk->message, chunk->data);
    }
    free(chunk);
}

/* Each early return is like a lost message. */
void zn_snapshot_transfer_send_chunk(struct zmqnet_raft *group, const struct zn_raft_message *m)
{
    assert(m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT);
    const struct zn_raft_install_snapshot *install = &m->install_snapshot;
    int to = zn_roster_find_id(&group->roster, m->to);
    if (to == ZN_NO_SLOT || install->last_index == group->bad_files.snapshot_index)
        return;
    size_t bytes = (size_t)install->chunk_bytes;
    struct outgoing_chunk *chunk = malloc(sizeof *chunk + bytes);
    if (!chunk)
        return;
    *chunk = (struct outgoing_chunk){
        .read.index = install->last_index,
        .read.offset = install->offset,
        .read.data = chunk->data,
        .read.bytes = bytes,
        .to = to,
        .message = *m,
    };
    zn_snapshots_read_chunk(group, &chunk->read, on_chunk_read);
    zn_outbox_pause_for_disk(group, to);
}

/* ---- the follower ---- */

struct incoming_chunk {
    struct zn_job job; /* first */
    uint64_t offset;
    size_t bytes;
    uint8_t data[];
};

static void write_chunk(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    const struct incoming_chunk *chunk = (struct incoming_chunk *)job;
    zn_snapshot_receive(&group->dir, chunk->offset, chunk->data, chunk->bytes);
}

static void chunk_written(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    struct incoming_chunk *chunk = (struct incoming_chunk *)job;
    struct zn_snapshot_transfer *transfer = &group->snapshot_transfer;
    transfer->unwritten_n--;
    transfer->unwritten_bytes -= chunk->bytes;
    zn_raft_set_unwritten_chunks(group->raft, transfer->unwritten_n, transfer->unwritten_bytes);
    free(chunk);
}

void zn_snapshot_transfer_store_chunk(struct zmqnet_raft *group,
                                      const struct zn_raft_install_snapshot *m, const void *data)
{
    size_t bytes = (size_t)m->chunk_bytes;
    struct incoming_chunk *chunk = malloc(sizeof *chunk + bytes);
    if (!chunk)
        return;
    *chunk = (struct incoming_chunk){.offset = m->offset, .bytes = bytes};
    if (bytes > 0)
        memcpy(chunk->data, data, bytes);
    struct zn_snapshot_transfer *transfer = &group->snapshot_transfer;
    transfer->unwritten_n++;
    transfer->unwritten_bytes += bytes;
    zn_raft_set_unwritten_chunks(group->raft, transfer->unwritten_n, transfer->unwritten_bytes);
    zn_worker_submit(&group->file_worker, &chunk->job, write_chunk, chunk_written);
}

static void install(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    struct zn_snapshot_transfer *transfer = &group->snapshot_transfer;
    job->rc = zn_snapshot_install(&group->dir, &transfer->snapshot, &transfer->configuration,
                                  &job->fault);
}

/* From here on the replica stores entries again, even if its program never loads the snapshot. */
static void adopt(struct zmqnet_raft *group)
{
    const struct zn_snapshot_transfer *transfer = &group->snapshot_transfer;
    zn_raft_snapshot_installed(group->raft, group->now_us, transfer->configuration);
    zn_snapshots_request_load(&group->snapshots, &transfer->snapshot);
    /* As the leader it could take no full snapshot of its own before it has loaded this one. */
    if (group->options.sync)
        zn_snapshots_set_full(&group->snapshots, &transfer->snapshot, true, group->now_us);
    zn_snapshot_policy_installed(&group->snapshot_policy);
    zn_snapshots_add(group, &transfer->snapshot);
}

static void installed(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    ZN_SOMETIMES(job->rc != 0, "a received snapshot cannot be installed");
    if (job->rc != ZMQNET_EPROTO)
        zn_events_track(group, ZN_TROUBLE_INSTALL, job->rc == 0 ? NULL : &job->fault);
    if (job->rc == 0 && !zn_group_is_stopped(group))
        adopt(group);
    zn_raft_command_drop(&group->snapshot_transfer.configuration);
    if (job->rc == 0)
        return;
    zn_snapshots_write_failed(group, &job->fault);
    if (job->fault.is_invalid)
        zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BAD_MESSAGE,
                         "refused a snapshot that no correct leader sends: %s. Run `zmqnet "
                         "inspect` on the leader's data directory; if that is sound, somebody else "
                         "has its key: give it a new one",
                         job->fault.what);
    else if (job->rc == ZMQNET_EPROTO)
        zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_DISK_ERROR,
                         "the snapshot from the leader did not arrive whole (%s), and comes again",
                         job->fault.what);
    group->snapshot_transfer.retry_us = group->now_us + ZN_RAFT_RETRY_US;
}

void zn_snapshot_transfer_install(struct zmqnet_raft *group,
                                  const struct zn_raft_snapshot *snapshot)
{
    struct zn_snapshot_transfer *transfer = &group->snapshot_transfer;
    assert(transfer->retry_us == UINT64_MAX);
    transfer->snapshot = *snapshot;
    zn_worker_submit(&group->file_worker, &transfer->job, install, installed);
}

void zn_snapshot_transfer_tick(struct zmqnet_raft *group)
{
    if (group->now_us < group->snapshot_transfer.retry_us)
        return;
    group->snapshot_transfer.retry_us = UINT64_MAX;
    zn_raft_snapshot_installed(group->raft, group->now_us, NULL);
}
