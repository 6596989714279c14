/* SPDX-License-Identifier: MIT */
#include "group/snapshot_take.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "os/signals.h"
#include "raft/codec.h"
#include "group/internal.h"
#include "log/logs.h"

/* How often the policy is consulted: gathering its facts takes a pass over the WAL's segments. */
#define CHECK_US (10 * ZN_MS)

static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }

static void explain_signal(int signal, struct zn_fault *fault)
{
    const char *remedy = "look for a bug in `save`, or for a limit of the process";
    if (signal == SIGKILL)
        remedy = "if that was the OOM killer, add memory, or use save_begin (zmqnet_raft.h)";
    zn_fault_refused(fault, "", "the state is not saved: `save` was killed by signal %d (%s): %s",
                     signal, strsignal(signal), remedy);
}

/* The policy says when to try again. Each cause is reported once. */
static void take_failed(struct zmqnet_raft *group, struct zn_fault fault)
{
    ZN_SOMETIMES(true, "taking a snapshot fails");
    struct zn_snapshot_take *take = &group->snapshot_take;
    if (take->signal != 0)
        explain_signal(take->signal, &fault);
    fault.code = ZMQNET_ESYSTEM; /* whatever it was, it is retried */
    const struct zn_snapshot_failure last = take->failure;
    take->failure = (struct zn_snapshot_failure){true, fault.error, take->signal};
    if (!last.is_reported || last.error != fault.error || last.signal != take->signal)
        zn_events_report_fault(group, ZN_CONTINUE, &fault, NULL);
    zn_snapshot_policy_failed(&group->snapshot_policy, take->is_full,
                              group->now_us - take->started_us, group->now_us);
    /* Whoever needs a full snapshot or a leaderless backup asks again. */
    take->is_full = false;
    take->is_leaderless_backup = false;
}

bool zn_snapshot_take_is_paused(const struct zmqnet_raft *group)
{
    return zn_snapshot_policy_is_paused(&group->snapshot_policy, group->now_us);
}

/* ---- CREATING, COPYING ---- */

/* Returns 0 or ZMQNET_ENOMEM. */
static int add_to_tail(struct zn_bytes *tail, uint64_t index, const struct zn_raft_entry *entry)
{
    const struct zn_raft_record record = {
        .state.member_id = 1, /* unused, but a valid record has one */
        .state.term = entry->term,
        .first_index = index,
        .entries = entry,
        .entries_n = 1,
    };
    return zn_raft_record_encode(tail, &record);
}

/* Copies unapplied entries to the tail, including configurations, which carry the program's
 * version. Returns 0, or an errno; EAGAIN: `apply` has stopped amid a replay, and the next entries
 * are being read from the WAL. */
static int copy_entries(struct zmqnet_raft *group, uint64_t last_index)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    for (; take->copied_index < last_index; take->copied_index++) {
        uint64_t index = take->copied_index + 1;
        const struct zn_raft_entry *read = NULL;
        if (index <= zn_raft_replay_index(group->raft) &&
            zn_replayer_read(group, index, &read) == 0)
            return EAGAIN;
        ZN_SOMETIMES(read != NULL, "a backup takes unapplied entries from the WAL");
        const struct zn_raft_entry entry =
            read ? *read : zn_raft_unapplied_entry(group->raft, index);
        if (entry.command && add_to_tail(&take->log_tail, index, &entry) != 0)
            return ENOMEM;
        if (take->log_tail.n > ZN_RAFT_BACKUP_TAIL_BYTES_MAX)
            return EFBIG;
    }
    return 0;
}

static void copy_log_tail(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    const struct zn_raft_status status = zn_group_raft_status(group);
    /* The snapshot is loaded before the state is captured. */
    take->copied_index = larger(take->copied_index, status.snapshot_index);
    int error = copy_entries(group, status.last_index);
    if (error == EAGAIN)
        return;
    if (error != 0) {
        take->state = ZN_TAKE_IDLE;
        zn_bytes_free(&take->log_tail);
        zn_snapshot_writer_close(&take->writer);
        struct zn_fault fault;
        zn_fault_io(&fault, zn_datafile_snapshot(ZN_LEADERLESS_BACKUP_INDEX).name, error);
        take_failed(group, fault);
        return;
    }
    take->snapshot = (struct zn_raft_snapshot){.index = status.last_index, .term = status.term};
    take->configuration = zn_raft_command_ref(group->roster.configuration);
    take->state = ZN_TAKE_DUE;
}

