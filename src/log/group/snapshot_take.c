/* SPDX-License-Identifier: MIT */
#include "log/group/snapshot_take.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "disk/driver/limits.h"
#include "disk/files/limits.h"
#include "log/actor/runtime.h"
#include "log/apply/advice.h"
#include "log/group/catchup.h"
#include "log/group/internal.h"
#include "log/group/limits.h"
#include "log/group/logging.h"
#include "log/group/outbox.h"
#include "log/group/replayer.h"
#include "log/group/snapshots.h"
#include "os/signals.h"
#include "raft/limits.h"

/* How often the policy is consulted: gathering its facts takes a pass over the WAL's segments. */
#define CHECK_US (10 * ZN_MS)

static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }

/* Only a hand-written state machine in C saves in a child process. */
static void explain_signal(int signal, struct zn_fault *fault)
{
    const char *remedy =
        "Look for a bug in `save`, or for a resource limit that the process exceeded";
    if (signal == SIGKILL)
        remedy = "If the OOM killer sent the signal, add memory, or avoid the fork with "
                 "`save_begin` (see zmqnet_raft.h)";
    zn_fault_refused(fault, "",
                     "the state is not saved, because `save` was killed by signal %d (%s). %s",
                     signal, strsignal(signal), remedy);
}

/* The policy says when to try again. Each cause is reported once. */
static void take_failed(struct zn_group *group, struct zn_fault fault)
{
    ZN_SOMETIMES(true, "taking a snapshot fails");
    struct zn_snapshot_take *take = &group->snapshot_take;
    struct zn_capture *capture = &group->applier.capture;
    if (capture->signal != 0)
        explain_signal(capture->signal, &fault);
    if (capture->is_corrupt)
        zn_fault_refused(&fault, "",
                         "the state is not saved, because a record was corrupted in memory. Look "
                         "for faulty RAM, or for a stray write by native code in the process. A "
                         "restart reloads the records from the disk");
    fault.code = ZMQNET_ESYSTEM; /* whatever it was, it is retried */
    const struct zn_snapshot_failure last = take->failure;
    take->failure = (struct zn_snapshot_failure){true, fault.error, capture->signal};
    if (!last.is_reported || last.error != fault.error || last.signal != capture->signal)
        zn_events_report_fault(&group->actor, ZN_CONTINUE, &fault, NULL);
    zn_snapshot_policy_failed(&group->snapshot_policy, capture->is_full,
                              group->actor.now_us - take->started_us, group->actor.now_us);
    /* Whoever needs a full snapshot or a leaderless backup asks again. */
    capture->is_full = false;
    capture->is_leaderless_backup = false;
}

bool zn_snapshot_take_is_paused(const struct zn_group *group)
{
    return zn_snapshot_policy_is_paused(&group->snapshot_policy, group->actor.now_us);
}

/* ---- CREATING, COPYING ---- */

/* Copies unapplied entries to the tail, including configurations, which carry the program's
 * version. Returns 0, or an errno; EAGAIN: `apply` has stopped amid a replay, and the next entries
 * are being read from the WAL. */
static int copy_entries(struct zn_group *group, uint64_t last_index)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    struct zn_capture *capture = &group->applier.capture;
    /* The tail is copied once more. A backup is worth more memory than the node's scale allows. */
    uint64_t bytes_max =
        zn_earlier(ZN_RAFT_BACKUP_TAIL_BYTES_MAX, zn_node_memory_bytes(group->actor.node) / 4);
    for (; take->copied_index < last_index; take->copied_index++) {
        uint64_t index = take->copied_index + 1;
        const struct zn_raft_entry *read = NULL;
        if (index <= zn_raft_replay_index(group->raft) &&
            zn_replayer_read(group, index, &read) == 0)
            return EAGAIN;
        ZN_SOMETIMES(read != NULL, "a backup takes unapplied entries from the WAL");
        const struct zn_raft_entry entry =
            read ? *read : zn_raft_unapplied_entry(group->raft, index);
        if (entry.command && zn_capture_add_to_tail(&capture->log_tail, index, &entry) != 0)
            return ENOMEM;
        if (capture->log_tail.n > bytes_max)
            return EFBIG;
    }
    return 0;
}

