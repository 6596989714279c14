/* SPDX-License-Identifier: MIT */
#include "log/actor/bootstrap_events.h"

#include <assert.h>
#include <inttypes.h>

#include "log/actor/datadir.h"
#include "log/actor/events.h"

#define REPORT_WAITING(actor, ...)                                                                 \
    zn_events_report(actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_WAITING, __VA_ARGS__)

/* ---- a replica without a log ---- */

static const char *backup_mismatch(const struct zn_bootstrap *bootstrap, int slot)
{
    if (bootstrap->options.backup_id == 0)
        return "has a backup to restore, but this replica has none";
    if (bootstrap->peers[slot].report.backup_id == 0)
        return "has no backup to restore";
    return "has a different backup to restore";
}

static void report_peer(struct zn_actor *actor, const struct zn_bootstrap *bootstrap,
                        struct zn_blocked blocked)
{
    const char *peer = actor->roster->replicas[blocked.slot].name;
    const struct zn_program *program = &bootstrap->peers[blocked.slot].report.program;
    bool lacks_request =
        blocked.reason == ZN_BLOCKED_PEER_SILENT || blocked.reason == ZN_BLOCKED_PEER_OTHER_BACKUP;
    if (bootstrap->options.backup_id == ZN_EMPTY_BACKUP_ID && lacks_request) {
        REPORT_WAITING(actor,
                       "this shard restarts empty only if you request it at every member of the "
                       "shard. Stop %s, run %s there with --restart-empty, and start it again",
                       peer, zn_remove_command(NULL, actor->options->name).text);
        return;
    }
    switch (blocked.reason) {
    case ZN_BLOCKED_PEER_SILENT:
        if (bootstrap->options.restores)
            REPORT_WAITING(actor,
                           "the restore is waiting for %s. Start that replica with the option "
                           "`restore`, or remove it from all peers files",
                           peer);
        else if (bootstrap->is_not_set_up)
            REPORT_WAITING(actor,
                           "this replica has no data, and is waiting for %s, which may have the "
                           "log. Start every replica in the peers file. If this replica had data, "
                           "check that its disk is mounted",
                           peer);
        else
            REPORT_WAITING(actor,
                           "this replica has no log yet, and %s has not opened the log. Start "
                           "every replica in the peers file with this log. If they are already "
                           "running, their peers file may be out of date. In that case, copy this "
                           "peers file to them, and run `zmqnet reload`",
                           peer);
        break;
    case ZN_BLOCKED_PEER_HAS_LOG:
        REPORT_WAITING(actor,
                       "%s has a log that was already restored from this backup, and may have "
                       "newer entries. Start the members of that log with their data directories, "
                       "or restore a new backup that you take with `zmqnet backup -n %s FILE`",
                       peer, peer);
        break;
    case ZN_BLOCKED_PEER_OTHER_FILE:
        REPORT_WAITING(actor,
                       "the log cannot be bootstrapped, because %s has a different peers "
                       "file. Give all replicas the same file, and run `zmqnet reload`",
                       peer);
        break;
    case ZN_BLOCKED_PEER_OTHER_BACKUP:
        REPORT_WAITING(actor,
                       "%s %s. Start all replicas with the option `restore` and the same "
                       "backup",
                       peer, backup_mismatch(bootstrap, blocked.slot));
        break;
    case ZN_BLOCKED_PEER_OTHER_ANCESTORS:
        REPORT_WAITING(
            actor,
            "the restore is waiting, because the option `restore_as_copy` differs between "
            "this replica and %s. Set that option at all replicas, or at none",
            peer);
        break;
    case ZN_BLOCKED_PEER_OTHER_PROGRAM:
        REPORT_WAITING(actor,
                       "%s runs the program %s, but this replica runs %s. Start the same "
                       "program at all members and observers",
                       peer, zn_program_phrase(program).text,
                       zn_program_phrase(&bootstrap->options.program).text);
        break;
    default:
        assert(blocked.reason == ZN_BLOCKED_PEER_REFUSES);
        if (bootstrap->options.restores)
            REPORT_WAITING(actor,
                           "the restore is waiting for %s, which may only join an existing log. "
                           "Start that replica with the option `restore` and without `replace`",
                           peer);
        else
            REPORT_WAITING(actor,
                           "%s may only join an existing log, but no replica has a log. The "
                           "messages of %s explain why",
                           peer, peer);
    }
}

