/* SPDX-License-Identifier: MIT */
#include "log/protocols/health.h"

#include "base/units.h"
#include "log/protocols/limits.h"
#include "raft/limits.h"

#define ROUND_US (2 * ZN_RAFT_ELECTION_US)
#define REPORT_LASTS_US (2 * ZN_RAFT_ELECTION_US)
#define PACE_WINDOW_US (4 * ZN_SECOND)
/* A starting replica cannot know yet how much it has to replay. It reports at least this backlog,
 * which is just enough to rank it below a replica that has caught up. */
#define STARTING_BACKLOG_US ((ZN_BACKLOG_FACTOR + 1) * ZN_BACKLOG_NOISE_US)
#define LEADERLESS_GRACE_US (2 * ZN_RAFT_ELECTION_US)

void zn_health_init(struct zn_health *health)
{
    *health = (struct zn_health){.state = ZN_HEALTH_STARTING, .round_index = UINT64_MAX};
}

static void measure_backlog(struct zn_backlog *backlog, const struct zn_raft_status *raft,
                            uint64_t applied_index, uint64_t now_us)
{
    if (applied_index >= raft->commit_index) {
        *backlog = (struct zn_backlog){0};
        return;
    }
    if (backlog->began_us == 0)
        *backlog = (struct zn_backlog){
            .began_us = now_us, .since_us = now_us, .since_index = applied_index};
    if (applied_index < raft->snapshot_index) { /* loading the snapshot counts as one entry */
        applied_index = raft->snapshot_index - 1;
        backlog->since_index = applied_index;
    }
    uint64_t elapsed_us = now_us - backlog->since_us;
    uint64_t done_n = applied_index - backlog->since_index;
    uint64_t estimate_us = (raft->commit_index - applied_index) * elapsed_us / (done_n + 1);
    /* Cap the estimate by the backlog's age, or one short stall before a large batch would inflate
     * it. */
    uint64_t credible_us = ZN_BACKLOG_FACTOR * (now_us - backlog->began_us);
    backlog->estimate_us = estimate_us < credible_us ? estimate_us : credible_us;
    if (elapsed_us > PACE_WINDOW_US) {
        backlog->since_us += elapsed_us / 2;
        backlog->since_index += done_n / 2;
    }
}

static bool is_any_member_fitter(const struct zn_health *health, const struct zn_roster *roster,
                                 uint64_t now_us)
{
    const struct zn_health_report own = {.backlog_us = health->backlog.estimate_us};
    for (int slot = 0; slot < roster->n; slot++) {
        struct zn_health_report other = zn_health_peer_report(health, roster, slot, now_us);
        other.preference = 0; /* only the speed matters here */
        if (slot != roster->self && roster->replicas[slot].member.role == ZMQNET_ROLE_MEMBER &&
            zn_health_report_is_worse(own, other))
            return true;
    }
    return false;
}

static bool has_kept_up(const struct zn_health *health, const struct zn_roster *roster,
                        const struct zn_raft_status *raft, uint64_t applied_index, uint64_t now_us)
{
    /* The first round may have begun before any leader knew how much is committed. */
    if (health->state == ZN_HEALTH_STARTING)
        return applied_index >= health->round_index && health->backlog.estimate_us < ROUND_US;
    if (applied_index >= health->round_index)
        return true;
    return raft->commit_index >= health->round_index &&
           !is_any_member_fitter(health, roster, now_us);
}

void zn_health_update(struct zn_health *health, const struct zn_roster *roster,
                      const struct zn_raft_status *raft, uint64_t applied_index, uint64_t now_us)
{
    measure_backlog(&health->backlog, raft, applied_index, now_us);
    if (raft->leader_id == 0)
        return;
    health->leader_seen_us = now_us;
    bool has_all = applied_index >= raft->catch_up_index;
    if (!has_all && now_us < health->round_started_us + ROUND_US)
        return;

    if (has_all || has_kept_up(health, roster, raft, applied_index, now_us))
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
    return has_state && !facts->is_stopped && !facts->is_diverged && !facts->is_disputed &&
           !facts->cannot_apply;
}

static bool reaches_majority(const struct zn_roster *roster)
{
    struct zn_set up = {0};
    for (int slot = 0; slot < roster->n; slot++)
        if (roster->replicas[slot].is_up)
            zn_set_add(&up, slot);
    return zn_roster_is_wanted_majority(roster, &up);
}

/* What the role allows. A replica without a role only forwards calls. */
static uint32_t abilities_of(enum zmqnet_role role)
{
    switch (role) {
    case ZMQNET_ROLE_NONE: return ZMQNET_CAN_SERVE;
    case ZMQNET_ROLE_WITNESS: return ZMQNET_CAN_VOTE | ZMQNET_CAN_STORE | ZMQNET_CAN_SERVE;
    case ZMQNET_ROLE_OBSERVER: return ZN_CAN_ALL & ~(uint32_t)ZMQNET_CAN_VOTE;
    default: return ZN_CAN_ALL;
    }
}