static void copy_log_tail(struct zn_group *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    struct zn_capture *capture = &group->applier.capture;
    const struct zn_raft_status status = zn_group_raft_status(group);
    /* The snapshot is loaded before the state is captured. */
    take->copied_index = larger(take->copied_index, status.snapshot_index);
    int error = copy_entries(group, status.last_index);
    if (error == EAGAIN)
        return;
    if (error != 0) {
        take->state = ZN_TAKE_IDLE;
        zn_bytes_free(&capture->log_tail);
        zn_snapshot_writer_close(&capture->writer);
        zn_logstore_cancel_snapshot(group->store);
        struct zn_fault fault;
        zn_fault_io(&fault, zn_datafile_snapshot(ZN_LEADERLESS_BACKUP_INDEX).name, error);
        take_failed(group, fault);
        return;
    }
    capture->snapshot = (struct zn_raft_snapshot){.index = status.last_index, .term = status.term};
    capture->configuration = zn_raft_command_ref(group->roster.configuration);
    take->state = ZN_TAKE_DUE;
}

void zn_snapshot_take_created(struct zn_group *group, const struct zn_logstore_completion *created)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    struct zn_capture *capture = &group->applier.capture;
    assert(take->state == ZN_TAKE_CREATING);
    take->state = ZN_TAKE_IDLE;
    if (created->rc != 0) {
        if (!zn_group_is_stopped(group))
            take_failed(group, created->fault);
        return;
    }
    if (zn_group_is_stopped(group)) {
        zn_snapshot_writer_close(&capture->writer);
    } else if (capture->is_leaderless_backup) {
        take->state = ZN_TAKE_COPYING;
        take->copied_index = zn_group_applied_index(group);
        take->copied_term = zn_raft_last_term(group->raft);
        copy_log_tail(group);
    } else {
        take->state = ZN_TAKE_DUE;
    }
}

/* Whether the group may take a snapshot now. If not, it gets a turn when it may try again. */
static bool enter_gate(struct zn_group *group)
{
    return zn_schedule_enter(&group->actor, zn_group_snapshot_gate(group));
}

/* Amid a replay, a snapshot would leave the WAL long, and a backup would copy it into memory. */
static bool awaits_replay(const struct zn_group *group)
{
    return zn_raft_replay_index(group->raft) != 0 && group->apply_driver.stopped_index == 0;
}

void zn_snapshot_take_request(struct zn_group *group, uint64_t index)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    struct zn_capture *capture = &group->applier.capture;
    if (take->state != ZN_TAKE_IDLE)
        return;
    if (awaits_replay(group))
        return;
    if (group->apply_driver.stopped_index != 0 && index >= group->apply_driver.stopped_index)
        return; /* it would wait for ever */
    if (!enter_gate(group))
        return;
    take->state = ZN_TAKE_CREATING;
    take->was_too_slow = false;
    take->cause = ZN_SNAPSHOT_CAUSE_NONE;
    capture->signal = 0;
    capture->is_corrupt = false;
    zn_catchup_release(group);
    take->started_us = group->actor.now_us;
    take->index = index;
    zn_logstore_create_snapshot(group->store, &capture->writer);
}

static bool can_start(const struct zn_group *group)
{
    return group->snapshot_take.state == ZN_TAKE_IDLE && !zn_snapshot_take_is_paused(group) &&
           !awaits_replay(group);
}

void zn_snapshot_take_for_repair(struct zn_group *group, uint64_t index)
{
    if (!can_start(group) || zn_group_applied_index(group) < index || !enter_gate(group))
        return;
    if (index == group->snapshots.full.index)
        group->applier.capture.is_full = true; /* a follower may be waiting for it */
    zn_snapshot_take_request(group, index);
}

static bool is_sendable(const struct zn_group *group, uint64_t index)
{
    const struct zn_snapshots *snapshots = &group->snapshots;
    if (index != ZN_LEADERLESS_BACKUP_INDEX)
        return !group->options.sync || index == snapshots->full.index;
    if (group->applier.capture.is_leaderless_backup)
        return false; /* its file is about to be replaced */
    if (group->actor.now_us < snapshots->leaderless_awaited_us)
        return true;
    const struct zn_raft_status status = zn_group_raft_status(group);
    return snapshots->leaderless_backup.index >= status.last_index &&
           snapshots->leaderless_backup.term == status.term;
}

