/* SPDX-License-Identifier: MIT */
#include "group/startup.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <string.h>

#include "base/errors.h"
#include "cluster/redundancy.h"
#include "config/placement.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/fs.h"
#include "group/internal.h"
#include "log/shards.h"
#include "storage/inspect.h"

#define QUARANTINE_CHECK_US ZN_SECOND

/* ---- the loader: in zn_startup_open(), or in the store's thread ---- */

static void discard(struct zn_raft_loader *loader)
{
    zn_raft_close(&loader->raft);
    zn_recorded_free(&loader->recorded);
}

static int begin_replay(const struct zn_metadata *metadata,
                        const struct zn_snapshot_reader *snapshot,
                        const struct zn_raft_partial_snapshot *incoming, void *arg)
{
    struct zn_raft_loader *loader = arg;
    discard(loader);
    loader->snapshot_index = snapshot->header.of.index;
    loader->cleared_index = metadata->alarm.cleared_index;
    const struct zn_raft_options options = {
        .seed = zn_rand_incarnation(),
        .now_us = zn_clock_us(),
        .unix_us = zn_clock_read_us(CLOCK_REALTIME),
        .limits.replay_entries = loader->replay_entries,
        .leases = loader->leases,
        .state = {.term = snapshot->header.of.term, .member_id = metadata->storage_id},
        .snapshot = snapshot->header.of,
        .configuration = snapshot->members,
        .partial = *incoming,
    };
    if (zn_raft_open(&loader->raft, &options) != 0)
        return ZMQNET_ENOMEM;
    /* A directory without records may be stale, too. Replaying an empty record makes Raft check
     * that with the other replicas. */
    (void)!zn_raft_replay(loader->raft, &(struct zn_raft_record){.state = options.state});
    return 0;
}

static int replay_record(const struct zn_raft_record *record, void *arg)
{
    struct zn_raft_loader *loader = arg;
    int rc = zn_recorded_add(&loader->recorded, &record->checksums, loader->snapshot_index,
                             loader->cleared_index);
    return rc != 0 ? rc : zn_raft_replay(loader->raft, record);
}

/* ---- the result ---- */

/* The founder's first entry may never have reached the WAL. In a later term, a founder without
 * entries has become the witness. */
static bool lacks_first_entry(const struct zn_startup *startup, const struct zn_raft *raft)
{
    struct zn_raft_status status;
    zn_raft_status(raft, &status);
    return startup->origin.members && startup->found.loss == 0 &&
           status.last_index == startup->origin.backup_index &&
           status.last_index == status.snapshot_index &&
           status.term == startup->found.snapshot.term;
}

void zn_startup_start_raft(struct zmqnet_raft *group, const struct zn_recovered *found)
{
    struct zn_startup *startup = &group->startup;
    struct zn_raft_loader *loader = &startup->loader;
    assert(loader->raft);
    assert(!group->raft);
    startup->found = *found;
    if (lacks_first_entry(startup, loader->raft))
        zn_raft_bootstrap(loader->raft, startup->origin.members);
    zn_raft_data_lost(loader->raft, found->loss);
    group->raft = loader->raft;
    loader->raft = NULL;
    group->divergence.replay.recorded = loader->recorded;
    loader->recorded = (struct zn_recorded){0};
    if (!zn_group_is_stopped(group))
        group->state = ZN_GROUP_RUNNING;
    if (found->snapshot.index > 0)
        zn_snapshots_request_load(&group->snapshots, &found->snapshot);
    /* Reuse a full snapshot for followers: a program that cannot load it could take no other. */
    if (group->options.sync && found->snapshot.index > startup->origin.backup_index)
        zn_snapshots_set_full(group, &found->snapshot, found->is_snapshot_full);
}

void zn_startup_resume(struct zmqnet_raft *group, const struct zn_store_completion *recovered)
{
    if (recovered->rc != 0) {
        zn_events_report_fault(group, ZN_STOP, &recovered->fault, NULL);
        return;
    }
    zn_startup_start_raft(group, &recovered->recovered);
    zn_divergence_begin(&group->divergence, zn_rand_incarnation(),
                        group->state_machine.on_disk_index);
    zn_reads_restart(group);
}

