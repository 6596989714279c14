/* SPDX-License-Identifier: MIT */
#include "log/group/bootstrap_driver.h"

#include <assert.h>
#include <inttypes.h>

#include "base/units.h"
#include "disk/files/limits.h"
#include "log/actor/bootstrap_events.h"
#include "log/actor/replicas.h"
#include "log/group/calls_driver.h"
#include "log/group/internal.h"
#include "log/group/outbox.h"
#include "log/group/startup.h"
#include "log/protocols/join.h"
#include "log/protocols/upgrade.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "raft/limits.h"

#define DISCOVER_INTERVAL_US (100 * ZN_MS)

void zn_bootstrap_driver_init(struct zn_group *group)
{
    const struct zn_metadata *metadata = zn_logstore_metadata(group->store);
    const struct zn_recovered *found = &group->startup.found;
    bool restarts_empty = zn_metadata_restarts_empty(metadata);
    const struct zn_bootstrap_options options = {
        .participants = ZN_PARTICIPANTS_WITH_ROLE,
        .storage_id = metadata->storage_id,
        .program = zn_roster_self(&group->roster)->announced,
        .only_joins = group->options.replace && !restarts_empty,
        .restores = group->options.restore != NULL || restarts_empty,
        .backup_id = group->startup.origin.backup_id,
        .source = found->snapshot_identity,
        .restores_as_copy = group->options.restore && group->options.restore_as_copy,
        .seed = zn_rand_incarnation(),
    };
    zn_bootstrap_init(&group->bootstrap, &group->roster, &options, &metadata->bootstrap);
    group->applier.machine.identity = metadata->bootstrap.identity;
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

/* ---- the record, and the origin of the group ---- */

/* The log id reaches the disk together with the origin, in one write. */
static void start_write(struct zn_group *group)
{
    bool starts_group = zn_bootstrap_is_decided(&group->bootstrap) && zn_group_id(group) == 0;
    const struct zn_bootstrap_record *record = zn_bootstrap_start_write(&group->bootstrap);
    if (starts_group)
        zn_logstore_begin_log(group->store, &group->startup.origin, record);
    else
        zn_logstore_save_bootstrap(group->store, record, 0, NULL);
}

static void write_if_due(struct zn_group *group)
{
    if (zn_bootstrap_must_write(&group->bootstrap) && !zn_group_is_stopped(group) &&
        group->actor.now_us >= group->bootstrap_driver.next_write_us)
        start_write(group);
}

static void end_write(struct zn_group *group, int rc)
{
    struct zn_bootstrap_driver *driver = &group->bootstrap_driver;
    zn_bootstrap_written(&group->bootstrap, rc == 0);
    driver->next_check_us = 0;
    if (rc == 0) {
        driver->next_discover_us = 0;
    } else {
        driver->has_failed = true;
        driver->next_write_us = group->actor.now_us + ZN_RAFT_RETRY_US;
    }
}

/* The store reports a failure of this write itself. */
void zn_bootstrap_driver_recorded(struct zn_group *group,
                                  const struct zn_logstore_completion *saved)
{
    end_write(group, saved->rc);
}

static void report_start(struct zn_group *group)
{
    bool is_initial_member = group->bootstrap_driver.is_initial_member;
    bool is_shared = zn_logstore_place(group->store).name[0] != '\0';
    bool restarts_empty = group->bootstrap.options.backup_id == ZN_EMPTY_BACKUP_ID;
    if (is_initial_member && restarts_empty) {
        zn_events_report(
            &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BOOTSTRAPPED,
            "the shard has restarted empty, as requested by `zmqnet remove --restart-empty`");
        return;
    }
    if (!is_initial_member && group->bootstrap.options.restores && !restarts_empty)
        zn_startup_report_leftover_restore(group);
    bool is_own_restore = group->policy.restores_alone && group->bootstrap.options.restores;
    if (group->policy.is_quiet && !is_own_restore)
        return;
    if (!is_initial_member)
        zn_events_report(
            &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_JOINING,
            "the %s is new, and the other replicas already have a log. Until this replica has "
            "received the log from them, it neither votes nor counts towards a majority",
            is_shared ? "subdirectory" : "data directory");
    else if (group->startup.origin.backup_id != 0)
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BOOTSTRAPPED,
                         "a new log begins with the state of the backup");
    else
        zn_events_report(&group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_BOOTSTRAPPED,
                         "a new log begins, because the %s of all replicas are new",
                         is_shared ? "subdirectories" : "data directories");
}