bool zn_snapshot_take_ensure_full(struct zn_group *group, uint64_t index)
{
    struct zn_capture *capture = &group->applier.capture;
    if (index != ZN_LEADERLESS_BACKUP_INDEX &&
        index == zn_logstore_damaged_files(group->store).snapshot_index)
        return false; /* repair.c replaces it */
    if (is_sendable(group, index))
        return true;
    if (index == ZN_LEADERLESS_BACKUP_INDEX &&
        zn_pins_has(&group->snapshots.pins, index, group->actor.now_us))
        return false; /* a new one would replace the file under its readers */
    if (can_start(group) && enter_gate(group)) {
        capture->is_full = true;
        capture->is_leaderless_backup = index == ZN_LEADERLESS_BACKUP_INDEX;
        zn_snapshot_take_request(group, index);
    }
    return false;
}

/* ---- the policy ---- */

static struct zn_snapshot_facts gather_facts(const struct zn_group *group)
{
    const struct zn_logstore_status disk = zn_logstore_status(group->store);
    uint64_t applied_index = zn_group_applied_index(group);
    const struct zn_wal_saving saving = zn_logstore_saving(group->store, applied_index);
    struct zn_snapshot_facts facts = {
        .now_us = group->actor.now_us,
        .applied_index = applied_index,
        .snapshot_index = zn_logstore_snapshot_index(group->store),
        /* With a state on disk the latest snapshot may be full, but the next has only the
         * sessions. */
        .snapshot_bytes = group->options.sync ? 0 : disk.snapshot_bytes,
        .wal_bytes = saving.bytes,
        .segments_n = saving.segments_n,
        .is_short_of_room = disk.needs_snapshot,
        .members_n = 1,
    };
    if (group->limits.shared_wal_bytes != 0)
        facts.wal_bytes_min =
            zn_earlier(larger(group->limits.shared_wal_bytes / group->actor.runtime->groups_max,
                              group->limits.wal_share_bytes_min),
                       ZN_SNAPSHOT_WAL_BYTES);
    const struct zn_roster *roster = &group->roster;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *peer = &roster->replicas[slot];
        if (slot == roster->self || peer->member.id == 0)
            continue;
        facts.members_n++;
        facts.rank += strcmp(peer->name, zn_roster_self(roster)->name) < 0;
    }
    return facts;
}

static void start_if_due(struct zn_group *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    uint64_t latest_index = zn_logstore_snapshot_index(group->store);
    bool is_all_covered = zn_group_applied_index(group) <= latest_index;
    zn_snapshot_policy_tick(&group->snapshot_policy, is_all_covered, group->actor.now_us);
    if (group->actor.now_us < take->next_check_us || is_all_covered)
        return;
    take->next_check_us = group->actor.now_us + CHECK_US;
    const struct zn_snapshot_facts facts = gather_facts(group);
    enum zn_snapshot_cause cause = zn_snapshot_policy_due(&group->snapshot_policy, &facts);
    if (cause == ZN_SNAPSHOT_CAUSE_NONE && !ZN_BUGGIFY(NEEDLESS_SNAPSHOT))
        return;
    ZN_SOMETIMES(cause == ZN_SNAPSHOT_CAUSE_TIME, "a slow `apply` calls for a snapshot");
    zn_snapshot_take_request(group, latest_index + 1);
    take->cause = cause;
}

/* Tells the other full members that a snapshot is under way, so that they can put theirs off. Other
 * roles are left out, since commits wait only for the disks of full members. */
static void announce(struct zn_group *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    const struct zn_roster *roster = &group->roster;
    if (group->actor.now_us < take->next_announcement_us ||
        zn_roster_self(roster)->member.role != ZMQNET_ROLE_MEMBER)
        return;
    take->next_announcement_us = group->actor.now_us + ZN_RAFT_HEARTBEAT_US;
    const struct zn_protocol_message m = {.type = ZN_PROTOCOL_MSG_SNAPSHOTTING};
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && roster->replicas[slot].member.role == ZMQNET_ROLE_MEMBER)
            zn_outbox_send(group, slot, &m);
}

