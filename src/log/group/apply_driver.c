/* SPDX-License-Identifier: MIT */
#include "log/group/apply_driver.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "log/calls/proposals.h"
#include "log/group/calls_driver.h"
#include "log/group/internal.h"
#include "log/group/limits.h"
#include "log/group/logging.h"
#include "log/group/round_driver.h"
#include "log/group/snapshot_take.h"
#include "log/group/snapshots.h"
#include "os/entropy.h"

void zn_apply_driver_publish_leadership(struct zn_group *group)
{
    if (!group->options.on_leadership)
        return;
    uint64_t term = zn_apply_driver_leader_term(group);
    bool may_run = !group->actor.extension || group->extension_state.executing_term == term;
    atomic_store(&group->applier.leader_term, may_run ? term : 0);
}

uint64_t zn_apply_driver_leader_term(const struct zn_group *group)
{
    const struct zn_raft_status raft = zn_group_raft_status(group);
    bool leads = raft.leader_id != 0 && raft.leader_id == raft.member_id;
    bool is_fit =
        zn_group_state_error(group) == 0 && !zn_divergence_is_replaying(&group->divergence);
    return leads && is_fit ? raft.term : 0;
}

/* ---- after a run ---- */

static void stop_before(struct zn_group *group, uint64_t index, const char *what)
{
    group->apply_driver.stopped_index = index;
    group->apply_driver.is_outdated = group->applier.machine.is_outdated;
    zn_apply_driver_publish_leadership(group);
    /* Also at a replica that is to keep no state, but is still a member. */
    const struct zn_program *other = &group->applier.machine.other_program;
    const struct zn_program *own = &group->applier.machine.program;
    if (zn_program_is_other(other, own)) {
        zn_events_report(&group->actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH, ZN_OTHER_PROGRAM_TEXT,
                         zn_program_phrase(other).text, zn_program_phrase(own).text);
        return;
    }
    /* The scrubber may not have found a damaged file yet. */
    const char *remedy = "Fix the cause, and restart the replica if `zmqnet inspect` reports that "
                         "its files are valid";
    if (group->apply_driver.is_outdated)
        remedy = "Install the new release";
    if (zn_damaged_files_any(zn_logstore_damaged_files(group->store)))
        remedy = "Its files are also damaged, so keep it running until you have a backup";
    zn_events_report_entry(
        &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_CANNOT_APPLY, index,
        "%s %" PRIu64 " cannot be applied: %s. The replica still votes, but serves no calls. %s",
        what, index, group->applier.machine.refusal, remedy);
}

static bool is_from_leader(const struct zn_group *group, const struct zn_raft_snapshot *snapshot)
{
    return snapshot->index > group->startup.found.snapshot.index;
}

static void resume_checksums(struct zn_group *group)
{
    struct zn_state_machine *machine = &group->applier.machine;
    struct zn_divergence *divergence = &group->divergence;
    const struct zn_raft_snapshot *snapshot = &group->apply_driver.snapshot;
    const struct zn_snapshot_results *results = &machine->results;
    bool is_own = results->checksums.n > 0;
    if (is_own)
        zn_chain_restore(&divergence->chain, &results->checksums, results->version_index);
    else
        zn_chain_reset(&divergence->chain, snapshot->index);
    zn_bytes_free(&machine->results_section);
    zn_divergence_begin(divergence, zn_rand_incarnation(), machine->on_disk_index);

    /* The last process may have stored a leader's snapshot, and never loaded it. */
    uint64_t alarm_index = zn_alarm_index(&divergence->alarm);
    bool was_stored =
        !is_own && results->storage_id != 0 && 0 < alarm_index && alarm_index <= snapshot->index;
    if (machine->was_replaced && (is_from_leader(group, snapshot) || was_stored))
        zn_divergence_clear(divergence, zn_rand_incarnation(), ZN_ALARM_END_STATE_REPLACED);
}

static bool find_result(const void *machine, const struct zn_raft_command *command,
                        zmqnet_result *result)
{
    return zn_state_machine_find_result(machine, command, result);
}

