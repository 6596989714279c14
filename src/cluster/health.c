/* SPDX-License-Identifier: MIT */
#include "cluster/health.h"

#define ROUND_US (2 * ZN_RAFT_ELECTION_US)
#define LEADERLESS_GRACE_US (2 * ZN_RAFT_ELECTION_US)

void zn_health_init(struct zn_health *health)
{
    *health = (struct zn_health){.state = ZN_HEALTH_STARTING, .round_index = UINT64_MAX};
}

void zn_health_update(struct zn_health *health, const struct zn_raft_status *raft,
                      uint64_t applied_index, uint64_t now_us)
{
    if (raft->leader_id == 0)
        return;
    health->leader_seen_us = now_us;
    bool has_all = applied_index >= raft->catch_up_index;
    if (!has_all && now_us < health->round_started_us + ROUND_US)
        return;

    if (has_all || applied_index >= health->round_index)
        health->state = ZN_HEALTH_CAUGHT_UP;
    else if (health->state == ZN_HEALTH_CAUGHT_UP)
        health->state = ZN_HEALTH_LAGGING;
    health->round_index = raft->catch_up_index;
    health->round_started_us = now_us;
}

static bool knows_leader(const struct zn_health *health, uint64_t now_us)
{
    return now_us < health->leader_seen_us + LEADERLESS_GRACE_US;
}

static bool has_usable_state(const struct zn_health_facts *facts)
{
    bool has_state = facts->role == ZMQNET_ROLE_MEMBER || facts->role == ZMQNET_ROLE_OBSERVER;
    return has_state && !facts->is_stopped && !facts->is_diverged;
}

static bool reaches_majority(const struct zn_roster *roster)
{
    int voters_n = 0;
    int up_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        if (!zn_raft_is_voter(roster->replicas[slot].wanted))
            continue;
        voters_n++;
        up_n += roster->replicas[slot].is_up;
    }
    return up_n > voters_n / 2;
}

bool zn_health_is_ready(const struct zn_health *health, const struct zn_roster *roster,
                        const struct zn_health_facts *facts)
{
    if (facts->is_stopped || facts->is_disk_failing)
        return false;
    /* A replica without a log only forwards. A removed member may never hear of its removal, but
     * then it hears no leader either. */
    bool is_outside = facts->role == ZMQNET_ROLE_NONE || !knows_leader(health, facts->now_us);
    if (is_outside && zn_roster_self(roster)->wanted == ZMQNET_ROLE_NONE)
        return reaches_majority(roster);
    if (facts->role == ZMQNET_ROLE_WITNESS)
        return true;
    return has_usable_state(facts) && health->state == ZN_HEALTH_CAUGHT_UP &&
           knows_leader(health, facts->now_us);
}

bool zn_health_is_serving(const struct zn_health *health, const struct zn_health_facts *facts)
{
    return has_usable_state(facts) && health->state != ZN_HEALTH_STARTING &&
           knows_leader(health, facts->now_us) && !facts->is_left_behind;
}
