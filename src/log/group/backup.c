/* SPDX-License-Identifier: MIT */
#include "log/group/backup.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "log/calls/respond.h"
#include "log/group/internal.h"
#include "log/group/limits.h"
#include "log/group/snapshot_take.h"
#include "log/group/snapshots.h"
#include "raft/limits.h"

struct backup_chunk {
    struct zn_snapshot_chunk chunk; /* first */
    uint64_t token;
    struct zn_pin_holder holder;
    uint8_t data[ZN_RAFT_MESSAGE_BYTES_MAX];
};

/* A client may ask for any file, also for one that compaction has rightly deleted. */
static bool has_to_exist(const struct zn_group *group, uint64_t index)
{
    if (index == ZN_LEADERLESS_BACKUP_INDEX)
        return group->snapshots.leaderless_backup.index != 0;
    return index == zn_logstore_snapshot_index(group->store);
}

static void on_chunk_read(struct zn_group *group, struct zn_snapshot_chunk *done,
                          const struct zn_fault *fault)
{
    struct backup_chunk *chunk = (struct backup_chunk *)done;
    const struct zn_chunk_read *read = &done->read;
    struct zmqnet_diag diag = {.text = "the snapshot no longer exists"};
    struct zn_log_response response = {
        .operation = ZN_LOG_BACKUP_CHUNK,
        .reply = chunk->data,
        .reply_bytes = read->bytes,
    };
    if (group->divergence.saved.index != 0 && !zn_group_is_diverged(group))
        response.holds = ZN_LOG_HOLDS_DISPUTED_STATE;
    if (fault && has_to_exist(group, read->index) && !zn_group_is_stopped(group)) {
        zn_logstore_judge_read(group->store, fault);
        zn_logstore_explain(group->store, fault, NULL, &diag);
    }
    if (read->bytes == 0) {
        response.status = ZMQNET_ESTATE;
        response.may_retry = true;
        response.text = diag.text;
        response.text_bytes = strlen(diag.text);
    }
    if (zn_node_is_revoked(group->actor.node, chunk->holder.caller, ZMQNET_RIGHT_OPERATE))
        response =
            (struct zn_log_response){.operation = ZN_LOG_BACKUP_CHUNK, .status = ZMQNET_ESECURITY};
    zn_respond(group->actor.node, chunk->token, &response);
    if (!read->has_more)
        zn_pins_release(&group->snapshots.pins, chunk->holder);
    zn_quota_release(&group->calls.shared->backup_quotas, chunk->holder.bucket, 1);
    free(chunk);
}

static int not_yet(struct zn_group *group, uint64_t token)
{
    const struct zn_log_response empty = {.operation = ZN_LOG_BACKUP_CHUNK};
    return zn_respond(group->actor.node, token, &empty);
}

static int send_chunk(struct zn_group *group, uint64_t token, struct zn_pin_holder holder,
                      uint64_t index, uint64_t offset)
{
    zn_snapshots_hold_for_backup(&group->snapshots, holder, index, group->actor.now_us);
    /* Few at a time: the preallocation of the WAL waits behind them in the store. */
    uint32_t bucket = holder.bucket;
    if (!zn_quota_allows(&group->calls.shared->backup_quotas, bucket, ZN_RAFT_BACKUP_CHUNKS_MAX))
        return not_yet(group, token);
    struct backup_chunk *chunk = malloc(sizeof *chunk);
    if (!chunk)
        return not_yet(group, token);
    zn_quota_charge(&group->calls.shared->backup_quotas, bucket, 1);
    chunk->holder = holder;
    chunk->token = token;
    chunk->chunk.done = on_chunk_read;
    chunk->chunk.read = (struct zn_chunk_read){
        .index = index,
        .offset = offset,
        .data = chunk->data,
        .bytes = sizeof chunk->data,
    };
    zn_logstore_read_chunk(group->store, &chunk->chunk.read);
    return ZMQNET_LATER;
}

static int refuse(struct zn_group *group, uint64_t token, const char *why)
{
    return zn_respond_failure(group->actor.node, token, ZN_LOG_BACKUP_CHUNK, ZMQNET_ESTATE, why);
}

static const char *why_unsaved(const struct zn_group *group)
{
    if (group->snapshot_take.failure.error == ENOENT)
        return "the replica's data directory was removed. Keep the replica running, recreate the "
               "directory, and try again in a few seconds";
    if (group->apply_driver.stopped_index != 0 &&
        !zn_damaged_files_any(zn_logstore_damaged_files(group->store)))
        return "the state cannot be saved, because this replica cannot apply an entry. Back up "
               "another replica. Alternatively, fix the cause, and restart this replica if `zmqnet "
               "inspect` reports that its files are valid";
    return "the state cannot be saved. The replica's messages explain why";
}

