/* SPDX-License-Identifier: MIT */
#include "group/bootstrap_driver.h"

#include <assert.h>
#include <inttypes.h>

#include "cluster/upgrade.h"
#include "group/calls_driver.h"
#include "group/internal.h"
#include "group/outbox.h"
#include "group/startup.h"
#include "os/entropy.h"

void zn_bootstrap_driver_init(struct zn_group *group)
{
    const struct zn_log_origin *origin = &group->startup.origin;
    const struct zn_metadata *metadata = zn_store_metadata(group->store);
    const struct zn_bootstrap_identity own = {
        .storage_id = metadata->storage_id,
        .log_id = origin->log_id,
        .backup_id = origin->backup_id,
        .backup_index = origin->backup_index,
        .knows_of_log = metadata->knows_of_log,
        .pledge = metadata->pledge,
        .backup_program = group->startup.found.snapshot_program,
    };
    const struct zn_bootstrap_options options = {
        .restores = group->options.restore != NULL,
        .only_joins = group->options.replace,
        .program = zn_roster_self(&group->roster)->announced,
        .seed = zn_rand_incarnation(),
    };
    zn_bootstrap_init(&group->bootstrap, &own, options);
    zn_bootstrap_follow_file(&group->bootstrap, &group->roster, group->actor.now_us);
    group->bootstrap_driver.knows_of_log = own.knows_of_log;
    group->bootstrap_driver.pledge = own.pledge;
}

/* A replica that hears of its committed removal takes a new member id (raft/recovery.c), and keeps
 * the configuration that has the old one. */
static bool is_removed(const struct zn_group *group)
{
    const struct zn_replica *self = zn_roster_self(&group->roster);
    const struct zn_raft_status status = zn_group_raft_status(group);
    if (!group->raft || self->wanted != ZMQNET_ROLE_NONE || status.role != ZMQNET_ROLE_NONE)
        return false;
    return self->member.id != 0 || status.configuration_index <= status.commit_index;
}

/* ---- recording that there is a log, or a pledge ---- */

void zn_bootstrap_driver_recorded(struct zn_group *group, const struct zn_store_completion *saved)
{
    group->bootstrap_driver.record = saved->rc == 0 ? ZN_RECORD_DURABLE : ZN_RECORD_FAILED;
    if (saved->rc == 0)
        zn_bootstrap_recorded(&group->bootstrap, group->bootstrap_driver.pledge);
    else
        group->bootstrap_driver.has_failed = true; /* the store has reported the fault */
}

static void record_if_due(struct zn_group *group)
{
    const struct zn_bootstrap_identity *own = &group->bootstrap.own;
    struct zn_bootstrap_driver *driver = &group->bootstrap_driver;
    if (group->bootstrap.state != ZN_BOOTSTRAP_DISCOVERING || driver->record == ZN_RECORD_SAVING)
        return;
    bool is_due =
        driver->knows_of_log != own->knows_of_log || driver->pledge.attempt != own->pledge.attempt;
    if (driver->record == ZN_RECORD_FAILED)
        is_due = !zn_store_backs_off(group->store, ZN_WORK_METADATA, group->actor.now_us);
    if (!is_due)
        return;
    driver->knows_of_log = own->knows_of_log;
    driver->pledge = own->pledge;
    driver->record = ZN_RECORD_SAVING;
    const struct zn_bootstrap_record record = {.knows_of_log = own->knows_of_log,
                                               .pledge = own->pledge};
    zn_store_save_bootstrap(group->store, record);
}

/* ---- making the log id durable ---- */

/* After a full or failing disk, the next response tries again. */
static void persist_failed(struct zn_group *group, const struct zn_fault *fault, int rc)
{
    if (rc != ZMQNET_ESYSTEM)
        zn_events_report_fault(&group->actor, ZN_STOP, fault, NULL);
    else if (!group->bootstrap_driver.has_failed)
        zn_events_report_fault(&group->actor, ZN_CONTINUE, fault, NULL);
    group->bootstrap_driver.has_failed = true;
    zn_bootstrap_persisted(&group->bootstrap, 0);
}

