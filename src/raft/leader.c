/* SPDX-License-Identifier: MIT */
/* The leader: proposals, heartbeats, CheckQuorum and the commit index. */
#include "raft/internal.h"
#include "raft/limits.h"

#include <assert.h>

void zn_raft_init_follower(struct zn_raft *r, int slot)
{
    struct zn_raft_peer *peer = &r->tracker.peers[slot];
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    peer->contact_us = r->now_us;
    peer->read.id = 0;
    peer->must_answer = false;
    /* nextIndex starts after the leader's last entry (3.5). A witness has no log to probe. */
    if (zn_raft_has(r->tracker.witnesses, slot))
        zn_raft_progress_reset(&peer->progress, ZN_RAFT_PROGRESS_REPLICATE, 1, r->now_us);
    else
        zn_raft_progress_reset(&peer->progress, ZN_RAFT_PROGRESS_PROBE, r->log.last + 1, r->now_us);
    /* Any other guess is as safe, and may have to be read from the WAL. */
    if (peer->progress.state == ZN_RAFT_PROGRESS_PROBE && ZN_BUGGIFY(DEEP_PROBE))
        peer->progress.next_index -= zn_rand_below(&r->rand, r->log.last - r->snapshot.index + 1);
}

void zn_raft_become_leader(struct zn_raft *r)
{
    assert(r->role == ZN_RAFT_ROLE_CANDIDATE || r->role == ZN_RAFT_ROLE_PRECANDIDATE);
    assert(r->elected_slot == ZN_RAFT_NO_SLOT);
    assert(r->state.voted_for == r->state.member_id);
    assert(zn_raft_state_is_persisted(r));
    ZN_SOMETIMES(r->role == ZN_RAFT_ROLE_PRECANDIDATE, "a candidate wins after its timeout");
    ZN_SOMETIMES(!zn_raft_has(r->tracker.voters, ZN_RAFT_SELF),
                 "a replica without a vote is elected");
    ZN_SOMETIMES(r->commit_index > 0 && r->tracker.configuration_index > r->commit_index,
                 "a leader inherits an uncommitted configuration");
    r->role = ZN_RAFT_ROLE_LEADER;
    r->leader_slot = ZN_RAFT_SELF;
    r->elected_slot = ZN_RAFT_SELF;
    r->candidate.votes = 0;
    r->candidate.requests_due = 0;
    r->leader.round = 0;
    r->leader.transferee = ZN_RAFT_NO_SLOT;
    r->leader.disk_probe.index = 0;
    zn_raft_lease_on_elected(r);
    for (int slot = 0; slot < r->tracker.n; slot++)
        zn_raft_init_follower(r, slot);
    /* A no-op, so that entries of earlier terms commit without waiting for a client (6.4). */
    zn_raft_log_append(&r->log, (struct zn_raft_entry){.term = r->state.term});
    zn_raft_heartbeat(r);
}

bool zn_raft_takes_proposals(const struct zn_raft *r)
{
    /* The target of a leadership transfer has to catch up (3.10). */
    return r->role == ZN_RAFT_ROLE_LEADER && r->leader.transferee == ZN_RAFT_NO_SLOT;
}

int zn_raft_propose(struct zn_raft *r, struct zn_raft_command *command)
{
    return zn_raft_propose_at(r, command, r->leader.time_us);
}

int zn_raft_propose_at(struct zn_raft *r, struct zn_raft_command *command, uint64_t time_us)
{
    assert(!zn_raft_is_configuration(command));
    if (!zn_raft_takes_proposals(r))
        return ZMQNET_ESTATE;
    if (!zn_raft_reserve_entry(r))
        return ZMQNET_EFULL;
    zn_raft_log_append(&r->log, (struct zn_raft_entry){r->state.term, command, time_us});
    if (ZN_BUGGIFY(STEP_DOWN_AFTER_APPEND))
        zn_raft_become_follower(r, r->state.term, ZN_RAFT_NO_SLOT);
    return 0;
}

/* ---- heartbeats ---- */

/* CheckQuorum (6.2): a leader that has not heard from a majority for an election timeout steps
 * down. It would only hold up its clients, and the pre-votes of the followers that it reaches. */
static bool check_quorum(const struct zn_raft *r)
{
    uint64_t active = zn_raft_bit(ZN_RAFT_SELF);
    for (int slot = 1; slot < r->tracker.n; slot++)
        if (zn_raft_in_contact(r, slot))
            active |= zn_raft_bit(slot);
    return zn_raft_majority(r->tracker.voters, active);
}

/* Messages that are still queued on a slow link are not lost. */
static bool is_retransmission_due(const struct zn_raft *r, int slot)
{
    const struct zn_raft_peer *peer = &r->tracker.peers[slot];
    if (peer->backpressure || !zn_raft_progress_has_in_flight(&peer->progress))
        return false;
    return r->now_us >= peer->progress.advanced_us + 2 * zn_raft_timeout_us(r, slot);
}

