/* SPDX-License-Identifier: MIT */
#include "log/group/quiescence.h"

#include "log/group/internal.h"
#include "log/group/limits.h"
#include "log/group/membership_driver.h"
#include "log/group/outbox.h"
#include "log/group/snapshot_take.h"
#include "log/group/wal_writer.h"

/* NULL: the owner has not heard of this replica. */
static struct zn_peer_heartbeats *heartbeats_of(const struct zn_group *group, int slot)
{
    struct zn_heartbeats *heartbeats = group->heartbeats;
    int at_owner = zn_roster_find_name(heartbeats->roster, group->roster.replicas[slot].name);
    return at_owner == ZN_NO_SLOT ? NULL : &heartbeats->peers[at_owner];
}

static void cover(struct zn_cover *cover, const struct zn_group *group)
{
    if (zn_bitmap_is_empty(&cover->groups))
        cover->since_us = group->actor.now_us;
    zn_bitmap_put(&cover->groups, (int)group->number, true);
}

/* ---- resuming ---- */

static void uncover(struct zn_cover *cover, struct zn_group *group, const char *peer)
{
    int number = (int)group->number;
    if (!zn_bitmap_has(&cover->groups, number))
        return;
    zn_bitmap_put(&cover->groups, number, false);
    int slot = zn_roster_find_name(&group->roster, peer);
    if (slot == ZN_NO_SLOT || !group->quiescence.is_quiesced)
        return;
    zn_raft_resume(group->raft, group->actor.now_us, group->roster.replicas[slot].member.id,
                   cover->heard_us, cover->unix_us);
}

void zn_group_resume(struct zn_group *group)
{
    struct zn_quiescence *quiescence = &group->quiescence;
    if (!quiescence->is_quiesced && !quiescence->is_offered)
        return;
    const struct zn_roster *peers = group->heartbeats->roster;
    zn_schedule_turn(&group->actor);
    zn_group_request_housekeeping(group);
    for (int slot = 0; slot < peers->n; slot++) {
        struct zn_peer_heartbeats *heartbeats = &group->heartbeats->peers[slot];
        uncover(&heartbeats->leading, group, peers->replicas[slot].name);
        uncover(&heartbeats->following, group, peers->replicas[slot].name);
    }
    if (quiescence->is_quiesced) /* the leader was alive, or the group would have resumed earlier */
        group->health.leader_seen_us = group->actor.now_us;
    quiescence->is_quiesced = false;
    quiescence->is_offered = false;
    quiescence->next_try_us = group->actor.now_us + ZN_QUIESCE_US;
}

void zn_group_touch(struct zn_group *group)
{
    zn_group_resume(group);
    group->quiescence.next_try_us = group->actor.now_us + ZN_QUIESCE_US;
}

bool zn_quiescence_is_echo(const struct zn_group *group, const struct zn_raft_message *m)
{
    return group->quiescence.is_quiesced && m->type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE &&
           m->term == group->quiescence.term && m->append_entries_response.success &&
           m->append_entries_response.match_index == group->quiescence.last_index;
}

/* ---- quiescing: rule 1 ---- */

bool zn_quiescence_is_idle(const struct zn_group *group)
{
    if (!zn_group_is_running(group) || group->shutdown.is_announced)
        return false;
    if (!zn_calls_is_idle(&group->calls) || group->round_driver.state != ZN_ROUND_IDLE)
        return false;
    if (group->applier.is_running || group->apply_driver.stopped_index != 0 ||
        zn_applier_is_leadership_due(&group->applier))
        return false;
    return !zn_snapshot_take_has_work(group) && !zn_wal_writer_has_unrecorded(group) &&
           !group->divergence_driver.is_saving && !group->divergence_driver.is_unsaved &&
           zn_logstore_rests_until_us(group->store) != 0;
}

