/* SPDX-License-Identifier: MIT */
#include "log/group/startup.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/units.h"
#include "disk/files/inspect.h"
#include "log/actor/datadir.h"
#include "log/group/calls_driver.h"
#include "log/group/internal.h"
#include "log/group/outbox.h"
#include "log/group/snapshots.h"
#include "log/protocols/redundancy.h"
#include "os/clock.h"
#include "os/entropy.h"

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
    loader->commit_index = 0;
    const struct zn_raft_options options = {
        .seed = zn_rand_incarnation(),
        .now_us = zn_clock_us(),
        .unix_us = zn_clock_read_us(CLOCK_REALTIME),
        .limits.replay_entries = loader->replay_entries,
        .limits.replay_bytes = loader->replay_bytes,
        .leases = loader->leases,
        .aligns_heartbeats = loader->aligns_heartbeats,
        .has_state_on_disk = loader->has_state_on_disk,
        .replaces_log = metadata->origin.backup_id == ZN_EMPTY_BACKUP_ID,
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
    if (record->commit_index > loader->commit_index)
        loader->commit_index = record->commit_index;
    zn_recorded_truncate(&loader->recorded, record->first_index);
    int rc = zn_recorded_add(&loader->recorded, &record->checksums, loader->snapshot_index,
                             loader->cleared_index);
    return rc != 0 ? rc : zn_raft_replay(loader->raft, record);
}

/* ---- the result ---- */

/* The coordinator's first entry may never have reached the WAL. In a later term, a coordinator
 * without entries has become the witness. */
static bool lacks_first_entry(const struct zn_startup *startup, const struct zn_raft *raft)
{
    struct zn_raft_status status;
    zn_raft_status(raft, &status);
    return startup->origin.members && startup->found.loss_epoch == 0 &&
           status.last_index == startup->origin.backup_index &&
           status.last_index == status.snapshot_index &&
           status.term == startup->found.snapshot.term;
}

void zn_startup_start_raft(struct zn_group *group, const struct zn_recovered *found)
{
    struct zn_startup *startup = &group->startup;
    struct zn_raft_loader *loader = &startup->loader;
    assert(loader->raft);
    assert(!group->raft);
    startup->found = *found;
    if (lacks_first_entry(startup, loader->raft))
        zn_raft_bootstrap(loader->raft, startup->origin.members);
    zn_raft_data_lost(loader->raft, found->loss_epoch);
    group->raft = loader->raft;
    loader->raft = NULL;
    /* A leader's snapshot may have replaced the entries, with no record after it. */
    zn_recorded_truncate(&loader->recorded, zn_group_raft_status(group).last_index + 1);
    group->divergence.replay.recorded = loader->recorded;
    loader->recorded = (struct zn_recorded){0};
    group->applier.machine.group_id = startup->origin.group_id;
    group->applier.machine.backup_index = startup->origin.backup_index;
    if (found->snapshot.index > 0)
        zn_snapshots_request_load(&group->snapshots, &found->snapshot);
    /* Reuse a full snapshot for followers: a program that cannot load it could take no other. */
    if (group->options.sync && found->snapshot.index > startup->origin.backup_index)
        zn_snapshots_set_full(group, &found->snapshot, found->is_snapshot_full);
}

void zn_startup_resume(struct zn_group *group, const struct zn_logstore_completion *recovered)
{
    if (recovered->rc != 0) {
        zn_events_report_fault(&group->actor, ZN_STOP, &recovered->fault, NULL);
        return;
    }
    zn_startup_start_raft(group, &recovered->recovered);
    zn_divergence_begin(&group->divergence, zn_rand_incarnation(),
                        group->applier.machine.on_disk_index);
    zn_calls_driver_restart_reads(group);
}

/* ---- open and close ---- */

static bool wants_other_member(const struct zn_roster *roster)
{
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && roster->replicas[slot].wanted == ZMQNET_ROLE_MEMBER)
            return true;
    return false;
}

/* Returns whether the replica starts without the data that it finds corrupt or missing. */
static bool may_lose_data(const struct zn_group *group)
{
    return wants_other_member(&group->roster) || zn_actor_is_recoverable(&group->actor);
}

void zn_startup_report_leftover_restore(struct zn_group *group)
{
    const char *remedy = "";
    if (!group->options.replace)
        remedy = ". Add the option `replace`. Without it, the backup will be restored again if all "
                 "machines ever boot without their disks";
    zn_events_report_about_log(&group->actor, ZMQNET_RAFT_EVENT_MISMATCH,
                               "the log was already started from the backup that the option "
                               "`restore` names, and continues with its current state%s",
                               remedy);
}