void zn_bootstrap_driver_persisted(struct zn_group *group,
                                   const struct zn_logstore_completion *begun)
{
    ZN_SOMETIMES(begun->rc != 0, "bootstrapping or joining fails at the disk");
    if (begun->rc != 0 && begun->rc != ZMQNET_ESYSTEM)
        zn_events_report_fault(&group->actor, ZN_STOP, &begun->fault, NULL);
    else if (begun->rc != 0 && !group->bootstrap_driver.has_failed)
        zn_events_report_fault(&group->actor, ZN_CONTINUE, &begun->fault, NULL);
    end_write(group, begun->rc);
    if (begun->rc != 0)
        return;
    group->applier.machine.identity = group->bootstrap.durable.identity;
    zn_startup_start_raft(group, &begun->recovered);
    zn_calls_driver_restart_reads(group);
    report_start(group);
}

void zn_bootstrap_driver_begin_with(struct zn_group *group, const struct zn_group_origin *agreed)
{
    if (!zn_bootstrap_is_decided(&group->bootstrap)) {
        zn_bootstrap_adopt(&group->bootstrap, agreed->identity, 0);
        group->bootstrap_driver.is_initial_member = true;
        group->startup.origin.group_id = agreed->group_id;
        group->startup.origin.members = zn_raft_command_ref(agreed->first_configuration);
    }
    start_write(group);
}

/* The attempt becomes the group id. It is also the log id, unless the owner has one already. */
static void commit(struct zn_group *group)
{
    struct zn_startup *startup = &group->startup;
    struct zn_identity *identity = &group->bootstrap.wanted.identity;
    group->bootstrap_driver.is_initial_member = true;
    startup->origin.group_id = identity->log_id;
    if (group->owner.identity) {
        *identity = group->owner.identity(group->actor.handle);
        identity->generation = zn_identity_next_generation(
            identity->generation, startup->found.snapshot_identity.generation,
            zn_clock_read_us(CLOCK_REALTIME));
    }
    assert(identity->log_id != 0 && !startup->origin.members);
    startup->origin.members = zn_join_initial_configuration(&group->bootstrap, &group->roster,
                                                            &startup->found.snapshot_program);
    if (!startup->origin.members)
        zn_events_out_of_memory(&group->actor);
}

/* ---- sending Discover ---- */

/* Whether the replica may have this group, or is to have it. A restore asks all replicas. */
static bool is_concerned(const struct zn_group *group, int slot)
{
    const struct zn_replica *replica = &group->roster.replicas[slot];
    if (!group->owner.is_holder || group->bootstrap.options.restores)
        return true;
    return replica->wanted != ZMQNET_ROLE_NONE || replica->member.id != 0 ||
           group->owner.is_holder(group->actor.handle, replica->name);
}

static struct zn_bootstrap_report report_for(struct zn_group *group, int to)
{
    group->bootstrap.standing.is_removed = is_removed(group);
    /* A shard never calls zn_identity_judge(), but its newcomers must know of its leader. */
    if (group->owner.identity)
        group->bootstrap.standing.has_leader = zn_group_raft_status(group).leader_id != 0;
    return zn_bootstrap_report_for(&group->bootstrap, &group->roster, to);
}

