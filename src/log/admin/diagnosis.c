/* SPDX-License-Identifier: MIT */
/*
 * Each log is examined first: whether it accepts writes, what its leader knows, and what each of
 * its replicas says about itself. The machines and their connections follow.
 *
 * The sentence of a problem is for people who have never heard of zmqnet, so it speaks of machines,
 * data and writes. Replicas, logs, entries and commands belong in the remedy.
 */
#include "log/admin/diagnosis.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/names.h"
#include "base/remedy.h"
#include "base/units.h"
#include "log/admin/backlog.h"
#include "log/admin/outage.h"
#include "log/admin/releases.h"
#include "mesh/peers/peers.h"
#include "mesh/wire/status_fields.h"
#include "raft/program.h"

/* ---- divergence ---- */

/* The number in a name such as "kv.17-of-256"; 0 for any other text. */
static unsigned long shard_number(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot ? strtoul(dot + 1, NULL, 10) : 0;
}

/* Whether the replica is a member that can serve, and can give its state to the others. */
static bool has_sound_state(const struct zmqnet_raft_status *own, const char *name,
                            const char *shard)
{
    if (shard[0] == '\0')
        return own->ready && own->diverged_index == 0 &&
               zn_status_member(own, name).role == ZMQNET_ROLE_MEMBER;
    unsigned long number = shard_number(shard);
    return number < strlen(own->shards.map) && strchr("IDMO", own->shards.map[number]) != NULL &&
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

static void advise_on_replay(struct zn_findings *f, const struct differences *all, bool is_shard)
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
        ZN_ADVISE(f,
                  "Alternatively, start the diverged replica with an empty data directory, so that "
                  "it gets the state of the ready members.");
    ZN_ADVISE(f,
              "Accept the difference only if the states are equal and just the replies differ. To "
              "accept it, run:");
}

static void report_divergence(struct zn_findings *f, const struct zn_survey_log *r,
                              const char *name, const struct zmqnet_raft_status *own)
{
    const char *shard = own->shards.worst_diverged;
    const char *log = shard[0] ? shard : own->name;
    const char *option = log[0] ? " --log-name " : "";
    const struct differences all = gather_differences(r, shard);
    if (own->replay_diverged_to != 0)
        ZN_FOUND(f, REPLAY_DIVERGED, name, true,
                 "After a restart, %s has computed different data than before.", name);
    else
        ZN_FOUND(f, DIVERGED, name, true, "The data at %s differs from the data at %s.", name,
                 own->diverged ? "the other machines" : "another machine");
    if (own->shards.diverged_n > 1)
        ZN_ADVISE(f, "More shards differ, each at its own entries. The replica's log messages list "
                     "them all.");
    if (all.has_next_version)
        ZN_ADVISE(f, "No new version takes effect while results differ.");
    if (own->replay_diverged_to != 0) {
        advise_on_replay(f, &all, shard[0] != '\0');
        ZN_ADVISE(f, "zmqnet diff%s%s --accept %" PRIu64 "..%" PRIu64, option, log, all.first,
                  all.replayed_to);
    } else {
        if (own->diverged && all.has_sound_state && shard[0] == '\0')
            ZN_ADVISE(f, "If the other members are right, replace %s like a lost machine.", name);
        ZN_ADVISE(
            f,
            "Before you restart any more replicas, save the output of: zmqnet diff%s%s %" PRIu64
            "..%" PRIu64,
            option, log, all.first, all.applied > all.first ? all.applied : all.first);
    }
}

/* ---- one replica of a log ---- */

struct span {
    char text[32];
};

/* Clocks are off by seconds, or by decades. */
static struct span span_of(uint32_t seconds)
{
    static const struct {
        uint32_t seconds;
        const char *name;
    } units[] = {{365 * 86400, "years"}, {86400, "days"}, {3600, "hours"}, {60, "minutes"}};
    struct span span;
    snprintf(span.text, sizeof span.text, "%" PRIu32 " seconds", seconds);
    for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
        if (seconds < 2 * units[i].seconds)
            continue;
        snprintf(span.text, sizeof span.text, "%" PRIu32 " %s", seconds / units[i].seconds,
                 units[i].name);
        break;
    }
    return span;
}