void zn_snapshot_take_created(struct zmqnet_raft *group, const struct zn_store_completion *created)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    assert(take->state == ZN_TAKE_CREATING);
    take->state = ZN_TAKE_IDLE;
    if (created->rc != 0) {
        if (!zn_group_is_stopped(group))
            take_failed(group, created->fault);
        return;
    }
    if (zn_group_is_stopped(group)) {
        zn_snapshot_writer_close(&take->writer);
    } else if (take->is_leaderless_backup) {
        take->state = ZN_TAKE_COPYING;
        take->copied_index = zn_group_applied_index(group);
        copy_log_tail(group);
    } else {
        take->state = ZN_TAKE_DUE;
    }
}

/* Amid a replay, a snapshot would leave the WAL long, and a backup would copy it into memory. */
static bool awaits_replay(const struct zmqnet_raft *group)
{
    return zn_raft_replay_index(group->raft) != 0 && group->applier.stopped_index == 0;
}

void zn_snapshot_take_request(struct zmqnet_raft *group, uint64_t index)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    if (take->state != ZN_TAKE_IDLE)
        return;
    if (awaits_replay(group))
        return;
    if (group->applier.stopped_index != 0 && index >= group->applier.stopped_index)
        return; /* it would wait for ever */
    if (!zn_schedule_enter(group, ZN_GATE_SNAPSHOT))
        return;
    take->state = ZN_TAKE_CREATING;
    take->was_too_slow = false;
    take->cause = ZN_SNAPSHOT_CAUSE_NONE;
    take->signal = 0;
    zn_catchup_release(group);
    take->started_us = group->now_us;
    take->snapshot = (struct zn_raft_snapshot){.index = index};
    zn_store_create_snapshot(group->store, &take->writer);
}

static bool can_start(const struct zmqnet_raft *group)
{
    return group->snapshot_take.state == ZN_TAKE_IDLE && !zn_snapshot_take_is_paused(group) &&
           !awaits_replay(group);
}

void zn_snapshot_take_for_repair(struct zmqnet_raft *group, uint64_t index)
{
    if (!can_start(group) || zn_group_applied_index(group) < index ||
        !zn_schedule_enter(group, ZN_GATE_SNAPSHOT))
        return;
    if (index == group->snapshots.full.index)
        group->snapshot_take.is_full = true; /* a follower may be waiting for it */
    zn_snapshot_take_request(group, index);
}

static bool is_sendable(const struct zmqnet_raft *group, uint64_t index)
{
    const struct zn_snapshots *snapshots = &group->snapshots;
    if (index != ZN_LEADERLESS_BACKUP_INDEX)
        return !group->options.sync || index == snapshots->full.index;
    if (group->snapshot_take.is_leaderless_backup)
        return false; /* its file is about to be replaced */
    if (group->now_us < snapshots->leaderless_awaited_us)
        return true;
    const struct zn_raft_status status = zn_group_raft_status(group);
    return snapshots->leaderless_backup.index >= status.last_index &&
           snapshots->leaderless_backup.term == status.term;
}

bool zn_snapshot_take_ensure_full(struct zmqnet_raft *group, uint64_t index)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    if (index != ZN_LEADERLESS_BACKUP_INDEX &&
        index == zn_store_bad_files(group->store).snapshot_index)
        return false; /* repair.c replaces it */
    if (is_sendable(group, index))
        return true;
    if (index == ZN_LEADERLESS_BACKUP_INDEX &&
        zn_pins_has(&group->snapshots.pins, index, group->now_us))
        return false; /* a new one would replace the file under its readers */
    if (can_start(group) && zn_schedule_enter(group, ZN_GATE_SNAPSHOT)) {
        take->is_full = true;
        take->is_leaderless_backup = index == ZN_LEADERLESS_BACKUP_INDEX;
        zn_snapshot_take_request(group, index);
    }
    return false;
}

/* ---- the policy ---- */

