/* SPDX-License-Identifier: MIT */
/*
 * Each log is examined first: whether it accepts writes, what its leader knows, and what each of
 * its replicas says about itself. The machines and their connections follow.
 *
 * The sentence of a problem is for people who have never heard of zmqnet, so it speaks of machines,
 * data and writes. Replicas, logs, entries and commands belong in the remedy.
 */
#include "log/admin/diagnosis.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/names.h"
#include "log/admin/backlog.h"
#include "log/admin/machines.h"
#include "log/admin/outage.h"
#include "log/admin/releases.h"
#include "log/admin/replicas.h"
#include "mesh/peers/peers.h"
#include "mesh/wire/status_fields.h"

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

/* ---- what only a leader knows ---- */

/* In a sharded log, every replica leads some shards. So these functions take any replica's status,
 * and the report merges the problems that several replicas have named. */

static void examine_followers(struct zn_findings *f, const struct zmqnet_raft_status *own)
{
    if (own->one_disk) {
        ZN_FOUND(f, ONE_COPY, FIX_CAUSES, own->leader, false,
                 "The latest data is stored only at %s.", own->leader);
        ZN_ADVISE(f,
                  "The witness stands in for a member. Do not restart the leader. Take a backup, "
                  "and bring the other member back.");
    }
    if (own->lagging[0] != '\0' && own->throttled) {
        ZN_FOUND(f, LAGGING, WAIT, own->lagging, false, "Writes are slowed until %s has caught up.",
                 own->lagging);
        ZN_ADVISE(f, "Wait. That is normal after a replica was added or replaced.");
    } else if (own->lagging[0] != '\0') {
        ZN_FOUND(f, LAGGING, INSPECT, own->lagging, true,
                 "%s cannot keep up with the other machines.", own->lagging);
        ZN_ADVISE(f, "Slowing the writers has not helped. Check its disk and its network.");
    }
    for (const char *rest = own->absent; *rest != '\0';) {
        char name[ZN_NAME_MAX + 1];
        rest = zn_names_take(rest, name);
        ZN_FOUND(f, UNLISTED_VOTER_DOWN, START, name,
                 f->health.verdict == ZMQNET_VERDICT_UNAVAILABLE,
                 "%s is down, and its removal is not complete.", name);
        ZN_ADVISE(f,
                  "It is being removed, but still counts as a voter. It can only be "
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
        zn_findings_add(
            f, ZMQNET_PROBLEM_TIME_STOPPED,
            uses_core ? ZMQNET_ACTION_RESET_CLOCK : ZMQNET_ACTION_CORRECT_CLOCK, "",
            ahead_s >= ZN_HEALTH_PATIENCE_S,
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
        ZN_FOUND(f, CLOCK_SKEW, CORRECT_CLOCK, member, true,
                 "The clock of %s differs from the others by %s.", member, span_of(skew_s).text);
        ZN_ADVISE(f, "Check its time synchronisation (NTP).");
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
    ZN_FOUND(f, STORE_FULL, INSPECT, "", true, "The data has reached %u%% of its size limit%s.",
             percent < 100 ? (unsigned)percent : 100,
             percent < 99 ? "" : ", so adding more data may fail");
    ZN_ADVISE(f,
              "The record store cannot grow beyond %" PRIu64
              " bytes. Delete records, add memory, or "
              "raise the option `records_bytes_max`.",
              fullest->records_bytes_max);
}

/* ---- changes of members, and moves of shards ---- */

/* Most changes wait for a machine that the report lists as down or as faulty. */
static enum zmqnet_action action_for_change(const struct zn_findings *f,
                                            const struct zn_survey_log *r)
{
    const enum zmqnet_change change = r->log->change;
    const bool answers = zn_survey_status(r->survey, r->log->changing) != nullptr;
    if (change == ZMQNET_CHANGE_RESTORE || change == ZMQNET_CHANGE_NONE_STAYS)
        return ZMQNET_ACTION_INSPECT;
    if (change == ZMQNET_CHANGE_FILE_DIFFERS && answers && !f->is_managed)
        return ZMQNET_ACTION_RELOAD;
    return ZMQNET_ACTION_FIX_CAUSES;
}

static void report_blocked_change(struct zn_findings *f, const struct zn_survey_log *r)
{
    const char *name = r->log->changing;
    zn_findings_add(f, ZMQNET_PROBLEM_CHANGE_BLOCKED, action_for_change(f, r), name, true,
                    "A change of the machines is waiting for %s.", name);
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
    ZN_FOUND(f, CHANGING, WAIT, log->changing, false, "The role of %s is changing.", log->changing);
    ZN_ADVISE(f, "%s %s. To wait for the change, run: zmqnet wait --log", log->changing,
              zn_survey_change_text(r));
}

static void examine_shards(struct zn_findings *f, const struct zn_survey_log *r)
{
    const struct zmqnet_raft_shards *shards = &r->log->shards;
    uint32_t listed_n = zmqnet_peers_shards(r->survey->peers, r->log->name);
    if (listed_n != shards->count) {
        ZN_FOUND(f, MACHINES_DIFFER, RELOAD, "", true,
                 "The configuration does not match the data.");
        ZN_ADVISE(f, "Your peers file specifies %u shards, but the log has %u. Correct the file.",
                  listed_n, shards->count);
    }
    if (shards->impaired_n > 0 || shards->degraded_n > 0)
        ZN_FOUND(f, SHARDS_DEGRADED, FIX_CAUSES, "", false,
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
        ZN_FOUND(f, CHANGING, WAIT, "", false, "%u of the %u parts of the data %s yet to move.",
                 shards->moving_n, shards->count, shards->moving_n == 1 ? "has" : "have");
        ZN_ADVISE(f, "To wait for the shards, run: zmqnet wait --log");
    }
    struct zn_survey_log blocked;
    if (shards->awaiting_space_n > 0) {
        ZN_FOUND(f, CHANGE_BLOCKED, FREE_SPACE, "", true,
                 "Data cannot move, because there is no room on %s.", shards->without_room);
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
        has_conflict |= (own->condition & ZN_BECAUSE(CONFLICT)) != 0;
        is_served |= own->ready && (strcmp(own->leader, name) == 0 || own->shards.led_n > 0);
    }
    if (!has_unrelated && !has_conflict)
        return false;
    if (is_served || (!has_conflict && zn_survey_has_leader(r)))
        ZN_FOUND(f, UNRELATED_DATA, CHOOSE_DATA, "", true,
                 "Some machines have the data of a different installation.");
    else
        ZN_FOUND(f, CONFLICT, CHOOSE_DATA, "", true,
                 "Writes have stopped, because the machines have the data of two different "
                 "installations.");
    ZN_ADVISE(f,
              "The replicas have unrelated logs, and only one can be kept. Choose the log to keep, "
              "and stop the replicas of the other log. %s",
              f->is_managed
                  ? "Remove each of those machines with `zmqnet cluster remove`, and join it again "
                    "with a new token."
                  : "Remove them from the peers file, or move their data directories aside and "
                    "start them with the option `replace`.");
    return true;
}

static void report_log_not_open(struct zn_findings *f, const char *name)
{
    ZN_FOUND(f, LOG_NOT_OPEN, OPEN_LOG, name, true, "%s is running, but does not store the data.",
             name);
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
    f->lacks_release = false;
    describe_members(f, r);
    ZN_SURVEY_EACH (r, name, own)
        zn_replicas_examine(f, r, name, own);
    if (check_unrelated(f, r))
        return 0;

    size_t spare_n;
    bool accepts_writes = zn_outage_check_log(f, r, &spare_n);
    ZN_SURVEY_EACH (r, name, own) {
        if (accepts_writes)
            zn_replicas_examine_progress(f, r, name, own);
        if (is_sharded || own == r->log)
            examine_followers(f, own);
    }
    examine_clocks(f, r);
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
    zn_outage_no_majority(f, 0, voters_n, false);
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
        member->is_up = zn_survey_is_up(survey, member->name);
        member->is_ready = member->is_up;
    }
    if (has_answer) {
        if (!zn_machines_check_outsider(f, survey))
            f->health.may_fail_n = (uint32_t)examine_logs(f, survey, log);
    } else {
        ZN_FOUND(f, NO_ANSWER, FIX_CAUSES, "", true,
                 "Writes are not possible, because no machine answers.");
        ZN_ADVISE(f, "Start the replicas, or repair the network between them and this machine.");
        ZN_IF_LOST(f, RESTORE);
    }
    f->log = "";
    zn_machines_examine(f, survey);
    return zn_findings_finish(f, health);
}
