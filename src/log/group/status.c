/* SPDX-License-Identifier: MIT */
#include "log/group/status.h"

#include <assert.h>
#include <errno.h>

#include "base/limits.h"
#include "base/units.h"
#include "log/group/internal.h"
#include "log/group/limits.h"
#include "log/group/logging.h"
#include "log/group/outbox.h"
#include "log/protocols/limits.h"
#include "mesh/wire/status_fields.h"

/* ---- how far each replica is ---- */

void zn_status_send_progress(struct zn_group *group)
{
    const struct zn_roster *roster = &group->roster;
    if (group->leader != roster->self || group->actor.now_us < group->reports.next_us)
        return;
    /* Aligned like the heartbeats, so that the reports of all groups share their bundle. */
    group->reports.next_us = (group->actor.now_us / ZN_RAFT_REPORT_US + 1) * ZN_RAFT_REPORT_US;

    struct zn_match matches[ZN_RAFT_MEMBERS_MAX];
    struct zn_protocol_message m = {.type = ZN_PROTOCOL_MSG_PROGRESS, .progress.matches = matches};
    for (int slot = 0; slot < roster->n; slot++) {
        uint64_t member_id = roster->replicas[slot].member.id;
        if (member_id == 0)
            continue;
        assert(m.progress.matches_n < ZN_RAFT_MEMBERS_MAX);
        matches[m.progress.matches_n++] = (struct zn_match){
            .member_id = member_id,
            .match_index = zn_raft_member_status(group->raft, member_id).match_index,
        };
    }
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && roster->replicas[slot].wanted != ZMQNET_ROLE_WITNESS &&
            roster->replicas[slot].member.id != 0)
            zn_outbox_send(group, slot, &m);
}

void zn_status_receive_progress(struct zn_group *group, int from,
                                const struct zn_progress *progress)
{
    group->reports.reporter = from;
    for (size_t i = 0; i < progress->matches_n; i++) {
        int slot = zn_roster_find_id(&group->roster, progress->matches[i].member_id);
        if (slot != ZN_NO_SLOT)
            group->reports.match_index[slot] = progress->matches[i].match_index;
    }
}

uint64_t zn_status_match_index(const struct zn_group *group, int slot)
{
    const struct zn_roster *roster = &group->roster;
    if (!group->raft)
        return 0;
    if (slot == roster->self || group->leader == roster->self)
        return zn_raft_member_status(group->raft, roster->replicas[slot].member_id).match_index;
    bool is_current = group->leader != ZN_NO_SLOT && group->leader == group->reports.reporter;
    return is_current ? group->reports.match_index[slot] : 0;
}

/* ---- health ---- */

static bool is_another_disk_ahead(const struct zn_group *group)
{
    uint64_t applied_index = zn_group_applied_index(group);
    for (int slot = 0; slot < group->roster.n; slot++)
        if (slot != group->roster.self && zn_status_match_index(group, slot) > applied_index)
            return true;
    return false;
}

static struct zn_health_facts health_facts(const struct zn_group *group, enum zmqnet_role role)
{
    /* A replica whose disk is full, fails or hangs neither votes nor counts. */
    int error = zn_logstore_error(group->store, group->actor.now_us);
    /* A replica that has left the log only forwards calls, so it does not miss removed files. It
     * may also have no state from which to write them again. */
    bool is_disk_failing = error != 0 && !(error == ENOENT && zn_group_has_left(group));
    return (struct zn_health_facts){
        .now_us = group->actor.now_us,
        .role = role,
        .is_stopped = zn_group_is_stopped(group) || zn_group_is_frozen(group),
        .is_stopping = group->shutdown.is_announced,
        .is_replaying = zn_divergence_is_replaying(&group->divergence),
        .is_diverged = zn_group_is_diverged(group),
        .is_disputed = zn_group_is_disputed(group),
        .is_in_conflict = group->bootstrap.is_in_conflict,
        .is_suspended = group->is_suspended,
        .cannot_apply = group->apply_driver.stopped_index != 0,
        .is_stuck = zn_applier_stuck_us(&group->applier) != 0,
        .is_disk_failing = is_disk_failing,
        .is_disk_slow = error == ETIMEDOUT,
        .is_left_behind =
            is_disk_failing && !zn_group_is_leader(group) && is_another_disk_ahead(group),
        .is_release_unready = group->actor.extension && !group->extension_state.is_ready,
        .preference = zn_group_preference(group),
    };
}

bool zn_group_is_serving(const struct zn_group *group)
{
    enum zmqnet_role role = group->raft ? zn_raft_own_role(group->raft) : ZMQNET_ROLE_NONE;
    struct zn_health_facts facts = health_facts(group, role);
    if (group->quiescence.is_quiesced) /* the leader is alive, or the group would have resumed */
        facts.now_us = group->health.leader_seen_us;
    return zn_health_is_serving(&group->health, &facts);
}