/* For a replica that should have a state. */
static uint64_t find_lag(const struct zn_health *health, const struct zn_health_facts *facts)
{
    if (facts->is_rejoining)
        return ZN_BECAUSE(REJOINING);
    if (!knows_leader(health, facts->now_us))
        return ZN_BECAUSE(NO_LEADER);
    if (facts->role != ZMQNET_ROLE_MEMBER && facts->role != ZMQNET_ROLE_OBSERVER)
        return ZN_BECAUSE(NO_ROLE);
    return facts->is_replaying || health->state != ZN_HEALTH_CAUGHT_UP ? ZN_BECAUSE(BEHIND) : 0;
}

struct zn_condition zn_health_classify(const struct zn_health *health,
                                       const struct zn_roster *roster,
                                       const struct zn_health_facts *facts)
{
    /* These concern a state. A witness and a replica without a role need no state. */
    constexpr uint64_t OF_STATE = ZN_BECAUSE(REPLAY_DIVERGED) | ZN_BECAUSE(DIVERGED) |
                                  ZN_BECAUSE(DISPUTED) | ZN_BECAUSE(STOPPED_OUTDATED) |
                                  ZN_BECAUSE(CANNOT_APPLY);
    const enum zmqnet_role wanted = zn_roster_self(roster)->wanted;
    /* A removed member may never hear of its removal, but then it hears no leader either. */
    const bool is_outside = wanted == ZMQNET_ROLE_NONE && (facts->role == ZMQNET_ROLE_NONE ||
                                                           !knows_leader(health, facts->now_us));
    const bool needs_state = !is_outside && facts->role != ZMQNET_ROLE_WITNESS;
    uint64_t causes = facts->causes;
    if (facts->is_stopped)
        causes |= ZN_BECAUSE(STOPPING);
    if (facts->is_suspended)
        causes |= ZN_BECAUSE(SUSPENDED);
    if (is_outside && !reaches_majority(roster))
        causes |= ZN_BECAUSE(NO_MAJORITY);
    if (needs_state)
        causes |= find_lag(health, facts);
    else
        causes &= ~OF_STATE;

    /* Only the callers at a replica without a state wait for its callbacks. */
    const uint64_t harmless = needs_state ? 0 : ZN_BECAUSE(STUCK);
    struct zn_condition condition = {
        .causes = causes,
        .can = abilities_of(facts->role != ZMQNET_ROLE_NONE ? facts->role : wanted),
    };
    if (wanted == ZMQNET_ROLE_MEMBER) /* the leader counts it before it hears of its promotion */
        condition.can |= ZMQNET_CAN_VOTE;
    if (!needs_state)
        condition.can &= ~(uint32_t)(ZMQNET_CAN_APPLY | ZMQNET_CAN_EXECUTE);
    ZN_EACH_CAUSE (cause, causes & ~harmless)
        zn_condition_add(&condition, cause);
    if (needs_state && facts->is_release_unready)
        condition.can &= ~(uint32_t)ZMQNET_CAN_SERVE;
    return condition;
}

bool zn_health_is_serving(const struct zn_health *health, const struct zn_health_facts *facts)
{
    return has_usable_state(facts) && health->state != ZN_HEALTH_STARTING &&
           knows_leader(health, facts->now_us) && !facts->is_left_behind && !facts->is_stuck &&
           !facts->is_replaying && !facts->is_in_conflict && !facts->is_suspended;
}

/* ---- health reports ---- */

struct zn_health_report zn_health_own_report(const struct zn_health *health,
                                             const struct zn_health_facts *facts)
{
    struct zn_health_report health_report = {.backlog_us = health->backlog.estimate_us,
                                             .preference = facts->preference};
    health_report.is_impaired = facts->is_stopped || facts->is_stopping || facts->is_diverged ||
                                facts->cannot_apply || facts->is_stuck ||
                                (facts->is_disk_failing && !facts->is_disk_slow);
    if (health->state == ZN_HEALTH_STARTING && health_report.backlog_us < STARTING_BACKLOG_US)
        health_report.backlog_us = STARTING_BACKLOG_US;
    return health_report;
}

bool zn_health_is_report_due(struct zn_health *health, struct zn_health_report own, uint64_t now_us)
{
    /* Report a recovery at once: the leader may be the next to restart, and needs a successor. */
    bool is_due = zn_health_report_is_unfit(own) ? now_us >= health->next_report_us
                                                 : zn_health_report_is_unfit(health->reported);
    /* A change does not wait for the next periodic report. Members that stop together would pass
     * leadership back and forth until then. */
    bool has_changed = own.is_impaired != health->reported.is_impaired ||
                       own.preference != health->reported.preference;
    if (!is_due && !has_changed)
        return false;
    health->reported = own;
    health->next_report_us = now_us + ZN_RAFT_REPORT_US;
    return true;
}

void zn_health_receive(struct zn_health *health, int from, struct zn_health_report health_report,
                       uint64_t now_us)
{
    health->reports[from].health_report = health_report;
    health->reports[from].until_us = now_us + REPORT_LASTS_US;
}

struct zn_health_report zn_health_peer_report(const struct zn_health *health,
                                              const struct zn_roster *roster, int slot,
                                              uint64_t now_us)
{
    struct zn_health_report health_report = {0};
    if (now_us < health->reports[slot].until_us)
        health_report = health->reports[slot].health_report;
    if (!roster->replicas[slot].is_up) {
        health_report.backlog_us = UINT64_MAX;
        health_report.preference = INT32_MIN;
    }
    return health_report;
}

void zn_health_forget(struct zn_health *health, int slot) { health->reports[slot].until_us = 0; }
