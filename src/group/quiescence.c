/* SPDX-License-Identifier: MIT */
#include "group/quiescence.h"

#include <assert.h>

#include "os/clock.h"
#include "group/internal.h"
#include "log/shards.h"

/* NULL: the parent has not heard of this replica. */
static struct zn_heartbeats *heartbeats_of(const struct zmqnet_raft *shard, int slot)
{
    const struct zmqnet_raft *parent = shard->shard.parent;
    int in_parent = zn_roster_find_name(&parent->roster, shard->roster.replicas[slot].name);
    return in_parent == ZN_NO_SLOT ? NULL : &parent->shards->heartbeats[in_parent];
}

static void cover(struct zn_cover *cover, const struct zmqnet_raft *shard)
{
    if (zn_bitmap_is_empty(&cover->shards))
        cover->since_us = shard->now_us;
    zn_bitmap_put(&cover->shards, (int)shard->shard.shown.number, true);
}

/* ---- resuming ---- */

static void uncover(struct zn_cover *cover, struct zmqnet_raft *shard, const char *peer)
{
    int number = (int)shard->shard.shown.number;
    if (!zn_bitmap_has(&cover->shards, number))
        return;
    zn_bitmap_put(&cover->shards, number, false);
    int slot = zn_roster_find_name(&shard->roster, peer);
    if (slot == ZN_NO_SLOT || !shard->quiescence.is_quiesced)
        return;
    uint64_t unix_us = cover->unix_us == 0 ? 0 : cover->unix_us + (shard->now_us - cover->heard_us);
    zn_raft_resume(shard->raft, shard->now_us, shard->roster.replicas[slot].member.id,
                   cover->heard_us, unix_us);
}

void zn_quiescence_resume(struct zmqnet_raft *group)
{
    struct zn_quiescence *quiescence = &group->quiescence;
    if (!quiescence->is_quiesced && !quiescence->is_offered)
        return;
    const struct zmqnet_raft *parent = group->shard.parent;
    zn_schedule_turn(group);
    for (int slot = 0; slot < parent->roster.n; slot++) {
        struct zn_heartbeats *heartbeats = &parent->shards->heartbeats[slot];
        uncover(&heartbeats->leading, group, parent->roster.replicas[slot].name);
        uncover(&heartbeats->following, group, parent->roster.replicas[slot].name);
    }
    if (quiescence->is_quiesced) /* the leader was alive, or the shard would have resumed earlier */
        group->health.leader_seen_us = group->now_us;
    quiescence->is_quiesced = false;
    quiescence->is_offered = false;
    quiescence->next_try_us = group->now_us + ZN_QUIESCE_US;
}

void zn_quiescence_touch(struct zmqnet_raft *group)
{
    zn_quiescence_resume(group);
    group->quiescence.next_try_us = group->now_us + ZN_QUIESCE_US;
}

bool zn_quiescence_is_echo(const struct zmqnet_raft *group, const struct zn_raft_message *m)
{
    return group->quiescence.is_quiesced && m->type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE &&
           m->term == group->quiescence.term && m->append_entries_response.success &&
           m->append_entries_response.match_index == group->quiescence.last_index;
}

/* ---- quiescing: rule 1 ---- */

static bool has_snapshot_work(const struct zmqnet_raft *group)
{
    const struct zn_snapshots *snapshots = &group->snapshots;
    return group->snapshot_take.state != ZN_TAKE_IDLE || group->snapshot_policy.failures_n > 0 ||
           atomic_load(&group->shared.wants_snapshot) ||
           zn_schedule_is_waiting(group, ZN_GATE_SNAPSHOT) ||
           group->snapshot_policy.wanted_index > zn_store_snapshot_index(group->store) ||
           snapshots->is_load_due || snapshots->loading_index != 0 || snapshots->old_pins_n > 0;
}

bool zn_quiescence_is_idle(const struct zmqnet_raft *group)
{
    if (!zn_group_is_running(group) || group->shutdown.phase != ZN_SHUTDOWN_NONE ||
        group->shutdown.waiters)
        return false;
    if (atomic_load(&group->shared.calls_n) > 0 || atomic_load(&group->shared.held_queries_n) > 0)
        return false;
    if (group->applier.is_running || group->applier.stopped_index != 0 ||
        zn_leadership_is_due(group))
        return false;
    return !has_snapshot_work(group) && !zn_wal_writer_has_unrecorded(group) &&
           !group->divergence_driver.is_saving && !group->divergence_driver.is_unsaved &&
           zn_store_rests_until_us(group->store) != 0;
}

static bool is_at_rest(const struct zmqnet_raft *group)
{
    return zn_quiescence_is_idle(group) && zn_raft_is_quiet(group->raft) &&
           group->shared.status.ready && !group->health.was_unfit &&
           zn_divergence_is_at_rest(&group->divergence, &group->roster);
}

static bool is_other_member(const struct zn_roster *roster, int slot)
{
    return slot != roster->self && roster->replicas[slot].member.id != 0;
}

static bool are_members_current(const struct zmqnet_raft *group)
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