static void report_not_set_up(struct zn_actor *actor, const struct zn_bootstrap *bootstrap)
{
    if (bootstrap->options.restores)
        REPORT_WAITING(actor, "no replica has data, and the restore is waiting for a confirmation, "
                              "because the option `restore` may be left over. If there was newer "
                              "data, check that its disk is mounted. To restore the backup, run "
                              "`zmqnet cluster create --data DIR` at one replica");
    else
        REPORT_WAITING(actor,
                       "this replica is not set up: it has no data, and %s. If it had data, check "
                       "that its disk is mounted, or restore a backup. For a new installation, run "
                       "`zmqnet cluster create --data DIR` at one machine%s",
                       bootstrap->stance == ZN_STANCE_OBJECTS
                           ? "its backups or its cluster show that the log has existed"
                           : "knows of no other replica that has any",
                       zn_node_is_managed(actor->node) ? ", and let the others join" : "");
}

void zn_bootstrap_report_blocked(struct zn_actor *actor, struct zn_bootstrap *bootstrap)
{
    const struct zn_blocked blocked = zn_bootstrap_find_blocked(bootstrap, actor->roster);
    if (!zn_bootstrap_should_tell(bootstrap, blocked, actor->now_us))
        return;
    bool lacks_log =
        blocked.reason == ZN_BLOCKED_ONLY_JOINS || blocked.reason == ZN_BLOCKED_LOG_EXISTS;
    if (lacks_log && zn_actor_is_recoverable(actor) && !bootstrap->options.restores) {
        REPORT_WAITING(actor, "this machine has lost its data, and no running machine has a copy. "
                              "Start the other machines, or recover from a backup");
        return;
    }
    switch (blocked.reason) {
    case ZN_BLOCKED_LOST_MAJORITY:
        REPORT_WAITING(actor,
                       "the data directory is new, and too few other replicas have the log "
                       "to continue it. Start the replicas with their previous data directories, "
                       "or restore a backup");
        break;
    case ZN_BLOCKED_SEVERAL_LOGS:
        REPORT_WAITING(actor,
                       "the data directory is new, and the other replicas have different "
                       "logs. Choose one log, and start the replicas of the other logs with empty "
                       "data directories");
        break;
    case ZN_BLOCKED_ONLY_JOINS:
        if (bootstrap->options.restores)
            REPORT_WAITING(actor,
                           "the backup is not restored. This replica cannot start a log, and may "
                           "only join one, because the option `replace` is set. To restore the "
                           "backup, remove that option and restart the replica");
        else
            REPORT_WAITING(
                actor, "no replica has a log, and this replica may only join one, because the "
                       "option `replace` is set. Start the replicas with their previous data "
                       "directories. To bootstrap or restore a log instead, remove that option");
        break;
    case ZN_BLOCKED_LOG_EXISTS:
        REPORT_WAITING(actor, "this replica will not bootstrap an empty log, because it has "
                              "learned that a log exists or has started a restore. Start the "
                              "members of that log, or use the option `restore` with a backup of "
                              "the whole log. If you want an empty log, use a new data directory");
        break;
    case ZN_BLOCKED_IN_DOUBT:
        REPORT_WAITING(actor,
                       "%s started bootstrapping this log, and the outcome is unknown. List that "
                       "replica in the peers file and start it. If it is permanently lost, restart "
                       "this replica with a new data directory",
                       blocked.slot == ZN_NO_SLOT ? "a replica of an earlier peers file"
                                                  : actor->roster->replicas[blocked.slot].name);
        break;
    case ZN_BLOCKED_NOT_SET_UP: report_not_set_up(actor, bootstrap); break;
    default: report_peer(actor, bootstrap, blocked);
    }
}

void zn_bootstrap_report_stopped_restore(struct zn_actor *actor, int slot)
{
    const char *peer = actor->roster->replicas[slot].name;
    zn_events_report(actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH,
                     "nothing is restored, because %s still has a log that did not start from this "
                     "backup. To join that log, start without the option `restore`. To replace "
                     "that log, stop %s first, and keep its data directory",
                     peer, peer);
}