void zn_bootstrap_driver_persisted(struct zn_group *group, const struct zn_store_completion *begun)
{
    if (begun->rc != 0) {
        persist_failed(group, &begun->fault, begun->rc);
        return;
    }
    zn_bootstrap_persisted(&group->bootstrap, group->startup.origin.log_id);
    zn_startup_start_raft(group, &begun->recovered);
    zn_calls_driver_restart_reads(group);
    if (!group->bootstrap.is_founder && group->bootstrap.options.restores)
        zn_startup_report_leftover_restore(group);
    bool is_shared = zn_store_place(group->store).name[0] != '\0';
    if (!group->bootstrap.is_founder)
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_JOINING,
                         "the %s is new, and the others have a log: they send it, and until then "
                         "this replica neither votes nor counts",
                         is_shared ? "subdirectory" : "data directory");
    else if (group->bootstrap.own.backup_id != 0)
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BOOTSTRAPPED,
                         "a new log begins with the state of the backup");
    else
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BOOTSTRAPPED,
                         "a new log begins, since the %s of all replicas are new",
                         is_shared ? "subdirectories" : "data directories");
}

/* Takes over the reference to the first configuration, which only the founder has. */
static void start_persisting(struct zn_group *group, uint64_t log_id,
                             struct zn_raft_command *first_configuration)
{
    struct zn_log_origin *origin = &group->startup.origin;
    assert(group->bootstrap.state == ZN_BOOTSTRAP_PERSISTING);
    assert(!group->raft);
    origin->log_id = log_id;
    origin->backup_id = group->bootstrap.own.backup_id;
    origin->backup_index = group->bootstrap.own.backup_index;
    zn_raft_command_drop(&origin->members);
    origin->members = first_configuration;
    zn_store_begin_log(group->store, origin);
}

void zn_bootstrap_driver_begin_with(struct zn_group *group, uint64_t log_id,
                                    struct zn_raft_command *first_configuration)
{
    zn_bootstrap_found(&group->bootstrap);
    start_persisting(group, log_id, zn_raft_command_ref(first_configuration));
}

static void found(struct zn_group *group)
{
    uint64_t log_id = zn_rand_incarnation();
    struct zn_raft_command *first =
        zn_bootstrap_first_configuration(&group->bootstrap, &group->roster);
    if (first)
        start_persisting(group, log_id, first);
    else
        zn_events_out_of_memory(&group->actor);
}

/* Before each call that may found the log. */
static void update_veto(struct zn_group *group)
{
    const struct zn_group_owner *owner = &group->owner;
    group->bootstrap.is_vetoed = owner->may_begin_log && !owner->may_begin_log(group->actor.handle);
}

static void try_found(struct zn_group *group)
{
    update_veto(group);
    if (zn_bootstrap_try_found(&group->bootstrap, &group->roster, group->actor.now_us) ==
        ZN_BOOTSTRAP_FOUND)
        found(group);
}

/* ---- what the replica waits for ---- */

static const char *backup_mismatch(const struct zn_bootstrap *bootstrap, int slot)
{
    if (bootstrap->own.backup_id == 0)
        return "begins with a backup, and this replica with none";
    if (bootstrap->replicas[slot].backup_id == 0)
        return "begins with no backup";
    return "begins with a different backup";
}