static void report_health(struct zn_group *group, struct zn_health_report own)
{
    const struct zn_protocol_message m = {.type = ZN_PROTOCOL_MSG_HEALTH_REPORT,
                                          .health_report = own};
    for (int slot = 0; slot < group->roster.n; slot++) {
        enum zmqnet_role role = group->roster.replicas[slot].member.role;
        if (slot != group->roster.self && role != ZMQNET_ROLE_NONE && role != ZMQNET_ROLE_WITNESS)
            zn_outbox_send(group, slot, &m);
    }
}

void zn_status_share_health(struct zn_group *group)
{
    const struct zn_roster *roster = &group->roster;
    const struct zn_raft_member *self = &zn_roster_self(roster)->member;
    const struct zn_health_facts facts = health_facts(group, self->role);
    const struct zn_health_report own = zn_health_own_report(&group->health, &facts);
    zn_raft_set_health(group->raft, self->id, own);
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self)
            zn_raft_set_health(
                group->raft, roster->replicas[slot].member.id,
                zn_health_peer_report(&group->health, roster, slot, group->actor.now_us));
    bool may_lead = self->role == ZMQNET_ROLE_MEMBER || self->role == ZMQNET_ROLE_LEARNER;
    if (may_lead && !zn_group_has_left(group) &&
        zn_health_is_report_due(&group->health, own, group->actor.now_us))
        report_health(group, own);
}

static bool has_any_peer_log(const struct zn_group *group)
{
    for (int slot = 0; slot < group->roster.n; slot++)
        if (zn_bootstrap_log_of(&group->bootstrap, &group->roster, slot) != 0)
            return true;
    return false;
}

/* The replica should keep the log, but nobody relies on it yet: its data directory is new, or has
 * lost something. */
static bool is_rejoining(const struct zn_group *group, enum zmqnet_role role)
{
    if (zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE)
        return false;
    if (!group->raft)
        return has_any_peer_log(group);
    return role == ZMQNET_ROLE_NONE || role == ZMQNET_ROLE_LEARNER;
}

/* ---- clocks ---- */

/* A clock difference in seconds; 0 if it is small enough to be the delay of a message. */
static uint32_t notable_s(uint64_t difference_us)
{
    if (difference_us <= ZN_RAFT_CLOCK_SKEW_US)
        return 0;
    uint64_t seconds = difference_us / ZN_SECOND;
    return seconds < UINT32_MAX ? (uint32_t)seconds : UINT32_MAX;
}

uint32_t zn_status_clock_skew_s(const struct zn_group *group, int slot)
{
    if (!zn_group_is_running(group))
        return 0;
    return notable_s(zn_raft_skew_us(group->raft, group->roster.replicas[slot].member.id));
}

static uint32_t time_ahead_s(const struct zn_group *group)
{
    uint64_t clock_us = zn_group_is_running(group) ? zn_raft_time_us(group->raft) : 0;
    uint64_t log_us = atomic_load_explicit(&group->applier.machine.time_us, memory_order_relaxed);
    return clock_us != 0 && log_us > clock_us ? notable_s(log_us - clock_us) : 0;
}

/* ---- timings ---- */

static void time_commit(struct zn_group *group, const struct zn_raft_status *raft)
{
    struct zn_commit_probe *probe = &group->commit_probe;
    if (probe->index != 0 && probe->term == raft->term) {
        if (raft->commit_index < probe->index)
            return;
        zn_board_record_time(group->timings, ZN_TIMING_COMMIT,
                             group->actor.now_us - probe->start_us);
    }
    probe->index = 0;
    if (raft->leader_id == raft->member_id && raft->last_index > raft->commit_index)
        *probe = (struct zn_commit_probe){raft->term, raft->last_index, group->actor.now_us};
}

/* ---- for other threads ---- */

static const char *intern_name(struct zn_group *group, int slot)
{
    return slot == ZN_NO_SLOT ? ""
                              : zn_board_intern(&group->board, group->roster.replicas[slot].name);
}

/* Whether acknowledged entries have been on this disk alone for a second or longer. */
static bool is_on_one_disk(const struct zn_admission_driver *driver)
{
    uint64_t since_us = driver->one_disk_since_us;
    return since_us != 0 && driver->throttle.sampled_us > since_us;
}

static void describe_overload(struct zn_group *group, struct zmqnet_raft_status *status)
{
    const struct zn_throttle *throttle = &group->admission_driver.throttle;
    uint64_t stuck_us = zn_applier_stuck_us(&group->applier);
    status->stuck = stuck_us == 0 ? "" : atomic_load(&group->applier.callback);
    if (stuck_us == 0) {
        status->executing_s = (uint32_t)(zn_applier_busy_us(&group->applier) / ZN_SECOND);
        stuck_us = zn_snapshot_take_slow_us(&group->snapshot_take, group->actor.now_us);
        status->stuck = stuck_us == 0 ? "" : "save";
    }
    status->stuck_s = (uint32_t)(stuck_us / ZN_SECOND);
    bool lags = throttle->state != ZN_THROTTLE_IDLE;
    status->lagging = intern_name(group, lags ? throttle->slot : ZN_NO_SLOT);
    status->throttled = throttle->state == ZN_THROTTLE_SLOWING;
    status->one_disk = is_on_one_disk(&group->admission_driver);
}

