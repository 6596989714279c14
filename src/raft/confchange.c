/* SPDX-License-Identifier: MIT */
/*
 * Membership changes, one voter at a time (4.1). Any majorities of two consecutive configurations
 * overlap, so there is no joint consensus.
 */
#include "raft/internal.h"

#include <assert.h>

static bool is_active(const struct zn_raft *r, int slot)
{
    const struct zn_raft_peer *peer = &r->tracker.peers[slot];
    if (peer->disconnected)
        return false;
    if (zn_raft_has(r->tracker.witnesses, slot) && !r->leader.needs_witness)
        return true; /* it gets no heartbeats to answer */
    return peer->progress.acked_round > 0 && zn_raft_in_contact(r, slot);
}

static bool may_start_change(const struct zn_raft *r)
{
    if (r->role != ZN_RAFT_ROLE_LEADER || r->leader.transferee != ZN_RAFT_NO_SLOT)
        return false;
    /* Only consecutive configurations overlap, so the previous one has to be committed (4.1). */
    if (r->tracker.configuration_index > r->commit_index)
        return false;
    /* Otherwise an earlier leader's uncommitted configuration may come back, and differ from the
     * new one in two voters (Ongaro's correction to 4.1, raft-dev, July 2015). */
    return zn_raft_committed_in_term(r);
}

/* Whether a replica may take this role. Returns 0, ZMQNET_EINVAL or ZMQNET_ESTATE. */
static int check_role(const struct zn_raft *r, int slot, enum zmqnet_role role)
{
    bool is_member = slot != ZN_RAFT_NO_SLOT && zn_raft_has(r->tracker.members, slot);
    /* Ours: a voter is removed before it takes another role. A demoted one might get the only copy
     * of the new configuration, and then neither vote for a shorter log nor win itself. */
    if (is_member && zn_raft_has(r->tracker.voters, slot))
        return role == r->tracker.peers[slot].role ? 0 : ZMQNET_EINVAL;
    if (!zn_raft_is_voter(role))
        return 0;
    /* A witness has nothing to catch up on, and joins directly. */
    if (role == ZMQNET_ROLE_WITNESS)
        return is_member ? ZMQNET_EINVAL : 0;
    /* A full member first catches up without a vote (4.2.1). */
    if (!is_member)
        return ZMQNET_EINVAL;
    return zn_raft_has_caught_up(r, slot) ? 0 : ZMQNET_ESTATE;
}

/* Finds the set of voters of `next`. Returns as check_role(). */
static int check_change(struct zn_raft *r, const struct zn_raft_configuration *next,
                        uint64_t *voters)
{
    *voters = 0;
    for (int i = 0; i < next->n; i++) {
        const struct zn_raft_member *member = &next->members[i];
        int slot;
        if (member->role == ZMQNET_ROLE_WITNESS)
            slot = zn_raft_find_or_add(r, member->id);
        else
            slot = zn_raft_find(r, member->id);
        int rc = check_role(r, slot, member->role);
        if (rc != 0)
            return rc;
        if (zn_raft_is_voter(member->role)) {
            assert(slot != ZN_RAFT_NO_SLOT);
            *voters |= zn_raft_bit(slot);
        }
    }
    if (__builtin_popcountll(*voters ^ r->tracker.voters) > 1)
        return ZMQNET_EINVAL;
    return 0;
}

/* Ours: no change may make the log unavailable. A new witness does not count: it has not responded
 * yet, and may be about to take another member id. */
static bool has_active_majority(const struct zn_raft *r, uint64_t voters)
{
    uint64_t active = zn_raft_bit(ZN_RAFT_SELF);
    for (int slot = 1; slot < r->tracker.n; slot++)
        if (is_active(r, slot))
            active |= zn_raft_bit(slot);
    return zn_raft_majority(voters, active);
}

int zn_raft_propose_configuration(struct zn_raft *r, uint64_t now_us,
                                  struct zn_raft_command *configuration)
{
    r->now_us = now_us;
    ZN_SOMETIMES(r->role == ZN_RAFT_ROLE_LEADER && !zn_raft_committed_in_term(r) &&
                     r->tracker.configuration_index <= r->commit_index,
                 "a change waits for the leader's first commit");
    if (!may_start_change(r))
        return ZMQNET_ESTATE;
    struct zn_raft_configuration next;
    if (!zn_raft_is_configuration(configuration) ||
        !zn_raft_configuration_decode(configuration, &next))
        return ZMQNET_EINVAL;
    uint64_t voters;
    int rc = check_change(r, &next, &voters);
    if (rc != 0)
        return rc;
    if (!has_active_majority(r, voters))
        return ZMQNET_ENOQUORUM;
    /* A leader leaves its own removal to its successor (4.2.2). */
    if (!zn_raft_has(voters, ZN_RAFT_SELF)) {
        ZN_SOMETIMES(true, "a leader resigns to be removed");
        zn_raft_resign(r, ZN_RAFT_LEADER_CHANGE_REMOVAL);
        return ZMQNET_ESTATE;
    }
    if (!zn_raft_reserve_entry(r))
        return ZMQNET_EFULL;

    uint64_t old_members = r->tracker.members;
    zn_raft_log_append(&r->log, (struct zn_raft_entry){r->state.term, configuration, 0});
    zn_raft_refresh_configuration(r);
    for (int slot = 1; slot < r->tracker.n; slot++)
        if (zn_raft_has(r->tracker.members & ~old_members, slot))
            zn_raft_init_follower(r, slot);
    zn_raft_leader_advance(r);
    if (ZN_BUGGIFY(STEP_DOWN_AFTER_CHANGE))
        zn_raft_become_follower(r, r->state.term, ZN_RAFT_NO_SLOT);
    return 0;
}

struct zn_raft_member_status zn_raft_member_status(const struct zn_raft *r, uint64_t member_id)
{
    struct zn_raft_member_status status = {0};
    int slot = zn_raft_find(r, member_id);
    if (slot == ZN_RAFT_SELF) {
        status.match_index = r->log.persisted;
        status.is_active = true;
        status.caught_up = true;
        status.is_impaired = r->tracker.peers[slot].health_report.is_impaired;
        return status;
    }
    if (r->role != ZN_RAFT_ROLE_LEADER || slot == ZN_RAFT_NO_SLOT ||
        !zn_raft_has(r->tracker.members, slot))
        return status;
    const struct zn_raft_progress *p = &r->tracker.peers[slot].progress;
    status.match_index = p->match_index;
    status.is_active = is_active(r, slot);
    status.is_impaired = r->tracker.peers[slot].health_report.is_impaired;
    status.is_less_fit = zn_raft_is_less_fit(r, slot, ZN_RAFT_SELF);
    status.caught_up = zn_raft_has_caught_up(r, slot);
    if (p->state == ZN_RAFT_PROGRESS_SNAPSHOT) {
        status.snapshot_offset = p->acked_bytes;
        status.snapshot_bytes = p->snapshot.bytes;
    }
    return status;
}