static bool try_as_leader(struct zmqnet_raft *group)
{
    struct zn_quiescence *quiescence = &group->quiescence;
    if (group->now_us < quiescence->next_try_us)
        return false;
    quiescence->next_try_us = group->now_us + ZN_RESUME_US;
    if (!is_at_rest(group) || !are_members_current(group) ||
        !zn_membership_driver_is_at_rest(group))
        return false;
    const struct zn_cluster_message m = {
        .type = ZN_CLUSTER_MSG_QUIESCE,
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

/* The shard counts as covered at once, since the next Heartbeat may arrive before its turn. */
void zn_quiescence_receive(struct zmqnet_raft *group, int from, const struct zn_quiesce *quiesce)
{
    const struct zn_raft_status raft = zn_group_raft_status(group);
    if (!group->shard.parent || from != zn_group_find_leader(group) || !heartbeats_of(group, from))
        return;
    if (quiesce->term != raft.term || quiesce->last_index != raft.last_index)
        return;
    group->quiescence.is_offered = true;
    cover(&heartbeats_of(group, from)->following, group);
}

bool zn_quiescence_try(struct zmqnet_raft *group)
{
    struct zn_quiescence *quiescence = &group->quiescence;
    if (!group->shard.parent || !zn_group_is_running(group)) {
        zn_quiescence_resume(group);
        return false;
    }
    const struct zn_raft_status raft = zn_group_raft_status(group);
    if (raft.term != quiescence->term || raft.last_index != quiescence->last_index)
        quiescence->next_try_us = group->now_us + ZN_QUIESCE_US;
    quiescence->term = raft.term;
    quiescence->last_index = raft.last_index;
    bool may_quiesce = raft.leader_id == raft.member_id
                           ? try_as_leader(group)
                           : quiescence->is_offered && is_at_rest(group);
    ZN_SOMETIMES(may_quiesce, "a shard quiesces");
    ZN_SOMETIMES(!may_quiesce && quiescence->is_offered, "a follower declines to quiesce");
    if (!may_quiesce)
        zn_quiescence_resume(group);
    quiescence->is_offered = false;
    quiescence->is_quiesced = may_quiesce;
    return may_quiesce;
}

/* ---- heartbeats: rules 2 to 4 ---- */

static void resume_all(struct zmqnet_raft *parent, struct zn_bitmap shards)
{
    ZN_BITMAP_EACH (number, &shards)
        zn_quiescence_resume(parent->shards->at[number]);
}

static void resume_if_silent(struct zmqnet_raft *parent, const struct zn_cover *cover, int slot)
{
    uint64_t rtt_us = zn_node_rtt_us(parent->node, parent->roster.replicas[slot].node_index);
    uint64_t since_us = cover->heard_us > cover->since_us ? cover->heard_us : cover->since_us;
    if (parent->now_us < since_us + ZN_RESUME_US + 2 * rtt_us || zn_bitmap_is_empty(&cover->shards))
        return;
    ZN_SOMETIMES(true, "shards resume because a peer is silent");
    resume_all(parent, cover->shards);
}

static void send_heartbeat(struct zmqnet_raft *parent, int to, const struct zn_bitmap *shards)
{
    const struct zn_cluster_message m = {
        .type = ZN_CLUSTER_MSG_HEARTBEAT,
        .heartbeat = {zn_clock_read_us(CLOCK_REALTIME), *shards},
    };
    zn_outbox_send(parent, to, &m);
}

void zn_quiescence_tick(struct zmqnet_raft *parent)
{
    for (int slot = 0; slot < parent->roster.n; slot++) {
        const struct zn_heartbeats *heartbeats = &parent->shards->heartbeats[slot];
        resume_if_silent(parent, &heartbeats->leading, slot);
        resume_if_silent(parent, &heartbeats->following, slot);
        if (!zn_bitmap_is_empty(&heartbeats->leading.shards))
            send_heartbeat(parent, slot, &heartbeats->leading.shards);
    }
}

/* Notes that the peer was heard. Its wall clock is dated back to the start of the turn: the process
 * may have paused since, and the peer's clock would then seem ahead. */
static void hear(struct zn_cover *cover, const struct zmqnet_raft *parent, uint64_t unix_us)
{
    cover->heard_us = parent->now_us;
    uint64_t late_us = zn_clock_us() - parent->now_us;
    cover->unix_us = unix_us > late_us && unix_us < UINT64_MAX / 2 ? unix_us - late_us : 0;
}

void zn_quiescence_receive_heartbeat(struct zmqnet_raft *parent, int from,
                                     const struct zn_heartbeat *heartbeat)
{
    struct zn_cover *cover = &parent->shards->heartbeats[from].following;
    const struct zn_bitmap dropped = zn_bitmap_minus(&cover->shards, &heartbeat->shards);
    ZN_SOMETIMES(!zn_bitmap_is_empty(&dropped), "a heartbeat no longer covers a shard");
    resume_all(parent, dropped);
    hear(cover, parent, heartbeat->unix_us);
    const struct zn_bitmap refused = zn_bitmap_minus(&heartbeat->shards, &cover->shards);
    const struct zn_cluster_message m = {
        .type = ZN_CLUSTER_MSG_HEARTBEAT_RESPONSE,
        .heartbeat_response = {zn_clock_read_us(CLOCK_REALTIME), refused},
    };
    zn_outbox_send(parent, from, &m);
}

void zn_quiescence_receive_response(struct zmqnet_raft *parent, int from,
                                    const struct zn_heartbeat_response *response)
{
    struct zn_cover *cover = &parent->shards->heartbeats[from].leading;
    const struct zn_bitmap confirmed = zn_bitmap_minus(&cover->shards, &response->refused);
    resume_all(parent, zn_bitmap_minus(&cover->shards, &confirmed));
    hear(cover, parent, response->unix_us);
}
