/* SPDX-License-Identifier: MIT */
#include "log/group/shutdown.h"

#include <assert.h>

#include "base/units.h"
#include "log/actor/runtime.h"
#include "log/group/internal.h"
#include "log/group/logging.h"
#include "log/group/quiescence.h"
#include "log/group/snapshot_take.h"
#include "log/group/wal_writer.h"

#define COMMIT_US (100 * ZN_MS) /* to hear that the last entries are committed */
#define COMPARE_US ZN_SECOND
/* Time for the applier's run and for the last WAL record, even if none is left for a snapshot. */
#define LAST_RECORD_US (250 * ZN_MS)

static uint64_t time_left_us(const struct zn_group *group)
{
    return group->shutdown.limit_us - zn_earlier(group->actor.now_us, group->shutdown.limit_us);
}

static void enter(struct zn_group *group, enum zn_shutdown_phase phase, uint64_t longest_us)
{
    assert(phase > group->shutdown.phase);
    group->shutdown.phase = phase;
    group->shutdown.phase_end_us = group->actor.now_us + longest_us;
}

static void do_without_snapshot(struct zn_group *group, const char *cause)
{
    if (group->shutdown.wants_snapshot)
        zn_logging_no_snapshot(group, zn_logstore_snapshot_index(group->store) + 1, cause);
    group->shutdown.wants_snapshot = false;
}

void zn_group_prepare_stop(struct zn_group *group)
{
    if (group->shutdown.is_announced)
        return;
    group->shutdown.is_announced = true;
    zn_group_resume(group);
    zn_schedule_turn(&group->actor);
}

/* The followers see no reason for an election while our connections are open. So a transfer is
 * tried in every turn, until it succeeds: a member may catch up later, or this replica may be
 * elected during its stop. Members that stop report as impaired, and are therefore no targets. */
static void hand_over(struct zn_group *group)
{
    if (!zn_group_is_running(group) || !zn_raft_takes_proposals(group->raft))
        return;
    int rc = zn_raft_transfer_leadership(group->raft, group->actor.now_us, 0);
    ZN_SOMETIMES(rc == 0, "a stopping leader transfers leadership");
}

bool zn_group_stop_cleanly(struct zn_group *group)
{
    struct zn_shutdown *shutdown = &group->shutdown;
    zn_group_prepare_stop(group);
    if (!zn_group_is_running(group) || !zn_group_keeps_state(group) || !zn_group_is_driven(group))
        shutdown->phase = ZN_SHUTDOWN_DONE;
    if (shutdown->phase != ZN_SHUTDOWN_NONE)
        return shutdown->phase == ZN_SHUTDOWN_DONE;

    uint64_t allowed_us = zn_node_stop_snapshot_us(group->actor.node);
    const struct zn_raft_status raft = zn_group_raft_status(group);
    group->actor.now_us = zn_node_now_us(group->actor.node);
    shutdown->limit_us = group->actor.now_us + group->actor.runtime->stop_left_us;
    shutdown->wants_snapshot = allowed_us > 0;
    shutdown->catch_up_index = raft.leader_id != 0 ? raft.last_index : raft.commit_index;
    enter(group, ZN_SHUTDOWN_COMMITTING, zn_earlier(COMMIT_US, time_left_us(group) / 8));
    zn_schedule_turn(&group->actor);
    zn_node_wake(group->actor.node);
    return false;
}

static void await_commit(struct zn_group *group, bool is_overdue)
{
    struct zn_shutdown *shutdown = &group->shutdown;
    uint64_t commit_index = zn_raft_commit_index(group->raft);
    if (commit_index < shutdown->catch_up_index && !is_overdue)
        return;
    if (commit_index < shutdown->catch_up_index)
        shutdown->catch_up_index = commit_index;
    enter(group, ZN_SHUTDOWN_CATCHING_UP, time_left_us(group) / 2);
}

static void catch_up(struct zn_group *group, bool is_overdue)
{
    const struct zn_shutdown *shutdown = &group->shutdown;
    bool is_impaired = zn_group_state_error(group) != 0 || zn_applier_busy_us(&group->applier) != 0;
    if (zn_group_applied_index(group) < shutdown->catch_up_index && !is_impaired && !is_overdue)
        return;
    uint64_t left_us = shutdown->wants_snapshot ? time_left_us(group) : 0;
    enter(group, ZN_SHUTDOWN_FREEZING, left_us + LAST_RECORD_US);
}

static bool has_unsaved_results(const struct zn_group *group)
{
    const struct zn_checksum_chain *chain = &group->divergence.chain;
    uint64_t index = zn_logstore_snapshot_index(group->store);
    if (chain->last_index <= index)
        return false;
    return group->snapshot_policy.wanted_index > index || !zn_chain_covers(chain, index) ||
           zn_chain_sum_at(chain, index) != chain->sum;
}