static int send_first_chunk(struct zn_group *group, uint64_t token, struct zn_pin_holder holder,
                            uint64_t least_index)
{
    zn_pins_release(&group->snapshots.pins, holder); /* it may be starting over */
    uint64_t index = zn_logstore_snapshot_index(group->store);
    /* After a crash, a state on disk may be ahead of its snapshot. A log that is restored from such
     * a snapshot would skip its new entries up to the state's index. That index is known only once
     * the snapshot has been loaded. */
    if (group->options.sync && least_index != ZN_LEADERLESS_BACKUP_INDEX) {
        if (zn_group_applied_index(group) < index && group->apply_driver.stopped_index == 0)
            return not_yet(group, token);
        if (least_index < group->applier.machine.on_disk_index)
            least_index = group->applier.machine.on_disk_index;
    }
    /* Under load, an ordinary snapshot of a state on disk follows the full one at once. */
    uint64_t full_index = zn_snapshots_recent_full(&group->snapshots, group->actor.now_us);
    if (full_index >= least_index &&
        full_index > zn_logstore_damaged_files(group->store).last_snapshot_index)
        index = full_index;
    if (least_index == ZN_LEADERLESS_BACKUP_INDEX)
        index = ZN_LEADERLESS_BACKUP_INDEX;
    bool is_too_old = index < least_index;
    if (!is_too_old && zn_snapshot_take_ensure_full(group, index))
        return send_chunk(group, token, holder, index, 0);
    uint64_t stopped_index = group->apply_driver.stopped_index;
    bool is_out_of_reach = stopped_index != 0 && least_index >= stopped_index;
    if (is_out_of_reach || zn_snapshot_take_is_paused(group))
        return refuse(group, token, why_unsaved(group));
    if (is_too_old && least_index <= zn_group_applied_index(group) &&
        !zn_group_has_unproven_replay(group))
        zn_snapshot_take_request(group, least_index);
    return not_yet(group, token);
}

/* Then its state is not that of its log. */
static bool cannot_load(const struct zn_group *group)
{
    return group->apply_driver.stopped_index != 0 && group->snapshots.is_load_due;
}

int zn_backup_serve_chunk(struct zn_group *group, uint64_t token,
                          const struct zn_log_request *request)
{
    uint64_t index = request->index;
    if (zn_logstore_awaits_file(group->store))
        return refuse(group, token,
                      "this replica cannot read its files. The replica's messages explain why");
    if (zn_group_is_stopped(group))
        return refuse(group, token,
                      "the log has stopped at this replica. The replica's messages explain why");
    /* A former member still has the state of the day when it left. */
    if (!zn_group_keeps_state(group) || zn_group_raft_status(group).last_index == 0)
        return refuse(group, token,
                      "this replica has no copy of the log. Take the backup from another replica. "
                      "The health report lists the role and the state of each replica");
    if (zn_group_is_diverged(group) && index != ZN_LEADERLESS_BACKUP_INDEX)
        return refuse(
            group, token,
            "the state of this replica has diverged. Take the backup from another replica");
    if (cannot_load(group))
        return refuse(group, token,
                      "this replica cannot load its snapshot. The replica's messages explain why");
    const struct zn_pin_holder holder = {
        .bucket = zn_node_owner_bucket(group->actor.node, request->caller.owner),
        .caller = request->caller,
        .backup_id = request->backup_id != 0 ? request->backup_id : request->id.origin,
    };
    if (!zn_pins_admit(&group->snapshots.pins, holder, group->actor.now_us))
        return not_yet(group, token);
    if (request->offset == 0)
        return send_first_chunk(group, token, holder, index);
    return send_chunk(group, token, holder, index, request->offset);
}

static enum zn_log_holding holding(const struct zn_group *group, const struct zn_raft_status *raft)
{
    if (zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_WITNESS && group->raft)
        return ZN_LOG_HOLDS_POSITION;
    if (!zn_group_keeps_state(group) || raft->last_index == 0 || zn_group_is_stopped(group))
        return ZN_LOG_HOLDS_NOTHING;
    if (cannot_load(group))
        return ZN_LOG_HOLDS_NOTHING;
    if (zn_group_is_diverged(group))
        return ZN_LOG_HOLDS_DIVERGED_STATE;
    if (group->divergence.saved.index != 0)
        return ZN_LOG_HOLDS_DISPUTED_STATE;
    return group->apply_driver.stopped_index != 0 ? ZN_LOG_HOLDS_STOPPED_STATE : ZN_LOG_HOLDS_STATE;
}

int zn_backup_serve_position(struct zn_group *group, uint64_t token)
{
    const struct zn_raft_status raft = zn_group_raft_status(group);
    struct zn_log_response position = {
        .operation = ZN_LOG_POSITION,
        .holds = holding(group, &raft),
        .log_id = zn_group_id(group),
        .term = group->raft ? zn_raft_last_term(group->raft) : 0,
        .index = raft.last_index,
    };
    if (position.holds == ZN_LOG_HOLDS_POSITION) {
        position.term = raft.witnessed_term;
        position.index = raft.witnessed_index;
    }
    return zn_respond(group->actor.node, token, &position);
}
