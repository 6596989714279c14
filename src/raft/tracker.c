/* SPDX-License-Identifier: MIT */
/*
 * The known replicas, and quorums among them. Non-members get slots too: a leader or candidate may
 * belong to a configuration that this replica has not received yet (4.1).
 */
#include "base/limits.h"
#include "raft/internal.h"

#include <assert.h>

int zn_raft_find(const struct zn_raft *r, uint64_t member_id)
{
    for (int slot = 0; slot < r->tracker.n; slot++)
        if (zn_raft_member_id(r, slot) == member_id)
            return slot;
    return ZN_RAFT_NO_SLOT;
}

static bool is_reusable(const struct zn_raft *r, int slot)
{
    const struct zn_raft_tracker *t = &r->tracker;
    if (zn_raft_has(t->members, slot) || slot == r->leader_slot || slot == r->elected_slot)
        return false;
    /* The promises of a removed member matter until its removal is committed. And a new witness,
     * which knows no members yet, may owe any of them a vote. */
    bool may_be_member = t->configuration_index > r->commit_index || t->members == 0;
    return !may_be_member || t->n == ZN_RAFT_PEERS_MAX;
}

int zn_raft_find_or_add(struct zn_raft *r, uint64_t member_id)
{
    struct zn_raft_tracker *t = &r->tracker;
    assert(member_id != 0);
    int slot = zn_raft_find(r, member_id);
    if (slot != ZN_RAFT_NO_SLOT)
        return slot;

    slot = 1;
    while (slot < t->n && !is_reusable(r, slot))
        slot++;
    assert(slot < ZN_RAFT_PEERS_MAX); /* a configuration has fewer members */
    if (slot == t->n)
        t->n++;
    t->peers[slot] = (struct zn_raft_peer){0};
    t->promises[slot] = (struct zn_raft_promise){.member_id = member_id};
    zn_raft_clock_report(&r->clock, slot, 0);
    /* The candidate's sets need no update: only voters count there, and they keep their slots. */
    r->recovery.responded &= ~zn_raft_bit(slot);
    r->recovery.seen &= ~zn_raft_bit(slot);
    return slot;
}

/* ---- the configuration in effect ---- */

static void add_member(struct zn_raft_tracker *t, int slot, int rank, enum zmqnet_role role)
{
    t->peers[slot].rank = rank;
    t->peers[slot].role = role;
    t->members |= zn_raft_bit(slot);
    if (zn_raft_is_voter(role))
        t->voters |= zn_raft_bit(slot);
    if (role == ZMQNET_ROLE_WITNESS)
        t->witnesses |= zn_raft_bit(slot);
}

void zn_raft_set_configuration(struct zn_raft *r, struct zn_raft_command *configuration,
                               uint64_t index)
{
    struct zn_raft_tracker *t = &r->tracker;
    struct zn_raft_configuration conf;
    bool is_valid = zn_raft_configuration_decode(configuration, &conf);
    assert(is_valid);
    zn_raft_command_ref(configuration);
    zn_raft_command_drop(&t->configuration);
    t->configuration = configuration;
    t->configuration_index = index;
    t->members = 0;
    t->voters = 0;
    t->witnesses = 0;

    /* Known replicas first, so that no new one takes their slots. */
    for (int rank = 0; rank < conf.n; rank++) {
        int slot = zn_raft_find(r, conf.members[rank].id);
        if (slot != ZN_RAFT_NO_SLOT)
            t->members |= zn_raft_bit(slot);
    }
    for (int rank = 0; rank < conf.n; rank++) {
        int slot = zn_raft_find_or_add(r, conf.members[rank].id);
        add_member(t, slot, rank, conf.members[rank].role);
    }
    assert(__builtin_popcountll(t->members) == conf.n);
}

/* A replica uses the latest configuration in its log, committed or not (4.1). */
void zn_raft_refresh_configuration(struct zn_raft *r)
{
    if (r->log.configuration != r->tracker.configuration)
        zn_raft_set_configuration(r, r->log.configuration, r->log.configuration_index);
}

void zn_raft_refresh_member_id(struct zn_raft *r)
{
    r->tracker.promises[ZN_RAFT_SELF].member_id = r->state.member_id;
    zn_raft_set_configuration(r, r->tracker.configuration, r->tracker.configuration_index);
}

/* ---- quorums ---- */

/* The leader's own copy counts only once it is on disk, like any other (10.2.1). */
uint64_t zn_raft_persisted_index(const struct zn_raft *r, int slot)
{
    if (slot == ZN_RAFT_SELF)
        return r->log.persisted;
    if (!zn_raft_has(r->tracker.voters, slot))
        return 0;
    return r->tracker.peers[slot].progress.match_index;
}

uint64_t zn_raft_quorum_index(const struct zn_raft *r, uint64_t assumed)
{
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    uint64_t best = r->commit_index;
    for (int slot = 0; slot < r->tracker.n; slot++) {
        uint64_t index = zn_raft_persisted_index(r, slot);
        if (index <= best)
            continue;
        uint64_t holders = assumed;
        for (int other = 0; other < r->tracker.n; other++)
            if (zn_raft_persisted_index(r, other) >= index)
                holders |= zn_raft_bit(other);
        if (zn_raft_majority(r->tracker.voters, holders))
            best = index;
    }
    assert(best <= r->log.last);
    return best;
}