static void examine_faults(struct zn_findings *f, const struct zn_survey_log *r, const char *name,
                           const struct zmqnet_raft_status *own)
{
    if (own->yielded) {
        ZN_FOUND(f, SUPERSEDED, name, true, "%s has data from before a restore, and is not in use.",
                 name);
        ZN_ADVISE(f,
                  "Its log has yielded to another log. To join that log, move the data directory "
                  "aside, and start the replica with the option `replace`.");
    } else if (own->blocker[0] != '\0' && !zn_outage_has_lost_only_copy(r)) {
        ZN_FOUND(f, MACHINE_BLOCKED, name, true, "%s is waiting for an administrator.", name);
        ZN_ADVISE(f, "The replica reports: %s.", own->blocker);
    }
    if (own->disk_error != 0) {
        ZN_FOUND(f, DISK_FAILED, name, true, "%s cannot use its disk: %s.", name,
                 strerror((int)own->disk_error));
        if (own->disk_error == ENOENT)
            ZN_ADVISE(f, "The data directory was removed. Keep the replica running, and create an "
                         "empty directory at the same path.");
        else
            ZN_ADVISE(f, "Repair or enlarge the disk. The replica logs the file, and resumes by "
                         "itself. Never delete files in the data directory.");
    }
    if (own->diverged_index != 0)
        report_divergence(f, r, name, own);
    if (zn_survey_awaits_upgrade(own)) {
        ZN_FOUND(f, CANNOT_APPLY, name, true,
                 "%s has stopped processing changes until it is upgraded.", name);
        ZN_ADVISE(f, "Install the new release at %s, because %s.", name, own->standing_reason);
    } else if (own->stopped_index != 0 || own->shards.stopped_n > 0) {
        ZN_FOUND(f, CANNOT_APPLY, name, true, "%s has stopped processing changes.", name);
        if (own->stopped_index != 0)
            ZN_ADVISE(f, "It cannot apply entry %" PRIu64 "%s.", own->stopped_index,
                      ZN_SHARDS_PHRASE(own, stopped));
        else
            ZN_ADVISE(f, "Shards have stopped there%s.", ZN_SHARDS_PHRASE(own, stopped));
        ZN_ADVISE(f,
                  "Its log messages give the reason. Remove the cause, and restart the replica.");
    }
    if (own->stuck[0] != '\0') {
        ZN_FOUND(f, STUCK, name, own->stuck_s >= ZN_HEALTH_PATIENCE_S,
                 "The application at %s is not responding.", name);
        ZN_ADVISE(f,
                  "The callback `%s` has not returned for %" PRIu32 " s%s. If it does not return, "
                  "take a backtrace, and restart the replica.",
                  own->stuck, own->stuck_s, ZN_SHARDS_PHRASE(own, stuck));
    } else if (own->executing_s != 0) {
        ZN_FOUND(f, STUCK, name, own->executing_s >= ZN_HEALTH_PATIENCE_S,
                 "The application at %s has been working on one request for %s.", name,
                 span_of(own->executing_s).text);
        ZN_ADVISE(f, "The transaction may run until its caller's timeout, and another member then "
                     "takes over. To end it sooner, take a backtrace, and restart the replica.");
    }
}