static int restore(struct zn_group *group, struct zmqnet_diag *diag)
{
    char path[PATH_MAX];
    zn_restore_path(group->options.restore, group->options.name, path);
    struct zn_fault fault;
    const struct zn_metadata *metadata = zn_logstore_metadata(group->store);
    bool has_log = metadata->origin.group_id != 0;
    const struct zn_program own = zn_actor_program(&group->actor);
    const struct zn_restorer restorer = {
        .log = group->options.name,
        .takes_other_log = group->options.restore_other_log,
        .program = zn_group_keeps_state(group) ? &own : NULL,
    };
    if (zn_logstore_restore(group->store, path, &restorer, &fault) != 0) {
        bool is_of_backup = strncmp(fault.file, path, sizeof fault.file - 1) == 0;
        if (is_of_backup && has_log)
            return zn_logstore_explain(
                group->store, &fault,
                "the data directory already contains a log. Start the replica "
                "without the option `restore`",
                diag);
        if (!is_of_backup || (fault.error != ENOENT && fault.error != EACCES))
            return zn_actor_refuse_start(&group->actor, &fault,
                                         "restore a backup that `zmqnet inspect` reports as valid",
                                         diag);
        fault.code = ZMQNET_ECONFIG;
        const char *remedy =
            "set the option `restore` to a file from `zmqnet backup` that this user can read";
        if (zn_restore_is_directory(group->options.restore))
            remedy = "set the option `restore` to a directory from `zmqnet backup --all` that this "
                     "user can read. The name of the log and its number of shards must match the "
                     "files in that directory";
        return zn_logstore_explain(group->store, &fault, remedy, diag);
    }
    if (has_log)
        zn_startup_report_leftover_restore(group);
    return 0;
}

/* A replica that keeps no log was started with --restore like the others, but never loads its copy
 * of the backup. If it gets another role, it can join without. */
static int drop_damaged_backup(struct zn_group *group, struct zn_fault *fault)
{
    int rc = zn_logstore_drop_damaged_backup(group->store, fault);
    if (rc == 0 && fault->code != 0)
        zn_events_report_fault(&group->actor, ZN_CONTINUE, fault,
                               "this replica stores no log, so it continues without its copy of "
                               "the backup. Check the disk");
    return rc;
}

static bool has_unused_backup(const struct zn_group *group)
{
    const struct zn_metadata *metadata = zn_logstore_metadata(group->store);
    return metadata->origin.group_id == 0 && metadata->snapshot_index > 0 &&
           !group->options.restore && zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE;
}

static bool may_rename(const struct zn_group *group, const struct zn_raft_command *configuration,
                       uint64_t member_id)
{
    struct zn_raft_configuration conf;
    zn_raft_configuration_decode(configuration, &conf);
    return zn_raft_is_sole_member(&conf, member_id) &&
           zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_MEMBER;
}

/* A sole member's directory is opened under its former name, until zn_group_rename(). Recovery
 * writes, so an inspection decides that: any other directory stays untouched. */
static int open_directory(struct zn_group *group, const struct zn_logstores *others,
                          struct zn_fault *fault)
{
    const struct zmqnet_raft_options *options = &group->options;
    struct zn_claim claim = zn_actor_claim(&group->actor, may_lose_data(group));
    int rc = zn_logstore_lock(group->store, others, &claim, fault);
    if (rc != ZMQNET_ECONFIG || !zn_actor_has_other_name(&group->actor))
        return rc;

    struct zn_inspection found = {0};
    struct zn_fault unread;
    size_t logs_n = zn_inspect(&found, options->data_dir, &unread) == 0 ? found.logs_n : 0;
    for (size_t i = 0; i < logs_n; i++) {
        const struct zn_inspected_log *log = &found.logs[i];
        claim.replica = log->metadata.replica;
        if (strcmp(log->name, options->name) == 0 &&
            may_rename(group, log->members, log->member_id))
            rc = zn_logstore_lock(group->store, others, &claim, fault);
    }
    zn_inspection_free(&found);
    return rc;
}

int zn_group_rename(struct zn_group *group, struct zmqnet_diag *diag)
{
    if (!zn_actor_has_other_name(&group->actor))
        return 0;
    const char *name = zn_roster_self(&group->roster)->name;
    const struct zn_raft_status status = zn_group_raft_status(group);
    struct zn_fault fault;
    /* The inspection had no lock, and knows nothing of a new member id after a quarantine. */
    if (!may_rename(group, status.configuration, status.member_id)) {
        zn_metadata_refuse_replica(zn_logstore_metadata(group->store), name, &fault);
        return zn_actor_refuse_start(&group->actor, &fault, NULL, diag);
    }
    if (zn_logstore_rename(group->store, name, &fault) != 0)
        return zn_actor_refuse_start(&group->actor, &fault, NULL, diag);
    return 0;
}

static struct zn_recovery_reader reader_for(struct zn_group *group)
{
    struct zn_raft_loader *loader = &group->startup.loader;
    loader->leases = group->options.leases;
    loader->aligns_heartbeats = group->heartbeats != NULL;
    loader->has_state_on_disk = group->options.sync != NULL;
    loader->replay_entries = group->limits.replay_entries;
    loader->replay_bytes = group->limits.replay_bytes;
    return (struct zn_recovery_reader){begin_replay, {replay_record, loader}};
}

