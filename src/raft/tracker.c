/* SPDX-License-Identifier: MIT */
/*
 * The members, and other replicas that core has heard of: a leader or a candidate may be a member of a later list than that
 * of this replica.
 */
#include "raft/internal.h"

#include <assert.h>

int zn_raft_find(const struct zn_raft *r, uint64_t number)
{
    for (int i = 0; i < r->n; i++)
        if (r->promises[i].number == number)
            return i;
    return -1;
}

/* What a former member has promised counts until its removal is committed. And a new witness, which knows no members yet, owes
 * them a vote. */
static bool is_free(const struct zn_raft *r, int i)
{
    bool may_return = (r->list_index > r->commit || r->members == 0) && r->n < ZN_RAFT_PEERS_MAX;
    return !zn_raft_has(r->members, i) && i != r->leader && i != r->elected && !may_return;
}

int zn_raft_meet(struct zn_raft *r, uint64_t number)
{
    int i = zn_raft_find(r, number);
    if (i >= 0)
        return i;
    for (i = 1; i < r->n && !is_free(r, i);)
        i++;
    assert(i < ZN_RAFT_PEERS_MAX); /* a list has fewer members */
    r->n = i < r->n ? r->n : i + 1;
    r->peers[i] = (struct zn_raft_peer){0};
    r->promises[i] = (struct zn_raft_promise){.number = number};
    /* Votes and consents count only from voters, which keep their places. */
    r->recalled &= ~zn_raft_bit(i);
    r->called &= ~zn_raft_bit(i);
    return i;
}

/* Members that have a place keep it, so the others get theirs later. */
void zn_raft_use_list(struct zn_raft *r, struct zn_raft_command *list, uint64_t index)
{
    struct zn_raft_configuration m;
    bool ok = zn_raft_configuration_decode(list, &m);
    assert(ok);
    zn_raft_command_ref(list);
    zn_raft_command_drop(&r->list);
    r->list = list;
    r->list_index = index;
    r->members = r->voters = r->witnesses = 0;
    for (int pass = 0; pass < 2; pass++) {
        for (int rank = 0; rank < m.n; rank++) {
            uint64_t number = m.at[rank].number;
            int i = pass == 0 ? zn_raft_find(r, number) : zn_raft_meet(r, number);
            if (i < 0)
                continue;
            r->peers[i].rank = rank;
            r->peers[i].role = m.at[rank].role;
            r->members |= zn_raft_bit(i);
            if (zn_raft_is_voter(m.at[rank].role))
                r->voters |= zn_raft_bit(i);
            if (m.at[rank].role == ZMQNET_ROLE_WITNESS)
                r->witnesses |= zn_raft_bit(i);
        }
    }
}

void zn_raft_use_log(struct zn_raft *r)
{
    const struct zn_raft_log *l = &r->log;
    if (l->members != r->list)
        zn_raft_use_list(r, l->members, l->members_index);
}
