/* SPDX-License-Identifier: MIT */
#include "rsm/recover.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cluster/redundancy.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "rsm/group.h"
#include "storage/compaction.h"
#include "storage/inspect.h"
#include "storage/quarantine.h"
#include "storage/snapshots.h"

/* ---- in zn_recover_open(), or in the file worker ---- */

static int replay_record(const struct zn_raft_record *record, void *arg)
{
    struct zmqnet_raft *group = arg;
    struct zn_recover *recover = &group->recover;
    int rc = zn_recorded_add(&recover->recorded, &record->checksums, recover->snapshot.index,
                             group->dir.manifest.alarm.cleared_index);
    return rc != 0 ? rc : zn_raft_replay(recover->raft, record);
}

static int replay_wal(struct zmqnet_raft *group, struct zn_raft_command *configuration,
                      struct zn_fault *fault)
{
    struct zn_recover *recover = &group->recover;
    const struct zn_manifest *manifest = &group->dir.manifest;
    const struct zn_raft_options options = {
        .seed = zn_rand_incarnation(),
        .now_us = zn_clock_us(),
        .unix_us = zn_clock_read_us(CLOCK_REALTIME),
        .leases = group->options.leases,
        .state = {.term = recover->snapshot.term, .member_id = manifest->storage_id},
        .snapshot = recover->snapshot,
        .configuration = configuration,
        .partial = zn_snapshot_resume(&group->dir),
    };
    if (zn_raft_open(&recover->raft, &options) != 0)
        return zn_fault_io(fault, "", ENOMEM);
    /* A directory without records may be stale, too. After this empty one, Raft asks the others. */
    (void)!zn_raft_replay(recover->raft, &(struct zn_raft_record){.state = options.state});
    zn_recorded_free(&recover->recorded); /* of an earlier try */
    const struct zn_replay replay = {replay_record, group};
    int rc = zn_wal_recover(&group->wal, &group->dir, &replay, fault);
    if (rc != 0)
        return rc;

    /* The founder's first entry may never have reached the WAL. In a later term, a founder without
     * entries has become the witness. */
    struct zn_raft_status status;
    zn_raft_status(recover->raft, &status);
    bool is_untouched = manifest->loss == 0 && status.last_index == recover->origin.backup_index &&
                        status.last_index == status.snapshot_index &&
                        status.term == options.snapshot.term;
    if (recover->origin.members && is_untouched)
        zn_raft_bootstrap(recover->raft, recover->origin.members);
    zn_raft_data_lost(recover->raft, manifest->loss);
    return 0;
}

int zn_recover_load_raft(struct zmqnet_raft *group, struct zn_fault *fault)
{
    assert(zn_group_is_in_file_worker(group));
    struct zn_recover *recover = &group->recover;
    assert(!recover->raft);
    struct zn_snapshot_reader snapshot = {.input.fd = -1};
    int rc = 0;
    if (group->dir.manifest.snapshot_index > 0)
        rc = zn_snapshot_recover(&snapshot, group->dir.fd, &group->dir.manifest, fault);
    recover->snapshot = snapshot.header.of;
    recover->is_snapshot_full = snapshot.has_program_state;
    recover->snapshot_program = zn_raft_configuration_program(rc == 0 ? snapshot.members : NULL);
    if (rc == 0)
        rc = replay_wal(group, snapshot.members, fault);
    zn_snapshot_close(&snapshot);
    if (rc != 0)
        zn_raft_close(&recover->raft);
    return rc;
}

/* Each start writes a segment of its own, and without new entries no snapshot would come. */
static void compact_at_startup(struct zmqnet_raft *group)
{
    struct zn_compaction compaction = {0};
    struct zn_fault fault;
    group->recover.has_quarantine = zn_compact_leftovers(&group->dir);
    compaction.oldest_segment = zn_wal_compact(&group->wal, group->recover.snapshot.index, 0);
    compaction.checkpoint = zn_wal_checkpoint(&group->wal);
    (void)zn_compact(&group->dir, &compaction, &fault); /* or with the next snapshot */
    zn_group_measure_disk(group);
}

static bool may_quarantine(const struct zn_recover *recover, const struct zn_fault *fault,
                           bool may_give_up)
{
    if (fault->code == ZMQNET_EPROTO)
        return recover->has_other_members;
    return may_give_up && fault->is_unreadable &&
           strcmp(fault->file, recover->unreadable.file) == 0;
}