static struct zn_snapshot_facts gather_facts(const struct zmqnet_raft *group)
{
    const struct zn_store_status disk = zn_store_status(group->store);
    uint64_t applied_index = zn_group_applied_index(group);
    const struct zn_wal_saving saving = zn_store_saving(group->store, applied_index);
    struct zn_snapshot_facts facts = {
        .now_us = group->now_us,
        .applied_index = applied_index,
        .snapshot_index = zn_store_snapshot_index(group->store),
        /* With a state on disk the latest snapshot may be full, but the next has only the
         * sessions. */
        .snapshot_bytes = group->options.sync ? 0 : disk.snapshot_bytes,
        .wal_bytes = saving.bytes,
        .segments_n = saving.segments_n,
        .segments_bytes = saving.segments_bytes,
        .free_bytes = disk.is_compacting ? UINT64_MAX : disk.free_bytes,
        .members_n = 1,
    };
    if (group->shard.parent)
        facts.wal_bytes_min = zn_earlier(
            larger(ZN_SHARDS_WAL_BYTES / group->groups->sharers_n, ZN_SHARD_WAL_BYTES_MIN),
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

static void start_if_due(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    uint64_t latest_index = zn_store_snapshot_index(group->store);
    bool is_all_covered = zn_group_applied_index(group) <= latest_index;
    zn_snapshot_policy_tick(&group->snapshot_policy, is_all_covered, group->now_us);
    if (group->now_us < take->next_check_us || is_all_covered)
        return;
    take->next_check_us = group->now_us + CHECK_US;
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
static void announce(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    const struct zn_roster *roster = &group->roster;
    if (group->now_us < take->next_announcement_us ||
        zn_roster_self(roster)->member.role != ZMQNET_ROLE_MEMBER)
        return;
    take->next_announcement_us = group->now_us + ZN_RAFT_HEARTBEAT_US;
    const struct zn_cluster_message m = {.type = ZN_CLUSTER_MSG_SNAPSHOTTING};
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && roster->replicas[slot].member.role == ZMQNET_ROLE_MEMBER)
            zn_outbox_send(group, slot, &m);
}

void zn_snapshot_take_tick(struct zmqnet_raft *group)
{
    /* One request at a time, or frequent ones would stay ahead of `apply` for ever. */
    bool is_served = group->snapshot_policy.wanted_index <= zn_store_snapshot_index(group->store);
    if (is_served && atomic_load(&group->shared.wants_snapshot)) {
        atomic_store(&group->shared.wants_snapshot, false);
        /* Not the applied index: the call may have come from the `apply` of the next entry. */
        group->snapshot_policy.wanted_index = zn_group_raft_status(group).commit_index;
    }
    if (can_start(group) && !zn_group_has_unproven_replay(group) && !zn_group_is_frozen(group))
        start_if_due(group);
    if (group->snapshot_take.state != ZN_TAKE_IDLE)
        announce(group);
}

/* ---- PUBLISHING ---- */

static const char *cause_of(const struct zn_snapshot_take *take, enum zn_snapshot_purpose purpose)
{
    static const char *const causes[] = {
#define CAUSE(name, text) [ZN_SNAPSHOT_CAUSE_##name] = text,
        ZN_SNAPSHOT_CAUSES(CAUSE)
#undef CAUSE
    };
    if (purpose == ZN_SNAPSHOT_FOR_BACKUP)
        return "a backup without a leader";
    if (purpose == ZN_SNAPSHOT_FOR_REPAIR)
        return "the repair of a file";
    if (take->cause != ZN_SNAPSHOT_CAUSE_NONE)
        return causes[take->cause];
    return take->is_full ? "a follower or a backup needs the state" : "a backup, or a new role";
}

void zn_snapshot_take_published(struct zmqnet_raft *group,
                                const struct zn_store_completion *published)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    assert(take->state == ZN_TAKE_PUBLISHING);
    take->state = ZN_TAKE_IDLE;
    take->is_leaderless_backup = false;
    if (zn_group_is_stopped(group))
        return;
    if (published->rc != 0) {
        take_failed(group, published->fault);
        return;
    }
    take->snapshot = published->published.snapshot;
    enum zn_snapshot_purpose purpose = published->published.purpose;
    uint64_t took_us = group->now_us - take->started_us;
    if (take->failure.is_reported)
        zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED,
                         "snapshots can be taken again");
    take->failure = (struct zn_snapshot_failure){0};
    zn_logging_snapshot(group, &take->snapshot, took_us, cause_of(take, purpose));
    zn_status_record_time(group, ZN_TIMING_SNAPSHOT, took_us);
    zn_snapshot_policy_succeeded(&group->snapshot_policy, take->is_full ? 0 : took_us);