static void examine_space(struct zn_findings *f, const char *name,
                          const struct zmqnet_raft_status *own)
{
    if (own->short_of_space) {
        ZN_FOUND(f, DISK_FULL, name, true, "The disk of %s is nearly full.", name);
        ZN_ADVISE(f, "Enlarge it, delete old copies with `zmqnet cluster old-copies`, or free "
                     "space outside the data directory. Appends fail if a "
                     "majority of the members runs out of space.");
    }
    if (own->snapshot_failures > 0) {
        ZN_FOUND(f, SNAPSHOTS_FAIL, name, true,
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
        ZN_FOUND(f, BACKUP_OVERDUE, name, true, "%s has no recent backup.", name);
        if (own->backup_error[0] != '\0')
            ZN_ADVISE(f, "Its scheduled backup fails: %s.", own->backup_error);
        else if (!own->ready)
            ZN_ADVISE(f, "The replica is not ready, so repair the other problems first.");
        else
            ZN_ADVISE(f, "Its scheduled backup does not finish. Check the disk of the backups.");
        ZN_ADVISE(f, "The backups resume by themselves once the cause is removed.");
    }
}

static void examine_program(struct zn_findings *f, const char *name,
                            const struct zmqnet_raft_status *own)
{
    if (own->problem[0] == '\0')
        return;
    if (own->problem_code == ZMQNET_PROBLEM_STARTING)
        ZN_FOUND(f, STARTING, name, false, "The application at %s is starting.", name);
    else if (own->problem_code == ZMQNET_PROBLEM_QUERY_SUSPENDED)
        ZN_FOUND(f, QUERY_SUSPENDED, name, true,
                 "%s refuses a certain request, because that request took too long.", name);
    else
        ZN_FOUND(f, PROGRAM, name, true, "The application at %s needs attention.", name);
    ZN_ADVISE(f, "The program at %s reports: %s", name, own->problem);
}

/* For a replica that has no fault, in a log that accepts writes. */
static void examine_progress(struct zn_findings *f, const struct zn_survey_log *r, const char *name,
                             const struct zmqnet_raft_status *own)
{
    const struct zmqnet_raft_member member = zn_status_member(r->log, name);
    bool is_current = zn_survey_is_ready(r, name) || zn_survey_is_held_back(r, name);
    if (is_current && member.role != ZMQNET_ROLE_LEARNER)
        return;
    bool lacks_contact = own->leader[0] == '\0' && !own->recovering && own->shards.count == 0;
    if (lacks_contact || own->shards.unavailable_n * 2 > own->shards.count) {
        ZN_FOUND(f, CUT_OFF, name, own->waiting_s >= ZN_HEALTH_PATIENCE_S,
                 "%s has no contact with the leading machine.", name);
        ZN_ADVISE(f, "That is normal for a few seconds after a start. Otherwise check the network, "
                     "and read the replica's log messages.");
        return;
    }
    char progress[ZN_SURVEY_TEXT_MAX] = "";
    zn_survey_add_progress(member, progress);
    ZN_FOUND(f, CATCHING_UP, name, false, "%s is catching up%s.", name, progress);
    ZN_ADVISE(f, "Wait, and restart no other replica in the meantime.");
}

static void examine_replica(struct zn_findings *f, const struct zn_survey_log *r, const char *name,
                            const struct zmqnet_raft_status *own)
{
    examine_faults(f, r, name, own);
    examine_space(f, name, own);
    examine_program(f, name, own);
}

/* ---- what only a leader knows ---- */

/* In a sharded log, every replica leads some shards. So these functions take any replica's status,
 * and the report merges the problems that several replicas have named. */

static void examine_followers(struct zn_findings *f, const struct zmqnet_raft_status *own)
{
    if (own->one_disk) {
        ZN_FOUND(f, ONE_COPY, own->leader, false, "The latest data is stored only at %s.",
                 own->leader);
        ZN_ADVISE(f,
                  "The witness stands in for a member. Do not restart the leader. Take a backup, "
                  "and bring the other member back.");
    }
    if (own->lagging[0] != '\0' && own->throttled) {
        ZN_FOUND(f, LAGGING, own->lagging, false, "Writes are slowed until %s has caught up.",
                 own->lagging);
        ZN_ADVISE(f, "Wait. That is normal after a replica was added or replaced.");
    } else if (own->lagging[0] != '\0') {
        ZN_FOUND(f, LAGGING, own->lagging, true, "%s cannot keep up with the other machines.",
                 own->lagging);
        ZN_ADVISE(f, "Slowing the writers has not helped. Check its disk and its network.");
    }
    for (const char *rest = own->absent; *rest != '\0';) {
        char name[ZN_NAME_MAX + 1];
        rest = zn_names_take(rest, name);
        ZN_FOUND(f, UNLISTED_VOTER_DOWN, name, f->health.verdict == ZMQNET_VERDICT_UNAVAILABLE,
                 "%s is down, and its removal is not complete.", name);
        ZN_ADVISE(f,
                  "It is no longer in the peers file, but still counts as a voter. It can only be "
                  "removed while a majority of all voters is running. If no majority is running, "
                  "start it with its original data directory.");
    }
}

static void examine_clocks(struct zn_findings *f, const struct zn_survey_log *r)
{
    uint32_t ahead_s = 0;
    bool uses_core = false;
    ZN_SURVEY_EACH (r, name, own) {
        ahead_s = own->time_ahead_s > ahead_s ? own->time_ahead_s : ahead_s;
        uses_core |= own->uses_core;
    }
    if (ahead_s != 0) {
        ZN_FOUND(f, TIME_STOPPED, "", ahead_s >= ZN_HEALTH_PATIENCE_S,
                 "The time in the data has stopped, because it is %s ahead of the system clocks.",
                 span_of(ahead_s).text);
        if (uses_core)
            ZN_ADVISE(f,
                      "Timers and retries wait meanwhile. Make sure that the system clocks are "
                      "correct, and then run: zmqnet reset-clock%s%s",
                      r->log->name[0] ? " --log-name " : "", r->log->name);
        else
            ZN_ADVISE(
                f, "If the system clocks are wrong, correct them. Otherwise, wait until they catch "
                   "up, or take a backup and restore it.");
    }
    for (size_t i = 0; i < zmqnet_peers_count(r->survey->peers); i++) {
        const char *member = zn_survey_name(r->survey, i);
        uint32_t skew_s = 0;
        ZN_SURVEY_EACH (r, name, own)
            if (zn_status_member(own, member).clock_skew_s > skew_s)
                skew_s = zn_status_member(own, member).clock_skew_s;
        if (skew_s == 0)
            continue;
        ZN_FOUND(f, CLOCK_SKEW, member, true, "The clock of %s differs from the others by %s.",
                 member, span_of(skew_s).text);
        ZN_ADVISE(f, "Check its time synchronisation (NTP).");
    }
}

static void examine_versions(struct zn_findings *f, const struct zn_survey_log *r)
{
    char outdated[ZN_NAME_LIST_MAX + 1] = "";
    const struct zmqnet_raft_status *oldest = r->log;
    ZN_SURVEY_EACH (r, name, own) {
        zn_names_merge(outdated, own->outdated);
        if (own->version != 0 && (oldest->version == 0 || own->version < oldest->version))
            oldest = own;
    }
    for (const char *rest = outdated; *rest != '\0';) {
        char name[ZN_NAME_MAX + 1];
        rest = zn_names_take(rest, name);
        ZN_FOUND(f, UPGRADE_PENDING, name, false, "%s has not been upgraded yet.", name);
        ZN_ADVISE(f,
                  "Version %" PRIu32 " of %s is in effect. The next version requires an upgrade of "
                  "%s.",
                  oldest->version, zn_program_text(oldest->program), name);
    }
}

/* The limit that counts is that of the leader, and any member may become the leader. */
static void examine_records(struct zn_findings *f, const struct zn_survey_log *r)
{
    const struct zmqnet_raft_status *fullest = NULL;
    double percent = ZN_RECORDS_WARNING_PERCENT;
    ZN_SURVEY_EACH (r, name, own) {
        if (own->records_bytes_max == 0 || zn_records_percent(own) < percent)
            continue;
        fullest = own;
        percent = zn_records_percent(own);
    }
    if (!fullest)
        return;
    ZN_FOUND(f, STORE_FULL, "", true, "The data has reached %u%% of its size limit%s.",
             percent < 100 ? (unsigned)percent : 100,
             percent < 99 ? "" : ", so adding more data may fail");
    ZN_ADVISE(f,
              "The record store cannot grow beyond %" PRIu64
              " bytes. Delete records, add memory, or "
              "raise the option `records_bytes_max`.",
              fullest->records_bytes_max);
}

/* ---- changes of members, and moves of shards ---- */

static void report_blocked_change(struct zn_findings *f, const struct zn_survey_log *r)
{
    const char *name = r->log->changing;
    ZN_FOUND(f, CHANGE_BLOCKED, name, true, "A change of the machines is waiting for %s.", name);
    if (r->log->change != ZMQNET_CHANGE_RESTORE) {
        ZN_ADVISE(f, "%s %s.", name, zn_survey_change_text(r));
        return;
    }
    ZN_ADVISE(
        f,
        "The restore of a shard is waiting for %s. The log messages of %s name the shard. Stop "
        "%s, run the same `zmqnet remove` there, and start it with the same peers file and "
        "options.",
        name, r->status->name, name);
}

static void examine_change(struct zn_findings *f, const struct zn_survey_log *r)
{
    const struct zmqnet_raft_status *log = r->log;
    if (log->changing[0] == '\0')
        return;
    if (zn_change_is_blocked(log->change)) {
        report_blocked_change(f, r);
        return;
    }
    ZN_FOUND(f, CHANGING, log->changing, false, "The role of %s is changing.", log->changing);
    ZN_ADVISE(f, "%s %s. To wait for the change, run: zmqnet wait --log", log->changing,
              zn_survey_change_text(r));
}

static void examine_shards(struct zn_findings *f, const struct zn_survey_log *r)
{
    const struct zmqnet_raft_shards *shards = &r->log->shards;
    uint32_t listed_n = zmqnet_peers_shards(r->survey->peers, r->log->name);
    if (listed_n != shards->count) {
        ZN_FOUND(f, MACHINES_DIFFER, "", true, "The configuration does not match the data.");
        ZN_ADVISE(f, "Your peers file specifies %u shards, but the log has %u. Correct the file.",
                  listed_n, shards->count);
    }
    if (shards->impaired_n > 0 || shards->degraded_n > 0)
        ZN_FOUND(f, SHARDS_DEGRADED, "", false,
                 "Some parts of the data have too few working copies.");
    if (shards->impaired_n > 0)
        ZN_ADVISE(f, "Shards that are stopped, diverged or impaired at some replica: %s.",
                  shards->impaired);
    if (shards->degraded_n > 0)
        ZN_ADVISE(
            f,
            "Shards with too few members, because a member is down, dropped or still joining: "
            "%s.",
            shards->degraded);
    if (shards->moving_n > 0) {
        ZN_FOUND(f, CHANGING, "", false, "%u of the %u parts of the data %s yet to move.",
                 shards->moving_n, shards->count, shards->moving_n == 1 ? "has" : "have");
        ZN_ADVISE(f, "To wait for the shards, run: zmqnet wait --log");
    }
    struct zn_survey_log blocked;
    if (shards->awaiting_space_n > 0) {
        ZN_FOUND(f, CHANGE_BLOCKED, "", true, "Data cannot move, because there is no room on %s.",
                 shards->without_room);
        ZN_ADVISE(
            f,
            "The move is waiting for space: %u of the shards do not fit. Enlarge those disks, "
            "or place fewer shards there, for example by reloading the previous peers file.",
            shards->awaiting_space_n);
    } else if (zn_survey_find_blocked_shard(r, &blocked)) {
        report_blocked_change(f, &blocked);
    }
}

/* ---- a log ---- */

/* If the replicas have unrelated logs, their leaders and indexes cannot be compared. Returns
 * whether they have. */
static bool check_unrelated(struct zn_findings *f, const struct zn_survey_log *r)
{
    bool has_unrelated = false;
    bool has_conflict = false;
    bool is_served = false;
    ZN_SURVEY_EACH (r, name, own) {
        has_unrelated |= own->unrelated[0] != '\0';
        has_conflict |= own->conflict;
        is_served |= own->ready && (strcmp(own->leader, name) == 0 || own->shards.led_n > 0);
    }
    if (!has_unrelated && !has_conflict)
        return false;
    if (is_served || (!has_conflict && zn_survey_has_leader(r)))
        ZN_FOUND(f, UNRELATED_DATA, "", true,
                 "Some machines have the data of a different installation.");
    else
        ZN_FOUND(f, CONFLICT, "", true,
                 "Writes have stopped, because the machines have the data of two different "
                 "installations.");
    ZN_ADVISE(f,
              "The replicas have unrelated logs, and only one can be kept. Choose the log to keep, "
              "and stop the replicas of the other log. Remove them from the peers file, or move "
              "their data directories aside and start them with the option `replace`.");
    return true;
}

static void report_log_not_open(struct zn_findings *f, const char *name)
{
    ZN_FOUND(f, LOG_NOT_OPEN, name, true, "%s is running, but does not store the data.", name);
    ZN_ADVISE(f, "It runs without this log. Restart it with a program that opens the log (`zmqnet "
                 "serve` needs --data DIR).");
}

/* Adds what this log says about each machine to the members of the report. */
static void describe_members(struct zn_findings *f, const struct zn_survey_log *r)
{
    for (size_t i = 0; i < f->health.members_n; i++) {
        struct zmqnet_member *member = &f->rows[i].member;
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, member->name);
        bool is_needed = zn_survey_should_keep(r, member->name);
        if (member->role == ZMQNET_ROLE_NONE)
            member->role = zn_survey_role(r, member->name);
        if (own || is_needed)
            member->is_ready &= zn_survey_is_ready(r, member->name);
        member->is_leader |= zn_survey_has_leader(r) && strcmp(r->log->leader, member->name) == 0;
        member->is_leader |= own && own->shards.led_n > 0;
        if (!own && is_needed && zn_survey_status(r->survey, member->name))
            report_log_not_open(f, member->name);
    }
}

