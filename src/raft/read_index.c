/* SPDX-License-Identifier: MIT */
/*
 * Linearizable reads without a log entry.
 *
 * ReadIndex (6.4): a replica asks the leader, which may be itself. Once the leader has committed an
 * entry of its term, it notes its commit index and confirms with a new round of heartbeats that it
 * still leads. The replica serves the read when it has applied that index. One request covers all
 * reads that were started before it.
 *
 * A lease (6.4.1) saves the round of heartbeats. In the dissertation it relies on followers not
 * voting for an election timeout. Ours vote as soon as the leader's connection closes, so instead
 * the new leader waits before it commits. It was elected after the lease's round began, by at least
 * one replica that answered the round and told it of leases. It waits four times as long as a lease
 * lasts, which is safe while no clock runs more than four times as fast as another.
 */
#include "raft/internal.h"
#include "raft/limits.h"

#include <assert.h>

#define WAIT_NOT_STARTED UINT64_MAX /* as commit_after_us */
#define ROUND_NEVER UINT64_MAX

static_assert(4 * ZN_RAFT_LEASE_US <= ZN_RAFT_ELECTION_US, "the bound on clock drift");

/* Whether a majority has answered this round of heartbeats, or a later one. */
static bool is_confirmed(const struct zn_raft *r, uint64_t round)
{
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    if (round == 0)
        return false;
    uint64_t acked = zn_raft_bit(ZN_RAFT_SELF);
    for (int slot = 1; slot < r->tracker.n; slot++)
        if (r->tracker.peers[slot].progress.acked_round >= round)
            acked |= zn_raft_bit(slot);
    return zn_raft_majority(r->tracker.voters, acked);
}

/* ---- leases ---- */

void zn_raft_lease_on_elected(struct zn_raft *r)
{
    r->lease.round = 0;
    r->lease.expires_us = 0;
    r->lease.commit_after_us = 0;
    bool is_sole_voter = r->tracker.voters == zn_raft_bit(ZN_RAFT_SELF);
    if (r->state.leases && !r->lease.predecessor_released && !is_sole_voter)
        r->lease.commit_after_us = WAIT_NOT_STARTED;
    ZN_SOMETIMES(r->lease.commit_after_us != 0, "a new leader waits for a lease to end");
    ZN_SOMETIMES(r->state.leases && r->lease.predecessor_released,
                 "a lease is released for a transfer");
    if (r->lease.enabled)
        r->state.leases = true;
}

/* The wait must start after the votes arrived, and their events may have carried an older time. */
void zn_raft_lease_on_fresh_time(struct zn_raft *r)
{
    if (r->lease.commit_after_us == WAIT_NOT_STARTED)
        r->lease.commit_after_us = r->now_us + ZN_RAFT_ELECTION_US;
}

void zn_raft_lease_on_heartbeat(struct zn_raft *r)
{
    if (r->lease.round == 0) {
        r->lease.round = r->leader.round;
        r->lease.round_start_us = r->now_us;
    }
    /* This leader takes no leases, and those of earlier leaders have expired. */
    if (!r->lease.enabled && r->now_us >= r->lease.commit_after_us)
        r->state.leases = false;
}

void zn_raft_lease_extend(struct zn_raft *r)
{
    /* A leader without a vote takes no lease: a sole voter would not wait for it. */
    if (!r->lease.enabled || !zn_raft_has(r->tracker.voters, ZN_RAFT_SELF))
        return;
    if (!is_confirmed(r, r->lease.round))
        return;
    assert(r->state.leases);
    r->lease.expires_us = r->lease.round_start_us + ZN_RAFT_LEASE_US;
    r->lease.round = 0;
}

void zn_raft_lease_release(struct zn_raft *r)
{
    r->lease.expires_us = 0;
    r->lease.round = ROUND_NEVER;
}

/* The sender of TimeoutNow has released its own lease, but its predecessor's may still run. */
bool zn_raft_lease_may_exist(const struct zn_raft *r, enum zn_raft_message_type type)
{
    if (type == ZN_RAFT_MSG_TIMEOUT_NOW && r->now_us >= r->lease.commit_after_us)
        return false;
    return r->state.leases;
}