static void snapshot_loaded(struct zn_group *group, const struct zn_applier_run *run)
{
    const struct zn_apply_driver *driver = &group->apply_driver;
    const struct zn_fault *fault = driver->open_rc != 0 ? &driver->open_fault : &run->fault;
    const struct zn_state_machine *machine = &group->applier.machine;
    if (run->plan.kind == ZN_RUN_LOAD_SNAPSHOT)
        zn_snapshots_end_load(group);
    if (run->rc == ZMQNET_EAPPLY) {
        stop_before(group, driver->snapshot.index, "the snapshot at entry");
        ZN_SOMETIMES(true, "the program cannot load a snapshot");
        if (!group->snapshots.is_load_due)
            /* The load stays due for good, though may_load() never allows it again. */
            zn_snapshots_request_load(&group->snapshots, &driver->snapshot);
        return;
    }
    if (run->rc != 0) {
        /* The state may be half loaded, so only a new start can try again. */
        char remedy[256];
        snprintf(remedy, sizeof remedy, "%s, and restart the replica",
                 zn_fault_remedy(fault->error));
        zn_events_report_fault(&group->actor, ZN_STOP, fault,
                               fault->code == ZMQNET_ECONFIG ? NULL : remedy);
        return;
    }
    if (zn_state_machine_has_tail(machine))
        return;
    resume_checksums(group);
    /* No checksums are recorded for the tail, so only a snapshot keeps a changed program from
     * replaying it with other results. */
    if (run->plan.kind == ZN_RUN_APPLY_TAIL && !group->options.sync)
        group->snapshot_policy.wanted_index = driver->snapshot.index + 1;
    if (!is_from_leader(group, &driver->snapshot))
        return;
    zn_logging_installed(group, &driver->snapshot);
    if (!zn_group_has_alarm(group))
        zn_proposals_find_results(&group->calls, find_result, machine);
}

static void entries_applied(struct zn_group *group, const struct zn_applier_run *run)
{
    const struct zn_applier *applier = &group->applier;
    assert(applier->first_index == group->divergence.chain.last_index + 1);
    for (uint32_t i = 0; i < run->applied_n; i++)
        zn_divergence_applied(&group->divergence, applier->queue[i].checksum);
    if (zn_group_is_stopped(group))
        return;
    if (run->applied_n > 0) {
        zn_board_record_time(group->timings, ZN_TIMING_APPLY, run->apply_us);
        zn_snapshot_policy_time_apply(&group->snapshot_policy, run->apply_us);
        zn_admission_time_apply(&group->admission_driver.queue, run->applied_n, run->apply_us);
    }
    if (run->applied_n == run->entries_n)
        zn_raft_applied(group->raft);
    else
        zn_raft_applied_part(group->raft, run->applied_n);
    switch (run->rc) {
    case 0: break;
    case ZMQNET_EAPPLY: stop_before(group, applier->first_index + run->applied_n, "entry"); break;
    case ZMQNET_ECONFIG:
        zn_events_report(&group->actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH, ZN_FOREIGN_STATE_TEXT);
        break;
    default: zn_events_out_of_memory(&group->actor);
    }
}

static void run_ended(void *arg, const struct zn_applier_run *run)
{
    struct zn_group *group = arg;
    switch (run->plan.kind) {
    case ZN_RUN_CALLBACKS:
        if (run->entries_n > 0)
            entries_applied(group, run);
        if (run->plan.round && !zn_group_is_stopped(group))
            zn_round_driver_executed(group, run);
        break;
    case ZN_RUN_TAKE_SNAPSHOT: zn_snapshot_take_captured(group); break;
    case ZN_RUN_LAST_SYNC:
        group->apply_driver.last_sync = run->rc == 0 ? ZN_LAST_SYNC_DONE : ZN_LAST_SYNC_NONE;
        break;
    case ZN_RUN_LOAD_SNAPSHOT:
    case ZN_RUN_APPLY_TAIL:
        if (!zn_group_is_stopped(group))
            snapshot_loaded(group, run);
        break;
    }
    if (!zn_group_is_stopped(group))
        zn_calls_driver_tell(group);
}

/* ---- before a run ---- */

/* Drops the queued entries if a snapshot has overtaken them. Their callers get the results from the
 * snapshot's client sessions. */
static void skip_covered_entries(struct zn_group *group)
{
    struct zn_applier *applier = &group->applier;
    if (applier->queued_n == 0 || applier->first_index > zn_logstore_snapshot_index(group->store))
        return;
    zn_applier_clear_queue(applier);
    zn_raft_applied(group->raft);
}

/* A role without a state has a snapshot from a restore or an earlier role, and may run another
 * program. If it gets entries, the configuration has not followed its peers file yet. */
static bool needs_state(const struct zn_group *group)
{
    return zn_group_keeps_state(group) || group->applier.queued_n > 0;
}

static bool may_load(const struct zn_group *group)
{
    if (group->apply_driver.stopped_index != 0 || zn_group_is_frozen(group))
        return false;
    if (!needs_state(group))
        return false;
    /* `save` may still be reading the state. */
    return !zn_snapshot_take_has_captured(&group->snapshot_take);
}

void zn_apply_driver_snapshot_opened(struct zn_group *group,
                                     const struct zn_logstore_completion *opened)
{
    struct zn_apply_driver *driver = &group->apply_driver;
    assert(driver->load_state == ZN_LOAD_OPENING);
    driver->load_state = ZN_LOAD_OPENED;
    driver->open_rc = opened->rc;
    driver->open_fault = opened->fault;
}