static void report_unopened(struct zmqnet_raft *group, const struct zn_fault *fault)
{
    char remedy[256 + sizeof fault->file];
    snprintf(remedy, sizeof remedy,
             "its files are kept; look for a mistyped name or a failed open in the program, or to "
             "remove the log make the file remove-%s, and start the replica again",
             fault->file);
    zn_events_report_fault(group, ZN_CONTINUE, fault, remedy);
}

void zn_startup_report(struct zmqnet_raft *group, const struct zn_store_completion *notice)
{
    switch (notice->type) {
    case ZN_STORE_BAD_BACKUP:
        zn_events_report_fault(group, ZN_CONTINUE, &notice->fault,
                               "this copy of the backup is not in use: check the disk, and start "
                               "the replica again, with the option `restore` if it keeps the log");
        break;
    case ZN_STORE_BAD_COPY:
        zn_events_report_fault(group, ZN_CONTINUE, &notice->fault,
                               "its other copy is sound, and replaces this one");
        break;
    case ZN_STORE_LOSS:
        zn_events_report_fault(group, ZN_CONTINUE, &notice->fault,
                               "this replica may have lost entries and votes of the log, and takes "
                               "a new member id; the others send what is missing if a majority is "
                               "intact");
        break;
    case ZN_STORE_REMOVED: zn_events_report_fault(group, ZN_CONTINUE, &notice->fault, NULL); break;
    case ZN_STORE_UNOPENED: report_unopened(group, &notice->fault); break;
    case ZN_STORE_UNOPENED_IS_BAD:
        zn_events_report_fault(group, ZN_CONTINUE, &notice->fault,
                               "its log is not open, so nothing repairs it: check the disk");
        break;
    case ZN_STORE_ABANDONED:
        zn_events_report_fault(group, ZN_CONTINUE, &notice->fault,
                               "so it loses its records in the WAL; what is left of them is "
                               "quarantined until it has caught up, or is removed");
        break;
    case ZN_STORE_TORN:
        zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_CORRUPTION,
                         "%s: the last record is torn, as after a power loss, and is left out",
                         notice->file.name);
        break;
    case ZN_STORE_QUARANTINED:
        zn_events_report_fault(group, ZN_CONTINUE, &notice->fault,
                               "what is left of it and of the WAL behind it is quarantined, and "
                               "the other replicas send what is missing if a majority is intact");
        break;
    default:
        assert(notice->type == ZN_STORE_RELEASED);
        zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED,
                         "the quarantined files are no longer needed, and deleted");
    }
}

/* ---- open and close ---- */

static bool find_voter(const struct zn_inspected_log *log, const char *name,
                       struct zn_contact *contact)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(log->members, &conf);
    int position = zn_contact_find(&conf, name);
    /* A learner may have missed its promotion. */
    bool may_vote = position >= 0 && conf.members[position].role != ZMQNET_ROLE_OBSERVER;
    if (!may_vote || strcmp(log->metadata.replica, name) != 0)
        return false;
    *contact = zn_contact_of_member(&conf.members[position]);
    return true;
}

bool zn_startup_find_contact(const char *path, const char *name, struct zn_contact *contact)
{
    struct zn_inspection inspection = {0};
    struct zn_fault fault;
    bool is_found = false;
    if (*name && zn_inspect(&inspection, path, &fault) == 0)
        for (size_t i = 0; i < inspection.logs_n && !is_found; i++)
            is_found = find_voter(&inspection.logs[i], name, contact);
    zn_inspection_free(&inspection);
    return is_found;
}

static bool wants_other_member(const struct zn_roster *roster)
{
    uint32_t shards_n = zmqnet_peers_shards(roster->file, roster->log_name);
    if (shards_n > 0) { /* its parent is the first to open the WAL of all its shards */
        char shard[ZN_NAME_MAX + 1];
        zn_shard_name_write(shard, roster->log_name, 0, shards_n);
        return zn_placement_of(roster->file, shard).n > 1;
    }
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && roster->replicas[slot].wanted == ZMQNET_ROLE_MEMBER)
            return true;
    return false;
}

