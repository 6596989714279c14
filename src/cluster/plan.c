/* SPDX-License-Identifier: MIT */
/*
 * A new replica learns before it votes, and an old one leaves when a new one votes in its place. So while replicas are
 * replaced, the log has one vote more at most.
 */
#include "cluster/plan.h"

#include "raft/configuration.h"

static bool counts(const struct zn_plan_replica *p)
{
    return zn_raft_is_voter(p->now) && p->up && !p->renewed;
}

/* The next role on the way to the wanted one. */
static enum zmqnet_role next_role(const struct zn_plan_replica *p)
{
    /* A witness has nothing to learn, so it leaves, and comes back with another number or role. */
    bool is_witness = p->now == ZMQNET_ROLE_WITNESS;
    if (is_witness ? p->renewed || p->wanted != p->now : p->wanted == ZMQNET_ROLE_WITNESS)
        return p->now == ZMQNET_ROLE_NONE ? p->wanted : ZMQNET_ROLE_NONE;
    if (p->wanted == ZMQNET_ROLE_MEMBER && (!zn_raft_is_voter(p->now) || p->renewed))
        return p->now == ZMQNET_ROLE_LEARNER && !p->renewed ? ZMQNET_ROLE_MEMBER
                                                            : ZMQNET_ROLE_LEARNER;
    /* A member leaves before it comes back without a vote. */
    return zn_raft_is_voter(p->now) && !zn_raft_is_voter(p->wanted) ? ZMQNET_ROLE_NONE : p->wanted;
}

/* Has the log a majority without this replica? */
static bool goes_on_without(const struct zn_plan_replica *replicas, int n, int leaving)
{
    int voters = 0, up = 0;
    for (int i = 0; i < n; i++) {
        if (i == leaving)
            continue;
        voters += zn_raft_is_voter(replicas[i].now);
        up += counts(&replicas[i]);
    }
    return up > voters / 2;
}

/* Nobody misses a replica that does not count. The leader leaves last. */
static int leaves_first(const struct zn_plan_replica *replicas, int leader, int a, int b)
{
    int a_after = counts(&replicas[a]) + (a == leader);
    int b_after = counts(&replicas[b]) + (b == leader);
    return a_after <= b_after ? a : b;
}

struct zn_plan_step zn_plan_next(const struct zn_plan_replica *replicas, int n, int leader)
{
    struct zn_plan_step waits = {ZMQNET_CHANGE_COMPLETE, 0, ZMQNET_ROLE_NONE};
    int voters = 0, wanted = 0, new_voters = 0, staying = 0, joins = -1, leaves = -1;
    for (int i = 0; i < n; i++) {
        const struct zn_plan_replica *p = &replicas[i];
        voters += zn_raft_is_voter(p->now);
        wanted += zn_raft_is_voter(p->wanted);
        new_voters += zn_raft_is_voter(p->wanted) && !zn_raft_is_voter(p->now);
        staying += p->now != ZMQNET_ROLE_NONE && p->wanted != ZMQNET_ROLE_NONE;
    }
    if (staying == 0)
        return (struct zn_plan_step){ZMQNET_CHANGE_NONE_STAYS, 0, ZMQNET_ROLE_NONE};
    for (int i = 0; i < n; i++) {
        const struct zn_plan_replica *p = &replicas[i];
        enum zmqnet_role role = next_role(p);
        if (role == p->now && !p->moved && !p->renewed)
            continue;
        /* Changes that are no wish, or that no majority notices, come first. */
        if (p->renewed && role != ZMQNET_ROLE_NONE) {
            if (!zn_raft_is_voter(p->now) || goes_on_without(replicas, n, i))
                return (struct zn_plan_step){ZMQNET_CHANGE_BEGUN, i, role};
            waits = (struct zn_plan_step){ZMQNET_CHANGE_AWAY, i, role};
        } else if (p->moved) {
            return (struct zn_plan_step){ZMQNET_CHANGE_BEGUN, i, p->now};
        } else if (zn_raft_is_voter(p->now)) {
            leaves = leaves < 0 ? i : leaves_first(replicas, leader, leaves, i);
        } else if (!p->up && role != ZMQNET_ROLE_NONE) {
            waits = (struct zn_plan_step){ZMQNET_CHANGE_AWAY, i, role};
        } else if (!zn_raft_is_voter(role)) {
            return (struct zn_plan_step){ZMQNET_CHANGE_BEGUN, i, role};
        } else if (!p->caught_up && role != ZMQNET_ROLE_WITNESS) {
            waits = (struct zn_plan_step){ZMQNET_CHANGE_LEARNS, i, role};
        } else if (joins < 0 || replicas[joins].wanted == ZMQNET_ROLE_WITNESS) {
            joins = i;
        }
    }
    if (leaves >= 0 && (voters > wanted || new_voters == 0)) {
        enum zmqnet_role role = next_role(&replicas[leaves]);
        if (goes_on_without(replicas, n, leaves))
            return (struct zn_plan_step){ZMQNET_CHANGE_BEGUN, leaves, role};
        waits = (struct zn_plan_step){ZMQNET_CHANGE_NEEDED, leaves, role};
    }
    /* With a single member, a witness would be one more machine that the log cannot do without. */
    if (joins < 0 ||
        (replicas[joins].wanted == ZMQNET_ROLE_WITNESS && waits.what != ZMQNET_CHANGE_COMPLETE))
        return waits;
    return (struct zn_plan_step){ZMQNET_CHANGE_BEGUN, joins, next_role(&replicas[joins])};
}