/* Between two runs: whether a snapshot is partly loaded. */
static bool is_loading(const struct zn_group *group)
{
    return group->apply_driver.load_state != ZN_LOAD_IDLE ||
           zn_state_machine_has_tail(&group->applier.machine);
}

static void open_due_snapshot(struct zn_group *group)
{
    struct zn_apply_driver *driver = &group->apply_driver;
    struct zn_state_machine *machine = &group->applier.machine;
    if (!group->snapshots.is_load_due || !zn_group_is_running(group))
        return;
    skip_covered_entries(group);
    if (is_loading(group) || !may_load(group) || !zn_schedule_enter(&group->actor, ZN_GATE_LOAD))
        return;
    driver->snapshot = zn_snapshots_take_due_load(&group->snapshots);
    driver->load_state = ZN_LOAD_OPENING;
    zn_logstore_open_snapshot(group->store, driver->snapshot.index, &machine->reader,
                              zn_state_machine_read_snapshot, machine);
}

static enum zn_run_kind next_kind(const struct zn_group *group)
{
    if (!zn_group_is_running(group))
        return ZN_RUN_CALLBACKS;
    if (group->options.apply_in_loop && zn_applier_is_leadership_due(&group->applier))
        return ZN_RUN_CALLBACKS;
    /* The tail takes turns with the calls that fail meanwhile. */
    if (zn_state_machine_has_tail(&group->applier.machine))
        return group->applier.run.plan.kind == ZN_RUN_CALLBACKS ? ZN_RUN_APPLY_TAIL
                                                                : ZN_RUN_CALLBACKS;
    if (group->apply_driver.load_state == ZN_LOAD_OPENED)
        return ZN_RUN_LOAD_SNAPSHOT;
    if (group->apply_driver.load_state == ZN_LOAD_OPENING || group->snapshots.is_load_due)
        return ZN_RUN_CALLBACKS;
    if (group->apply_driver.last_sync == ZN_LAST_SYNC_DUE)
        return ZN_RUN_LAST_SYNC;
    return zn_snapshot_take_is_due(group) ? ZN_RUN_TAKE_SNAPSHOT : ZN_RUN_CALLBACKS;
}

static void plan_callbacks(struct zn_group *group, struct zn_run_plan *plan)
{
    plan->is_state_whole = !is_loading(group);
    plan->may_apply = !zn_group_is_stopped(group) && group->apply_driver.stopped_index == 0 &&
                      plan->is_state_whole && !group->snapshots.is_load_due &&
                      !zn_group_is_frozen(group);
    /* A retry of an old entry goes to the leader once the replay is checked. */
    plan->may_answer =
        !zn_divergence_is_replaying(&group->divergence) && !zn_group_has_alarm(group);
    plan->is_quick = group->admission_driver.queue.apply_ns <= ZN_APPLIER_BATCH_ENTRY_NS_MAX;
    /* With a tail, even an empty run is due, since the tail goes on after it. */
    plan->is_forced =
        zn_group_is_running(group) && zn_state_machine_has_tail(&group->applier.machine);

    if (group->options.execute && plan->may_apply && plan->may_answer)
        plan->round = zn_round_driver_begin(group);
    /* The answers of watches leave only after the run, so they must not wait for a slow round. They
     * run when the round's entries are applied. */
    if (plan->round)
        plan->may_apply = false;
}

static void plan_run(void *arg, struct zn_run_plan *plan)
{
    struct zn_group *group = arg;
    struct zn_apply_driver *driver = &group->apply_driver;
    open_due_snapshot(group);
    plan->kind = next_kind(group);
    switch (plan->kind) {
    case ZN_RUN_CALLBACKS: plan_callbacks(group, plan); break;
    case ZN_RUN_TAKE_SNAPSHOT:
        plan->is_state_whole = true;
        zn_snapshot_take_prepare(group);
        break;
    case ZN_RUN_LOAD_SNAPSHOT:
        driver->load_state = ZN_LOAD_IDLE;
        plan->snapshot = driver->snapshot;
        plan->must_replace =
            zn_group_is_diverged(group) && is_from_leader(group, &driver->snapshot);
        plan->open_rc = driver->open_rc;
        break;
    case ZN_RUN_APPLY_TAIL:
    case ZN_RUN_LAST_SYNC: break;
    }
}

void zn_apply_driver_open(struct zn_group *group, const struct zn_group_options *given)
{
    const struct zn_applier_options options = {
        .calls = &group->calls,
        .events = given->events,
        .pool = given->callback_pool,
        .runner = given->runner,
        .plan = plan_run,
        .ended = run_ended,
        .arg = group,
    };
    zn_applier_open(&group->applier, &group->actor, &options);
}