void zn_snapshot_take_tick(struct zn_group *group)
{
    /* One request at a time, or frequent ones would stay ahead of `apply` for ever. */
    bool is_served =
        group->snapshot_policy.wanted_index <= zn_logstore_snapshot_index(group->store);
    if (is_served && atomic_load(&group->wants_snapshot)) {
        atomic_store(&group->wants_snapshot, false);
        /* Not the applied index: the call may have come from the `apply` of the next entry. */
        group->snapshot_policy.wanted_index = zn_group_raft_status(group).commit_index;
    }
    if (can_start(group) && !zn_group_has_unproven_replay(group) && !zn_group_is_frozen(group))
        start_if_due(group);
    if (group->snapshot_take.state != ZN_TAKE_IDLE)
        announce(group);
}

bool zn_snapshot_take_has_work(const struct zn_group *group)
{
    const struct zn_snapshots *snapshots = &group->snapshots;
    if (zn_logstore_status(group->store).needs_snapshot &&
        zn_group_applied_index(group) > zn_logstore_snapshot_index(group->store))
        return true;
    return group->snapshot_take.state != ZN_TAKE_IDLE || group->snapshot_policy.failures_n > 0 ||
           atomic_load(&group->wants_snapshot) ||
           zn_schedule_is_waiting(&group->actor, zn_group_snapshot_gate(group)) ||
           group->snapshot_policy.wanted_index > zn_logstore_snapshot_index(group->store) ||
           snapshots->is_load_due || snapshots->loading_index != 0 || snapshots->old_pins_n > 0;
}

/* ---- PUBLISHING ---- */

static const char *cause_of(const struct zn_group *group, enum zn_snapshot_purpose purpose)
{
    static const char *const causes[] = {
#define CAUSE(name, text) [ZN_SNAPSHOT_CAUSE_##name] = text,
        ZN_SNAPSHOT_CAUSES(CAUSE)
#undef CAUSE
    };
    const struct zn_snapshot_take *take = &group->snapshot_take;
    const struct zn_capture *capture = &group->applier.capture;
    if (purpose == ZN_SNAPSHOT_FOR_BACKUP)
        return "a backup without a leader";
    if (purpose == ZN_SNAPSHOT_FOR_REPAIR)
        return "the repair of a file";
    if (take->cause != ZN_SNAPSHOT_CAUSE_NONE)
        return causes[take->cause];
    return capture->is_full ? "a follower or a backup needs the state" : "a backup, or a new role";
}

void zn_snapshot_take_published(struct zn_group *group,
                                const struct zn_logstore_completion *published)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    struct zn_capture *capture = &group->applier.capture;
    assert(take->state == ZN_TAKE_PUBLISHING);
    take->state = ZN_TAKE_IDLE;
    capture->is_leaderless_backup = false;
    if (zn_group_is_stopped(group))
        return;
    if (published->rc != 0) {
        take_failed(group, published->fault);
        return;
    }
    const struct zn_raft_snapshot taken = published->published.snapshot;
    enum zn_snapshot_purpose purpose = published->published.purpose;
    uint64_t took_us = group->actor.now_us - take->started_us;
    if (take->failure.is_reported)
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED,
                         "snapshots can be taken again");
    take->failure = (struct zn_snapshot_failure){0};
    zn_logging_snapshot(group, &taken, took_us, cause_of(group, purpose));
    zn_board_record_time(group->timings, ZN_TIMING_SNAPSHOT, took_us);
    zn_snapshot_policy_succeeded(&group->snapshot_policy, capture->is_full ? 0 : took_us);

    ZN_SOMETIMES(purpose == ZN_SNAPSHOT_FOR_REPAIR, "a snapshot repairs a bad file");
    bool is_full = capture->is_full;
    capture->is_full = false;
    if (purpose == ZN_SNAPSHOT_FOR_BACKUP) {
        if (take->is_tail_stale) /* the client's next request starts a new backup */
            zn_snapshots_forget_leaderless_backup(&group->snapshots);
        else
            zn_snapshots_set_leaderless_backup(&group->snapshots, &taken, group->actor.now_us);
        return;
    }
    zn_snapshots_set_full(group, &taken, is_full);
    zn_raft_snapshot_taken(group->raft, &taken);
    zn_snapshots_add(group, &taken);
}