/* Ends, since each quarantine leaves fewer files to read. */
static int load_or_quarantine(struct zmqnet_raft *group, struct zn_fault *fault)
{
    struct zn_recover *recover = &group->recover;
    bool may_give_up = recover->is_dispensable; /* on one unreadable file */
    while (zn_recover_load_raft(group, fault) != 0) {
        if (!may_quarantine(recover, fault, may_give_up))
            return fault->code;
        const struct zn_fault cause = *fault;
        may_give_up = false;
        int rc = zn_quarantine(&group->dir, cause.file, fault);
        if (rc != 0) {
            size_t n = strlen(fault->what);
            snprintf(fault->what + n, sizeof fault->what - n, ", while %s was quarantined (%s)",
                     cause.file, cause.what);
            return rc;
        }
        if (recover->quarantine_cause.code == 0)
            recover->quarantine_cause = cause;
    }
    compact_at_startup(group);
    return 0;
}

/* ---- the result ---- */

static void report_quarantine(struct zmqnet_raft *group)
{
    struct zn_fault *cause = &group->recover.quarantine_cause;
    if (cause->code != 0)
        zn_events_report_fault(group, ZN_CONTINUE, cause,
                               "what is left of it and of the WAL behind it is quarantined, and "
                               "the other replicas send what is missing if a majority is intact");
    cause->code = 0;
}

void zn_recover_start_raft(struct zmqnet_raft *group)
{
    struct zn_recover *recover = &group->recover;
    assert(recover->raft);
    assert(!group->raft);
    group->raft = recover->raft;
    recover->raft = NULL;
    group->divergence.replay.recorded = recover->recorded;
    recover->recorded = (struct zn_recorded){0};
    if (!zn_group_is_stopped(group))
        group->state = ZN_GROUP_RUNNING;
    zn_snapshots_recovered(&group->snapshots, &recover->snapshot);
    /* A program that cannot load it could take no other one for a follower. */
    if (group->options.sync && recover->snapshot.index > recover->origin.backup_index)
        zn_snapshots_set_full(&group->snapshots, &recover->snapshot, recover->is_snapshot_full,
                              group->now_us);
    if (group->wal.torn != 0)
        zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_CORRUPTION,
                         "%s: the last record is torn, as after a power loss, and is left out",
                         zn_datafile_segment(group->wal.torn).name);
}

/* To all, since a replica without a Raft instance knows no leader. */
static void ask_for_quorum(struct zmqnet_raft *group)
{
    const struct zn_cluster_message m = {
        .type = ZN_CLUSTER_MSG_QUORUM,
        .quorum.sent_us = group->now_us,
    };
    for (int slot = 0; slot < group->roster.n; slot++)
        if (slot != group->roster.self)
            zn_outbox_send(group, slot, &m);
}

static void wait_for_file(struct zmqnet_raft *group, const struct zn_fault *fault)
{
    struct zn_recover *recover = &group->recover;
    bool is_same_fault = fault->error == recover->unreadable.error &&
                         strcmp(fault->file, recover->unreadable.file) == 0;
    if (!is_same_fault) {
        const char *remedy =
            fault->is_unreadable ? "check the disk; the replica tries again" : NULL;
        recover->failures_n = 0;
        zn_events_report_fault(group, ZN_CONTINUE, fault, remedy);
    }
    recover->unreadable = *fault;
    recover->failures_n++;
    recover->next_us = group->now_us + ZN_RAFT_RETRY_US;
    /* If it has failed even with a leader's permission, asking again at once would spin. */
    if (recover->failures_n >= ZN_UNREADABLE_TRIES && !recover->is_dispensable)
        ask_for_quorum(group);
    recover->is_dispensable = false;
}

/* ---- open and close ---- */

bool zn_recover_find_contact(const char *path, const char *name, struct zn_contact *contact)
{
    struct zn_inspection inspection = {0};
    struct zn_raft_configuration conf = {0};
    struct zn_fault fault;
    if (zn_inspect(&inspection, path, &fault) == 0 &&
        strcmp(inspection.manifest.replica, name) == 0)
        zn_raft_configuration_decode(inspection.members, &conf);
    int position = zn_contact_find(&conf, name);
    /* A learner may have missed its promotion. */
    bool may_vote = *name && position >= 0 && conf.members[position].role != ZMQNET_ROLE_OBSERVER;
    if (may_vote)
        *contact = zn_contact_of_member(&conf.members[position]);
    zn_inspection_free(&inspection);
    return may_vote;
}

