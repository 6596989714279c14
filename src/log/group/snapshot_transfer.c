/* SPDX-License-Identifier: MIT */
#include "log/group/snapshot_transfer.h"

#include <assert.h>
#include <stdlib.h>

#include "log/actor/runtime.h"
#include "log/group/internal.h"
#include "log/group/limits.h"
#include "log/group/outbox.h"
#include "log/group/snapshots.h"
#include "raft/limits.h"

/* ---- the leader ---- */

struct outgoing_chunk {
    struct zn_snapshot_chunk chunk; /* first */
    int to;
    struct zn_raft_message message;
    uint8_t data[];
};

static void on_chunk_read(struct zn_group *group, struct zn_snapshot_chunk *chunk,
                          const struct zn_fault *fault)
{
    struct outgoing_chunk *outgoing = (struct outgoing_chunk *)chunk;
    if (!zn_group_is_stopped(group)) {
        zn_outbox_resume(group, outgoing->to);
        if (fault)
            zn_logstore_judge_read(group->store, fault);
        else if (chunk->read.bytes == outgoing->message.install_snapshot.chunk_bytes)
            zn_outbox_send_raft(group, &outgoing->message, outgoing->data);
    }
    free(outgoing);
}

/* An early return is safe: Raft retries, as after a lost message. */
void zn_snapshot_transfer_send_chunk(struct zn_group *group, const struct zn_raft_message *m)
{
    assert(m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT);
    const struct zn_raft_install_snapshot *install = &m->install_snapshot;
    int to = zn_roster_find_id(&group->roster, m->to);
    if (to == ZN_NO_SLOT ||
        install->last_index == zn_logstore_damaged_files(group->store).snapshot_index)
        return;
    size_t bytes = (size_t)install->chunk_bytes;
    struct outgoing_chunk *outgoing = malloc(sizeof *outgoing + bytes);
    if (!outgoing)
        return;
    *outgoing = (struct outgoing_chunk){.chunk.done = on_chunk_read, .to = to, .message = *m};
    outgoing->chunk.read = (struct zn_chunk_read){
        .index = install->last_index,
        .offset = install->offset,
        .data = outgoing->data,
        .bytes = bytes,
    };
    zn_logstore_read_chunk(group->store, &outgoing->chunk.read);
    zn_outbox_pause_for_disk(group, to);
}

/* ---- the follower ---- */

/* A replica that has been away may receive a thousand snapshots at once, faster than its disk
 * writes them. While the node holds too many chunks, Raft is told that this group's queue is full,
 * so it drops further chunks until those that wait are written. The leader sends them again. */
static void tell_raft(struct zn_group *group)
{
    const struct zn_snapshot_transfer *transfer = &group->snapshot_transfer;
    uint32_t n = transfer->unwritten_n;
    const struct zn_runtime *runtime = group->actor.runtime;
    if (n > 0 &&
        runtime->unwritten_bytes >= zn_scaled_bytes(runtime->scale, ZN_SIZE_UNWRITTEN_CHUNKS))
        n = ZN_RAFT_UNWRITTEN_CHUNKS_MAX;
    zn_raft_set_unwritten_chunks(group->raft, n, transfer->unwritten_bytes);
}

void zn_snapshot_transfer_store_chunk(struct zn_group *group,
                                      const struct zn_raft_install_snapshot *m, const void *data)
{
    struct zn_snapshot_transfer *transfer = &group->snapshot_transfer;
    size_t bytes = (size_t)m->chunk_bytes;
    if (!zn_logstore_write_chunk(group->store, m->last_index, m->offset, data, bytes))
        return;
    transfer->unwritten_n++;
    transfer->unwritten_bytes += bytes;
    group->actor.runtime->unwritten_bytes += bytes;
    tell_raft(group);
}

void zn_snapshot_transfer_drop_chunk_unless_room(struct zn_group *group,
                                                 struct zn_raft_install_snapshot *m)
{
    bool is_wanted = m->chunk_bytes > 0 && m->offset < m->total_bytes &&
                     m->last_index > zn_raft_commit_index(group->raft);
    if (!is_wanted ||
        zn_logstore_reserve_incoming(group->store, m->last_index, m->total_bytes - m->offset))
        return;
    m->chunk_bytes = 0;
    /* An empty first chunk empties the file, which an abandoned transfer may have filled. */
    if (m->offset == 0 && group->snapshot_transfer.unwritten_n == 0)
        zn_snapshot_transfer_store_chunk(group, m, NULL);
}

void zn_snapshot_transfer_chunk_written(struct zn_group *group, size_t bytes)
{
    struct zn_snapshot_transfer *transfer = &group->snapshot_transfer;
    transfer->unwritten_n--;
    transfer->unwritten_bytes -= bytes;
    group->actor.runtime->unwritten_bytes -= bytes;
    tell_raft(group);
}

void zn_snapshot_transfer_install(struct zn_group *group, const struct zn_raft_snapshot *snapshot)
{
    struct zn_snapshot_transfer *transfer = &group->snapshot_transfer;
    assert(!transfer->has_failed);
    transfer->snapshot = *snapshot;
    zn_logstore_install_snapshot(group->store, snapshot);
}

/* From here on the replica stores entries again, even if its program never loads the snapshot. */
static void adopt(struct zn_group *group, struct zn_raft_command *configuration)
{
    const struct zn_raft_snapshot *snapshot = &group->snapshot_transfer.snapshot;
    zn_raft_snapshot_installed(group->raft, group->actor.now_us, configuration);
    zn_snapshots_request_load(&group->snapshots, snapshot);
    /* If it becomes the leader, it has to pass this snapshot on: it can take no full snapshot of
     * its own before it has loaded this one. */
    if (group->options.sync)
        zn_snapshots_set_full(group, snapshot, true);
    zn_snapshot_policy_installed(&group->snapshot_policy);
    zn_snapshots_add(group, snapshot);
}

void zn_snapshot_transfer_installed(struct zn_group *group,
                                    const struct zn_logstore_completion *installed)
{
    struct zn_raft_command *configuration = installed->configuration;
    const struct zn_fault *fault = &installed->fault;
    ZN_SOMETIMES(installed->rc != 0, "a received snapshot cannot be installed");
    if (installed->rc == 0 && !zn_group_is_stopped(group))
        adopt(group, configuration);
    zn_raft_command_drop(&configuration);
    if (installed->rc == 0)
        return;
    if (fault->is_invalid)
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BAD_MESSAGE,
                         "refused a snapshot that no correct leader sends (%s). Run `zmqnet "
                         "inspect` on the leader's data directory. If its files are valid, someone "
                         "else is using the leader's key, and you must replace the key",
                         fault->what);
    else if (installed->rc == ZMQNET_EPROTO)
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_DISK_ERROR,
                         "the snapshot from the leader did not arrive intact (%s). The leader will "
                         "send it again",
                         fault->what);
    group->snapshot_transfer.has_failed = true;
}

void zn_snapshot_transfer_tick(struct zn_group *group)
{
    zn_logstore_delete_obsolete_incoming(group->store, zn_raft_commit_index(group->raft));
    if (!group->snapshot_transfer.has_failed ||
        zn_logstore_backs_off(group->store, ZN_WORK_INSTALL, group->actor.now_us))
        return;
    group->snapshot_transfer.has_failed = false;
    zn_raft_snapshot_installed(group->raft, group->actor.now_us, NULL);
}