/* Hands the file to the store, even if writing has failed: the completion then reports that. */
static void start_publishing(struct zn_group *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    struct zn_capture *capture = &group->applier.capture;
    assert(take->state == ZN_TAKE_WRITING);
    take->state = ZN_TAKE_PUBLISHING;
    zn_capture_release(capture);
    zn_logstore_publish_snapshot(group->store, &capture->snapshot, capture->is_leaderless_backup,
                                 capture->error);
}

/* ---- WRITING ---- */

void zn_snapshot_take_captured(struct zn_group *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    assert(take->state == ZN_TAKE_DUE);
    take->state = ZN_TAKE_WRITING;
    if (!zn_capture_begin_writing(&group->applier.capture)) /* publishing reports the failure */
        start_publishing(group);
}

/* `save` may never return: a child deadlocks on a lock that another thread held during fork(). */
static void report_if_too_slow(struct zn_group *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    if (take->was_too_slow || zn_snapshot_take_slow_us(take, group->actor.now_us) == 0)
        return;
    ZN_SOMETIMES(true, "a slow `save` is reported");
    take->was_too_slow = true;
    zn_events_report(
        &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_SLOW_CALLBACK,
        "a snapshot is taking longer than %d s, which delays compaction and backups. %s",
        (int)(ZN_SNAPSHOT_SLOW_US / ZN_SECOND), zn_advice_slow_snapshot(&group->options));
}

/* A shared child has not reached this state, because of another state's `save`. That is no failure
 * of this group. */
static void start_again(struct zn_group *group)
{
    struct zn_capture *capture = &group->applier.capture;
    group->snapshot_take.state = ZN_TAKE_CREATING;
    zn_capture_release(capture);
    zn_logstore_create_snapshot(group->store, &capture->writer);
}

void zn_snapshot_take_poll(struct zn_group *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    struct zn_capture *capture = &group->applier.capture;
    if (zn_worker_take(&capture->worker))
        start_publishing(group);
    if (take->state == ZN_TAKE_COPYING && !zn_group_is_stopped(group))
        copy_log_tail(group);
    if (take->state != ZN_TAKE_WRITING || zn_group_is_stopped(group))
        return;
    switch (capture->child ? zn_capture_poll_child(capture) : ZN_TASK_RUNNING) {
    case ZN_TASK_WAITING: take->started_us = group->actor.now_us; break; /* `save` has not begun */
    case ZN_TASK_RUNNING: report_if_too_slow(group); break;
    case ZN_TASK_WITHDRAWN: start_again(group); break;
    case ZN_TASK_DONE: start_publishing(group); break;
    }
}

/* ---- DUE ---- */

bool zn_snapshot_take_is_due(const struct zn_group *group)
{
    const struct zn_snapshot_take *take = &group->snapshot_take;
    const struct zn_capture *capture = &group->applier.capture;
    if (take->state != ZN_TAKE_DUE)
        return false;
    if (capture->forker && !zn_forker_is_open(capture->forker))
        return false;
    if (group->applier.machine.is_foreign)
        return false;
    if (capture->is_full)
        return true;
    /* A second snapshot of the same state is useful only if the first one's file is damaged. */
    uint64_t applied_index = zn_group_applied_index(group);
    bool is_of_use = applied_index > zn_logstore_snapshot_index(group->store) ||
                     zn_logstore_damaged_files(group->store).snapshot_index != 0;
    /* If no further entry will be applied, do not wait for the requested index. */
    bool is_last = group->apply_driver.stopped_index != 0 || zn_group_is_frozen(group);
    return is_of_use && (applied_index >= take->index || is_last);
}