static void report_obstacle(struct zn_group *group, struct zn_obstacle obstacle)
{
    const char *peer = "";
    if (obstacle.slot != ZN_NO_SLOT)
        peer = group->roster.replicas[obstacle.slot].name;
    switch (obstacle.kind) {
    case ZN_OBSTACLE_NONE: break;
    case ZN_OBSTACLE_LOST_MAJORITY:
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "the data directory is new, and most other replicas have lost theirs, "
                         "too: start them with the directories that they had, or restore a backup");
        break;
    case ZN_OBSTACLE_SEVERAL_LOGS:
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "the data directory is new, and the others have different logs: choose "
                         "one log, and start the replicas of any other with empty directories");
        break;
    case ZN_OBSTACLE_ONLY_JOINS:
        zn_events_report(
            &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
            "no replica has a log, and this one may only join one: start them with "
            "the directories that they had, or restore a backup without the option `replace`");
        break;
    case ZN_OBSTACLE_KNOWS_OF_LOG:
        zn_events_report(
            &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
            "this replica has heard of a log, or has begun to restore one, and begins "
            "no empty one: start the members of that log, or start with the option `restore`; "
            "for an empty log, name a new directory");
        break;
    case ZN_OBSTACLE_PLEDGED:
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "%s has begun to found the log with this replica, and only it knows "
                         "whether it has: list it in the peers file, and start it; if it is lost, "
                         "start this replica with a new data directory",
                         *peer ? peer : "a replica of an earlier peers file");
        break;
    case ZN_OBSTACLE_PEER_OTHER_MEMBERS:
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "%s would found the log with other members or roles: give all replicas "
                         "the same peers file, and run `zmqnet reload`",
                         peer);
        break;
    case ZN_OBSTACLE_PEER_HAS_LOG:
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "%s has a log that began with this backup, and may have gone on: start "
                         "its members with the directories that they had, or restore what "
                         "`zmqnet backup -n` gives",
                         peer);
        break;
    case ZN_OBSTACLE_PEER_OTHER_BACKUP:
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "%s %s: start all replicas with the option `restore` and the same backup",
                         peer, backup_mismatch(&group->bootstrap, obstacle.slot));
        break;
    case ZN_OBSTACLE_PEER_OTHER_PROGRAM:
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "%s runs the program %s, and this replica %s: start the same one at all "
                         "members and observers",
                         peer,
                         zn_program_text(group->bootstrap.replicas[obstacle.slot].program.name),
                         zn_program_text(group->options.program));
        break;
    case ZN_OBSTACLE_PEER_REFUSES:
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "%s may only join a log, and no replica has one: its messages say why",
                         peer);
        break;
    case ZN_OBSTACLE_PEER_SILENT:
        /* An owner that can veto a restore allows it only while all replicas run. */
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "the restore waits for %s, which %s", peer,
                         group->owner.may_begin_log
                             ? "runs without this backup: start it with the option `restore`"
                             : "does not respond: start it, or remove it from all peers files");
        break;
    case ZN_OBSTACLE_RENAME_OTHER_LOG:
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "this replica brings the log of a sole member, and %s has a different "
                         "log: only one replica may bring a data directory, so choose one, and "
                         "start the others with empty ones",
                         peer);
        break;
    case ZN_OBSTACLE_RENAME_SILENT:
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING,
                         "this replica brings the log of a sole member, and waits for %s to say "
                         "that it has no other: start all other replicas of the peers file, with "
                         "empty data directories",
                         peer);
        break;
    }
}

/* ---- Discover ---- */

/* Whether the replica may have this group, or is to have it. A restore asks all replicas. */
static bool is_concerned(const struct zn_group *group, int slot)
{
    const struct zn_replica *replica = &group->roster.replicas[slot];
    if (!group->owner.is_holder || group->bootstrap.options.restores)
        return true;
    return replica->wanted != ZMQNET_ROLE_NONE || replica->member.id != 0 ||
           group->owner.is_holder(group->actor.handle, replica->name);
}

void zn_bootstrap_driver_send(struct zn_group *group, int to)
{
    struct zn_cluster_message m = {.type = ZN_CLUSTER_MSG_DISCOVER};
    m.discover.member_id = group->bootstrap.own.storage_id;
    m.discover.members_hash = group->bootstrap.members_hash;
    if (group->raft)
        m.discover.member_id = zn_group_raft_status(group).member_id;
    else
        m.discover.pledge = group->bootstrap.durable_pledge;
    if (to != group->roster.self && is_concerned(group, to))
        zn_outbox_send(group, to, &m);
}

static void send_to_all(struct zn_group *group)
{
    for (int slot = 0; slot < group->roster.n; slot++)
        zn_bootstrap_driver_send(group, slot);
}

static void ask_for_programs(struct zn_group *group)
{
    if (group->leader != group->roster.self ||
        group->actor.now_us < group->bootstrap_driver.ask_programs_us)
        return;
    group->bootstrap_driver.ask_programs_us = group->actor.now_us + ZN_RAFT_HEARTBEAT_US;
    for (int slot = 0; slot < group->roster.n; slot++)
        if (zn_upgrade_must_ask(&group->roster, slot))
            zn_bootstrap_driver_send(group, slot);
}

void zn_bootstrap_driver_tick(struct zn_group *group)
{
    record_if_due(group);
    ask_for_programs(group);
    /* Raft's first tick only recovers, and before its second the roster has its configuration. */
    if (group->raft)
        zn_raft_hold_campaign(group->raft, group->actor.now_us,
                              zn_bootstrap_is_held(&group->bootstrap, &group->roster));
    bool is_unlisted = group->raft && zn_group_raft_status(group).role == ZMQNET_ROLE_NONE;
    if (!zn_bootstrap_is_discover_due(&group->bootstrap, &group->roster, is_unlisted,
                                      group->actor.now_us))
        return;
    send_to_all(group);
    struct zn_bootstrap *bootstrap = &group->bootstrap;
    try_found(group);
    record_if_due(group);
    /* The owner reports the reason for its veto. */
    if (!group->policy.ignores_obstacles && !bootstrap->is_vetoed)
        report_obstacle(group,
                        zn_bootstrap_take_obstacle(bootstrap, &group->roster, group->actor.now_us));
}

