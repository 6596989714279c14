/* SPDX-License-Identifier: MIT */
/*
 * Changes of the members (dissertation, chapter 4). A list is in effect as soon as it is in the log, committed or not. Two
 * lists that follow each other differ in one voter, so each majority of the one has a replica of each majority of the other.
 *
 * That holds only for the last list and the next one. So a change has to be committed before the next one begins, and a new
 * leader first commits an entry of its own: else an earlier leader's list, which nobody else had, may come back and meet one
 * that differs in two voters (the flaw that Ongaro reported in 2015).
 */
#include "raft/internal.h"

/* Has answered this leader within an election time-out. */
static bool is_heard(const struct zn_raft *r, int i)
{
    const struct zn_raft_peer *p = &r->peers[i];
    if (zn_raft_has(r->witnesses, i) && !r->needs_witness)
        return !p->gone; /* nobody has called on it */
    return !p->gone && p->round > 0 && r->now_us < p->heard_us + zn_raft_patience_us(r, i);
}

/* Whether the leader has to finish something before. */
static bool is_busy(const struct zn_raft *r)
{
    return r->transfer >= 0 || r->list_index > r->commit ||
           zn_raft_log_term(&r->log, r->commit) != r->state.term;
}

/*
 * Returns 0, ZMQNET_EINVAL, or ZMQNET_ESTATE if a new voter has not caught up.
 *
 * A voter that shall observe has to leave the list before. Else it might have the only copy of that list, and the others
 * need the vote of the longest log. A witness has nothing to learn, and comes and goes as a witness.
 */
static int find_voters(struct zn_raft *r, const struct zn_raft_configuration *next, uint64_t *voters)
{
    *voters = 0;
    for (int k = 0; k < next->n; k++) {
        const struct zn_raft_member *m = &next->at[k];
        bool witness = m->role == ZMQNET_ROLE_WITNESS, votes = zn_raft_is_voter(m->role);
        int i = witness ? zn_raft_meet(r, m->number) : zn_raft_find(r, m->number);
        bool voted = i >= 0 && zn_raft_has(r->voters, i);
        if (!votes && !voted)
            continue;
        if (!votes || i < 0 ||
            witness != (voted ? zn_raft_has(r->witnesses, i) : !zn_raft_has(r->members, i)))
            return ZMQNET_EINVAL;
        if (!voted && !witness && r->peers[i].lag_us >= zn_raft_patience_us(r, i))
            return ZMQNET_ESTATE;
        *voters |= zn_raft_bit(i);
    }
    return __builtin_popcountll(*voters ^ r->voters) > 1 ? ZMQNET_EINVAL : 0;
}

int zn_raft_propose_configuration(struct zn_raft *r, uint64_t now_us, struct zn_raft_command *members)
{
    struct zn_raft_configuration next;
    uint64_t voters, heard = zn_raft_bit(ZN_RAFT_SELF), before = r->members;
    r->now_us = now_us;
    if (r->role != ZN_RAFT_ROLE_LEADER || is_busy(r))
        return ZMQNET_ESTATE;
    if (!zn_raft_is_configuration(members) || !zn_raft_configuration_decode(members, &next))
        return ZMQNET_EINVAL;
    int rc = find_voters(r, &next, &voters);
    if (rc != 0)
        return rc;
    /* A new witness has not answered yet, and may be taking another number: the others have to be a majority without it. */
    for (int i = 1; i < r->n; i++)
        heard |= is_heard(r, i) ? zn_raft_bit(i) : 0;
    if (!zn_raft_majority(voters, heard))
        return ZMQNET_ENOQUORUM;
    if (!zn_raft_has(voters, ZN_RAFT_SELF)) {
        (void)!zn_raft_transfer_leadership(r, now_us, 0);
        return ZMQNET_ESTATE;
    }
    if (!zn_raft_has_room(r))
        return ZMQNET_EFULL;
    zn_raft_log_append(&r->log, (struct zn_raft_entry){r->state.term, members});
    zn_raft_use_log(r);
    for (int i = 1; i < r->n; i++)
        if (zn_raft_has(r->members & ~before, i))
            zn_raft_begin_peer(r, i);
    zn_raft_advance(r);
    return 0;
}

struct zn_raft_member_status zn_raft_member_status(const struct zn_raft *r, uint64_t member)
{
    int i = zn_raft_find(r, member);
    struct zn_raft_member_status progress = {0};
    if (i == ZN_RAFT_SELF) {
        progress.match = r->log.synced;
        progress.is_heard = progress.caught_up = true;
    } else if (i > 0 && r->role == ZN_RAFT_ROLE_LEADER && zn_raft_has(r->members, i)) {
        const struct zn_raft_peer *p = &r->peers[i];
        bool copies = p->flow == ZN_RAFT_FLOW_SNAPSHOT;
        progress = (struct zn_raft_member_status){p->match, copies ? p->offset : 0,
                                             copies ? p->snapshot.bytes : 0, is_heard(r, i),
                                             p->lag_us < zn_raft_patience_us(r, i)};
    }
    return progress;
}