static bool wants_other_member(const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && roster->replicas[slot].wanted == ZMQNET_ROLE_MEMBER)
            return true;
    return false;
}

static int refuse(const struct zmqnet_raft *group, const struct zn_fault *fault,
                  const char *remedy_if_corrupt, struct zmqnet_diag *diag)
{
    const char *remedy = fault->code == ZMQNET_EPROTO ? remedy_if_corrupt : NULL;
    return zn_datadir_explain(&group->dir, fault, remedy, diag);
}

void zn_recover_report_leftover_restore(struct zmqnet_raft *group)
{
    const char *remedy = "";
    if (!group->options.replace)
        remedy = ": add the option `replace`, or machines that all boot without their disks "
                 "restore it again";
    zn_events_report(
        group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_MISMATCH,
        "the log has already begun with the backup of the option `restore`, and goes on%s", remedy);
}

static int restore(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    const char *path = group->options.restore;
    struct zn_fault fault;
    bool is_format_1;
    bool has_log = group->dir.manifest.origin.log_id != 0;
    struct zn_program own = zn_roster_self(&group->roster)->announced;
    own.version = group->options.version;
    const struct zn_restorer restorer = {
        .log = group->options.name,
        .takes_other_log = group->options.restore_other_log,
        .program = zn_group_keeps_state(group) ? &own : NULL,
    };
    if (zn_snapshot_restore(&group->dir, path, &restorer, &is_format_1, &fault) != 0) {
        bool is_of_backup = strncmp(fault.file, path, sizeof fault.file - 1) == 0;
        if (is_of_backup && has_log)
            return zn_datadir_explain(&group->dir, &fault,
                                      "the directory has a log: start without the option `restore`",
                                      diag);
        if (!is_of_backup || (fault.error != ENOENT && fault.error != EACCES))
            return refuse(group, &fault, "restore a file that `zmqnet inspect` finds sound", diag);
        fault.code = ZMQNET_ECONFIG;
        return zn_datadir_explain(&group->dir, &fault,
                                  "name a file of `zmqnet backup` that this user can read", diag);
    }
    if (has_log)
        zn_recover_report_leftover_restore(group);
    if (is_format_1)
        zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_MISMATCH,
                         "%.200s is a backup of zmqnet 0.1.0: its state is verified, but its "
                         "header is unchecked, which says that it ends with entry %" PRIu64,
                         path, group->dir.manifest.snapshot_index);
    return 0;
}

/* A replica that keeps no log was started with --restore like the others, but never loads its copy
 * of the backup. If it gets another role, it can join without. */
static int drop_bad_backup(struct zmqnet_raft *group, struct zn_fault *fault)
{
    struct zn_snapshot_reader copy = {.input.fd = -1};
    int rc = zn_snapshot_recover(&copy, group->dir.fd, &group->dir.manifest, fault);
    zn_snapshot_close(&copy);
    if (rc == 0 || (rc != ZMQNET_EPROTO && !fault->is_unreadable))
        return rc;
    ZN_SOMETIMES(true, "a replica without a log drops a bad copy of the backup");
    zn_events_report_fault(group, ZN_CONTINUE, fault,
                           "this replica keeps no log, and goes on without it; check the disk");
    return zn_snapshot_undo_restore(&group->dir, fault);
}

static bool has_unused_backup(const struct zmqnet_raft *group)
{
    const struct zn_manifest *manifest = &group->dir.manifest;
    return manifest->origin.log_id == 0 && manifest->snapshot_index > 0 &&
           !group->options.restore && zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE;
}

static bool has_other_name(const struct zmqnet_raft *group)
{
    const char *owner = group->dir.manifest.replica;
    return *owner && strcmp(owner, zn_roster_self(&group->roster)->name) != 0;
}

static bool may_rename(const struct zmqnet_raft *group, const struct zn_raft_command *configuration,
                       uint64_t member_id)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(configuration, &conf);
    return zn_raft_is_sole_member(&conf, member_id) &&
           zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_MEMBER;
}