/* Returns how many more machines may fail before this log stops. */
static size_t examine_log(struct zn_findings *f, const struct zn_survey_log *r)
{
    bool is_sharded = r->log->shards.count > 0;
    f->log = r->log->name;
    describe_members(f, r);
    ZN_SURVEY_EACH (r, name, own)
        examine_replica(f, r, name, own);
    if (check_unrelated(f, r))
        return 0;

    size_t spare_n;
    bool accepts_writes = zn_outage_check_log(f, r, &spare_n);
    ZN_SURVEY_EACH (r, name, own) {
        if (accepts_writes && !zn_survey_has_fault(own))
            examine_progress(f, r, name, own);
        if (is_sharded || own == r->log)
            examine_followers(f, own);
    }
    examine_clocks(f, r);
    examine_versions(f, r);
    zn_releases_examine(f, r);
    examine_records(f, r);
    zn_backlog_examine(f, r);
    if (is_sharded)
        examine_shards(f, r);
    else if (accepts_writes) /* a leader that is losing its majority calls its members blocked */
        examine_change(f, r);
    return spare_n;
}

/* No replica that has answered has the log that the caller has named. */
static void examine_missing_log(struct zn_findings *f, const struct zn_survey *survey,
                                const char *log)
{
    size_t voters_n = 0;
    f->log = log;
    for (size_t i = 0; i < f->health.members_n; i++) {
        struct zmqnet_member *member = &f->rows[i].member;
        member->role = zmqnet_peers_role(survey->peers, log, member->name);
        member->is_ready = false;
        voters_n += zn_survey_is_voter(member->role);
        if (zn_survey_status(survey, member->name))
            report_log_not_open(f, member->name);
    }
    zn_outage_no_majority(f, 0, voters_n);
}

