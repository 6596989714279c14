/* SPDX-License-Identifier: MIT */
#include "log/group/housekeeping.h"

#include <assert.h>

#include "log/group/admission_driver.h"
#include "log/group/bootstrap_driver.h"
#include "log/group/divergence_driver.h"
#include "log/group/internal.h"
#include "log/group/limits.h"
#include "log/group/membership_driver.h"
#include "log/group/repair.h"
#include "log/group/room.h"
#include "log/group/snapshot_take.h"
#include "log/group/snapshot_transfer.h"
#include "log/group/snapshots.h"
#include "log/group/startup.h"
#include "log/group/status.h"

/* Obsolete WAL segments that call for compaction at a witness. */
#define WITNESS_SEGMENTS_MAX 2

/* ---- the work ---- */

/* Each record of a witness replaces all before it, so it needs no snapshot. */
static void compact_at_witness(struct zn_group *group)
{
    const struct zn_raft_status status = zn_group_raft_status(group);
    if (status.role != ZMQNET_ROLE_WITNESS || status.last_index != status.snapshot_index)
        return;
    const struct zn_wal_saving saving = zn_logstore_saving(group->store, status.snapshot_index);
    if (saving.segments_n >= WITNESS_SEGMENTS_MAX)
        zn_snapshots_compact(group);
}

void zn_housekeeping_tick_raft(struct zn_group *group)
{
    if (zn_raft_next_us(group->raft) <= group->actor.now_us)
        zn_raft_tick(group->raft, group->actor.now_us);
    if (ZN_BUGGIFY(NEEDLESS_TRANSFER))
        (void)!zn_raft_transfer_leadership(group->raft, group->actor.now_us, 0);
}

static void tick_running(struct zn_group *group)
{
    assert(group->raft);
    for (int slot = 0; slot < group->roster.n; slot++) {
        const struct zn_replica *replica = &group->roster.replicas[slot];
        uint32_t rtt_us = zn_node_rtt_us(group->actor.node, replica->node_index);
        zn_raft_set_rtt(group->raft, replica->member_id, rtt_us);
    }
    zn_status_share_health(group);
    zn_snapshot_take_tick(group);
    zn_snapshots_tick(group);
    zn_snapshot_transfer_tick(group);
    compact_at_witness(group);
    zn_housekeeping_tick_raft(group);
    zn_membership_driver_follow_role(group);
    zn_membership_driver_reconcile(group);
    zn_admission_driver_tick(group);
    zn_room_tick(group);
    zn_status_send_progress(group);
    zn_logstore_tick(group->store, group->actor.now_us);
    zn_repair_tick(group);
    zn_divergence_driver_tick(group);
}

void zn_housekeeping_run(struct zn_group *group)
{
    const struct zn_raft_status raft = zn_group_raft_status(group);
    group->housekeeping = (struct zn_housekeeping){
        .next_us = group->actor.now_us + ZN_HOUSEKEEPING_US,
        .member_id = raft.member_id,
        .term = raft.term,
        .leader_id = raft.leader_id,
        .configuration_index = raft.configuration_index,
        .snapshot_index = raft.snapshot_index,
    };
    zn_startup_tick(group);
    if (!zn_logstore_awaits_file(group->store)) {
        for (int slot = 0; slot < group->roster.n; slot++) {
            /* Discover on each new connection exposes a wrong data directory at once. */
            if (group->actor.peers[slot].has_new_connection)
                zn_bootstrap_driver_send(group, slot);
            zn_membership_driver_tick(group, slot);
        }
        zn_bootstrap_driver_tick(group);
    }
    if (zn_group_is_stopped(group))
        return;
    if (group->raft)
        tick_running(group);
    else
        zn_logstore_tick(group->store, group->actor.now_us);
}

/* ---- when it is due ---- */

/* Rule 3. Every turn checks this, so it must stay cheap. */
static bool has_changed(const struct zn_group *group, const struct zn_raft_status *raft)
{
    const struct zn_housekeeping *seen = &group->housekeeping;
    if (raft->member_id != seen->member_id || raft->is_recovering)
        return true;
    if (raft->term != seen->term || raft->leader_id != seen->leader_id)
        return true;
    if (raft->configuration_index != seen->configuration_index ||
        raft->snapshot_index != seen->snapshot_index)
        return true;
    if (group->snapshot_take.state != ZN_TAKE_IDLE || atomic_load(&group->wants_snapshot))
        return true;
    return group->calls.view.state_error != 0 || group->health.state != ZN_HEALTH_CAUGHT_UP;
}

bool zn_housekeeping_is_due(const struct zn_group *group, const struct zn_raft_status *raft)
{
    if (group->actor.now_us >= group->housekeeping.next_us)
        return true;
    return !zn_group_is_running(group) || group->shutdown.is_announced || has_changed(group, raft);
}

/* Rule 2. */
static bool has_unfinished_work(const struct zn_group *group)
{
    if (!zn_group_is_running(group) || !group->board.status.ready)
        return true;
    const struct zn_raft_status raft = zn_group_raft_status(group);
    if (raft.configuration_index > raft.commit_index)
        return true;
    /* A round has postponed this step, and the next turn may be the only one between two rounds. */
    if (group->actor.now_us >= group->membership.next_step_us)
        return true;
    return zn_snapshot_take_has_work(group) ||
           zn_divergence_owes_response(&group->divergence, &group->roster);
}

void zn_housekeeping_plan_next(struct zn_group *group)
{
    if (has_unfinished_work(group))
        zn_group_request_housekeeping(group);
}