    ZN_SOMETIMES(purpose == ZN_SNAPSHOT_FOR_REPAIR, "a snapshot repairs a bad file");
    bool is_full = take->is_full;
    take->is_full = false;
    if (purpose == ZN_SNAPSHOT_FOR_BACKUP) {
        zn_snapshots_set_leaderless_backup(&group->snapshots, &take->snapshot, group->now_us);
        return;
    }
    zn_snapshots_set_full(group, &take->snapshot, is_full);
    zn_raft_snapshot_taken(group->raft, &take->snapshot);
    zn_snapshots_add(group, &take->snapshot);
}

static void release_captured(struct zn_snapshot_take *take)
{
    free(take->sessions);
    take->sessions = NULL;
    free(take->checksum_words);
    take->checksum_words = NULL;
    take->results = (struct zn_snapshot_results){0};
    zn_raft_command_drop(&take->configuration);
    zn_bytes_free(&take->log_tail);
}

/* Hands the file to the store, even if writing has failed: the completion then reports that. */
static void start_publishing(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    assert(take->state == ZN_TAKE_WRITING);
    take->state = ZN_TAKE_PUBLISHING;
    release_captured(take);
    zn_store_publish_snapshot(group->store, &take->snapshot, take->is_leaderless_backup,
                              take->error);
}

/* ---- WRITING: in the child, or in the thread ---- */

static int write_stream(const void *data, size_t bytes, void *stream)
{
    return fwrite(data, bytes, 1, stream) == 1 ? 0 : ZMQNET_ESYSTEM;
}

static bool includes_program_state(const struct zmqnet_raft *group)
{
    return !group->options.sync || group->snapshot_take.is_full;
}

uint32_t zmqnet_raft_save_version(void) { return zn_this_thread.save_version; }

static int write_payload(FILE *to, void *arg)
{
    struct zmqnet_raft *group = arg;
    const struct zn_snapshot_take *take = &group->snapshot_take;
    int rc;
    if (take->sessions)
        rc = write_stream(take->sessions, take->sessions_bytes, to);
    else
        rc = zn_sessions_save(group->state_machine.sessions, write_stream, to);
    zn_this_thread.save_version = take->saved.version;
    /* Even after an error: only `save` releases what `save_begin` holds. */
    if (includes_program_state(group) && group->options.save(to, group->options.arg) != 0)
        rc = ZMQNET_ESYSTEM;
    zn_this_thread.save_version = 0;
    return rc;
}

/* Returns 0 or an errno. */
static int write_file(void *arg)
{
    struct zmqnet_raft *group = arg;
    struct zn_snapshot_take *take = &group->snapshot_take;
    struct zn_snapshot_contents contents = {
        .index = take->snapshot.index,
        .term = take->snapshot.term,
        .log_id = group->bootstrap.own.log_id,
        .members = take->configuration,
        .label.time_us = take->time_us,
        .unapplied = &take->log_tail,
        .results = take->results,
        .is_cancelled = &group->shared.cancels_save,
        .save = write_payload,
        .arg = group,
    };
    memcpy(contents.label.log, group->options.name, strlen(group->options.name));
    if (take->saved.version > 1)
        contents.label.state = take->saved;
    return zn_snapshot_write(&take->writer, &contents);
}

static void write_in_thread(void *arg)
{
    struct zmqnet_raft *group = arg;
    assert(zn_worker_is_this_thread(&group->snapshot_take.worker));
    struct zn_callback_frame frame;
    zn_requests_enter_callback(&frame, group);
    group->snapshot_take.error = write_file(group);
    zn_snapshot_writer_close(&group->snapshot_take.writer);
    zn_requests_leave_callback(&frame);
}

/* ---- WRITING: in the loop ---- */