/* ---- the machines ---- */

static bool is_up(const struct zn_survey *survey, const char *name)
{
    return zn_survey_status(survey, name) || zn_survey_is_reached(survey, name);
}

static void advise_on_cause(struct zn_findings *f, const char *name, const char *endpoint,
                            enum zmqnet_cause cause)
{
    char buffer[ZN_REMEDY_MAX];
    const char *advice = zn_remedy(name, cause, buffer);
    if (advice[0] == '\0')
        advice = zn_remedy(name, ZMQNET_CAUSE_TIMEOUT, buffer);
    ZN_ADVISE(f, "The connection to %s fails: %s. %c%s.", endpoint,
              zmqnet_cause_text(cause != ZMQNET_CAUSE_NONE ? cause : ZMQNET_CAUSE_NO_ANSWER),
              toupper((unsigned char)advice[0]), advice + 1);
}

static void report_silence(struct zn_findings *f, const struct zn_survey *survey,
                           const struct zmqnet_replica *replica)
{
    const char *name = replica->name;
    const char *endpoint = replica->endpoint; /* of whoever has seen `cause` */
    enum zmqnet_cause cause = ZMQNET_CAUSE_NONE;
    uint64_t longest_us = 0;
    for (size_t i = 0; i < survey->n; i++)
        if (strcmp(survey->asked[i].name, name) == 0)
            cause = survey->asked[i].cause;
    for (size_t i = 0; i < survey->n; i++) {
        const zmqnet_status *s = survey->asked[i].status;
        for (size_t k = 0; s && k < s->peers_n; k++) {
            const struct zmqnet_peer_status *peer = &s->peers[k];
            if (strcmp(peer->name, name) != 0 || zn_status_is_up(peer->state))
                continue;
            if (cause == ZMQNET_CAUSE_NONE) {
                cause = peer->cause;
                endpoint = peer->endpoint;
            }
            longest_us = peer->since_us > longest_us ? peer->since_us : longest_us;
        }
    }
    bool needs_person = longest_us >= ZN_HEALTH_PATIENCE_S * ZN_SECOND ||
                        f->health.verdict == ZMQNET_VERDICT_UNAVAILABLE;
    const char *state = "is down, or cannot be reached";
    if (zn_cause_is_security(cause)) {
        state = "refuses the connection for security reasons";
        needs_person = true;
    } else if (zn_survey_is_reached(survey, name)) {
        state = "is running, but does not answer";
    } else if (cause == ZMQNET_CAUSE_REFUSED || cause == ZMQNET_CAUSE_LEFT) {
        state = "is down";
    }
    ZN_FOUND(f, MACHINE_DOWN, name, needs_person, "%s %s.", name, state);
    advise_on_cause(f, name, endpoint, cause);
}

