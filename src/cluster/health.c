/* SPDX-License-Identifier: MIT */
#include "cluster/health.h"

#define ROUND_US (2 * ZN_RAFT_ELECTION_US)
#define IMPAIRED_LASTS_US (2 * ZN_RAFT_ELECTION_US) /* after the last word of it */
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
    return has_state && !facts->is_stopped && !facts->is_diverged && !facts->cannot_apply;
}

static bool reaches_majority(const struct zn_roster *roster)
{
    struct zn_set up = {0};
    for (int slot = 0; slot < roster->n; slot++)
        if (roster->replicas[slot].is_up)
            zn_set_add(&up, slot);
    return zn_roster_is_wanted_majority(roster, &up);
}

enum zn_unready zn_health_readiness(const struct zn_health *health, const struct zn_roster *roster,
                                    const struct zn_health_facts *facts)
{
    if (facts->is_stopped)
        return ZN_UNREADY_STOPPED;
    if (facts->is_disk_failing)
        return ZN_UNREADY_DISK;
    /* A replica without a log only forwards. A removed member may never hear of its removal, but
     * then it hears no leader either. */
    bool is_outside = facts->role == ZMQNET_ROLE_NONE || !knows_leader(health, facts->now_us);
    if (is_outside && zn_roster_self(roster)->wanted == ZMQNET_ROLE_NONE)
        return reaches_majority(roster) ? ZN_READY : ZN_UNREADY_NO_MAJORITY;
    if (facts->role == ZMQNET_ROLE_WITNESS)
        return ZN_READY;
    if (facts->is_diverged)
        return ZN_UNREADY_DIVERGED;
    if (facts->cannot_apply)
        return ZN_UNREADY_CANNOT_APPLY;
    if (facts->is_stuck)
        return ZN_UNREADY_STUCK;
    if (!has_usable_state(facts))
        return ZN_UNREADY_NO_ROLE;
    if (!knows_leader(health, facts->now_us))
        return ZN_UNREADY_NO_LEADER;
    return health->state == ZN_HEALTH_CAUGHT_UP ? ZN_READY : ZN_UNREADY_BEHIND;
}

bool zn_health_is_serving(const struct zn_health *health, const struct zn_health_facts *facts)
{
    return has_usable_state(facts) && health->state != ZN_HEALTH_STARTING &&
           knows_leader(health, facts->now_us) && !facts->is_left_behind && !facts->is_stuck;
}

/* ---- impaired replicas ---- */

bool zn_health_is_impaired(const struct zn_health_facts *facts)
{
    return facts->is_diverged || facts->cannot_apply || facts->is_stuck ||
           (facts->is_disk_failing && !facts->is_disk_slow);
}

bool zn_health_is_impaired_due(struct zn_health *health, const struct zn_health_facts *facts)
{
    if (!zn_health_is_impaired(facts) || facts->now_us < health->next_impaired_us)
        return false;
    health->next_impaired_us = facts->now_us + ZN_RAFT_REPORT_US;
    return true;
}

void zn_health_receive_impaired(struct zn_health *health, int from, uint64_t now_us)
{
    health->impaired_until_us[from] = now_us + IMPAIRED_LASTS_US;
}

bool zn_health_is_peer_impaired(const struct zn_health *health, int slot, uint64_t now_us)
{
    return now_us < health->impaired_until_us[slot];
}

void zn_health_forget(struct zn_health *health, int slot) { health->impaired_until_us[slot] = 0; }
