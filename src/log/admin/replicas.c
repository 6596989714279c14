/* SPDX-License-Identifier: MIT */
#include "log/admin/replicas.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "log/admin/outage.h"
#include "mesh/wire/status_fields.h"

/* ---- divergence ---- */

/* The number in a name such as "kv.17-of-256"; 0 for any other text. */
static unsigned long shard_number(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot ? strtoul(dot + 1, nullptr, 10) : 0;
}

/* Whether the replica is a member that can serve, and can give its state to the others. */
static bool has_sound_state(const struct zmqnet_raft_status *own, const char *name,
                            const char *shard)
{
    if (shard[0] == '\0')
        return own->ready && !zn_condition_has_fault(own) &&
               zn_status_member(own, name).role == ZMQNET_ROLE_MEMBER;
    unsigned long number = shard_number(shard);
    return number < strlen(own->shards.map) && strchr("IDMO", own->shards.map[number]) != nullptr &&
           strcmp(own->shards.worst_diverged, shard) != 0;
}

/* What all replicas say about the differences in one shard, or in a plain log. An index means
 * nothing in another shard. */
struct differences {
    uint64_t first, replayed_to;
    uint64_t applied; /* for a sharded log this is a sum, and thus an upper bound */
    bool has_sound_state;
    bool has_next_version;
};

static struct differences gather_differences(const struct zn_survey_log *r, const char *shard)
{
    struct differences all = {.first = UINT64_MAX};
    ZN_SURVEY_EACH (r, name, own) {
        bool names_shard = strcmp(own->shards.worst_diverged, shard) == 0;
        all.has_sound_state |= has_sound_state(own, name, shard);
        all.has_next_version |= own->version != 0 && own->announced_version > own->version;
        if (names_shard && own->diverged_index != 0 && own->diverged_index < all.first)
            all.first = own->diverged_index;
        if (names_shard && own->replay_diverged_to > all.replayed_to)
            all.replayed_to = own->replay_diverged_to;
        if (own->applied_index > all.applied)
            all.applied = own->applied_index;
    }
    return all;
}

static void advise_on_replay(struct zn_findings *f, const struct differences *all, const char *name,
                             bool is_shard)
{
    ZN_ADVISE(f,
              "Replaying the log gave results that differ from what callers were told. If you have "
              "changed a hand-written state machine, start the previous program.");
    if (!all->has_sound_state) {
        ZN_ADVISE(f, "To keep the new results instead, run:");
        return;
    }
    if (is_shard) /* an empty data directory would lose the other shards, too */
        ZN_ADVISE(f,
                  "Alternatively, remove the shard from the diverged replica, which then gets the "
                  "state of the other members.");
    else
        zn_findings_advise_replacing(f, "Alternatively", name);
    ZN_ADVISE(f,
              "Accept the difference only if the states are equal and just the replies differ. To "
              "accept it, run:");
}

static void advise_on_divergence(struct zn_findings *f, const struct zn_survey_log *r,
                                 const char *name, const struct zmqnet_raft_status *own)
{
    const char *shard = own->shards.worst_diverged;
    const char *log = shard[0] ? shard : own->name;
    const char *option = log[0] ? " --log-name " : "";
    const struct differences all = gather_differences(r, shard);
    if (own->diverged_index == 0) {
        ZN_ADVISE(f, "The replica is still recording the difference. Ask again for the details.");
        return;
    }
    if (own->shards.diverged_n > 1)
        ZN_ADVISE(f, "More shards differ, each at its own entries. The replica's log messages list "
                     "them all.");
    if (all.has_next_version)
        ZN_ADVISE(f, "No new version takes effect while results differ.");
    if (own->replay_diverged_to != 0) {
        advise_on_replay(f, &all, name, shard[0] != '\0');
        ZN_ADVISE(f, "zmqnet diff%s%s --accept %" PRIu64 "..%" PRIu64, option, log, all.first,
                  all.replayed_to);
    } else {
        if (own->diverged && all.has_sound_state && shard[0] == '\0')
            zn_findings_advise_replacing(f, "If the other members are right", name);
        ZN_ADVISE(
            f,
            "Before you restart any more replicas, save the output of: zmqnet diff%s%s %" PRIu64
            "..%" PRIu64,
            option, log, all.first, all.applied > all.first ? all.applied : all.first);
    }
}

/* ---- the other causes ---- */

static void advise_on_space(struct zn_findings *f)
{
    ZN_ADVISE(f, "Enlarge the disk, %sor free space outside the data directory.",
              f->is_managed ? "delete old copies with `zmqnet cluster old-copies`, " : "");
}

