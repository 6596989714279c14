/* SPDX-License-Identifier: MIT */
#include "service/backup.h"

#include <stdlib.h>

#include "rsm/group.h"
#include "service/result.h"
#include "storage/snapshot_file.h"
#include "wire/log_protocol.h"

#define NOT_YET 0 /* an empty answer */

struct backup_chunk {
    struct zn_chunk_read read; /* first */
    uint64_t token;
    uint8_t data[ZN_RAFT_MESSAGE_BYTES_MAX];
};

/* A client may ask for any file, also for one that compaction has rightly deleted. */
static bool has_to_exist(const struct zn_snapshots *snapshots, uint64_t index)
{
    if (index == ZN_LEADERLESS_BACKUP_INDEX)
        return snapshots->leaderless_backup.index != 0;
    return index == snapshots->latest_index;
}

static void on_chunk_read(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    struct backup_chunk *chunk = (struct backup_chunk *)job;
    if (job->rc != 0 && has_to_exist(&group->snapshots, chunk->read.index) &&
        !zn_group_is_stopped(group)) {
        struct zmqnet_diag diag;
        zn_bad_files_read_failed(group, &job->fault);
        zn_datadir_explain(&group->dir, &job->fault, NULL, &diag);
        zn_result_answer(group->node, chunk->token, ZN_BACKUP_BEGIN_AGAIN, diag.text, NULL, 0);
    } else if (chunk->read.bytes == 0) {
        zn_result_answer(group->node, chunk->token, ZN_BACKUP_BEGIN_AGAIN, "the snapshot is gone",
                         NULL, 0);
    } else {
        zn_result_answer(group->node, chunk->token, 0, "", chunk->data, chunk->read.bytes);
    }
    free(chunk);
}

static int send_chunk(struct zmqnet_raft *group, uint64_t token, uint64_t index, uint64_t offset)
{
    zn_snapshots_hold_for_backup(&group->snapshots, index, group->now_us);
    struct backup_chunk *chunk = malloc(sizeof *chunk);
    if (!chunk)
        return NOT_YET;
    chunk->token = token;
    chunk->read = (struct zn_chunk_read){
        .index = index,
        .offset = offset,
        .data = chunk->data,
        .bytes = sizeof chunk->data,
    };
    zn_snapshots_read_chunk(group, &chunk->read, on_chunk_read);
    return ZMQNET_LATER;
}

static int refuse(struct zmqnet_raft *group, uint64_t token, const char *why)
{
    zn_result_answer(group->node, token, ZN_LOG_REFUSED, why, NULL, 0);
    return ZMQNET_LATER;
}

static int send_first_chunk(struct zmqnet_raft *group, uint64_t token, uint64_t least_index)
{
    uint64_t index = group->snapshots.latest_index;
    if (least_index == ZN_LEADERLESS_BACKUP_INDEX)
        index = ZN_LEADERLESS_BACKUP_INDEX;
    bool is_too_old = index < least_index;
    if (!is_too_old && zn_snapshot_take_ensure_full(group, index))
        return send_chunk(group, token, index, 0);
    if (zn_snapshot_take_has_failed(&group->snapshot_take))
        return refuse(group, token, "the state cannot be saved: see the replica's log");
    if (is_too_old && least_index <= zn_group_applied_index(group))
        zn_snapshot_take_request(group, least_index);
    return NOT_YET;
}

int zn_backup_serve_chunk(struct zmqnet_raft *group, uint64_t token, uint64_t index,
                          uint64_t offset)
{
    if (zn_recover_is_waiting(&group->recover))
        return refuse(group, token, "this replica cannot read its files: see its log");
    if (zn_group_is_stopped(group))
        return refuse(group, token, "the log has stopped at this replica: see its messages");
    /* A former member still has the state of the day when it left. */
    if (!zn_group_keeps_state(group) || zn_group_raft_status(group).last_index == 0)
        return refuse(group, token,
                      "this replica keeps no entries, or has lost them: ask a member");
    if (zn_group_is_diverged(group) && index != ZN_LEADERLESS_BACKUP_INDEX)
        return refuse(group, token, "the state of this replica has diverged: ask another one");
    if (offset == 0)
        return send_first_chunk(group, token, index);
    return send_chunk(group, token, index, offset);
}

static enum zn_log_holding holding(const struct zmqnet_raft *group,
                                   const struct zn_raft_status *raft)
{
    if (zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_WITNESS && group->raft)
        return ZN_LOG_HOLDS_POSITION;
    if (!zn_group_keeps_state(group) || raft->last_index == 0 || zn_group_is_stopped(group))
        return ZN_LOG_HOLDS_NOTHING;
    if (zn_group_is_diverged(group))
        return ZN_LOG_HOLDS_DIVERGED_STATE;
    return group->divergence.saved.index != 0 ? ZN_LOG_HOLDS_DISPUTED_STATE : ZN_LOG_HOLDS_STATE;
}

int zn_backup_serve_position(struct zmqnet_raft *group, uint64_t token)
{
    const struct zn_raft_status raft = zn_group_raft_status(group);
    struct zn_log_position position = {
        .holds = holding(group, &raft),
        .log_id = group->bootstrap.own.log_id,
        .term = raft.last_term,
        .index = raft.last_index,
    };
    if (position.holds == ZN_LOG_HOLDS_POSITION) {
        position.term = raft.witnessed_term;
        position.index = raft.witnessed_index;
    }
    char reply[ZN_LOG_POSITION_MAX];
    zn_log_position_encode(&position, reply);
    zn_result_answer(group->node, token, 0, reply, NULL, 0);
    return ZMQNET_LATER;
}