static bool has_other_name(const struct zmqnet_raft *group)
{
    const char *owner = zn_store_metadata(group->store)->replica;
    return *owner && strcmp(owner, zn_roster_self(&group->roster)->name) != 0;
}

static int refuse(const struct zmqnet_raft *group, const struct zn_fault *fault,
                  const char *remedy_if_corrupt, struct zmqnet_diag *diag)
{
    const char *remedy = fault->code == ZMQNET_EPROTO ? remedy_if_corrupt : NULL;
    return zn_store_explain(group->store, fault, remedy, diag);
}

/* Whether the fault is in this log's own files, rather than in the shared WAL. */
static bool is_of_log(const struct zn_fault *fault)
{
    struct zn_datafile file;
    return zn_datafile_parse(fault->file, ZN_IN_SUBDIRECTORY, &file) ||
           !zn_datafile_parse(fault->file, ZN_IN_DATADIR, &file) ||
           file.kind == ZN_DATAFILE_SUBDIRECTORY;
}

/* Refuses the start, with a remedy for corruption that a quarantine could not handle. */
static int refuse_corrupt(const struct zmqnet_raft *group, const struct zn_fault *fault,
                          struct zmqnet_diag *diag)
{
    char anew[170] = "keep this directory, and start with a new one";
    char remedy[300];
    if (is_of_log(fault))
        snprintf(anew, sizeof anew,
                 "keep a copy of this directory, and start with the file %s in it",
                 zn_datafile_removal(group->options.name).name);
    if (wants_other_member(&group->roster) && !has_other_name(group))
        snprintf(remedy, sizeof remedy,
                 "%s, and with the option `replace`: the other replicas send the log", anew);
    else
        snprintf(remedy, sizeof remedy, "no other member has the log: %s, and restore a backup",
                 anew);
    return refuse(group, fault, remedy, diag);
}

void zn_startup_report_leftover_restore(struct zmqnet_raft *group)
{
    const char *remedy = "";
    struct zn_shards *shards = group->shard.parent ? group->shard.parent->shards : NULL;
    if (shards && shards->has_reported_leftover)
        return;
    if (shards)
        shards->has_reported_leftover = true;
    if (!group->options.replace)
        remedy = ": add the option `replace`, or machines that all boot without their disks "
                 "restore it again";
    zn_events_report(
        group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_MISMATCH,
        "the log has already begun with the backup of the option `restore`, and goes on%s", remedy);
}

bool zn_startup_is_directory(const char *restore)
{
    int fd = zn_fs_open(AT_FDCWD, restore, O_RDONLY | O_DIRECTORY);
    bool is_directory = fd >= 0;
    zn_fs_close(&fd);
    return is_directory;
}

int zn_startup_name_backup(const char *restore, char log[ZN_NAME_MAX + 1], struct zmqnet_diag *diag)
{
    struct zn_inspection found = {0};
    struct zn_fault fault;
    bool is_backup = zn_inspect(&found, restore, &fault) == 0 &&
                     found.kind == ZN_INSPECTED_BACKUP && found.logs_n == 1 && found.is_sound;
    if (is_backup)
        memcpy(log, found.logs[0].name, ZN_NAME_MAX + 1);
    zn_inspection_free(&found);
    if (is_backup)
        return 0;
    return zn_error_set(diag, ZMQNET_ECONFIG,
                        "%.200s is no backup that this user can read: restore a file that `zmqnet "
                        "inspect` finds sound, or a directory from `zmqnet backup --all`",
                        restore);
}

