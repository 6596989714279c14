/* SPDX-License-Identifier: MIT */
/*
 * Leader election (3.4) with PreVote (9.6). A replica increments its term only after a majority has
 * said that it could win, so one that returns from a partition does not depose the leader.
 *
 * Ours, for disks that are slower than the election timeout:
 *  - A candidate requests votes while its own is being written, and leads only once that is done.
 *  - While its vote is being written, a replica neither starts nor supports another election.
 *  - A candidate that has timed out still counts late votes for its current term.
 */
#include "base/limits.h"
#include "raft/internal.h"
#include "raft/limits.h"

#include <assert.h>

static struct zn_raft_request_vote own_log(const struct zn_raft *r)
{
    return (struct zn_raft_request_vote){
        .last_log_index = r->log.last,
        .last_log_term = zn_raft_log_last_term(&r->log),
    };
}

static bool reaches(const struct zn_raft_request_vote *candidate, uint64_t index, uint64_t term)
{
    if (candidate->last_log_term != term)
        return candidate->last_log_term > term;
    return candidate->last_log_index >= index;
}

/* The election restriction (3.6.1), extended to what this replica has acknowledged as a witness. */
static bool is_up_to_date(const struct zn_raft *r, const struct zn_raft_request_vote *candidate)
{
    return reaches(candidate, r->log.last, zn_raft_log_last_term(&r->log)) &&
           reaches(candidate, r->state.witnessed_index, r->state.witnessed_term);
}

/* ---- candidate ---- */

static bool can_campaign(struct zn_raft *r)
{
    if (r->candidate.is_held)
        return false;
    zn_raft_evict(r);
    if (!zn_raft_make_cell(r))
        return false; /* there is no memory for the no-op */
    if (r->incoming.phase != ZN_RAFT_INCOMING_RECEIVING)
        return false;
    if (zn_raft_has(r->tracker.witnesses, ZN_RAFT_SELF))
        return false;
    if (r->log.last == 0)
        return false; /* the first entry has to be a configuration, not a no-op */
    /* A former witness must first get the entries that it has acknowledged. */
    const struct zn_raft_request_vote own = own_log(r);
    if (!is_up_to_date(r, &own))
        return false;
    /* During a membership change, a non-voter may be the only replica that can win (as in 4.2.2).
     * Its own vote does not count, and it transfers leadership as soon as it can. */
    return zn_raft_has(r->tracker.voters, ZN_RAFT_SELF) || r->candidate.drafted;
}

void zn_raft_hold_campaign(struct zn_raft *r, uint64_t now_us, bool on)
{
    if (r->candidate.is_held && !on)
        r->election_us = now_us;
    r->candidate.is_held = on;
}

static void request_votes(struct zn_raft *r, enum zn_raft_role role)
{
    assert(!zn_raft_is_recovering(r));
    assert(r->leader_slot == ZN_RAFT_NO_SLOT);
    r->role = role;
    r->candidate.requests_due = r->tracker.voters & ~zn_raft_bit(ZN_RAFT_SELF);
    zn_raft_reset_election_timer(r);
    zn_raft_tally_votes(r); /* a sole voter needs no response */
}

static void forget_leader(struct zn_raft *r, enum zn_raft_leader_change cause)
{
    zn_raft_note_leader_change(r, cause);
    r->leader_slot = ZN_RAFT_NO_SLOT;
    r->reads.requested_id = 0;
}

void zn_raft_election_timeout(struct zn_raft *r)
{
    assert(r->role != ZN_RAFT_ROLE_LEADER);
    /* The silence may mean that this replica was removed. For a witness it is normal. */
    if (!zn_raft_has(r->tracker.witnesses, ZN_RAFT_SELF) || r->recovery.expects_removal)
        zn_raft_recovery_ask_all(r);
    r->recovery.expects_removal = false;
    zn_raft_share_clock(r);
    forget_leader(r, ZN_RAFT_LEADER_CHANGE_TIMEOUT);
    if (can_campaign(r) && zn_raft_state_is_persisted(r)) {
        r->candidate.pre_votes = zn_raft_bit(ZN_RAFT_SELF);
        request_votes(r, ZN_RAFT_ROLE_PRECANDIDATE);
    } else {
        zn_raft_reset_election_timer(r);
    }
}