/* A machine that nobody reaches has its own problem. Of the other broken links of a replica, only
 * the first is reported, because a partition breaks up to n * n links. */
static void examine_links(struct zn_findings *f, const struct zn_survey *survey, const char *name,
                          const zmqnet_status *s)
{
    bool has_reported = false;
    for (size_t i = 0; i < s->peers_n; i++) {
        const struct zmqnet_peer_status *peer = &s->peers[i];
        if (peer->state == ZMQNET_STATE_UP && peer->cause == ZMQNET_CAUSE_LARGE_LOST) {
            ZN_FOUND(f, LARGE_PACKETS_LOST, name, true,
                     "The network from %s to %s loses large packets.", name, peer->name);
            ZN_ADVISE(f, "Lower the MTU on that path, or allow ICMP through the firewall.");
        }
        if (has_reported || zn_status_is_up(peer->state) || !is_up(survey, peer->name))
            continue;
        has_reported = true;
        ZN_FOUND(f, LINK_DOWN, name, peer->since_us >= ZN_HEALTH_PATIENCE_S * ZN_SECOND,
                 "%s cannot reach %s.", name, peer->name);
        advise_on_cause(f, peer->name, peer->endpoint, peer->cause);
    }
}

static bool lists_same_replicas(const zmqnet_status *s, const zmqnet_peers *peers)
{
    for (size_t i = 0; i < s->peers_n; i++)
        if (zmqnet_peers_find(peers, s->peers[i].name) < 0)
            return false;
    return s->peers_n == zmqnet_peers_count(peers);
}

