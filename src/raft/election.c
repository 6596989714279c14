/* SPDX-License-Identifier: MIT */
/*
 * Elections. A replica whose time-out ends first asks whether it would be elected (PREVOTE), which
 * changes nothing at the others: a replica that was cut off does not depose a leader when it comes back.
 * With the consent of a majority it begins a new term, and asks for votes while its disk writes the vote for itself.
 * So even slow disks keep apart who stands first.
 */
#include "raft/internal.h"

static void ask_all(struct zn_raft *r, enum zn_raft_role role)
{
    r->role = role;
    r->ask = r->voters & ~zn_raft_bit(ZN_RAFT_SELF);
    zn_raft_defer_election(r);
    zn_raft_count_votes(r);
}

/* Whether a log that ends like that of the candidate has everything up to this entry. */
static bool reaches(const struct zn_raft_message *m, uint64_t index, uint64_t term)
{
    return m->index_term > term || (m->index_term == term && m->index >= index);
}

/* Whether the candidate has everything that this replica may have helped to commit. */
static bool has_enough(const struct zn_raft *r, const struct zn_raft_message *m)
{
    return reaches(m, r->log.last, zn_raft_log_term(&r->log, r->log.last)) &&
           reaches(m, r->state.witnessed, r->state.witnessed_term);
}

/*
 * Not while the state is being replaced, nor without room for the first entry.
 *
 * Usually voters lead. But if the only voter with the last entries is lost, and a learner has them, then nobody else can win
 * (dissertation, 4.2.2). It hands over as soon as a voter has everything.
 *
 * A witness has no log to lead with. A former one learns the log anew: it votes for itself by the same rule as for others.
 */
static bool may_lead(struct zn_raft *r)
{
    struct zn_raft_message own = {.index = r->log.last};
    own.index_term = zn_raft_log_term(&r->log, own.index);
    zn_raft_make_room(r);
    return (r->is_needed || zn_raft_has(r->voters, ZN_RAFT_SELF)) &&
           !zn_raft_has(r->witnesses, ZN_RAFT_SELF) && has_enough(r, &own) &&
           r->install == ZN_RAFT_INSTALL_NOT && zn_raft_log_room(&r->log) > 0;
}

/* While a vote is on its way to a slow disk, another election would only make it void. */
void zn_raft_ask_first(struct zn_raft *r)
{
    if (!zn_raft_has(r->witnesses, ZN_RAFT_SELF)) /* which hears no leader while all is well */
        zn_raft_ask_for_members(r);
    r->leader = -1;
    r->ticket_sent = 0;
    if (may_lead(r) && zn_raft_state_is_saved(r)) {
        r->consents = zn_raft_bit(ZN_RAFT_SELF);
        ask_all(r, ZN_RAFT_ROLE_PRECANDIDATE);
    } else {
        zn_raft_defer_election(r);
    }
}

void zn_raft_campaign(struct zn_raft *r)
{
    if (!may_lead(r))
        return;
    zn_raft_follow(r, r->state.term + 1, -1);
    r->state.vote = r->state.number;
    r->votes = zn_raft_bit(ZN_RAFT_SELF);
    r->lease_given_up = false;
    ask_all(r, ZN_RAFT_ROLE_CANDIDATE);
}

void zn_raft_count_votes(struct zn_raft *r)
{
    if (zn_raft_majority(r->voters, r->votes) && zn_raft_state_is_saved(r))
        zn_raft_lead(r);
    else if (r->role == ZN_RAFT_ROLE_PRECANDIDATE && zn_raft_majority(r->voters, r->consents))
        zn_raft_campaign(r);
}

void zn_raft_prevote(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    bool led = r->role == ZN_RAFT_ROLE_LEADER ||
               (r->leader >= 0 && r->now_us < r->peers[r->leader].heard_us + ZN_RAFT_ELECTION_US);
    struct zn_raft_peer *p = &r->peers[from];
    /* A vote that is on its way to the disk may still elect a leader. */
    bool unfit = m->term <= r->state.term || !zn_raft_state_is_saved(r) || !has_enough(r, m);
    p->prevote_refused = unfit || led;
    p->prevote_later = unfit ? 0 : m->term;
    p->prevoted_term = m->term;
    /* The log of the candidate is too short, and the candidate may never win. This replica can. */
    if (!led && r->role == ZN_RAFT_ROLE_FOLLOWER && !has_enough(r, m)) {
        r->election_us = r->now_us;
        /* Another list gives this replica a vote, or it would not be asked. */
        r->is_needed = true;
    }
}

/* Another replica may have missed the leader earlier, and have asked already. */
void zn_raft_doubt_leader(struct zn_raft *r)
{
    for (int i = 0; i < r->n; i++) {
        struct zn_raft_peer *p = &r->peers[i];
        if (p->prevote_later > r->state.term) {
            p->prevoted_term = p->prevote_later;
            p->prevote_refused = false;
        }
        p->prevote_later = 0;
    }
}

void zn_raft_vote(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    struct zn_raft_peer *p = &r->peers[from];
    if (r->state.vote == 0 && has_enough(r, m)) {
        r->state.vote = m->from;
        r->state_changed = true;
        zn_raft_defer_election(r);
    }
    p->voted_due = true;
    p->vote_refused = !has_enough(r, m);
    p->vote_index = m->index;
    p->vote_index_term = m->index_term;
}

/*
 * A candidate that has crashed may have forgotten its term and the end of its log, and stand again in the same term. The
 * votes for the former log do not count then.
 */
void zn_raft_voted(struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    if (r->votes == 0 || m->refused || m->index != r->log.last ||
        m->index_term != zn_raft_log_term(&r->log, r->log.last))
        return;
    r->votes |= zn_raft_bit(from);
    r->state.leases |= m->leases;
    zn_raft_count_votes(r);
}

bool zn_raft_next_vote(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_peer *p = &r->peers[to];
    bool prevote = r->role == ZN_RAFT_ROLE_PRECANDIDATE;
    if (p->prevoted_term) {
        *m = (struct zn_raft_message){
            .kind = ZN_RAFT_MSG_PRE_VOTE_RESPONSE,
            .term = p->prevote_refused ? r->state.term : p->prevoted_term,
            .refused = p->prevote_refused,
            .index = p->prevote_refused ? r->state.witnessed : 0,
        };
        p->prevoted_term = 0;
        return true;
    }
    if (p->voted_due && zn_raft_state_is_saved(r)) {
        *m = (struct zn_raft_message){
            .kind = ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE,
            .refused = p->vote_refused || r->state.vote != r->promises[to].number,
            .index = p->vote_index,
            .index_term = p->vote_index_term,
        };
        p->voted_due = false;
        return true;
    }
    if (r->ask & zn_raft_bit(to)) {
        *m = (struct zn_raft_message){
            .kind = prevote ? ZN_RAFT_MSG_PRE_VOTE : ZN_RAFT_MSG_REQUEST_VOTE,
            .term = r->state.term + prevote,
            .index = r->log.last,
            .index_term = zn_raft_log_term(&r->log, r->log.last),
        };
        r->ask &= ~zn_raft_bit(to);
        return true;
    }
    return false;
}