static bool is_at_rest(const struct zn_group *group)
{
    return zn_quiescence_is_idle(group) && zn_raft_is_quiet(group->raft) &&
           group->board.status.ready && !zn_health_report_is_unfit(group->health.reported) &&
           zn_divergence_is_at_rest(&group->divergence, &group->roster);
}

static bool is_other_member(const struct zn_roster *roster, int slot)
{
    return slot != roster->self && roster->replicas[slot].member.id != 0;
}

static bool are_members_current(const struct zn_group *group)
{
    for (int slot = 0; slot < group->roster.n; slot++) {
        const struct zn_replica *replica = &group->roster.replicas[slot];
        if (!is_other_member(&group->roster, slot) || !replica->is_up)
            continue;
        const struct zn_raft_member_status member =
            zn_raft_member_status(group->raft, replica->member.id);
        if (!member.is_active || member.match_index != group->quiescence.last_index ||
            !heartbeats_of(group, slot))
            return false;
    }
    return true;
}

/* Raft counts a member as active for an election timeout after its connection is lost. But no
 * Heartbeat covers a member that is down, so nothing would resume a leader that quiesced in that
 * time, and it would never step down. */
static bool is_majority_up(const struct zn_roster *roster)
{
    int voters_n = 0;
    int up_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (replica->member.role != ZMQNET_ROLE_MEMBER)
            continue;
        voters_n++;
        up_n += slot == roster->self || replica->is_up;
    }
    return up_n > voters_n / 2;
}

static bool try_as_leader(struct zn_group *group)
{
    struct zn_quiescence *quiescence = &group->quiescence;
    if (group->actor.now_us < quiescence->next_try_us)
        return false;
    quiescence->next_try_us = group->actor.now_us + ZN_RESUME_US;
    if (!is_at_rest(group) || !is_majority_up(&group->roster) || !are_members_current(group) ||
        !zn_membership_driver_is_at_rest(group))
        return false;
    const struct zn_protocol_message m = {
        .type = ZN_PROTOCOL_MSG_QUIESCE,
        .quiesce = {quiescence->term, quiescence->last_index},
    };
    for (int slot = 0; slot < group->roster.n; slot++) {
        if (!is_other_member(&group->roster, slot) || !group->roster.replicas[slot].is_up)
            continue;
        zn_outbox_send(group, slot, &m);
        cover(&heartbeats_of(group, slot)->leading, group);
    }
    return true;
}

/* The group counts as covered at once, since the next Heartbeat may arrive before its turn. */
void zn_quiescence_receive(struct zn_group *group, int from, const struct zn_quiesce *quiesce)
{
    const struct zn_raft_status raft = zn_group_raft_status(group);
    if (!group->heartbeats || from != zn_group_find_leader(group) || !heartbeats_of(group, from))
        return;
    if (quiesce->term != raft.term || quiesce->last_index != raft.last_index)
        return;
    group->quiescence.is_offered = true;
    cover(&heartbeats_of(group, from)->following, group);
}

bool zn_quiescence_try(struct zn_group *group)
{
    struct zn_quiescence *quiescence = &group->quiescence;
    if (!group->heartbeats || !zn_group_is_running(group)) {
        zn_group_resume(group);
        return false;
    }
    const struct zn_raft_status raft = zn_group_raft_status(group);
    if (raft.term != quiescence->term || raft.last_index != quiescence->last_index)
        quiescence->next_try_us = group->actor.now_us + ZN_QUIESCE_US;
    quiescence->term = raft.term;
    quiescence->last_index = raft.last_index;
    bool may_quiesce = raft.leader_id == raft.member_id
                           ? try_as_leader(group)
                           : quiescence->is_offered && is_at_rest(group);
    ZN_SOMETIMES(may_quiesce, "a shard quiesces");
    ZN_SOMETIMES(!may_quiesce && quiescence->is_offered, "a follower declines to quiesce");
    if (!may_quiesce)
        zn_group_resume(group);
    quiescence->is_offered = false;
    quiescence->is_quiesced = may_quiesce;
    return may_quiesce;
}