/* A sole member's directory is opened under its former name, until zn_recover_rename(). Recovery
 * writes, so an inspection decides that: any other directory stays untouched. */
static int open_directory(struct zmqnet_raft *group, struct zn_fault *fault)
{
    const struct zmqnet_raft_options *options = &group->options;
    const char *name = zn_roster_self(&group->roster)->name;
    int rc = zn_datadir_open(&group->dir, options->data_dir, name, options->name, fault);
    if (rc != ZMQNET_ECONFIG || !has_other_name(group))
        return rc;

    struct zn_inspection found = {0};
    struct zn_fault unread;
    if (zn_inspect(&found, options->data_dir, &unread) == 0 &&
        may_rename(group, found.members, found.member_id)) {
        zn_datadir_close(&group->dir);
        rc = zn_datadir_open(&group->dir, options->data_dir, found.manifest.replica, options->name,
                             fault);
    }
    zn_inspection_free(&found);
    return rc;
}

int zn_recover_rename(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    if (!has_other_name(group))
        return 0;
    const char *name = zn_roster_self(&group->roster)->name;
    const struct zn_raft_status status = zn_group_raft_status(group);
    struct zn_manifest next = group->dir.manifest;
    struct zn_fault fault;
    /* The inspection had no lock, and knows nothing of a new member id after a quarantine. */
    if (!may_rename(group, status.configuration, status.member_id)) {
        zn_datadir_refuse_replica(&group->dir, name, &fault);
        return refuse(group, &fault, NULL, diag);
    }
    snprintf(next.replica, sizeof next.replica, "%s", name);
    if (zn_datadir_update(&group->dir, next, &fault) != 0)
        return refuse(group, &fault, NULL, diag);
    return 0;
}

int zn_recover_open(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    static const char alone[] = "no other member has the log: keep this directory, and restore a "
                                "backup into a new one";
    static const char rejoin[] =
        "keep this directory, and start with a new one and the option `replace`: "
        "the other replicas send the log";
    struct zn_recover *recover = &group->recover;
    struct zn_fault fault;
    if (open_directory(group, &fault) != 0)
        return refuse(group, &fault, wants_other_member(&group->roster) ? rejoin : alone, diag);
    if (fault.code != 0)
        zn_events_report_fault(group, ZN_CONTINUE, &fault,
                               "its other copy is sound, and replaces this one");
    if (group->options.restore && restore(group, diag) != 0)
        return diag->code;
    if (has_unused_backup(group) && drop_bad_backup(group, &fault) != 0)
        return refuse(group, &fault, NULL, diag);
    recover->origin = group->dir.manifest.origin;
    zn_raft_command_ref(recover->origin.members);

    bool has_log = recover->origin.log_id != 0;
    recover->has_other_members =
        has_log && wants_other_member(&group->roster) && !has_other_name(group);
    int rc = load_or_quarantine(group, &fault);
    report_quarantine(group);
    if (rc != 0 && fault.is_unreadable && recover->has_other_members)
        wait_for_file(group, &fault);
    else if (rc != 0)
        return refuse(group, &fault, has_log ? alone : "start with the option `restore` again",
                      diag);
    else if (has_log)
        zn_recover_start_raft(group);
    else
        zn_raft_close(&recover->raft); /* discovery.c makes one when the log is known */
    return 0;
}

void zn_recover_close(struct zmqnet_raft *group)
{
    struct zn_fault fault;
    /* If this fails, the next start is one after a crash. */
    (void)zn_wal_finish(&group->wal, &group->dir, &fault);
    zn_wal_close(&group->wal);
    zn_datadir_close(&group->dir);
    zn_raft_close(&group->recover.raft);
    zn_recorded_free(&group->recover.recorded);
    zn_raft_command_drop(&group->recover.origin.members);
}

/* ---- jobs ---- */

static void retry(struct zn_job *job) { job->rc = load_or_quarantine(job->arg, &job->fault); }

