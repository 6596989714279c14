/* SPDX-License-Identifier: MIT */
/*
 * A witness is a voter without a log. The idea is Harp's (see 11.7.2); the protocol is ours.
 *
 * It persists only the index and term of the last entry that it has acknowledged, and applies the
 * election restriction (3.6.1) to that position. Leaders name only entries of their own term, so
 * the position only moves forward, and a log that is as up-to-date has all that the witness has
 * helped to commit (3.6.3).
 *
 * While the responsive full members are a majority, the witness hears only of new configurations
 * and new leaders. A leader also repeats its last request to a witness that has connected again.
 * A witness that has lost its configuration would otherwise have nobody to ask in recovery.
 */
#include "raft/internal.h"
#include "raft/limits.h"

#include <assert.h>

/* Plus four round trips. */
#define UNRESPONSIVE_US (5 * ZN_RAFT_HEARTBEAT_US / 2)

/* ---- leader ---- */

static bool is_responsive(const struct zn_raft *r, int slot)
{
    const struct zn_raft_peer *peer = &r->tracker.peers[slot];
    uint64_t limit_us = UNRESPONSIVE_US + 4 * peer->rtt_us;
    return !peer->disconnected && peer->progress.catch_up.took_us < limit_us &&
           r->now_us < peer->contact_us + limit_us;
}

void zn_raft_update_needs_witness(struct zn_raft *r)
{
    uint64_t responsive = zn_raft_bit(ZN_RAFT_SELF);
    for (int slot = 1; slot < r->tracker.n; slot++)
        if (is_responsive(r, slot))
            responsive |= zn_raft_bit(slot);
    responsive &= ~r->tracker.witnesses;
    r->leader.needs_witness = !zn_raft_majority(r->tracker.voters, responsive);
}

/* The last entry that a witness may be asked to acknowledge; 0: none. */
static uint64_t witnessable_index(const struct zn_raft *r)
{
    /* The acknowledgement has to complete a majority. Otherwise the witness might deny votes for
     * lack of an entry that was never committed. */
    uint64_t index = r->commit_index;
    if (r->leader.needs_witness)
        index = zn_raft_quorum_index(r, r->tracker.witnesses);
    /* After a power failure, the leader must still be able to get the witness's vote. */
    index = zn_raft_min(index, r->log.persisted);
    if (zn_raft_log_term(&r->log, index) != r->state.term)
        return 0;
    return index;
}

/* One request is outstanding at a time, and is repeated with each heartbeat. */
bool zn_raft_next_witness(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_progress *p = &r->tracker.peers[to].progress;
    assert(zn_raft_has(r->tracker.witnesses, to));
    bool lacks_configuration = p->match_index < r->tracker.configuration_index;
    bool must_advance = r->leader.needs_witness || lacks_configuration;
    bool must_answer = r->tracker.peers[to].must_answer;
    if (!must_advance && !must_answer)
        return false;

    uint64_t requested = p->next_index - 1;
    bool is_outstanding = requested > p->match_index;
    uint64_t index = requested;
    if (must_advance && !is_outstanding)
        index = zn_raft_max(requested, witnessable_index(r));
    bool repeats = p->heartbeat_due && (r->leader.needs_witness || is_outstanding || must_answer);
    if (index == requested && !repeats)
        return false;

    ZN_SOMETIMES(index > r->commit_index, "a witness stands in for a member");
    p->next_index = index + 1;
    p->heartbeat_due = false;
    m->type = ZN_RAFT_MSG_WITNESS;
    m->witness = (struct zn_raft_witness){.index = index, .round = r->leader.round};
    if (lacks_configuration && index >= r->tracker.configuration_index) {
        r->batch[0] = (struct zn_raft_entry){r->state.term, r->tracker.configuration, 0};
        m->witness.configuration = r->batch;
    }
    return true;
}

/* ---- witness ---- */

bool zn_raft_is_empty_witness(const struct zn_raft *r)
{
    return zn_raft_has(r->tracker.witnesses, ZN_RAFT_SELF) && r->log.last == r->snapshot.index;
}