void zn_raft_campaign(struct zn_raft *r)
{
    assert(r->role != ZN_RAFT_ROLE_LEADER);
    if (!can_campaign(r))
        return;
    zn_raft_become_follower(r, r->state.term + 1, ZN_RAFT_NO_SLOT);
    assert(r->wal.state_dirty);
    r->state.voted_for = r->state.member_id;
    r->candidate.votes = zn_raft_bit(ZN_RAFT_SELF);
    r->lease.predecessor_released = false;
    /* Followers do not hear each other, and a clock may have been corrected long ago. The last
     * leader's is recent, and outvotes a wrong one among the survivors. */
    zn_raft_clock_forget_stale(&r->clock);
    request_votes(r, ZN_RAFT_ROLE_CANDIDATE);
}

void zn_raft_tally_votes(struct zn_raft *r)
{
    const struct zn_raft_candidate *c = &r->candidate;
    uint64_t voters = r->tracker.voters;
    if (zn_raft_majority(voters, c->votes) && zn_raft_state_is_persisted(r))
        zn_raft_become_leader(r);
    else if (r->role == ZN_RAFT_ROLE_PRECANDIDATE && zn_raft_majority(voters, c->pre_votes))
        zn_raft_campaign(r);
}

/* How long until another candidate's RequestVote would be here. It notices the loss of the leader
 * up to half a round trip later, and needs a round trip for PreVote. */
static uint64_t head_start_us(const struct zn_raft *r, int slot)
{
    return ZN_RAFT_STAGGER_US + 2 * r->tracker.peers[slot].rtt_us;
}

void zn_raft_recv_pre_vote_response(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    if (m->pre_vote_response.vote_granted) {
        if (r->role == ZN_RAFT_ROLE_PRECANDIDATE && m->term == r->state.term + 1) {
            r->candidate.pre_votes |= zn_raft_bit(from);
            zn_raft_tally_votes(r);
        }
        return;
    }
    ZN_SOMETIMES(m->pre_vote_response.witnessed_index > r->log.last,
                 "a candidate lacks what the witness has acknowledged");
    if (m->pre_vote_response.witnessed_index > 0)
        r->candidate.missing_index = m->pre_vote_response.witnessed_index;
    if (m->term > r->state.term) {
        /* Perhaps only the term was too low: try again soon. */
        zn_raft_become_follower(r, m->term, ZN_RAFT_NO_SLOT);
        r->election_us = r->now_us + zn_rand_below(&r->rand, head_start_us(r, from));
    }
}

void zn_raft_recv_request_vote_response(struct zn_raft *r, int from,
                                        const struct zn_raft_message *m)
{
    const struct zn_raft_request_vote_response *response = &m->request_vote_response;
    assert(m->term == r->state.term);
    if (r->candidate.votes == 0 || !response->vote_granted)
        return;
    /* A candidate that crashed before persisting its term may campaign in that term again, with a
     * shorter log. Votes for the longer one must not count. */
    if (response->request.last_log_index != r->log.last ||
        response->request.last_log_term != zn_raft_log_last_term(&r->log))
        return;
    r->candidate.votes |= zn_raft_bit(from);
    if (m->leases)
        r->state.leases = true;
    zn_raft_tally_votes(r);
}

/* ---- voter ---- */

/* A leader was heard within the minimum election timeout (4.2.3, 9.6). */
static bool has_live_leader(const struct zn_raft *r)
{
    if (r->role == ZN_RAFT_ROLE_LEADER)
        return true;
    if (r->leader_slot == ZN_RAFT_NO_SLOT)
        return false;
    return r->now_us < r->tracker.peers[r->leader_slot].contact_us + ZN_RAFT_ELECTION_US;
}

void zn_raft_recv_pre_vote(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    struct zn_raft_peer *peer = &r->tracker.peers[from];
    bool up_to_date = is_up_to_date(r, &m->pre_vote);
    bool eligible = up_to_date && m->term > r->state.term && zn_raft_state_is_persisted(r);
    peer->pre_vote.term = m->term;
    peer->pre_vote.granted = eligible && !has_live_leader(r);
    peer->pre_vote.eligible_term = eligible ? m->term : 0;

    /* Ours: that candidate may never win, but this replica can, so it campaigns at once. It is a
     * voter at least in the candidate's configuration, or it would not have been asked. */
    if (!up_to_date && r->role == ZN_RAFT_ROLE_FOLLOWER && !has_live_leader(r)) {
        r->election_us = r->now_us;
        r->candidate.drafted = true;
    }
}

/* One vote per term, first come, first served (3.4). */
void zn_raft_recv_request_vote(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    struct zn_raft_peer *peer = &r->tracker.peers[from];
    assert(m->term == r->state.term);
    peer->vote.due = true;
    peer->vote.eligible = is_up_to_date(r, &m->request_vote);
    ZN_SOMETIMES(peer->vote.eligible && r->state.voted_for != 0 && r->state.voted_for != m->from,
                 "two candidates ask for one vote");
    ZN_SOMETIMES(!peer->vote.eligible, "a vote is denied to a log that is behind");
    peer->vote.request = m->request_vote;
    if (r->state.voted_for == 0 && peer->vote.eligible) {
        r->state.voted_for = m->from;
        r->wal.state_dirty = true;
        zn_raft_reset_election_timer(r);
    }
}