void zn_snapshot_take_captured(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    assert(take->state == ZN_TAKE_DUE);
    take->state = ZN_TAKE_WRITING;
    if (take->is_held)
        zn_worker_submit(&take->worker, &take->job, write_in_thread, group);
    else if (take->child) /* if this fails, the next heartbeat polls */
        (void)!zn_node_watch(group->node, zn_process_fd(take->child));
    else /* capturing has failed, and publishing reports that */
        start_publishing(group);
}

/* Without an exit status, the file alone tells whether the snapshot is complete. */
static bool reap_child(struct zn_snapshot_take *take)
{
    int status;
    if (!zn_process_has_exited(take->child, &status))
        return false;
    take->error = status > 0 ? status : 0;
    take->signal = status < 0 ? -status : 0;
    zn_process_close(&take->child);
    return true;
}

/* `save` may never return: a child deadlocks on a lock that another thread held during fork(). */
static void report_if_too_slow(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    if (take->was_too_slow || zn_snapshot_take_slow_us(take, group->now_us) == 0)
        return;
    ZN_SOMETIMES(true, "a slow `save` is reported");
    take->was_too_slow = true;
    zn_events_report(
        group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_SLOW_CALLBACK,
        "`save` is slow, and compaction and backups wait for it: check the disk, or whether "
        "`save` waits for a lock (save_begin in zmqnet_raft.h)");
}

void zn_snapshot_take_poll(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    if (zn_worker_take(&take->worker))
        start_publishing(group);
    if (take->state == ZN_TAKE_COPYING && !zn_group_is_stopped(group))
        copy_log_tail(group);
    if (take->state != ZN_TAKE_WRITING || zn_group_is_stopped(group))
        return;
    if (take->child && reap_child(take))
        start_publishing(group);
    else
        report_if_too_slow(group);
}

/* ---- DUE: in a run of the applier ---- */

bool zn_snapshot_take_is_due(const struct zmqnet_raft *group)
{
    const struct zn_snapshot_take *take = &group->snapshot_take;
    if (take->state != ZN_TAKE_DUE)
        return false;
    if (group->state_machine.is_foreign)
        return false;
    if (take->is_full)
        return true;
    /* A second snapshot of the same state is useful only if the first one's file is bad. */
    uint64_t applied_index = zn_group_applied_index(group);
    bool is_of_use = applied_index > zn_store_snapshot_index(group->store) ||
                     zn_store_bad_files(group->store).snapshot_index != 0;
    /* If no further entry will be applied, do not wait for the requested index. */
    bool is_last = group->applier.stopped_index != 0 || zn_group_is_frozen(group);
    return is_of_use && (applied_index >= take->snapshot.index || is_last);
}

/* Copies the checksums for the snapshot. If memory is short, it is taken without them. */
static void copy_results(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    const struct zn_checksum_chain *chain = &group->divergence.chain;
    assert(chain->last_index == zn_group_applied_index(group));
    uint32_t n = zn_chain_length(chain);
    take->checksum_words = n > 0 ? malloc(8 * (size_t)n) : NULL;
    if (take->checksum_words)
        take->results = (struct zn_snapshot_results){
            .storage_id = group->bootstrap.own.storage_id,
            .version_index = chain->version_index,
            .checksums = zn_chain_list(chain, n, take->checksum_words),
        };
}

/* Works out the version of the state that will be saved. Until the replay has caught up with it, a
 * state on disk is ahead of the applied entries, and so perhaps of their version. Waiting for that
 * will not do: there may be no majority to commit. */
void zn_snapshot_take_prepare(struct zmqnet_raft *group)
{
    const struct zn_state_machine *machine = &group->state_machine;
    const struct zn_raft_status status = zn_group_raft_status(group);
    uint64_t applied_index = zn_group_applied_index(group);
    /* An empty state has the version of the first entry, with which the log was founded. */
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
    group->snapshot_take.saved = (struct zn_version_at){state_index, (uint32_t)version};
    group->snapshot_take.started_us = group->now_us; /* the wait for `apply` does not count */
    if (group->snapshot_take.is_leaderless_backup)
        return;
    zn_snapshot_policy_captured(&group->snapshot_policy);
    copy_results(group);
}

