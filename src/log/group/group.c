/* SPDX-License-Identifier: MIT */
#include "log/group/group.h"

#include <assert.h>

#include "log/calls/respond.h"
#include "log/group/admission_driver.h"
#include "log/group/backup.h"
#include "log/group/calls_driver.h"
#include "log/group/diff.h"
#include "log/group/divergence_driver.h"
#include "log/group/driver.h"
#include "log/group/internal.h"
#include "log/group/membership_driver.h"
#include "log/group/outbox.h"
#include "log/group/quiescence.h"
#include "log/group/shutdown.h"
#include "log/group/snapshots.h"
#include "log/group/status.h"
#include "log/group/wal_writer.h"

/* ---- parts ---- */

struct zn_actor *zn_group_actor(struct zn_group *group) { return &group->actor; }

struct zn_calls *zn_group_calls(struct zn_group *group) { return &group->calls; }

struct zn_board *zn_group_board(struct zn_group *group) { return &group->board; }

struct zn_applied zn_group_applied(const struct zn_group *group)
{
    return (struct zn_applied){zn_group_applied_index(group),
                               atomic_load(&group->applier.machine.published_version)};
}

zmqnet_txn *zn_group_txn(struct zn_group *group) { return zn_applier_txn(&group->applier); }

/* ---- what happens in the node ---- */

void zn_group_receive(struct zn_group *group, int peer, uint64_t incarnation,
                      const struct zn_protocol_header *header, struct zn_reader body)
{
    if (zn_group_is_driven(group))
        zn_driver_receive(group, peer, incarnation, header, body);
}

void zn_group_file_changed(struct zn_group *group, bool is_new_file)
{
    if (is_new_file)
        zn_group_resume(group);
    zn_membership_driver_file_changed(group);
    zn_calls_driver_tell(group);
}

void zn_group_drop_revoked(struct zn_group *group)
{
    zn_admission_driver_drop_revoked(group);
    zn_calls_drop_revoked(&group->calls);
    zn_snapshots_drop_revoked(group);
}

uint64_t zn_group_shrink(struct zn_group *group, uint64_t kept_bytes)
{
    if (!zn_group_is_running(group) || group->quiescence.is_quiesced)
        return 0;
    return zn_driver_shrink(group, kept_bytes);
}

/* ---- how it stands ---- */

enum zn_group_phase zn_group_phase_of(const struct zn_group *group)
{
    return group->lifecycle.phase;
}

/* A state on disk is written twice: into the snapshot that brings it, and by `load`. */
uint64_t zn_group_copy_bytes(const struct zn_group *group)
{
    const struct zn_logstore_status disk = zn_logstore_status(group->store);
    uint64_t bytes = 2 * ZN_METADATA_SLOT_BYTES + disk.uncovered_bytes;
    if (group->options.sync)
        return bytes + 2 * group->snapshots.full.bytes;
    return bytes + disk.snapshot_bytes;
}

struct zn_identity zn_group_identity(const struct zn_group *group)
{
    return group->bootstrap.durable.identity;
}

uint64_t zn_group_restored_index(const struct zn_group *group)
{
    return group->startup.origin.backup_index;
}

struct zn_bootstrap *zn_group_bootstrap(struct zn_group *group) { return &group->bootstrap; }

struct zn_group_summary zn_group_summarize(const struct zn_group *group)
{
    struct zn_group_summary summary = {
        .raft = zn_group_raft_status(group),
        .group_id = zn_group_id(group),
        .is_joining_log = zn_bootstrap_is_decided(&group->bootstrap) && zn_group_id(group) == 0,
        .has_yielded = zn_identity_has_yielded(&group->bootstrap),
        .is_closing = group->lifecycle.is_closing,
        .is_ending = zn_group_is_ending(group),
    };
    summary.leader = zn_roster_find_id(&group->roster, summary.raft.leader_id);
    return summary;
}

/* ---- requests ---- */

void zn_group_owner_changed(struct zn_group *group)
{
    zn_group_resume(group);
    zn_group_request_housekeeping(group);
    zn_schedule_turn(&group->actor);
}

void zn_group_suspend(struct zn_group *group, bool is_suspended)
{
    group->is_suspended = is_suspended;
    zn_calls_driver_tell(group);
    zn_group_owner_changed(group);
}

bool zn_group_has_data(struct zn_group *group)
{
    const struct zn_state_machine *machine = &group->applier.machine;
    const struct zn_extension *extension = group->actor.extension;
    zmqnet_txn *txn = zn_group_txn(group);
    if (txn && extension)
        return extension->has_data(txn, extension->arg);
    if (txn)
        return zmqnet_txn_count(txn, &(struct zmqnet_key_range){0}) > 0;
    /* The state of a hand-written state machine is opaque, so any append counts. */
    return machine->backup_index != 0 || zn_sessions_highest_index(machine->sessions) != 0;
}

void zn_group_request_snapshot(struct zn_group *group)
{
    atomic_store(&group->wants_snapshot, true);
    /* A group that never quiesces sees the request in its next turn. */
    if (group->heartbeats && !atomic_load(&group->calls.is_closed))
        zn_schedule_signal(&group->actor);
}

void zn_group_extend(struct zn_group *group, const struct zn_extension *extension)
{
    group->actor.extension = extension;
    group->applier.machine.records.view.hides_reserved = true;
}

bool zn_group_transfer_leadership(struct zn_group *group)
{
    if (!zn_group_is_running(group))
        return false;
    zn_schedule_turn(&group->actor);
    zn_group_touch(group);
    return zn_raft_transfer_leadership(group->raft, group->actor.now_us, 0) == 0;
}

static int serve_entry(struct zn_group *group, uint64_t token, uint64_t index,
                       struct zn_charge charge)
{
    zmqnet_node *node = group->actor.node;
    if (zn_diff_answer(group, token, index, charge))
        return ZMQNET_LATER;
    if (zn_group_is_stopped(group))
        return zn_respond_failure(
            node, token, ZN_LOG_ENTRY, ZMQNET_ESTATE,
            "the log has stopped at this replica. The replica's messages explain why");
    return zn_respond_failure(node, token, ZN_LOG_ENTRY, ZMQNET_EFULL, NULL);
}

int zn_group_serve_operator(struct zn_group *group, uint64_t token,
                            const struct zn_log_request *request, struct zn_charge charge)
{
    zn_group_request_housekeeping(group);
    switch (request->operation) {
    case ZN_LOG_BACKUP_CHUNK: return zn_backup_serve_chunk(group, token, request);
    case ZN_LOG_POSITION: return zn_backup_serve_position(group, token);
    case ZN_LOG_ACCEPT:
        return zn_divergence_driver_accept(group, token, request->index, request->last_index);
    default:
        assert(request->operation == ZN_LOG_ENTRY);
        return serve_entry(group, token, request->index, charge);
    }
}