static void freeze(struct zn_group *group, bool is_overdue)
{
    const struct zn_applier *applier = &group->applier;
    bool is_applying = applier->is_running && applier->run.plan.kind == ZN_RUN_CALLBACKS;
    if (is_applying && zn_applier_busy_us(&group->applier) == 0 && !is_overdue)
        return;
    if (is_applying)
        do_without_snapshot(group, "a callback has not returned");
    else if (zn_divergence_is_replaying(&group->divergence))
        do_without_snapshot(group, "its replay has not finished");
    else if (group->apply_driver.stopped_index != 0)
        do_without_snapshot(group, "it cannot apply an entry");
    uint64_t applied_index = zn_group_applied_index(group);
    if (group->shutdown.wants_snapshot && applied_index < group->shutdown.catch_up_index)
        zn_logging_no_snapshot(group, applied_index + 1,
                               "it has not applied all committed entries");
    if (!has_unsaved_results(group))
        group->shutdown.wants_snapshot = false;
    /* A member that does not answer must leave time for the snapshots of all logs. */
    enter(group, ZN_SHUTDOWN_COMPARING, zn_earlier(COMPARE_US, time_left_us(group) / 8));
}

static void compare(struct zn_group *group, bool is_overdue)
{
    struct zn_divergence *divergence = &group->divergence;
    if (group->shutdown.wants_snapshot && !is_overdue &&
        zn_divergence_is_comparing(divergence, &group->roster)) {
        zn_divergence_hurry(divergence);
        return;
    }
    bool differs = zn_divergence_is_suspect(divergence, &group->roster);
    ZN_SOMETIMES(differs && divergence->saved.index == 0, "a clean stop finds a difference");
    if (differs)
        do_without_snapshot(
            group,
            "its results differ from another member's results, or from its own earlier results");
    zn_divergence_conclude(divergence, &group->roster);
    enter(group, ZN_SHUTDOWN_RECORDING, LAST_RECORD_US);
}

static void record(struct zn_group *group, bool is_overdue)
{
    bool is_durable = !group->wal_writer.has_checksums;
    if (zn_wal_writer_has_unrecorded(group)) {
        zn_raft_force_record(group->raft);
        is_durable = false;
    }
    if (is_overdue || (is_durable && !zn_divergence_must_save(&group->divergence)))
        enter(group, ZN_SHUTDOWN_SAVING, time_left_us(group));
}

/* A snapshot that is under way ends first, and may be all that is needed. A state on disk is only
 * synced. */
static void save(struct zn_group *group, bool is_overdue)
{
    struct zn_shutdown *shutdown = &group->shutdown;
    struct zn_apply_driver *driver = &group->apply_driver;
    bool is_free = group->options.sync ? driver->last_sync != ZN_LAST_SYNC_DUE
                                       : group->snapshot_take.state == ZN_TAKE_IDLE;
    if (!has_unsaved_results(group) || driver->last_sync == ZN_LAST_SYNC_DONE)
        shutdown->wants_snapshot = false;
    ZN_SOMETIMES(shutdown->wants_snapshot && is_overdue, "a clean stop reaches its time limit");
    if (is_overdue)
        do_without_snapshot(group, "the time limit has passed");
    if (is_free && shutdown->has_requested)
        do_without_snapshot(group, "the snapshot failed");

    if (!shutdown->wants_snapshot) {
        group->actor.runtime->stop_left_us =
            zn_earlier(group->actor.runtime->stop_left_us, time_left_us(group));
        enter(group, ZN_SHUTDOWN_DONE, 0);
    } else if (is_free && group->options.sync) {
        shutdown->has_requested = true;
        driver->last_sync = ZN_LAST_SYNC_DUE;
    } else if (is_free && zn_schedule_enter(&group->actor, zn_group_snapshot_gate(group))) {
        shutdown->has_requested = true;
        zn_snapshot_take_request(group, zn_group_applied_index(group));
        group->snapshot_take.cause = ZN_SNAPSHOT_CAUSE_STOP;
    }
}

void zn_shutdown_advance(struct zn_group *group)
{
    struct zn_shutdown *shutdown = &group->shutdown;
    if (!shutdown->is_announced)
        return;
    hand_over(group);
    enum zn_shutdown_phase before = ZN_SHUTDOWN_NONE;
    while (shutdown->phase != before && zn_group_is_running(group)) {
        bool is_overdue = group->actor.now_us >= shutdown->phase_end_us;
        before = shutdown->phase;
        switch (before) {
        case ZN_SHUTDOWN_COMMITTING: await_commit(group, is_overdue); break;
        case ZN_SHUTDOWN_CATCHING_UP: catch_up(group, is_overdue); break;
        case ZN_SHUTDOWN_FREEZING: freeze(group, is_overdue); break;
        case ZN_SHUTDOWN_COMPARING: compare(group, is_overdue); break;
        case ZN_SHUTDOWN_RECORDING: record(group, is_overdue); break;
        case ZN_SHUTDOWN_SAVING: save(group, is_overdue); break;
        case ZN_SHUTDOWN_NONE:
        case ZN_SHUTDOWN_DONE: break;
        }
    }
}

uint64_t zn_shutdown_next_us(const struct zn_group *group)
{
    const struct zn_shutdown *shutdown = &group->shutdown;
    bool is_under_way = ZN_SHUTDOWN_NONE < shutdown->phase && shutdown->phase < ZN_SHUTDOWN_DONE;
    return is_under_way ? shutdown->phase_end_us : UINT64_MAX;
}