void zn_bootstrap_driver_send(struct zn_group *group, int to)
{
    if (to == group->roster.self || !is_concerned(group, to))
        return;
    struct zn_protocol_message m = {.type = ZN_PROTOCOL_MSG_DISCOVER};
    m.discover.member_id =
        group->raft ? zn_group_raft_status(group).member_id : group->bootstrap.options.storage_id;
    m.discover.report = report_for(group, to);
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

/* This replica may have missed its own removal, and the present leader may have joined afterwards.
 * Requests for votes go only to known members, so that leader would never learn the member id that
 * it needs to add this replica again. */
static void send_to_unknown_members(struct zn_group *group)
{
    for (int slot = 0; slot < group->roster.n; slot++)
        if (group->roster.replicas[slot].member.id == 0)
            zn_bootstrap_driver_send(group, slot);
}

/* Discover continues after the bootstrap while other logs are around, and while the configuration
 * lacks this replica, because the leader needs the member id that Discover announces. */
static void discover_if_due(struct zn_group *group)
{
    struct zn_bootstrap_driver *driver = &group->bootstrap_driver;
    const struct zn_bootstrap *bootstrap = &group->bootstrap;
    bool has_log = zn_group_id(group) != 0;
    bool takes_part = zn_bootstrap_is_participant(bootstrap, &group->roster, group->roster.self) ||
                      zn_bootstrap_has_voted(bootstrap);
    if (group->actor.now_us < driver->next_discover_us || !takes_part)
        return;
    driver->next_discover_us =
        group->actor.now_us + (has_log ? ZN_RAFT_ELECTION_US : DISCOVER_INTERVAL_US);
    bool is_unlisted = group->raft && zn_group_raft_status(group).role == ZMQNET_ROLE_NONE;
    bool knows_other_log = driver->has_heard_foreign || bootstrap->standing.sees_unrelated;
    if (!has_log || is_unlisted || bootstrap->standing.is_held || knows_other_log)
        send_to_all(group);
    else if (group->raft && zn_group_raft_status(group).leader_id == 0)
        send_to_unknown_members(group);
    driver->has_heard_foreign = false;
    /* The owner reports the reason for its veto. */
    bool is_silent = group->policy.is_quiet && !bootstrap->options.restores;
    if (!has_log && !is_silent && !bootstrap->is_vetoed)
        zn_bootstrap_report_blocked(&group->actor, &group->bootstrap);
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
    zn_events_report(
        &group->actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_JOINING,
        "the data directory is stale. Until this replica has received the missing data from the "
        "other replicas, it neither votes nor counts towards a majority");
}

/* ---- the tick ---- */

static void step(struct zn_group *group)
{
    struct zn_bootstrap *bootstrap = &group->bootstrap;
    const struct zn_group_owner *owner = &group->owner;
    if (owner->may_bootstrap && bootstrap->options.restores && !zn_bootstrap_is_decided(bootstrap))
        bootstrap->is_vetoed = !owner->may_bootstrap(group->actor.handle);
    if (zn_bootstrap_step(bootstrap, &group->roster, group->actor.now_us))
        commit(group);
}

/* The owner has compared whole logs. What is left to check is that this copy belongs to its log,
 * and is of the latest generation. */
static void check_against_owner(struct zn_group *group)
{
    struct zn_bootstrap *bootstrap = &group->bootstrap;
    const struct zn_identity *own = &bootstrap->durable.identity;
    const struct zn_identity required = group->owner.identity(group->actor.handle);
    bootstrap->is_in_conflict = group->owner.is_in_conflict(group->actor.handle);
    if (own->log_id != required.log_id)
        zn_events_report(&group->actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH,
                         "these files belong to a different log (%016" PRIx64 ") than the data "
                         "directory (%016" PRIx64
                         "). To move them aside, stop the replica and run %s",
                         own->log_id, required.log_id,
                         zn_remove_command(group->options.data_dir, group->options.name).text);
    else if (own->generation < required.generation || bootstrap->durable.has_yielded)
        zn_identity_yield(bootstrap, (struct zn_yield){.reason = ZN_YIELD_GENERATION});
}

static enum zn_leadership leadership_of(const struct zn_group *group)
{
    if (zn_identity_is_stray(&group->roster))
        return ZN_LEADERSHIP_STRAY;
    return zn_group_raft_status(group).leader_id != 0 ? ZN_LEADERSHIP_ELECTED : ZN_LEADERSHIP_NONE;
}

static void check_against_peers(struct zn_group *group)
{
    struct zn_bootstrap *bootstrap = &group->bootstrap;
    const struct zn_blocked hold = zn_identity_update_hold(bootstrap, &group->roster);
    if (group->actor.now_us < group->bootstrap_driver.next_check_us)
        return;
    group->bootstrap_driver.next_check_us = group->actor.now_us + ZN_RAFT_HEARTBEAT_US;
    step(group); /* forgets the reports of peers that are down */
    bootstrap->standing.is_removed = is_removed(group);
    bool was_in_conflict = bootstrap->is_in_conflict;
    if (zn_identity_judge(bootstrap, &group->roster, leadership_of(group), group->actor.now_us))
        send_to_all(group);
    if (bootstrap->is_in_conflict != was_in_conflict)
        zn_bootstrap_report_conflict(&group->actor, bootstrap);
    if (!zn_identity_is_yielding(bootstrap))
        zn_bootstrap_report_hold(&group->actor, bootstrap, hold);
    zn_bootstrap_report_foreign(&group->actor, bootstrap);
}

static void check_identity(struct zn_group *group)
{
    const struct zn_bootstrap *bootstrap = &group->bootstrap;
    bool was_in_conflict = bootstrap->is_in_conflict;
    if (!zn_identity_is_yielding(bootstrap))
        (group->owner.identity ? check_against_owner : check_against_peers)(group);
    /* The program is told that its leadership has ended. Its next leadership needs a new term,
     * because programs use the term as a fencing token. */
    if (bootstrap->is_in_conflict && !was_in_conflict && zn_group_is_running(group))
        zn_raft_step_down(group->raft, group->actor.now_us);
    if (!zn_identity_is_yielding(bootstrap))
        return;
    atomic_store(&group->calls.is_closed, true);
    if (zn_identity_may_stop(bootstrap))
        zn_bootstrap_report_yield(&group->actor, bootstrap);
}

void zn_bootstrap_driver_tick(struct zn_group *group)
{
    struct zn_bootstrap *bootstrap = &group->bootstrap;
    if (zn_group_id(group) == 0)
        step(group);
    else
        check_identity(group);
    write_if_due(group);
    /* Raft's first tick only recovers, and before its second the roster has its configuration. */
    if (group->raft)
        zn_raft_hold_campaign(group->raft, group->actor.now_us, bootstrap->standing.is_held);
    ask_for_programs(group);
    discover_if_due(group);
}

/* ---- receiving ---- */

static bool is_other_group(const struct zn_group *group, uint64_t group_id)
{
    return group_id != 0 && zn_group_id(group) != 0 && group_id != zn_group_id(group);
}

bool zn_bootstrap_driver_admits(struct zn_group *group, int from,
                                const struct zn_protocol_header *header)
{
    if (header->type < ZN_PROTOCOL_MSG_RAFT) {
        zn_replicas_report_malformed(&group->actor, from, header->type);
        return false;
    }
    if (header->group_id != 0)
        zn_bootstrap_note_log(&group->bootstrap);
    bool is_foreign = is_other_group(group, header->group_id);
    if (is_foreign && group->owner.identity)
        return false; /* the owner compares the logs */
    group->bootstrap_driver.has_heard_foreign |= is_foreign;
    if (!is_foreign && !zn_identity_has_yielded(&group->bootstrap))
        return true;
    return header->type == ZN_PROTOCOL_MSG_DISCOVER ||
           header->type == ZN_PROTOCOL_MSG_DISCOVER_RESPONSE;
}

/* Returns false if the report is about a copy that this group must never join. */
static bool receive_report(struct zn_group *group, int from, uint64_t group_id,
                           const struct zn_bootstrap_report *report)
{
    const struct zn_identity *theirs = &report->identity;
    if ((group_id == 0) != (theirs->log_id == 0))
        return false; /* no correct replica sends this */
    if (group->owner.identity && theirs->log_id != 0) {
        const struct zn_identity required = group->owner.identity(group->actor.handle);
        if (theirs->log_id != required.log_id || theirs->generation < required.generation)
            return false;
    }
    zn_bootstrap_receive(&group->bootstrap, &group->roster, from, report, group->actor.now_us);
    group->bootstrap_driver.next_check_us = 0;
    return true;
}

void zn_bootstrap_driver_receive(struct zn_group *group, int from, uint64_t group_id,
                                 const struct zn_discover *request)
{
    if (!receive_report(group, from, group_id, &request->report))
        return;
    const struct zn_raft_status status = zn_group_raft_status(group);
    uint64_t backup_index = group->startup.origin.backup_index;
    struct zn_protocol_message m = {.type = ZN_PROTOCOL_MSG_DISCOVER_RESPONSE};
    m.discover_response = (struct zn_discover_response){
        .asker_id = request->member_id,
        .backup_index = backup_index,
        .join = zn_join_offer(&status, backup_index, request->member_id),
        .report = report_for(group, from),
    };
    zn_outbox_send(group, from, &m);
    if (is_other_group(group, group_id))
        return;
    if (zn_roster_is_copied(&group->roster, request->member_id)) {
        zn_events_report(&group->actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH,
                         "%s runs on a copy of this data directory, and each copy may contain "
                         "entries that the other lacks. Choose one copy to keep, and start all "
                         "other replicas with empty data directories",
                         group->roster.replicas[from].name);
        return;
    }
    (void)zn_roster_announce(&group->roster, from, request->member_id, group->actor.now_us);
}

void zn_bootstrap_driver_receive_response(struct zn_group *group, int from, uint64_t group_id,
                                          const struct zn_discover_response *response)
{
    struct zn_bootstrap *bootstrap = &group->bootstrap;
    if (!receive_report(group, from, group_id, &response->report) ||
        is_other_group(group, group_id))
        return;
    if (group->roster.replicas[from].is_up)
        group->roster.replicas[from].announced = response->report.program;
    /* The offer may have been meant for an earlier data directory. */
    if (response->asker_id != bootstrap->options.storage_id)
        return;
    bool is_participant =
        zn_bootstrap_is_participant(bootstrap, &group->roster, group->roster.self);
    if (zn_bootstrap_stops_restore(bootstrap, &group->roster, from) && is_participant &&
        !group->policy.restores_alone)
        zn_bootstrap_report_stopped_restore(&group->actor, from);
    if (!zn_join_group(bootstrap, &group->roster, from, response->join, group->actor.now_us))
        return;
    group->bootstrap_driver.is_initial_member = response->join == ZN_JOIN_AS_INITIAL_MEMBER;
    group->startup.origin.group_id = group_id;
    group->startup.origin.backup_id = response->report.backup_id;
    group->startup.origin.backup_index = response->backup_index;
}