static int restore(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    char in_directory[PATH_MAX];
    const char *path = group->options.restore;
    if (zn_startup_is_directory(path)) {
        snprintf(in_directory, sizeof in_directory, "%s/%s" ZN_BACKUP_SUFFIX, path,
                 zn_datafile_subdirectory(group->options.name).name);
        path = in_directory;
    }
    struct zn_fault fault;
    const struct zn_metadata *metadata = zn_store_metadata(group->store);
    bool has_log = metadata->origin.log_id != 0;
    struct zn_program own = zn_roster_self(&group->roster)->announced;
    own.version = group->options.version;
    const struct zn_restorer restorer = {
        .log = group->options.name,
        .takes_other_log = group->options.restore_other_log,
        .program = zn_group_keeps_state(group) ? &own : NULL,
    };
    if (zn_store_restore(group->store, path, &restorer, &fault) != 0) {
        bool is_of_backup = strncmp(fault.file, path, sizeof fault.file - 1) == 0;
        if (is_of_backup && has_log)
            return zn_store_explain(group->store, &fault,
                                    "the directory has a log: start without the option `restore`",
                                    diag);
        if (!is_of_backup || (fault.error != ENOENT && fault.error != EACCES))
            return refuse(group, &fault, "restore a file that `zmqnet inspect` finds sound", diag);
        fault.code = ZMQNET_ECONFIG;
        const char *remedy = "name a file of `zmqnet backup` that this user can read";
        if (path == in_directory)
            remedy = "name a directory of `zmqnet backup --all` that this user can read, and give "
                     "the log the name and the number of shards that its files have";
        return zn_store_explain(group->store, &fault, remedy, diag);
    }
    if (has_log)
        zn_startup_report_leftover_restore(group);
    return 0;
}

/* A replica that keeps no log was started with --restore like the others, but never loads its copy
 * of the backup. If it gets another role, it can join without. */
static int drop_bad_backup(struct zmqnet_raft *group, struct zn_fault *fault)
{
    int rc = zn_store_drop_bad_backup(group->store, fault);
    if (rc == 0 && fault->code != 0)
        zn_events_report_fault(group, ZN_CONTINUE, fault,
                               "this replica keeps no log, and goes on without it; check the disk");
    return rc;
}

static bool has_unused_backup(const struct zmqnet_raft *group)
{
    const struct zn_metadata *metadata = zn_store_metadata(group->store);
    return metadata->origin.log_id == 0 && metadata->snapshot_index > 0 &&
           !group->options.restore && zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE;
}

static bool may_rename(const struct zmqnet_raft *group, const struct zn_raft_command *configuration,
                       uint64_t member_id)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(configuration, &conf);
    return zn_raft_is_sole_member(&conf, member_id) &&
           zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_MEMBER;
}

/* A sole member's directory is opened under its former name, until zn_startup_rename(). Recovery
 * writes, so an inspection decides that: any other directory stays untouched. */
static int open_directory(struct zmqnet_raft *group, const struct zn_stores *others,
                          struct zn_fault *fault)
{
    const struct zmqnet_raft_options *options = &group->options;
    struct zn_claim claim = {
        .replica = zn_roster_self(&group->roster)->name,
        .has_other_members = wants_other_member(&group->roster),
        .restores = options->restore != NULL,
        .keeps_log = zn_roster_self(&group->roster)->wanted != ZMQNET_ROLE_NONE,
    };
    int rc = zn_store_lock(group->store, others, &claim, fault);
    if (rc != ZMQNET_ECONFIG || !has_other_name(group))
        return rc;

    struct zn_inspection found = {0};
    struct zn_fault unread;
    size_t logs_n = zn_inspect(&found, options->data_dir, &unread) == 0 ? found.logs_n : 0;
    for (size_t i = 0; i < logs_n; i++) {
        const struct zn_inspected_log *log = &found.logs[i];
        claim.replica = log->metadata.replica;
        if (strcmp(log->name, options->name) == 0 &&
            may_rename(group, log->members, log->member_id))
            rc = zn_store_lock(group->store, others, &claim, fault);
    }
    zn_inspection_free(&found);
    return rc;
}

int zn_startup_rename(struct zmqnet_raft *group, struct zmqnet_diag *diag)
{
    if (!has_other_name(group))
        return 0;
    const char *name = zn_roster_self(&group->roster)->name;
    const struct zn_raft_status status = zn_group_raft_status(group);
    struct zn_fault fault;
    /* The inspection had no lock, and knows nothing of a new member id after a quarantine. */
    if (!may_rename(group, status.configuration, status.member_id)) {
        zn_metadata_refuse_replica(zn_store_metadata(group->store), name, &fault);
        return refuse(group, &fault, NULL, diag);
    }
    if (zn_store_rename(group->store, name, &fault) != 0)
        return refuse(group, &fault, NULL, diag);
    return 0;
}