static void advise_on_stop(struct zn_findings *f, const struct zmqnet_raft_status *own)
{
    if (own->stopped_index != 0)
        ZN_ADVISE(f, "It cannot apply entry %" PRIu64 "%s.", own->stopped_index,
                  ZN_SHARDS_PHRASE(own, stopped));
    else
        ZN_ADVISE(f, "Shards have stopped there%s.", ZN_SHARDS_PHRASE(own, stopped));
    ZN_ADVISE(f, "Its log messages give the reason. Remove the cause, and restart the replica.");
}

static void advise_on_fault(struct zn_findings *f, const struct zn_survey_log *r, const char *name,
                            const struct zmqnet_raft_status *own, enum zn_condition_cause cause)
{
    switch (cause) {
    case ZN_CONDITION_YIELDED:
        ZN_ADVISE(f, "Its log has yielded to another log. Move its data directory aside.");
        zn_findings_advise_replacing(f, "Then", name);
        break;
    case ZN_CONDITION_HALTED:
        ZN_ADVISE(f, "Remove the cause, and restart the replica. The replica reports: %s.",
                  own->blocker);
        break;
    case ZN_CONDITION_BLOCKED: ZN_ADVISE(f, "The replica reports: %s.", own->blocker); break;
    case ZN_CONDITION_DIRECTORY_REMOVED:
        ZN_ADVISE(f, "The data directory was removed. Keep the replica running, and create an "
                     "empty directory at the same path. For a service, also create its "
                     "subdirectory `log`.");
        break;
    case ZN_CONDITION_DISK_OVERFLOWED:
    case ZN_CONDITION_DISK_FAILED:
        ZN_ADVISE(f, "The error is: %s.", strerror((int)own->disk_error));
        if (cause == ZN_CONDITION_DISK_OVERFLOWED)
            advise_on_space(f);
        else
            ZN_ADVISE(f, "Repair the disk.");
        ZN_ADVISE(f, "The replica logs the file, and resumes by itself. Never delete files in the "
                     "data directory.");
        break;
    case ZN_CONDITION_REPLAY_DIVERGED:
    case ZN_CONDITION_DIVERGED:
    case ZN_CONDITION_DISPUTED: advise_on_divergence(f, r, name, own); break;
    case ZN_CONDITION_STOPPED_OUTDATED:
        ZN_ADVISE(f, "Install the new release at %s, because %s.", name, own->standing_reason);
        break;
    case ZN_CONDITION_CANNOT_APPLY: advise_on_stop(f, own); break;
    default: /* STUCK and SAVE_STUCK */
        ZN_ADVISE(f,
                  "The callback `%s` has not returned for %" PRIu32 " s%s. If it does not return, "
                  "take a backtrace, and restart the replica.",
                  own->stuck, own->stuck_s, ZN_SHARDS_PHRASE(own, stuck));
        break;
    }
}

static void advise_on_warning(struct zn_findings *f, const char *name,
                              const struct zmqnet_raft_status *own, enum zn_condition_cause cause)
{
    if (cause == ZN_CONDITION_SHORT_OF_SPACE) {
        advise_on_space(f);
        ZN_ADVISE(f, "Appends fail if a majority of the members runs out of space.");
    } else if (cause == ZN_CONDITION_SLOW_TRANSACTION) {
        ZN_ADVISE(f,
                  "The transaction has been running for %" PRIu32 " s. It may run until its "
                  "caller's timeout, and another member then takes over. To end it sooner, take a "
                  "backtrace, and restart the replica.",
                  own->executing_s);
    } else {
        ZN_ADVISE(f, "The program at %s reports: %s", name, own->problem);
    }
}

/* A slow callback may have begun long after the other causes. */
static uint32_t duration_of(const struct zmqnet_raft_status *own, enum zn_condition_cause cause)
{
    if (cause == ZN_CONDITION_STUCK || cause == ZN_CONDITION_SAVE_STUCK)
        return own->stuck_s;
    return cause == ZN_CONDITION_SLOW_TRANSACTION ? own->executing_s : own->condition_s;
}