static void retried(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    bool has_quarantined = group->recover.quarantine_cause.code != 0;
    group->recover.is_busy = false;
    if (zn_group_is_stopped(group))
        return;
    report_quarantine(group);
    if (job->rc != 0 && job->fault.error == 0) {
        zn_events_report_fault(group, ZN_STOP, &job->fault, NULL);
    } else if (job->rc != 0) {
        wait_for_file(group, &job->fault);
    } else {
        group->recover.unreadable = (struct zn_fault){0};
        zn_recover_start_raft(group);
        zn_divergence_begin(&group->divergence, zn_rand_incarnation(),
                            group->state_machine.on_disk_index);
        zn_reads_restart(group);
        if (!has_quarantined)
            zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED,
                             "the disk works again");
    }
}

static void release(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    job->rc = zn_quarantine_release(&group->dir, &group->recover.released_n, &job->fault);
    zn_group_measure_disk(group);
}

static void released(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    struct zn_recover *recover = &group->recover;
    recover->is_busy = false;
    recover->has_quarantine = job->rc != 0;
    if (job->rc != 0) {
        zn_events_report_fault(group, ZN_CONTINUE, &job->fault, NULL);
        recover->next_us = group->now_us + ZN_SCRUB_PAUSE_US;
    } else if (recover->released_n > 0) {
        zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED,
                         "the quarantined files are no longer needed, and deleted");
    }
}

static void start_job(struct zmqnet_raft *group, zn_job_fn *work, zn_job_fn *done)
{
    assert(!group->recover.is_busy);
    group->recover.is_busy = true;
    zn_worker_submit(&group->file_worker, &group->recover.job, work, done);
}

/* ---- whether the log can do without this replica's files ---- */

void zn_recover_receive(struct zmqnet_raft *group, int from,
                        const struct zn_quorum_request *request)
{
    const struct zn_raft_status status = zn_group_raft_status(group);
    struct zn_raft_member_status progress[ZN_REPLICAS_MAX];
    struct zn_cluster_message m = {.type = ZN_CLUSTER_MSG_QUORUM_RESPONSE};
    zn_group_progress(group, progress);
    if (zn_redundancy_respond(&group->roster, &status, progress, from, request, &m.quorum_response))
        zn_outbox_send(group, from, &m);
}

static bool may_never_catch_up(const struct zmqnet_raft *group)
{
    return group->events.was_disk_full ||
           zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE;
}

void zn_recover_receive_response(struct zmqnet_raft *group,
                                 const struct zn_quorum_response *response)
{
    struct zn_recover *recover = &group->recover;
    if (recover->is_busy || !zn_redundancy_is_fresh(response, group->now_us))
        return;
    if (zn_recover_is_waiting(recover) && response->has_majority &&
        recover->failures_n >= ZN_UNREADABLE_TRIES) {
        ZN_SOMETIMES(true, "a leader lets a replica give up an unreadable file");
        recover->is_dispensable = true;
        start_job(group, retry, retried);
    } else if (zn_group_is_running(group) && recover->has_quarantine && may_never_catch_up(group) &&
               response->has_copies) {
        start_job(group, release, released);
    }
}

/* The configuration that has the new member id comes behind every entry that the old one has
 * acknowledged. So a disk that has this configuration has all that the quarantine could give. */
static bool is_caught_up_member(const struct zmqnet_raft *group)
{
    const struct zn_raft_status status = zn_group_raft_status(group);
    if (status.role == ZMQNET_ROLE_WITNESS)
        return true;
    if (status.role != ZMQNET_ROLE_MEMBER && status.role != ZMQNET_ROLE_OBSERVER)
        return false;
    uint64_t persisted_index = zn_raft_member_status(group->raft, status.member_id).match_index;
    return group->health.state == ZN_HEALTH_CAUGHT_UP &&
           status.configuration_index <= status.commit_index &&
           status.configuration_index <= persisted_index;
}

void zn_recover_tick(struct zmqnet_raft *group)
{
    struct zn_recover *recover = &group->recover;
    if (recover->is_busy || group->now_us < recover->next_us)
        return;
    recover->next_us = group->now_us + ZN_RAFT_RETRY_US;
    if (zn_recover_is_waiting(recover)) {
        start_job(group, retry, retried);
    } else if (zn_group_is_running(group) && recover->has_quarantine) {
        if (is_caught_up_member(group))
            start_job(group, release, released);
        else if (may_never_catch_up(group))
            ask_for_quorum(group);
    }
}