static void examine_peers_file(struct zn_findings *f, const struct zn_survey *survey,
                               const char *name, const zmqnet_status *s)
{
    if (zmqnet_peers_find(survey->peers, name) < 0) {
        ZN_FOUND(f, MACHINE_REMOVED, name, true, "%s has been removed from the installation.",
                 name);
        ZN_ADVISE(f,
                  "%s is not in the peers file, and runs only in case its removal needs its vote. "
                  "Stop it when `zmqnet wait --log` succeeds, or list it again.",
                  name);
        return;
    }
    if (s->peers_hash == zmqnet_peers_hash(survey->peers))
        return;
    if (lists_same_replicas(s, survey->peers))
        ZN_FOUND(f, PEERS_FILE_DIFFERS, name, false, "%s has different settings.", name);
    else
        ZN_FOUND(f, MACHINES_DIFFER, name, true, "%s has a different list of machines.", name);
    ZN_ADVISE(f,
              "Its peers file differs from yours. Unless that is intended, copy the newer file to "
              "all machines, and run: zmqnet reload");
}

static void examine_machines(struct zn_findings *f, const struct zn_survey *survey)
{
    for (size_t i = 0; i < zmqnet_peers_count(survey->peers); i++) {
        const char *name = zn_survey_name(survey, i);
        if (!zn_survey_status(survey, name) && !zn_survey_is_presumed_ready(survey, name))
            report_silence(f, survey, zmqnet_peers_get(survey->peers, i));
    }
    for (size_t i = 0; i < survey->n; i++) {
        const struct zn_survey_answer *answer = &survey->asked[i];
        char why[ZN_SURVEY_TEXT_MAX];
        /* A managed machine catches up by itself, and reports it if it cannot. */
        if (!f->is_managed && zn_survey_has_other_keys(survey, i, why)) {
            ZN_FOUND(f, KEYS_DIFFER, answer->name,
                     answer->status &&
                         answer->status->keys_hash != zmqnet_peers_keys_hash(survey->peers),
                     "%s may accept keys that should no longer be valid.", answer->name);
            ZN_ADVISE(f, "%s.", why);
        }
        if (answer->status)
            examine_links(f, survey, answer->name, answer->status);
        if (answer->status && !f->is_managed)
            examine_peers_file(f, survey, answer->name, answer->status);
    }
}

/* ---- a managed cluster ---- */

static bool is_fenced(const zmqnet_status *s)
{
    return s->cluster_problem_code == ZMQNET_PROBLEM_MACHINE_REMOVED ||
           s->cluster_problem_code == ZMQNET_PROBLEM_SUPERSEDED;
}

static void examine_membership(struct zn_findings *f, const char *name, const zmqnet_status *s)
{
    switch (s->cluster_problem_code) {
    case 0: return;
    case ZMQNET_PROBLEM_MACHINE_REMOVED:
        ZN_FOUND(f, MACHINE_REMOVED, name, true, "%s has been removed from the installation.",
                 name);
        break;
    case ZMQNET_PROBLEM_SUPERSEDED:
        ZN_FOUND(f, SUPERSEDED, name, true, "The installation has recovered without %s.", name);
        break;
    case ZMQNET_PROBLEM_DISK_FAILED:
        ZN_FOUND(f, DISK_FAILED, name, true, "%s cannot store the list of machines.", name);
        break;
    case ZMQNET_PROBLEM_NOT_SERVING:
        ZN_FOUND(f, CHANGING, name, false, "%s is joining an installation, or is recovering.",
                 name);
        break;
    case ZMQNET_PROBLEM_SPLIT_CLUSTER:
        ZN_FOUND(f, SPLIT_CLUSTER, "", true,
                 "The installation has split into two parts, which have different data.");
        break;
    default: ZN_FOUND(f, CHANGE_BLOCKED, "", true, "Machines cannot be added or removed."); break;
    }
    ZN_ADVISE(f, "%s.", s->cluster_problem);
}