void zn_raft_become_witness(struct zn_raft *r, struct zn_raft_command *configuration)
{
    struct zn_raft_hard_state *s = &r->state;
    uint64_t index = r->log.last;
    uint64_t term = zn_raft_log_last_term(&r->log);
    if (term > s->witnessed_term || (term == s->witnessed_term && index > s->witnessed_index)) {
        s->witnessed_index = index;
        s->witnessed_term = term;
    }
    zn_raft_discard_log(r, configuration);
    r->recovery.demoted = false;
}

/* The witnessed position takes the snapshot's place in elections. */
bool zn_raft_forget_snapshot(struct zn_raft *r)
{
    if (!zn_raft_is_empty_witness(r) || zn_raft_is_recovering(r) || !zn_raft_is_all_on_disk(r) ||
        r->follower.match_index > 0)
        return false;
    ZN_SOMETIMES(true, "a witness forgets a damaged snapshot");
    zn_raft_become_witness(r, r->log.configuration);
    r->snapshot = (struct zn_raft_snapshot){0};
    r->commit_index = 0;
    r->last_applied = 0;
    zn_raft_log_reset(&r->log, 0, 0, r->log.configuration);
    zn_raft_set_configuration(r, r->log.configuration, r->log.configuration_index);
    r->wal.state_dirty = true;
    return true;
}

static uint64_t witnessed_in_term(const struct zn_raft *r)
{
    return r->state.witnessed_term == r->state.term ? r->state.witnessed_index : 0;
}

void zn_raft_recv_witness(struct zn_raft *r, const struct zn_raft_witness *request)
{
    struct zn_raft_follower *f = &r->follower;
    assert(r->role == ZN_RAFT_ROLE_FOLLOWER);
    bool is_new = request->index > witnessed_in_term(r);
    if (request->round > f->round || !is_new)
        f->witness_response_due = true;
    f->round = zn_raft_max(f->round, request->round);
    if (!is_new)
        return;
    r->state.witnessed_index = request->index;
    r->state.witnessed_term = r->state.term;
    r->wal.witnessed_dirty = true;
    r->recovery.demoted = !zn_raft_is_empty_witness(r);

    /* A delayed message: this leader has since replicated entries here. */
    if (f->match_index > 0)
        return;
    /* A former full member cannot discard what it has applied. */
    if (!zn_raft_is_at_snapshot(r) || r->log.base < r->snapshot.index)
        return;
    if (request->configuration)
        zn_raft_become_witness(r, request->configuration->command);
    else
        zn_raft_become_witness(r, r->log.configuration);
    zn_raft_refresh_configuration(r);
}

bool zn_raft_next_witness_response(struct zn_raft *r, struct zn_raft_message *m)
{
    if (!r->follower.witness_response_due)
        return false;
    r->follower.witness_response_due = false;
    m->type = ZN_RAFT_MSG_WITNESS_RESPONSE;
    m->witness_response = (struct zn_raft_witness_response){.round = r->follower.round};
    if (!r->wal.witnessed_dirty && !r->wal.witnessed_writing)
        m->witness_response.match_index = witnessed_in_term(r);
    return true;
}

/* An idle witness has nothing to respond to, but its clock decides between those of two members.
 * It does not know who leads. */
void zn_raft_share_clock(struct zn_raft *r)
{
    struct zn_raft_tracker *t = &r->tracker;
    if (!zn_raft_has(t->witnesses, ZN_RAFT_SELF) ||
        zn_raft_clock_read_us(&r->clock, ZN_RAFT_SELF) == 0)
        return;
    for (int slot = 1; slot < t->n; slot++)
        t->peers[slot].clock_due = zn_raft_has(t->voters & ~t->witnesses, slot);
}

bool zn_raft_next_clock(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    if (!r->tracker.peers[to].clock_due)
        return false;
    r->tracker.peers[to].clock_due = false;
    m->type = ZN_RAFT_MSG_CLOCK;
    return true;
}