/* ---- a replica that meets another log ---- */

void zn_bootstrap_report_hold(struct zn_actor *actor, struct zn_bootstrap *bootstrap,
                              struct zn_blocked hold)
{
    if (!zn_bootstrap_should_tell(bootstrap, hold, actor->now_us))
        return;
    const char *peer = actor->roster->replicas[hold.slot].name;
    bool is_silent = hold.reason == ZN_BLOCKED_PEER_SILENT;
    if (bootstrap->wanted.has_yielded)
        REPORT_WAITING(
            actor,
            "this copy of the log has yielded to another log, so it neither serves nor votes. "
            "To join the other log, move the data directory aside and start with the option "
            "`replace`. "
            "This copy becomes active again when every replica runs without the other log. At "
            "present, %s %s",
            peer, is_silent ? "does not respond" : "has a different log");
    else if (is_silent)
        REPORT_WAITING(actor,
                       "this replica was the sole member of its log, and is waiting for %s to "
                       "confirm that it has no other log. Start all other replicas in the peers "
                       "file with empty data directories",
                       peer);
    else
        REPORT_WAITING(actor,
                       "this replica was the sole member of its log, but %s has a different log. "
                       "Only one of the logs can be kept. Choose the replica whose log to keep, "
                       "and start the other replicas with empty data directories",
                       peer);
}

void zn_bootstrap_report_foreign(struct zn_actor *actor, struct zn_bootstrap *bootstrap)
{
    for (int slot = 0; slot < actor->roster->n; slot++) {
        struct zn_bootstrap_peer *peer = &bootstrap->peers[slot];
        /* A hold and a conflict have their own messages. A peer that keeps restarting with the same
         * data directory is named only once. */
        if (!peer->has_reported || bootstrap->standing.is_held || bootstrap->is_in_conflict)
            continue;
        bool is_foreign = zn_identity_is_foreign(bootstrap, slot);
        if (is_foreign && !peer->was_named_as_foreign)
            zn_events_report(actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_MISMATCH,
                             "%s has the data directory of a different log (%016" PRIx64 "), and "
                             "is ignored",
                             actor->roster->replicas[slot].name, peer->report.identity.log_id);
        peer->was_named_as_foreign = is_foreign;
    }
}

void zn_bootstrap_report_conflict(struct zn_actor *actor, const struct zn_bootstrap *bootstrap)
{
    if (!bootstrap->is_in_conflict) {
        zn_events_report(actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED,
                         "the conflict with an unrelated log has ended");
        return;
    }
    zn_events_report(actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_MISMATCH,
                     "this log (%016" PRIx64 ") refuses all calls, because %s %s an unrelated log "
                     "of the same name. Nothing is deleted. Choose the log to keep. Stop the "
                     "replicas of the other log, move their data directories aside, and start them "
                     "with the option `replace`",
                     bootstrap->durable.identity.log_id,
                     actor->roster->replicas[bootstrap->conflict_slot].name,
                     bootstrap->standing.sees_conflict ? "has" : "is connected to a replica with");
}

void zn_bootstrap_report_yield(struct zn_actor *actor, const struct zn_bootstrap *bootstrap)
{
    const struct zn_yield *yield = &bootstrap->yield;
    if (yield->reason == ZN_YIELD_GENERATION) {
        zn_events_report(
            actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH,
            "this copy of the shard is from before the shard was restored, so it neither serves "
            "nor votes. Its files are kept. To move them aside, stop the replica and run %s",
            zn_remove_command(actor->options->data_dir, actor->options->name).text);
        return;
    }
    zn_events_report(
        actor, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH,
        "the data directory belongs to a different log (%016" PRIx64
        ") than the log at %s (%016" PRIx64
        "). The other log was restored from a backup of this replica's log or of a later log, so "
        "this replica stops. Nothing is deleted. To join the other log, move the data directory "
        "aside and start the replica with the option `replace`",
        bootstrap->durable.identity.log_id, actor->roster->replicas[yield->slot].name,
        yield->log_id);
}