/* A machine that belongs to no cluster lists only itself, and its logs say nothing useful. Returns
 * whether the survey is about such a machine. */
static bool examine_outsider(struct zn_findings *f, const struct zn_survey *survey)
{
    const char *name = zn_survey_name(survey, 0);
    const zmqnet_status *s = zn_survey_status(survey, name);
    if (zmqnet_peers_count(survey->peers) > 1 || !s ||
        (!is_fenced(s) && s->cluster_problem_code != ZMQNET_PROBLEM_NOT_SERVING))
        return false;
    f->rows[0].member.is_ready = false;
    if (is_fenced(s)) {
        ZN_FOUND(f, FENCED, name, true, "Writes are not possible at %s until it joins again.",
                 name);
        ZN_ADVISE(
            f,
            "Use the other machines of the cluster, or join this machine again with a new token.");
    } else {
        ZN_FOUND(f, NOT_SERVING, name, false, "Writes are not possible at the moment.");
        ZN_ADVISE(f, "A machine refuses calls while it joins or recovers.");
    }
    return true;
}

static void examine_cluster(struct zn_findings *f, const struct zn_survey *survey)
{
    size_t voters_n = 0;
    for (size_t i = 0; i < survey->n; i++)
        if (survey->asked[i].status)
            examine_membership(f, survey->asked[i].name, survey->asked[i].status);
    for (size_t i = 0; i < survey->peers->n; i++) {
        const struct zn_peers_replica *replica = &survey->peers->replicas[i];
        voters_n += zn_survey_is_voter(replica->shown.role);
        if (!replica->is_joining || replica->shown.role != ZMQNET_ROLE_OBSERVER)
            continue;
        ZN_FOUND(f, CHANGING, replica->shown.name, false, "%s is joining.", replica->shown.name);
        ZN_ADVISE(f, "It gets its role when it has caught up. If it will never run, remove it.");
    }
    if (voters_n != 2)
        return;
    ZN_FOUND(f, NO_FAILOVER, "", false, "With two machines, writes stop if either machine fails.");
    ZN_ADVISE(f, "There is no automatic failover, but a recovery at the remaining machine loses "
                 "nothing. For automatic failover, add a third machine.");
}

/* ---- the report ---- */

/* Returns how many more machines may fail. */
static size_t examine_logs(struct zn_findings *f, const struct zn_survey *survey, const char *only)
{
    struct zn_survey_log logs[ZN_RAFT_LOGS_MAX];
    size_t logs_n = zn_survey_logs(survey, logs);
    size_t spare_n = SIZE_MAX;
    for (size_t i = 0; i < logs_n; i++) {
        if (only && strcmp(logs[i].log->name, only) != 0)
            continue;
        size_t own_n = examine_log(f, &logs[i]);
        spare_n = own_n < spare_n ? own_n : spare_n;
    }
    if (spare_n != SIZE_MAX)
        return spare_n;
    if (!only)
        return zn_outage_check_mesh(f, survey);
    examine_missing_log(f, survey, only);
    return 0;
}

int zn_diagnose(const struct zn_survey *survey, const char *log, zmqnet_health **health)
{
    struct zn_findings *f = zn_findings_new(survey->peers);
    if (!f)
        return ZMQNET_ENOMEM;
    f->is_managed = survey->peers->managed.is_on;
    bool has_answer = false;
    for (size_t i = 0; i < survey->n; i++)
        has_answer |= survey->asked[i].status != NULL;
    for (size_t i = 0; i < f->health.members_n; i++) {
        struct zmqnet_member *member = &f->rows[i].member;
        member->is_up = is_up(survey, member->name);
        member->is_ready = member->is_up;
    }
    if (has_answer) {
        if (!examine_outsider(f, survey))
            f->health.may_fail_n = (uint32_t)examine_logs(f, survey, log);
    } else {
        ZN_FOUND(f, NO_ANSWER, "", true, "Writes are not possible, because no machine answers.");
        ZN_ADVISE(f, "Start the replicas, or repair the network between them and this machine.");
    }
    f->log = "";
    examine_machines(f, survey);
    if (f->is_managed)
        examine_cluster(f, survey);
    return zn_findings_finish(f, health);
}