/* The child is killed when the forking thread exits, but that lives as long as the group. */
static int capture_by_fork(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    int error = zn_process_start(&take->child, write_file, group, take->writer.fd);
    zn_snapshot_writer_close(&take->writer);
    return error;
}

/* `apply` will change the sessions while the thread writes. */
static bool copy_sessions(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    FILE *copy = open_memstream(&take->sessions, &take->sessions_bytes);
    if (!copy)
        return false;
    int rc = zn_sessions_save(group->state_machine.sessions, write_stream, copy);
    return fclose(copy) == 0 && rc == 0;
}

static bool hold_program_state(struct zmqnet_raft *group)
{
    const struct zmqnet_raft_options *options = &group->options;
    if (options->sync) {
        /* Compaction may drop only entries that the state has durably. */
        struct zmqnet_position durable = {0};
        if (options->sync(&durable, options->arg) != 0 ||
            durable.index < zn_sessions_last_index(group->state_machine.sessions))
            return false;
    }
    if (!includes_program_state(group))
        return true;
    zn_this_thread.save_version = group->snapshot_take.saved.version;
    int rc = options->save_begin(options->arg);
    zn_this_thread.save_version = 0;
    return rc == 0;
}

static int capture_for_thread(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    bool has_sessions = copy_sessions(group);
    take->is_held = has_sessions && hold_program_state(group);
    if (!take->is_held)
        zn_snapshot_writer_close(&take->writer);
    return has_sessions ? 0 : ENOMEM;
}

/* Prepends the saved state's configuration to the tail, for set_saved_version() in state_machine.c.
 * Returns false if memory is short. */
static bool begin_tail_with_configuration(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    const struct zn_state_machine *machine = &group->state_machine;
    const struct zn_raft_entry first = {machine->applied_term, machine->configuration, 0};
    if (take->log_tail.n == 0 || !first.command)
        return true;
    struct zn_bytes tail = {0};
    uint8_t *rest = NULL;
    if (add_to_tail(&tail, zn_group_applied_index(group), &first) == 0)
        rest = zn_bytes_add(&tail, take->log_tail.n);
    if (rest)
        memcpy(rest, take->log_tail.data, take->log_tail.n);
    zn_bytes_free(&take->log_tail);
    take->log_tail = tail;
    return rest != NULL;
}

void zn_snapshot_take_capture(struct zmqnet_raft *group)
{
    assert(zn_worker_is_this_thread(&group->applier.worker));
    struct zn_snapshot_take *take = &group->snapshot_take;
    const struct zn_state_machine *machine = &group->state_machine;
    uint64_t applied_index = zn_group_applied_index(group);
    take->time_us = atomic_load(&machine->time_us);
    if (take->is_leaderless_backup) {
        /* The state may be ahead of the WAL. A restored log has to go on behind both, or a state
         * on disk would take new entries for those that it has. */
        if (take->snapshot.index < applied_index)
            take->snapshot.index = applied_index;
        if (take->snapshot.index < machine->on_disk_index)
            take->snapshot.index = machine->on_disk_index;
    } else {
        take->snapshot =
            (struct zn_raft_snapshot){.index = applied_index, .term = machine->applied_term};
        take->configuration = zn_raft_command_ref(machine->configuration);
    }
    /* After a rollback that came too late, the program does not understand its state. */
    bool is_too_new = includes_program_state(group) && take->saved.version > group->options.version;
    if (is_too_new || !begin_tail_with_configuration(group)) {
        zn_snapshot_writer_close(&take->writer);
        take->is_held = false;
        take->error = is_too_new ? 0 : ENOMEM;
        return;
    }
    take->error = group->options.save_begin ? capture_for_thread(group) : capture_by_fork(group);
}

/* ---- the end ---- */

void zn_snapshot_take_close(struct zmqnet_raft *group)
{
    struct zn_snapshot_take *take = &group->snapshot_take;
    zn_worker_join(&take->worker);
    if (zn_worker_take(&take->worker))
        start_publishing(group);
    zn_worker_close(&take->worker);
    zn_process_close(&take->child);
    if (take->state == ZN_TAKE_COPYING || take->state == ZN_TAKE_DUE)
        zn_snapshot_writer_close(&take->writer);
    release_captured(take);
}