/* Starts a round of heartbeats (3.4), and runs the leader's periodic checks. May step down. */
void zn_raft_heartbeat(struct zn_raft *r)
{
    struct zn_raft_leader *leader = &r->leader;
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    leader->round++;
    leader->heartbeat_us = r->now_us + ZN_RAFT_HEARTBEAT_US;
    if (r->aligns_heartbeats)
        leader->heartbeat_us -= leader->heartbeat_us % ZN_RAFT_HEARTBEAT_US;
    zn_raft_lease_on_heartbeat(r);
    if (r->now_us >= leader->transfer_deadline_us)
        leader->transferee = ZN_RAFT_NO_SLOT;
    for (int slot = 1; slot < r->tracker.n; slot++) {
        struct zn_raft_progress *p = &r->tracker.peers[slot].progress;
        p->heartbeat_due = true;
        p->timeout_now_due = slot == leader->transferee;
        zn_raft_progress_time_catch_up(p, r->log.last, r->now_us);
        if (is_retransmission_due(r, slot))
            zn_raft_retransmit(r, slot);
    }
    zn_raft_update_needs_witness(r);

    if (!check_quorum(r)) {
        r->leader_change = ZN_RAFT_LEADER_CHANGE_NO_QUORUM;
        zn_raft_become_follower(r, r->state.term, ZN_RAFT_NO_SLOT);
        return;
    }
    zn_raft_resign_if_unfit(r);
    if (zn_raft_has(r->tracker.voters, ZN_RAFT_SELF))
        zn_raft_resign_if_disk_is_slow(r);
    else if (leader->transferee == ZN_RAFT_NO_SLOT) /* a non-voter leads only until a voter can */
        zn_raft_resign(r, ZN_RAFT_LEADER_CHANGE_REMOVAL);
    zn_raft_leader_advance(r);
}

/* ---- the commit index ---- */

static void maybe_commit(struct zn_raft *r)
{
    if (r->now_us < r->lease.commit_after_us)
        return; /* an earlier leader may still serve reads */
    uint64_t index = zn_raft_quorum_index(r, 0);
    assert(index >= r->commit_index);
    /* Only entries of the current term are committed by counting replicas (3.6.2). */
    if (zn_raft_log_term(&r->log, index) == r->state.term)
        r->commit_index = index;
}

void zn_raft_leader_advance(struct zn_raft *r)
{
    if (r->role != ZN_RAFT_ROLE_LEADER)
        return;
    maybe_commit(r);
    ZN_SOMETIMES(r->commit_index > r->log.persisted, "an entry commits without the leader's disk");
    ZN_SOMETIMES(!zn_raft_committed_in_term(r) && r->now_us >= r->lease.commit_after_us &&
                     zn_raft_quorum_index(r, 0) > r->commit_index,
                 "a majority has an entry of an earlier term, which has to wait");
    zn_raft_lease_extend(r);
    /* The heartbeat comes back here once, and then finds no unscheduled read. */
    if (zn_raft_schedule_reads(r))
        zn_raft_heartbeat(r);
}

/* ---- messages ---- */

void zn_raft_recv_follower_response(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    struct zn_raft_peer *peer = &r->tracker.peers[from];
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    assert(m->term == r->state.term);
    if (zn_raft_has(r->tracker.witnesses, from) != (m->type == ZN_RAFT_MSG_WITNESS_RESPONSE))
        return; /* sent in an earlier role */

    uint64_t round;
    if (m->type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE) {
        round = m->append_entries_response.round;
        zn_raft_recv_append_entries_response(r, from, &m->append_entries_response);
    } else if (m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE) {
        round = m->install_snapshot_response.round;
        zn_raft_recv_install_snapshot_response(r, from, &m->install_snapshot_response);
    } else {
        assert(m->type == ZN_RAFT_MSG_WITNESS_RESPONSE);
        round = m->witness_response.round;
        peer->must_answer = false;
        zn_raft_progress_ack_entries(&peer->progress, m->witness_response.match_index, r->now_us);
    }
    peer->contact_us = r->now_us;
    peer->progress.acked_round = zn_raft_max(peer->progress.acked_round, round);
    zn_raft_leader_advance(r);
}

bool zn_raft_next_leader_message(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    if (zn_raft_next_read_index_response(r, to, m))
        return true;
    if (to == ZN_RAFT_SELF || !zn_raft_has(r->tracker.members, to))
        return false;
    if (zn_raft_next_timeout_now(r, to, m))
        return true;
    if (zn_raft_has(r->tracker.witnesses, to))
        return zn_raft_next_witness(r, to, m);
    return zn_raft_next_replication(r, to, m);
}