void zn_status_follow_indexes(struct zn_group *group, const struct zn_raft_status *raft)
{
    zn_health_update(&group->health, &group->roster, raft, zn_group_applied_index(group),
                     group->actor.now_us);
    time_commit(group, raft);
}

/* `status` has all details. An alarm counts as soon as it is raised, before its details do. */
static struct zn_condition classify(const struct zn_group *group, enum zmqnet_role role,
                                    const struct zmqnet_raft_status *status)
{
    struct zn_health_facts facts = health_facts(group, role);
    uint64_t causes = zn_condition_causes_in(status) & ~ZN_BECAUSE(CANNOT_APPLY);
    if (facts.is_diverged && status->replay_diverged_to == 0)
        causes = (causes & ~ZN_BECAUSE(DISPUTED)) | ZN_BECAUSE(DIVERGED);
    if (facts.is_disputed)
        causes |= ZN_BECAUSE(DISPUTED);
    if (facts.cannot_apply)
        causes |= group->apply_driver.is_outdated ? ZN_BECAUSE(STOPPED_OUTDATED)
                                                  : ZN_BECAUSE(CANNOT_APPLY);
    if (facts.is_stuck)
        causes = (causes & ~ZN_BECAUSE(SAVE_STUCK)) | ZN_BECAUSE(STUCK);
    if (facts.is_disk_failing)
        causes |= UINT64_C(1) << zn_condition_of_disk_error((int)status->disk_error);
    facts.causes = causes | group->extension_state.causes;
    facts.is_rejoining = status->recovering;
    struct zn_condition condition = zn_health_classify(&group->health, &group->roster, &facts);
    /* The warning about space outlasts a shortage, so it does not say whether entries fit. */
    if (status->short_of_space && zn_logstore_is_out_of_room(group->store))
        condition.can &= ~(uint32_t)ZMQNET_CAN_STORE;
    return condition;
}

void zn_status_publish(struct zn_group *group)
{
    const struct zn_raft_status raft = zn_group_raft_status(group);
    int leader = zn_roster_find_id(&group->roster, raft.leader_id);
    const struct zn_alarm *alarm = &group->divergence.saved;
    bool has_state = zn_group_keeps_state(group);
    struct zmqnet_raft_status status = {
        .name = group->options.name,
        .leader = intern_name(group, leader),
        .term = raft.term,
        .last_index = raft.last_index,
        .commit_index = raft.commit_index,
        .disk_bytes = zn_logstore_status(group->store).used_bytes,
        .recovering = is_rejoining(group, raft.role),
        .program = group->options.program,
        .announced_version = group->options.announced_version,
        .stopped_index = has_state ? group->apply_driver.stopped_index : 0,
        .diverged_index = has_state ? alarm->index : 0,
        .diverged = has_state && alarm->is_diverged,
        .witness_index = raft.missing_index,
        .disk_error = (uint32_t)zn_logstore_error(group->store, group->actor.now_us),
        .short_of_space = zn_logstore_is_short_of_space(group->store),
        .snapshot_index = raft.snapshot_index,
        .time_ahead_s = time_ahead_s(group),
        .yielded = zn_identity_has_yielded(&group->bootstrap),
        .conflict = group->bootstrap.is_in_conflict,
        .awaits_set_up = group->bootstrap.is_not_set_up,
    };
    zn_status_default_strings(&status);
    if (has_state && group->apply_driver.is_outdated) { /* there is no service core to say so */
        status.standing = "outdated";
        status.standing_reason = ZN_OUTDATED_TEXT;
        status.release_version = 1;
    }
    if (has_state && alarm->replay.member_id != 0) {
        status.diverged_index = alarm->replay.first_index;
        status.replay_diverged_to = alarm->replay.last_index;
        status.diverged = true;
    }
    describe_overload(group, &status);
    if (has_state && group->snapshot_policy.failures_n > 0) {
        status.snapshot_failures = group->snapshot_policy.failures_n;
        status.snapshot_error = (uint32_t)group->snapshot_take.failure.error;
        status.snapshot_signal = (uint32_t)group->snapshot_take.failure.signal;
    }
    if (zn_group_has_left(group)) { /* like a replica that never kept the log */
        status.leader = "";
        status.term = 0;
    }
    zn_condition_put(&status, classify(group, raft.role, &status));
    zn_logging_update(group, &raft, zn_condition_of(&status));
    zn_logging_overload(group, &group->board.status, &status);
    zn_board_publish(&group->board, &status, group->actor.now_us);
}