/* These do not limit what the replica can do, so they are not part of its condition. */
static void examine_upkeep(struct zn_findings *f, const char *name,
                           const struct zmqnet_raft_status *own)
{
    if (own->snapshot_failures > 0 && !(own->condition & ZN_BECAUSE(DIRECTORY_REMOVED))) {
        ZN_FOUND(f, SNAPSHOTS_FAIL, INSPECT, name, true,
                 "%s cannot compact its data, so its disk is filling up.", name);
        ZN_ADVISE(f, "Snapshots fail (%" PRIu32 " in a row)%s, because", own->snapshot_failures,
                  ZN_SHARDS_PHRASE(own, unsaved));
        if (own->snapshot_signal != 0)
            ZN_ADVISE(f, "the snapshot process was killed by signal %" PRIu32 " (%s).",
                      own->snapshot_signal, strsignal((int)own->snapshot_signal));
        else if (own->snapshot_error != 0)
            ZN_ADVISE(f, "of this error: %s.", strerror((int)own->snapshot_error));
        else
            ZN_ADVISE(f, "the state could not be saved.");
        ZN_ADVISE(f, "Remove the cause. The replica retries by itself.");
    }
    if (own->backup_overdue) {
        ZN_FOUND(f, BACKUP_OVERDUE, INSPECT, name, true, "%s has no recent backup.", name);
        if (own->backup_error[0] != '\0')
            ZN_ADVISE(f, "Its scheduled backup fails: %s.", own->backup_error);
        else if (!own->ready)
            ZN_ADVISE(f, "The replica is not ready, so repair the other problems first.");
        else
            ZN_ADVISE(f, "Its scheduled backup does not finish. Check the disk of the backups.");
        ZN_ADVISE(f, "The backups resume by themselves once the cause is removed.");
    }
}

void zn_replicas_examine(struct zn_findings *f, const struct zn_survey_log *r, const char *name,
                         const struct zmqnet_raft_status *own)
{
    /* Other problems of the report explain these. */
    uint64_t explained = ZN_BECAUSE(CONFLICT);
    if (zn_outage_has_lost_only_copy(r))
        explained |= ZN_BECAUSE(BLOCKED) | ZN_BECAUSE(HALTED);
    if (zn_survey_status(r->survey, name)->cluster_condition &
        ZN_BECAUSE(MACHINE_DIRECTORY_REMOVED))
        explained |= ZN_BECAUSE(DIRECTORY_REMOVED);

    ZN_EACH_CAUSE (cause, own->condition & ~explained) {
        const enum zn_condition_class kind = zn_condition_row(cause)->kind;
        if (kind != ZN_CLASS_FAULT && kind != ZN_CLASS_WARNING)
            continue;
        zn_findings_add_cause(f, cause, name, duration_of(own, cause));
        if (kind == ZN_CLASS_FAULT)
            advise_on_fault(f, r, name, own, cause);
        else
            advise_on_warning(f, name, own, cause);
    }
    examine_upkeep(f, name, own);
}

void zn_replicas_examine_progress(struct zn_findings *f, const struct zn_survey_log *r,
                                  const char *name, const struct zmqnet_raft_status *own)
{
    const struct zmqnet_raft_member member = zn_status_member(r->log, name);
    enum zn_condition_cause cause = zn_condition_find(own, ZN_CLASS_PROGRESS);
    /* The leader may know better. The other machines have data, so this one is about to join. */
    if (cause == ZN_CONDITION_NONE ? member.role == ZMQNET_ROLE_LEARNER
                                   : cause == ZN_CONDITION_NOT_SET_UP)
        cause = ZN_CONDITION_REJOINING;
    const bool is_removed = zmqnet_peers_find(r->survey->peers, name) < 0; /* which is reported */
    if (cause == ZN_CONDITION_NONE || zn_condition_has_fault(own) || is_removed)
        return;
    const struct zn_condition_row *row = zn_condition_row(cause);
    if (row->code == ZMQNET_PROBLEM_CATCHING_UP) {
        char progress[ZN_SURVEY_TEXT_MAX] = "";
        zn_survey_add_progress(member, progress);
        zn_findings_add(f, row->code, row->action, name, false, "%s%s.",
                        zn_condition_text(cause, name).text, progress);
    } else {
        zn_findings_add_cause(f, cause, name, own->condition_s);
    }
    if (row->action == ZMQNET_ACTION_REPAIR_NETWORK)
        ZN_ADVISE(f, "That is normal for a few seconds after a start. Otherwise check the network, "
                     "and read the replica's log messages.");
    else if (row->action == ZMQNET_ACTION_RESTART)
        ZN_ADVISE(f, "Start it again when it has exited. If it does not exit, kill it.");
    else
        ZN_ADVISE(f, "Wait, and restart no other replica in the meantime.");
}
