/* SPDX-License-Identifier: MIT */
#include "log/protocols/plan.h"

#include <assert.h>

#include "base/limits.h"
#include "raft/configuration.h"

static struct zn_plan_step step(enum zmqnet_change what, int slot, enum zmqnet_role role)
{
    return (struct zn_plan_step){.what = what, .slot = slot, .role = role};
}

static bool counts_for_quorum(const struct zn_plan_replica *replica)
{
    return zn_raft_is_voter(replica->role) && replica->is_up && !replica->has_new_id;
}

/* The next role on the way to the wanted one. */
static enum zmqnet_role next_role(const struct zn_plan_replica *replica)
{
    /* A witness has no log, so a replica becomes one, or ceases to be one, by being removed and
     * added again. */
    if (replica->role == ZMQNET_ROLE_WITNESS) {
        bool stays = replica->wanted == ZMQNET_ROLE_WITNESS && !replica->has_new_id;
        return stays ? ZMQNET_ROLE_WITNESS : ZMQNET_ROLE_NONE;
    }
    if (replica->wanted == ZMQNET_ROLE_WITNESS)
        return replica->role == ZMQNET_ROLE_NONE ? ZMQNET_ROLE_WITNESS : ZMQNET_ROLE_NONE;

    if (replica->wanted == ZMQNET_ROLE_MEMBER) {
        bool has_log = replica->role == ZMQNET_ROLE_MEMBER || replica->role == ZMQNET_ROLE_LEARNER;
        return has_log && !replica->has_new_id ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_LEARNER;
    }
    /* A voter is removed before it comes back without a vote. */
    return zn_raft_is_voter(replica->role) ? ZMQNET_ROLE_NONE : replica->wanted;
}

struct census {
    int members_n; /* of the configuration, in any role */
    int voters_n;
    int up_n; /* voters that count */
};

static struct census take_census(const struct zn_plan_replica *replicas, int n)
{
    struct census census = {0};
    for (int slot = 0; slot < n; slot++) {
        census.members_n += replicas[slot].role != ZMQNET_ROLE_NONE;
        census.voters_n += zn_raft_is_voter(replicas[slot].role);
        census.up_n += counts_for_quorum(&replicas[slot]);
    }
    return census;
}

static bool has_quorum_without(const struct census *census, const struct zn_plan_replica *voter)
{
    assert(zn_raft_is_voter(voter->role));
    return census->up_n - counts_for_quorum(voter) > (census->voters_n - 1) / 2;
}

static bool has_quorum_with_new_witness(const struct census *census)
{
    return census->up_n > (census->voters_n + 1) / 2;
}

/* Voters leave in this order: those that do not count anyway, followers, the leader. */
static int removal_rank(const struct zn_plan_replica *replicas, int slot, int leader)
{
    return counts_for_quorum(&replicas[slot]) + (slot == leader);
}

static bool keeps_any(const struct zn_plan_replica *replicas, int n, bool may_replace_all)
{
    for (int slot = 0; slot < n; slot++)
        if ((may_replace_all || replicas[slot].role != ZMQNET_ROLE_NONE) &&
            replicas[slot].wanted != ZMQNET_ROLE_NONE)
            return true;
    return false;
}

/* Whether a voter may leave without waiting for a successor. If no present voter stays, a successor
 * has to join first. */
static bool has_spare_voter(const struct zn_plan_replica *replicas, int n)
{
    int voters_n = 0;
    int wanted_n = 0;
    int joining_n = 0;
    for (int slot = 0; slot < n; slot++) {
        bool votes = zn_raft_is_voter(replicas[slot].role);
        bool should_vote = zn_raft_is_voter(replicas[slot].wanted);
        voters_n += votes;
        wanted_n += should_vote;
        joining_n += should_vote && !votes;
    }
    return (voters_n > wanted_n && joining_n < wanted_n) || joining_n == 0;
}

struct zn_plan_step zn_plan_next(const struct zn_plan_replica *replicas, int n, int leader,
                                 bool may_replace_all)
{
    assert(0 <= leader && leader < n);
    if (!keeps_any(replicas, n, may_replace_all))
        return step(ZMQNET_CHANGE_NONE_STAYS, 0, ZMQNET_ROLE_NONE);
    const struct census census = take_census(replicas, n);
    /* A sole member may have been renamed. Its new name has to be in the configuration before any
     * other replica is added. */
    if (census.members_n == 1 && replicas[leader].has_new_contact)
        return step(ZMQNET_CHANGE_BEGUN, leader, replicas[leader].role);

    /* Repairs, and changes that leave the quorum as it is, are done at once. Of the others, the
     * loop picks one voter to remove and one to add. */
    struct zn_plan_step waiting = step(ZMQNET_CHANGE_COMPLETE, 0, ZMQNET_ROLE_NONE);
    int leaving = -1;
    int joining = -1;
    bool needs_room = false;
    for (int slot = 0; slot < n; slot++) {
        const struct zn_plan_replica *replica = &replicas[slot];
        enum zmqnet_role role = next_role(replica);
        if (role == replica->role && !replica->has_new_contact && !replica->has_new_id)
            continue;
        if (replica->has_new_id && role != ZMQNET_ROLE_NONE) {
            if (!zn_raft_is_voter(replica->role) || has_quorum_without(&census, replica))
                return step(ZMQNET_CHANGE_BEGUN, slot, role);
            waiting = step(ZMQNET_CHANGE_AWAY, slot, role);
        } else if (replica->has_new_contact) {
            return step(ZMQNET_CHANGE_BEGUN, slot, replica->role);
        } else if (zn_raft_is_voter(replica->role)) {
            if (leaving < 0 ||
                removal_rank(replicas, slot, leader) < removal_rank(replicas, leaving, leader))
                leaving = slot;
        } else if (!replica->is_up && role != ZMQNET_ROLE_NONE) {
            waiting = step(ZMQNET_CHANGE_AWAY, slot, role);
        } else if (replica->role == ZMQNET_ROLE_NONE && census.members_n == ZN_RAFT_MEMBERS_MAX) {
            needs_room = true;
        } else if (!zn_raft_is_voter(role)) {
            return step(ZMQNET_CHANGE_BEGUN, slot, role);
        } else if (!replica->is_caught_up && role != ZMQNET_ROLE_WITNESS) {
            waiting = step(ZMQNET_CHANGE_CATCHING_UP, slot, role);
        } else if (joining < 0 || replicas[joining].wanted == ZMQNET_ROLE_WITNESS) {
            joining = slot;
        }
    }

    bool is_witness_next = joining >= 0 && replicas[joining].wanted == ZMQNET_ROLE_WITNESS;
    if (is_witness_next && waiting.what != ZMQNET_CHANGE_COMPLETE) {
        /* A witness joins last: beside a single member it is one more point of failure. */
        joining = -1;
    } else if (is_witness_next && !has_quorum_with_new_witness(&census)) {
        waiting = step(ZMQNET_CHANGE_BLOCKED, joining, ZMQNET_ROLE_WITNESS);
        joining = -1;
        needs_room = true;
    }

    if (leaving >= 0 && (needs_room || has_spare_voter(replicas, n))) {
        enum zmqnet_role role = next_role(&replicas[leaving]);
        if (has_quorum_without(&census, &replicas[leaving]))
            return step(ZMQNET_CHANGE_BEGUN, leaving, role);
        waiting = step(ZMQNET_CHANGE_NEEDED, leaving, role);
    }
    if (joining < 0)
        return waiting;
    return step(ZMQNET_CHANGE_BEGUN, joining, next_role(&replicas[joining]));
}