/* A denied vote serves for any stale request: the sender needs only its term (3.3). */
void zn_raft_reject_stale_term(struct zn_raft *r, int from)
{
    struct zn_raft_peer *peer = &r->tracker.peers[from];
    if (peer->vote.due)
        return;
    peer->vote.due = true;
    peer->vote.eligible = false;
}

/* ---- fast failover (ours) ---- */

/* Others may have lost the leader a moment earlier, and have been denied because of it. */
static void grant_eligible_pre_votes(struct zn_raft *r)
{
    for (int slot = 0; slot < r->tracker.n; slot++) {
        struct zn_raft_peer *peer = &r->tracker.peers[slot];
        if (peer->pre_vote.eligible_term > r->state.term) {
            peer->pre_vote.term = peer->pre_vote.eligible_term;
            peer->pre_vote.granted = true;
        }
        peer->pre_vote.eligible_term = 0;
    }
}

/* How far after the leader a member comes in the configuration, cyclically. */
static int succession_rank(const struct zn_raft *r, int slot)
{
    int distance = r->tracker.peers[slot].rank - r->tracker.peers[r->leader_slot].rank;
    return (distance + ZN_RAFT_MEMBERS_MAX) % ZN_RAFT_MEMBERS_MAX;
}

static bool campaigns_earlier(const struct zn_raft *r, int slot)
{
    if (zn_raft_is_less_fit(r, slot, ZN_RAFT_SELF))
        return false;
    return zn_raft_is_less_fit(r, ZN_RAFT_SELF, slot) ||
           succession_rank(r, slot) < succession_rank(r, ZN_RAFT_SELF);
}

/* Nobody waits for the election timeout. To avoid split votes, members campaign in turn. */
void zn_raft_leader_lost(struct zn_raft *r)
{
    assert(r->leader_slot != ZN_RAFT_NO_SLOT);
    r->election_us = r->now_us;
    for (int slot = 1; slot < r->tracker.n; slot++)
        if (zn_raft_may_succeed(r, slot) && campaigns_earlier(r, slot))
            r->election_us += head_start_us(r, slot);
    grant_eligible_pre_votes(r);
    forget_leader(r, ZN_RAFT_LEADER_CHANGE_DISCONNECTED);
}

/* ---- outgoing messages ---- */

static bool next_pre_vote_response(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_peer *peer = &r->tracker.peers[to];
    if (peer->pre_vote.term == 0)
        return false;
    m->type = ZN_RAFT_MSG_PRE_VOTE_RESPONSE;
    if (peer->pre_vote.granted) {
        m->term = peer->pre_vote.term;
        m->pre_vote_response = (struct zn_raft_pre_vote_response){.vote_granted = true};
    } else {
        m->term = r->state.term;
        m->pre_vote_response =
            (struct zn_raft_pre_vote_response){.witnessed_index = r->state.witnessed_index};
    }
    peer->pre_vote.term = 0;
    return true;
}

static bool next_request_vote_response(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_peer *peer = &r->tracker.peers[to];
    /* The vote must survive a restart (3.8). */
    if (!peer->vote.due || !zn_raft_state_is_persisted(r))
        return false;
    peer->vote.due = false;
    m->type = ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE;
    m->request_vote_response = (struct zn_raft_request_vote_response){
        .vote_granted = peer->vote.eligible && r->state.voted_for == zn_raft_member_id(r, to),
        .request = peer->vote.request,
    };
    return true;
}

static bool next_request(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    if (!zn_raft_has(r->candidate.requests_due, to))
        return false;
    r->candidate.requests_due &= ~zn_raft_bit(to);
    if (r->role == ZN_RAFT_ROLE_PRECANDIDATE) {
        m->type = ZN_RAFT_MSG_PRE_VOTE;
        m->term = r->state.term + 1;
        m->pre_vote = own_log(r);
    } else {
        assert(r->role == ZN_RAFT_ROLE_CANDIDATE);
        m->type = ZN_RAFT_MSG_REQUEST_VOTE;
        m->request_vote = own_log(r);
    }
    return true;
}

bool zn_raft_next_election_message(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    assert(to != ZN_RAFT_SELF);
    return next_pre_vote_response(r, to, m) || next_request_vote_response(r, to, m) ||
           next_request(r, to, m);
}