static bool has_lease(const struct zn_raft *r)
{
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    return r->now_us < r->lease.expires_us && zn_raft_committed_in_term(r);
}

/* ---- ReadIndex at the leader ---- */

void zn_raft_recv_read_index(struct zn_raft *r, int from, const struct zn_raft_read_index *request)
{
    struct zn_raft_pending_read *pending = &r->tracker.peers[from].read;
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    if (pending->id != request->read_id) /* a retry keeps its round */
        *pending = (struct zn_raft_pending_read){.id = request->read_id};
}

bool zn_raft_schedule_reads(struct zn_raft *r)
{
    if (!zn_raft_committed_in_term(r) || has_lease(r))
        return false;
    bool scheduled = false;
    for (int slot = 0; slot < r->tracker.n; slot++) {
        struct zn_raft_pending_read *pending = &r->tracker.peers[slot].read;
        if (pending->id != 0 && pending->round == 0) {
            pending->index = r->commit_index;
            pending->round = r->leader.round + 1;
            scheduled = true;
        }
    }
    return scheduled;
}

bool zn_raft_next_read_index_response(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_pending_read *pending = &r->tracker.peers[to].read;
    if (pending->id == 0)
        return false;
    if (has_lease(r))
        pending->index = r->commit_index;
    else if (!is_confirmed(r, pending->round))
        return false;
    assert(pending->index <= r->commit_index);
    m->type = ZN_RAFT_MSG_READ_INDEX_RESPONSE;
    m->read_index_response.read_id = pending->id;
    m->read_index_response.index = pending->index;
    pending->id = 0;
    return true;
}

/* ---- ReadIndex at the replica that reads ---- */

uint64_t zn_raft_read_index(struct zn_raft *r, uint64_t now_us)
{
    r->now_us = now_us;
    r->reads.last_id++;
    return r->reads.last_id;
}

void zn_raft_recv_read_index_response(struct zn_raft *r,
                                      const struct zn_raft_read_index_response *response)
{
    struct zn_raft_reads *reads = &r->reads;
    if (reads->requested_id == 0 || response->read_id != reads->requested_id)
        return;
    assert(reads->confirmed_id < reads->requested_id);
    reads->confirmed_id = reads->requested_id;
    reads->confirmed_index = response->index;
    reads->requested_id = 0;
    reads->action_due = true;

    /* Ours: the index is committed, so the read need not wait for AppendEntries to say so. */
    uint64_t committed = zn_raft_min(response->index, r->follower.match_index);
    if (r->incoming.phase == ZN_RAFT_INCOMING_RECEIVING)
        r->commit_index = zn_raft_max(r->commit_index, committed);
}

static bool is_request_due(const struct zn_raft *r)
{
    if (r->leader_slot == ZN_RAFT_NO_SLOT)
        return false;
    if (r->reads.requested_id != 0)
        return r->now_us >= r->reads.retry_us;
    return r->reads.confirmed_id < r->reads.last_id;
}

bool zn_raft_next_read_action(struct zn_raft *r, struct zn_raft_action *a)
{
    struct zn_raft_reads *reads = &r->reads;
    assert(reads->confirmed_id <= reads->last_id);
    if (reads->action_due) {
        reads->action_due = false;
        a->type = ZN_RAFT_ACT_READ;
        a->read_id = reads->confirmed_id;
        a->index = reads->confirmed_index;
        return true;
    }
    if (!is_request_due(r))
        return false;
    /* A retry keeps its id. A new id needs a new round, and on a slow link none would finish. */
    if (reads->requested_id == 0)
        reads->requested_id = reads->last_id;
    uint64_t rtt_us = r->tracker.peers[r->leader_slot].rtt_us;
    reads->retry_us = r->now_us + ZN_RAFT_HEARTBEAT_US + 4 * rtt_us;
    a->type = ZN_RAFT_ACT_SEND;
    a->message.type = ZN_RAFT_MSG_READ_INDEX;
    a->message.to = zn_raft_member_id(r, r->leader_slot);
    a->message.read_index.read_id = reads->requested_id;
    return true;
}