void zn_bootstrap_driver_check_member_id(struct zn_group *group)
{
    uint64_t before = group->bootstrap_driver.member_id;
    group->bootstrap_driver.member_id = zn_group_raft_status(group).member_id;
    if (before == 0 || before == group->bootstrap_driver.member_id)
        return;
    send_to_all(group);
    if (zn_roster_self(&group->roster)->wanted == ZMQNET_ROLE_NONE)
        return; /* it has learned of its removal, and misses nothing */
    zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_JOINING,
                     "the data directory is stale: the other replicas send what is missing, and "
                     "until then this replica neither votes nor counts");
}

void zn_bootstrap_driver_receive(struct zn_group *group, int from,
                                 const struct zn_discover *request)
{
    const struct zn_raft_status status = zn_group_raft_status(group);
    const struct zn_cluster_message response = {
        .type = ZN_CLUSTER_MSG_DISCOVER_RESPONSE,
        .discover_response = zn_bootstrap_respond(&group->bootstrap, &group->roster, from, &status,
                                                  is_removed(group), request),
    };
    zn_outbox_send(group, from, &response);
    if (zn_roster_is_copied(&group->roster, request->member_id)) {
        zn_events_report(&group->actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH,
                         "%s runs on a copy of this data directory, and each may have entries that "
                         "the other lacks: choose one, and start all other replicas with empty "
                         "directories",
                         group->roster.replicas[from].name);
        return;
    }
    (void)zn_roster_announce(&group->roster, from, request->member_id, group->actor.now_us);
    try_found(group); /* the request may have brought the last pledge */
}

void zn_bootstrap_driver_receive_response(struct zn_group *group, int from, uint64_t log_id,
                                          const struct zn_discover_response *response)
{
    if (group->roster.replicas[from].is_up)
        group->roster.replicas[from].announced = response->program;
    update_veto(group);
    switch (zn_bootstrap_receive(&group->bootstrap, &group->roster, from, log_id, response,
                                 group->actor.now_us)) {
    case ZN_BOOTSTRAP_WAIT: break;
    case ZN_BOOTSTRAP_FOUND: found(group); break;
    case ZN_BOOTSTRAP_JOIN: start_persisting(group, log_id, NULL); break;
    case ZN_BOOTSTRAP_STOP_LOG_EXISTS:
        if (group->policy.restore_awaits_removal)
            break;
        zn_events_report(
            &group->actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH,
            "%s still has a log, which did not begin with this backup, so nothing is "
            "restored: to join that log, start without the option `restore`; to give it up, stop "
            "that replica first, and keep its directory",
            group->roster.replicas[from].name);
        break;
    }
}

/* ---- another log ---- */

static bool is_from_old_version(struct zn_group *group, int from, enum zn_cluster_message_type type)
{
    bool is_old = type < ZN_CLUSTER_MSG_RAFT;
    if (is_old && !group->bootstrap_driver.runs_old_version[from])
        zn_events_report(
            &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_MISMATCH,
            "%s runs the log of zmqnet 0.2.0 or earlier, and is ignored: take a backup "
            "with 0.2.0, and restore it with this version at all replicas",
            group->roster.replicas[from].name);
    group->bootstrap_driver.runs_old_version[from] = is_old;
    return is_old;
}

bool zn_bootstrap_driver_is_same_log(struct zn_group *group, int from,
                                     const struct zn_cluster_header *header)
{
    if (is_from_old_version(group, from, header->type))
        return false;
    enum zn_log_id_verdict verdict = zn_bootstrap_check_log_id(
        &group->bootstrap, &group->roster, from, header->log_id, is_removed(group));
    if (verdict == ZN_LOG_ID_OURS)
        return true;

    if (header->type != ZN_CLUSTER_MSG_WRONG_LOG)
        zn_outbox_send(group, from, &(struct zn_cluster_message){.type = ZN_CLUSTER_MSG_WRONG_LOG});
    if (verdict == ZN_LOG_ID_OUTVOTED)
        zn_events_report(&group->actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH,
                         "the data directory belongs to a different log (%016" PRIx64 ") than "
                         "those of the others (%016" PRIx64 "), and is left alone: keep it until "
                         "you know which log you need",
                         group->bootstrap.own.log_id, header->log_id);
    else if (verdict == ZN_LOG_ID_NEWLY_WRONG)
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_MISMATCH,
                         "%s has the data directory of a different log (%016" PRIx64 "), and is "
                         "ignored",
                         group->roster.replicas[from].name, header->log_id);
    return false;
}