static struct zn_recovery_reader reader_for(struct zmqnet_raft *group)
{
    struct zn_raft_loader *loader = &group->startup.loader;
    loader->leases = group->options.leases;
    loader->replay_entries = group->shard.parent ? ZN_SHARD_REPLAY_ENTRIES : 0;
    return (struct zn_recovery_reader){begin_replay, {replay_record, loader}};
}

void zn_startup_create(struct zmqnet_raft *group, const struct zn_store *neighbour,
                       uint64_t storage_id)
{
    const struct zn_claim claim = {
        .replica = zmqnet_node_name(group->node),
        .has_other_members = true,
        .storage_id = storage_id,
    };
    const struct zn_recovery_reader reader = reader_for(group);
    zn_store_create(group->store, neighbour, &claim, &reader);
}

int zn_startup_open(struct zmqnet_raft *group, const struct zn_stores *others,
                    struct zmqnet_diag *diag)
{
    struct zn_startup *startup = &group->startup;
    struct zn_fault fault;
    if (open_directory(group, others, &fault) != 0)
        return refuse_corrupt(group, &fault, diag);
    if (group->options.restore && restore(group, diag) != 0)
        return diag->code;
    if (has_unused_backup(group) && drop_bad_backup(group, &fault) != 0)
        return refuse(group, &fault, NULL, diag);
    startup->origin = zn_store_metadata(group->store)->origin;
    zn_raft_command_ref(startup->origin.members);

    bool has_log = startup->origin.log_id != 0;
    bool has_other_members = wants_other_member(&group->roster) && !has_other_name(group);
    const struct zn_recovery_reader reader = reader_for(group);
    if (zn_store_recover(group->store, &reader, has_other_members, &startup->found, &fault) != 0) {
        struct zn_datafile file;
        if (!has_log && zn_datafile_parse(fault.file, ZN_IN_SUBDIRECTORY, &file))
            return refuse(group, &fault, "start with the option `restore` again", diag);
        return refuse_corrupt(group, &fault, diag);
    }
    if (has_log && !zn_store_awaits_file(group->store))
        zn_startup_start_raft(group, &startup->found);
    else
        discard(&startup->loader); /* a later recovery makes another one */
    return 0;
}

void zn_startup_close(struct zn_startup *startup)
{
    discard(&startup->loader);
    zn_raft_command_drop(&startup->origin.members);
}

/* ---- whether the log can do without this replica's files ---- */

/* Asks all replicas, since one without a Raft instance knows no leader. */
void zn_startup_ask_for_quorum(struct zmqnet_raft *group)
{
    const struct zn_cluster_message m = {
        .type = ZN_CLUSTER_MSG_QUORUM,
        .quorum.sent_us = group->now_us,
    };
    for (int slot = 0; slot < group->roster.n; slot++)
        if (slot != group->roster.self)
            zn_outbox_send(group, slot, &m);
}

void zn_startup_receive(struct zmqnet_raft *group, int from,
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

void zn_startup_receive_response(struct zmqnet_raft *group,
                                 const struct zn_quorum_response *response)
{
    if (!zn_redundancy_is_fresh(response, group->now_us))
        return;
    if (zn_store_awaits_file(group->store) && response->has_majority)
        zn_store_give_up_file(group->store);
    else if (zn_group_is_running(group) && may_never_catch_up(group) && response->has_copies)
        zn_store_release_quarantine(group->store);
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

void zn_startup_tick(struct zmqnet_raft *group)
{
    struct zn_startup *startup = &group->startup;
    if (group->now_us < startup->next_quarantine_us)
        return;
    startup->next_quarantine_us = group->now_us + QUARANTINE_CHECK_US;
    if (!zn_group_is_running(group) || !zn_store_status(group->store).has_quarantine)
        return;
    if (is_caught_up_member(group))
        zn_store_release_quarantine(group->store);
    else if (may_never_catch_up(group))
        zn_startup_ask_for_quorum(group);
}
