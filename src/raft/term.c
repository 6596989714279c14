/* SPDX-License-Identifier: MIT */
/* Terms (3.3) and the election timer (3.4). */
#include "raft/internal.h"
#include "raft/limits.h"

#include <assert.h>

/* Ours: four round trips let TCP retransmit several times, so distance alone causes no election. */
uint64_t zn_raft_timeout_us(const struct zn_raft *r, int slot)
{
    assert(slot >= 0 && slot < r->tracker.n);
    return ZN_RAFT_ELECTION_US + 4 * r->tracker.peers[slot].rtt_us;
}

bool zn_raft_in_contact(const struct zn_raft *r, int slot)
{
    return r->now_us < r->tracker.peers[slot].contact_us + zn_raft_timeout_us(r, slot);
}

/* A round of catching up takes less than an election timeout (4.2.1). */
bool zn_raft_has_caught_up(const struct zn_raft *r, int slot)
{
    return r->tracker.peers[slot].progress.catch_up.took_us < zn_raft_timeout_us(r, slot);
}

static bool has_fitter_successor(const struct zn_raft *r)
{
    for (int slot = 1; slot < r->tracker.n; slot++)
        if (zn_raft_is_less_fit(r, ZN_RAFT_SELF, slot) && zn_raft_may_succeed(r, slot))
            return true;
    return false;
}

/* Randomized between one and two timeouts, to avoid split votes (3.4). Ours: when a leader falls
 * silent, fitter members have the first try. */
void zn_raft_reset_election_timer(struct zn_raft *r)
{
    uint64_t timeout_us = 0;
    if (r->leader_slot != ZN_RAFT_NO_SLOT) {
        timeout_us = zn_raft_timeout_us(r, r->leader_slot);
    } else {
        /* The election may need the most distant vote. */
        for (int slot = 0; slot < r->tracker.n; slot++)
            timeout_us = zn_raft_max(timeout_us, zn_raft_timeout_us(r, slot));
    }
    r->election_us = r->now_us + timeout_us + zn_rand_below(&r->rand, timeout_us);
    if (r->leader_slot != ZN_RAFT_NO_SLOT && has_fitter_successor(r))
        r->election_us += timeout_us;
}

void zn_raft_note_leader_change(struct zn_raft *r, enum zn_raft_leader_change cause)
{
    if (r->role == ZN_RAFT_ROLE_LEADER && r->leader.transferee != ZN_RAFT_NO_SLOT)
        r->leader_change = r->leader.transfer_cause;
    else if (r->leader_slot != ZN_RAFT_NO_SLOT)
        r->leader_change = cause;
}

static void enter_term(struct zn_raft *r, uint64_t term)
{
    r->state.term = term;
    r->state.voted_for = 0;
    r->wal.state_dirty = true;
    r->elected_slot = ZN_RAFT_NO_SLOT;
    r->follower = (struct zn_raft_follower){.leader_commit = r->follower.leader_commit};
    r->incoming.inherited = true;
}

void zn_raft_become_follower(struct zn_raft *r, uint64_t term, int leader_slot)
{
    assert(term >= r->state.term);
    if (term > r->state.term) {
        zn_raft_note_leader_change(r, ZN_RAFT_LEADER_CHANGE_HIGHER_TERM);
        enter_term(r, term);
    }
    if (r->role == ZN_RAFT_ROLE_LEADER)
        zn_raft_reset_election_timer(r);
    if (r->leader_slot != leader_slot)
        r->reads.requested_id = 0; /* ask the new leader */
    r->role = ZN_RAFT_ROLE_FOLLOWER;
    r->leader_slot = leader_slot;
    if (leader_slot != ZN_RAFT_NO_SLOT) {
        /* Election Safety (figure 3.2); validate.c has refused any second leader. */
        assert(r->elected_slot == ZN_RAFT_NO_SLOT || r->elected_slot == leader_slot);
        r->elected_slot = leader_slot;
    }
    r->candidate.votes = 0;
    r->candidate.requests_due = 0;
}