void zn_snapshot_take_tell_forker(struct zn_group *group)
{
    const struct zn_applier *applier = &group->applier;
    bool has_joined = applier->is_running && applier->run.plan.kind == ZN_RUN_TAKE_SNAPSHOT;
    bool is_due = group->snapshot_take.state == ZN_TAKE_DUE && !zn_group_is_stopped(group);
    if (!applier->capture.forker)
        return;
    zn_forker_set_due(applier->capture.forker, &group->actor, is_due && !has_joined);
    zn_forker_set_blocked(applier->capture.forker, &group->actor,
                          zn_logstore_status(group->store).is_snapshot_waiting);
    if (zn_group_is_frozen(group))
        zn_forker_hurry(applier->capture.forker, group->shutdown.limit_us);
}

/* Copies the checksums for the snapshot. If memory is short, it is taken without them. */
static void copy_results(struct zn_group *group)
{
    struct zn_capture *capture = &group->applier.capture;
    const struct zn_checksum_chain *chain = &group->divergence.chain;
    assert(chain->last_index == zn_group_applied_index(group));
    uint32_t n = zn_chain_length(chain);
    capture->checksum_words = n > 0 ? malloc(8 * (size_t)n) : NULL;
    if (capture->checksum_words)
        capture->results = (struct zn_snapshot_results){
            .storage_id = group->bootstrap.options.storage_id,
            .version_index = chain->version_index,
            .checksums = zn_chain_list(chain, n, capture->checksum_words),
        };
}

/* Works out the version of the state that will be saved. Until the replay has caught up with it, a
 * state on disk is ahead of the applied entries, and so perhaps of their version. Waiting for that
 * will not do: there may be no majority to commit. */
void zn_snapshot_take_prepare(struct zn_group *group)
{
    /* The tail of a backup must continue the state that is saved now. That holds if the log still
     * ends in the same term (the Log Matching Property, Raft dissertation, section 3.5). */
    struct zn_snapshot_take *take = &group->snapshot_take;
    take->is_tail_stale = group->applier.capture.is_leaderless_backup &&
                          take->copied_term != zn_raft_last_term(group->raft);

    const struct zn_state_machine *machine = &group->applier.machine;
    const struct zn_raft_status status = zn_group_raft_status(group);
    uint64_t applied_index = zn_group_applied_index(group);
    /* An empty state has the version of the first entry, with which the log was bootstrapped. */
    uint64_t state_index = larger(larger(applied_index, machine->on_disk_index), 1);
    uint64_t version = larger(machine->version, 1);
    if (machine->saved.index <= state_index)
        version = larger(version, machine->saved.version);
    uint64_t index = larger(applied_index, status.snapshot_index) + 1;
    uint64_t replay_index = zn_raft_replay_index(group->raft);
    if (replay_index != 0) {
        /* `apply` has stopped. Before the state's index, only a configuration can do that. */
        const struct zn_raft_command *refused = group->applier.queue[0].command;
        if (index <= state_index && zn_raft_is_configuration(refused))
            version = larger(version, zn_raft_configuration_program(refused).version);
        index = replay_index + 1;
    }
    for (; index <= state_index && index <= status.last_index; index++) {
        const struct zn_raft_entry entry = zn_raft_unapplied_entry(group->raft, index);
        if (zn_raft_is_configuration(entry.command))
            version = larger(version, zn_raft_configuration_program(entry.command).version);
    }
    ZN_SOMETIMES(version > larger(machine->version, 1), "a saved state is a version ahead");
    group->applier.capture.saved = (struct zn_version_at){state_index, (uint32_t)version};
    group->snapshot_take.started_us = group->actor.now_us; /* the wait for `apply` does not count */
    if (group->applier.capture.is_leaderless_backup)
        return;
    zn_snapshot_policy_captured(&group->snapshot_policy);
    copy_results(group);
}

/* ---- the end ---- */

void zn_snapshot_take_close(struct zn_group *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    struct zn_capture *capture = &group->applier.capture;
    zn_worker_join(&capture->worker);
    if (zn_worker_take(&capture->worker))
        start_publishing(group);
    if (take->state == ZN_TAKE_COPYING || take->state == ZN_TAKE_DUE)
        zn_snapshot_writer_close(&capture->writer);
}