void zn_startup_create(struct zn_group *group, const struct zn_logstore *neighbour,
                       uint64_t storage_id)
{
    const struct zn_claim claim = {
        .replica = zmqnet_node_name(group->actor.node),
        .may_lose = true,
        .storage_id = storage_id,
    };
    const struct zn_recovery_reader reader = reader_for(group);
    zn_logstore_create(group->store, neighbour, &claim, &reader);
}

int zn_startup_open(struct zn_group *group, const struct zn_logstores *others,
                    struct zmqnet_diag *diag)
{
    struct zn_startup *startup = &group->startup;
    struct zn_fault fault;
    if (open_directory(group, others, &fault) != 0)
        return zn_actor_refuse_corrupt(&group->actor, &fault, wants_other_member(&group->roster),
                                       diag);
    if (group->options.restore && restore(group, diag) != 0)
        return diag->code;
    if (has_unused_backup(group) && drop_damaged_backup(group, &fault) != 0)
        return zn_actor_refuse_start(&group->actor, &fault, NULL, diag);
    startup->origin = zn_logstore_metadata(group->store)->origin;
    zn_raft_command_ref(startup->origin.members);

    bool has_log = startup->origin.group_id != 0;
    bool may_lose = may_lose_data(group) && !zn_actor_has_other_name(&group->actor);
    const struct zn_recovery_reader reader = reader_for(group);
    if (zn_logstore_recover(group->store, &reader, may_lose, &startup->found, &fault) != 0) {
        struct zn_datafile file;
        if (!has_log && zn_datafile_parse(fault.file, ZN_IN_SUBDIRECTORY, &file))
            return zn_actor_refuse_start(&group->actor, &fault,
                                         "start the replica with the option `restore` again", diag);
        return zn_actor_refuse_corrupt(&group->actor, &fault, wants_other_member(&group->roster),
                                       diag);
    }
    if (has_log && !zn_logstore_awaits_file(group->store))
        zn_startup_start_raft(group, &startup->found);
    else
        discard(&startup->loader); /* a later recovery makes another one */
    return 0;
}

void zn_startup_close(struct zn_group *group)
{
    struct zn_startup *startup = &group->startup;
    discard(&startup->loader);
    zn_raft_command_drop(&startup->origin.members);
}

/* ---- whether the log can do without this replica's files ---- */

/* Asks all replicas, since one without a Raft instance knows no leader. */
void zn_startup_ask_for_quorum(struct zn_group *group)
{
    const struct zn_protocol_message m = {
        .type = ZN_PROTOCOL_MSG_QUORUM,
        .quorum.sent_us = group->actor.now_us,
    };
    for (int slot = 0; slot < group->roster.n; slot++)
        if (slot != group->roster.self)
            zn_outbox_send(group, slot, &m);
}

void zn_startup_receive(struct zn_group *group, int from, const struct zn_quorum_request *request)
{
    const struct zn_raft_status status = zn_group_raft_status(group);
    struct zn_raft_member_status progress[ZN_REPLICAS_MAX];
    struct zn_protocol_message m = {.type = ZN_PROTOCOL_MSG_QUORUM_RESPONSE};
    zn_group_progress(group, progress);
    if (zn_redundancy_respond(&group->roster, &status, progress, from, request, &m.quorum_response))
        zn_outbox_send(group, from, &m);
}

static bool may_never_catch_up(const struct zn_group *group)
{
    return group->actor.was_disk_full || zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE;
}

void zn_startup_receive_response(struct zn_group *group, const struct zn_quorum_response *response)
{
    if (!zn_redundancy_is_fresh(response, group->actor.now_us))
        return;
    if (zn_logstore_awaits_file(group->store) && response->has_majority)
        zn_logstore_give_up_file(group->store);
    else if (zn_group_is_running(group) && may_never_catch_up(group) && response->has_copies)
        zn_logstore_release_quarantine(group->store);
}

/* The configuration that has the new member id comes behind every entry that the old one has
 * acknowledged. So a disk that has this configuration has all that the quarantine could give. */
static bool is_caught_up_member(const struct zn_group *group)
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

void zn_startup_tick(struct zn_group *group)
{
    struct zn_startup *startup = &group->startup;
    if (group->actor.now_us < startup->next_quarantine_us)
        return;
    startup->next_quarantine_us = group->actor.now_us + QUARANTINE_CHECK_US;
    if (!zn_group_is_running(group) || !zn_logstore_status(group->store).has_quarantine)
        return;
    if (is_caught_up_member(group))
        zn_logstore_release_quarantine(group->store);
    else if (may_never_catch_up(group))
        zn_startup_ask_for_quorum(group);
}
