/* SPDX-License-Identifier: MIT */
#include "log/admin/survey.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/names.h"
#include "mesh/peers/peers.h"
#include "mesh/peers/placement.h"
#include "mesh/wire/status_fields.h"

__attribute__((format(printf, 2, 3))) static void add(char text[ZN_SURVEY_TEXT_MAX],
                                                      const char *format, ...)
{
    size_t n = strlen(text);
    va_list args;
    va_start(args, format);
    vsnprintf(text + n, ZN_SURVEY_TEXT_MAX - n, format, args);
    va_end(args);
}

/* NULL: there is no status, or it has no such log. */
static const struct zmqnet_raft_status *find_log(const zmqnet_status *s, const char *name)
{
    for (size_t i = 0; s != NULL && i < s->logs_n; i++)
        if (strcmp(s->logs[i].name, name) == 0)
            return &s->logs[i];
    return NULL;
}

/* The most authoritative report: the leader's own, else that of a replica which knows a leader. The
 * highest term breaks ties. Of a sharded log, it is the report with the most available shards. */
static struct zn_survey_log best_report(const struct zn_survey *survey, const char *name)
{
    struct zn_survey_log best = {.survey = survey};
    int64_t best_rank = 0;
    for (size_t i = 0; i < survey->n; i++) {
        const zmqnet_status *s = survey->asked[i].status;
        const struct zmqnet_raft_status *log = find_log(s, name);
        if (log == NULL)
            continue;
        bool has_leader = log->leader[0] != '\0';
        bool is_leader = strcmp(log->leader, s->name) == 0;
        int64_t rank =
            has_leader + is_leader + (int64_t)log->shards.count - log->shards.unavailable_n;
        if (best.log == NULL || rank > best_rank ||
            (rank == best_rank && log->term > best.log->term)) {
            best.status = s;
            best.log = log;
            best_rank = rank;
        }
    }
    return best;
}

size_t zn_survey_logs(const struct zn_survey *survey,
                      struct zn_survey_log reports[ZN_RAFT_LOGS_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < survey->n; i++) {
        const zmqnet_status *s = survey->asked[i].status;
        for (size_t k = 0; s != NULL && k < s->logs_n && n < ZN_RAFT_LOGS_MAX; k++) {
            size_t known = 0;
            while (known < n && strcmp(reports[known].log->name, s->logs[k].name) != 0)
                known++;
            if (known == n)
                reports[n++] = best_report(survey, s->logs[k].name);
        }
    }
    return n;
}

const zmqnet_status *zn_survey_status(const struct zn_survey *survey, const char *name)
{
    for (size_t i = 0; i < survey->n; i++)
        if (survey->asked[i].status != NULL && strcmp(survey->asked[i].status->name, name) == 0)
            return survey->asked[i].status;
    return NULL;
}

bool zn_survey_has_asked(const struct zn_survey *survey, const char *name)
{
    for (size_t i = 0; i < survey->n; i++)
        if (strcmp(survey->asked[i].name, name) == 0)
            return true;
    return false;
}

const struct zmqnet_raft_status *zn_survey_log_at(const struct zn_survey_log *r, const char *name)
{
    return find_log(zn_survey_status(r->survey, name), r->log->name);
}

const char *zn_survey_name(const struct zn_survey *survey, size_t i)
{
    return zmqnet_peers_get(survey->peers, i)->name;
}

bool zn_survey_is_presumed_ready(const struct zn_survey *survey, const char *name)
{
    return !zn_survey_has_asked(survey, name) && zn_survey_is_reached(survey, name);
}

enum zmqnet_role zn_survey_role(const struct zn_survey_log *r, const char *name)
{
    if (r->log->shards.count > 0)
        return zn_survey_placed_n(r, name) > 0 ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_NONE;
    if (r->log->members_n == 0)
        return zmqnet_peers_role(r->survey->peers, r->log->name, name);
    return zn_status_member(r->log, name).role;
}

bool zn_survey_should_keep(const struct zn_survey_log *r, const char *name)
{
    return r->log->shards.count > 0 || zn_survey_role(r, name) != ZMQNET_ROLE_NONE ||
           zmqnet_peers_role(r->survey->peers, r->log->name, name) != ZMQNET_ROLE_NONE;
}

bool zn_survey_is_ready(const struct zn_survey_log *r, const char *name)
{
    const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
    if (!own)
        return zn_survey_is_presumed_ready(r->survey, name);
    return own->ready && !(own->condition & ZN_BECAUSE(SHARDS_BEHIND));
}

/* Returns whether the replica needs another release: its release has failed or was refused in an
 * earlier deploy, or has stopped at a migration. The present deploy may be the remedy, so it must
 * be able to reach that replica. */
static bool awaits_correction(const struct zn_survey_log *r, const char *replica)
{
    const struct zmqnet_raft_status *failed = zn_survey_log_at(r, replica);
    const uint64_t correctable = zn_condition_causes_for(ZN_DEPLOY_CORRECTS);
    if (!failed || !(failed->condition & correctable))
        return false;
    if (failed->condition & ZN_BECAUSE(STOPPED_OUTDATED))
        return zn_can(failed, ZMQNET_CAN_STORE) && failed->leader[0] != '\0' &&
               zn_condition_executes(r->log);
    if (!zn_condition_is_held_back(failed))
        return false;
    uint64_t uptime_us = zn_survey_status(r->survey, replica)->uptime_us;
    ZN_SURVEY_EACH (r, name, own)
        if (own->ready && zn_survey_status(r->survey, name)->uptime_us < uptime_us &&
            zn_condition_executes(own))
            return true;
    return false;
}

bool zn_survey_has_leader(const struct zn_survey_log *r)
{
    const char *leader = r->log->leader;
    if (leader[0] == '\0')
        return false;
    if (zn_survey_status(r->survey, leader))
        return strcmp(leader, r->status->name) == 0;
    return zn_survey_is_reached(r->survey, leader) ||
           zmqnet_peers_find(r->survey->peers, leader) < 0;
}

/* The leader cannot tell a replica without a log from one that is down. */
const char *zn_survey_change_text(const struct zn_survey_log *r)
{
    const struct zmqnet_raft_status *log = r->log;
    const zmqnet_status *s = zn_survey_status(r->survey, log->changing);
    const char *text = zmqnet_change_text(log->change);
    if (log->change == ZMQNET_CHANGE_BEGUN)
        text = zmqnet_peers_role(r->survey->peers, log->name, log->changing) == ZMQNET_ROLE_NONE
                   ? "is leaving"
                   : "is joining";
    if (log->change == ZMQNET_CHANGE_FILE_DIFFERS && r->survey->peers->managed.is_on)
        text = "is down, or has not heard of the change yet";
    if (log->change == ZMQNET_CHANGE_RESTORE)
        text = "delays the restore of a shard, because it is down, has a different peers file, or "
               "still has its copy of that shard";
    if (log->change == ZMQNET_CHANGE_AWAY && s != NULL)
        text = find_log(s, log->name) ? "is running, but has not joined yet"
                                      : "is running without this log. Start a program there that "
                                        "opens the log (`zmqnet serve` needs --data DIR)";
    return text;
}

/* Learners count too. Before the bootstrap, all replicas of the peers file count. */
static size_t count_voters(const struct zn_survey_log *r)
{
    size_t n = 0;
    for (size_t i = 0; i < r->log->members_n; i++)
        n += zn_survey_is_voter(r->log->members[i].role);
    n += zn_names_count(r->log->absent);
    return n > 0 ? n : zmqnet_peers_count(r->survey->peers);
}

uint32_t zn_survey_placed_n(const struct zn_survey_log *r, const char *name)
{
    const struct zn_bitmap placed = zn_placement_shards_at(r->survey->peers, r->log->name, name);
    return zn_bitmap_count(&placed);
}

/* No one replica knows the members of all shards. So each replica that has any must be ready, and
 * all its shards must work there. */
static bool shards_tolerate_failure(const struct zn_survey_log *r, size_t *ready)
{
    bool are_sound = true;
    uint32_t led_n = 0;
    for (size_t i = 0; i < r->survey->n; i++) {
        const char *name = r->survey->asked[i].name;
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        if (own == NULL || !own->ready || own->shards.working_n < own->shards.held_n) {
            bool holds_shards = own != NULL && own->shards.held_n > 0;
            are_sound = are_sound && !holds_shards && zn_survey_placed_n(r, name) == 0;
            continue;
        }
        *ready += 1;
        led_n += own->shards.led_n;
        are_sound =
            are_sound &&
            own->shards.unavailable_n + own->shards.degraded_n + own->shards.impaired_n == 0;
    }
    return are_sound && led_n == r->log->shards.count;
}

static bool tolerates_failure(const struct zn_survey_log *r, size_t *ready)
{
    const struct zmqnet_raft_status *log = r->log;
    *ready = 0;
    if (log->shards.count > 0)
        return shards_tolerate_failure(r, ready);
    for (size_t i = 0; i < log->members_n && log->leader[0] != '\0'; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, log->members[i].name);
        if (own == NULL || !(own->ready || awaits_correction(r, log->members[i].name)))
            continue;
        enum zmqnet_role role = log->members[i].role;
        bool same_leader = strcmp(own->leader, log->leader) == 0;
        if (role == ZMQNET_ROLE_WITNESS || (role == ZMQNET_ROLE_MEMBER && same_leader))
            *ready += 1;
    }
    size_t voters = count_voters(r);
    /* Every append goes through the leader, however many others are ready. */
    const struct zmqnet_raft_status *at_leader = zn_survey_log_at(r, log->leader);
    if (log->one_disk || (at_leader != NULL && !at_leader->ready))
        return false;
    if (*ready > voters / 2 + 1)
        return true;
    /* Fewer than three members can never tolerate a failure, so all being ready is enough; unless a
     * third one is rejoining after the loss of its data directory. */
    return voters < 3 && *ready == voters && log->change == ZMQNET_CHANGE_COMPLETE;
}

bool zn_survey_tolerates_failure(const struct zn_survey *survey, struct zn_fragile_log *first)
{
    struct zn_survey_log reports[ZN_RAFT_LOGS_MAX];
    size_t n = zn_survey_logs(survey, reports);
    for (size_t i = 0; i < n; i++) {
        *first = (struct zn_fragile_log){0};
        snprintf(first->name, sizeof first->name, "%s", reports[i].log->name);
        if (!tolerates_failure(&reports[i], &first->ready_n))
            return false;
    }
    return true;
}

void zn_survey_add_progress(struct zmqnet_raft_member member, char text[ZN_SURVEY_TEXT_MAX])
{
    if (member.catch_up_percent > 0)
        add(text, ", %" PRIu32 " %%", member.catch_up_percent);
    if (member.catch_up_eta_s > 0)
        add(text, ", about %" PRIu32 " s", member.catch_up_eta_s);
}

/* Returns whether the replica has a fault. */
static bool put_fault(const struct zmqnet_raft_status *own, const char *name,
                      char why[ZN_SURVEY_TEXT_MAX])
{
    const struct zn_fault_phrase fault = zn_fault_phrase(own);
    if (fault.text[0] != '\0')
        add(why, "%s: %s", name, fault.text);
    return fault.text[0] != '\0';
}

/* Adds nothing if the replica is ready in the role that the leader has given it, not in its former
 * one. A disputed replica of 0.5.0 is ready, but may have the wrong state. */
static void put_unready(const struct zn_survey_log *r, struct zmqnet_raft_member member,
                        char why[ZN_SURVEY_TEXT_MAX])
{
    const char *name = member.name;
    const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
    if (own == NULL) {
        if (zn_survey_has_asked(r->survey, name))
            add(why, "%s does not answer, or has not opened the log", name);
        else
            add(why, "%s has not caught up", name);
        return;
    }
    const uint64_t obstacles = own->condition & zn_condition_causes_for(ZN_DEPLOY_WAITS);
    const bool is_sound = own->ready ? obstacles == 0 : awaits_correction(r, name);
    if ((is_sound && zn_status_member(own, name).role == member.role) || put_fault(own, name, why))
        return;
    if (zn_condition_is_held_back(own))
        add(why, "the release at %s does not execute: %s", name, own->standing_reason);
    else
        add(why, "%s", zn_condition_text(zn_condition_main_cause(obstacles), name).text);
}

static void put_unsettled_shards(const struct zn_survey_log *r, const char *name,
                                 char why[ZN_SURVEY_TEXT_MAX])
{
    const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
    uint32_t placed_n = zn_survey_placed_n(r, name);
    if (own->shards.leaderless_n > 0)
        add(why, "%s does not know of a leader for %u of the shards: %s", name,
            own->shards.leaderless_n, own->shards.leaderless);
    else if (own->shards.impaired_n > 0)
        add(why, "a replica is stopped, diverged or impaired in %u of the shards: %s",
            own->shards.impaired_n, own->shards.impaired);
    else if (own->shards.awaiting_space_n > 0)
        add(why, "%u of %u shards are waiting for disk space at %s", own->shards.awaiting_space_n,
            own->shards.count, own->shards.without_room);
    else if (own->shards.moving_n > 0)
        add(why, "%u of %u shards have yet to move", own->shards.moving_n, own->shards.count);
    else if (own->shards.degraded_n > 0)
        add(why, "too few members in %u of the shards: %s", own->shards.degraded_n,
            own->shards.degraded);
    else if (own->shards.held_n != placed_n)
        add(why, "%s holds %u shards, but should hold %u", name, own->shards.held_n, placed_n);
    else if (!own->ready || own->shards.working_n < own->shards.held_n ||
             own->shards.unavailable_n > 0)
        add(why, "%s has not caught up", name);
}

bool zn_survey_find_blocked_shard(const struct zn_survey_log *r, struct zn_survey_log *blocked)
{
    for (size_t i = 0; i < r->survey->n; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->survey->asked[i].name);
        if (own == NULL || !zn_change_is_blocked(own->change))
            continue;
        *blocked = (struct zn_survey_log){r->survey, r->survey->asked[i].status, own};
        return true;
    }
    return false;
}

static void put_incomplete_shards(const struct zn_survey_log *r, char why[ZN_SURVEY_TEXT_MAX])
{
    const struct zn_survey *survey = r->survey;
    uint32_t led_n = 0;
    for (size_t i = 0; why[0] == '\0' && i < survey->n; i++) {
        const char *name = survey->asked[i].name;
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        if (own == NULL)
            add(why, "%s does not answer, or has not opened the log", name);
        else if (survey->asked[i].status->peers_hash != zmqnet_peers_hash(survey->peers))
            add(why, "%s uses a different peers file than this command", name);
        else
            led_n += own->shards.led_n;
    }
    for (size_t i = 0; why[0] == '\0' && i < survey->n; i++)
        put_fault(zn_survey_log_at(r, survey->asked[i].name), survey->asked[i].name, why);
    struct zn_survey_log blocked;
    if (why[0] == '\0' && zn_survey_find_blocked_shard(r, &blocked))
        add(why, "%s %s", blocked.log->changing, zn_survey_change_text(&blocked));
    for (size_t i = 0; why[0] == '\0' && i < survey->n; i++)
        put_unsettled_shards(r, survey->asked[i].name, why);
    if (why[0] == '\0' && led_n != r->log->shards.count)
        add(why, "the replicas report leading %u shards, but the log has %u", led_n,
            r->log->shards.count);
}

/* `why` is empty, and stays so if the log is complete. Only the leader knows that. */
static void put_incomplete(const struct zn_survey_log *r, char why[ZN_SURVEY_TEXT_MAX])
{
    const struct zmqnet_raft_status *log = r->log;
    if (log->term == 0 && !log->ready) {
        add(why, "the log is not bootstrapped yet, or its members do not answer");
    } else if (strcmp(log->leader, r->status->name) != 0) {
        add(why, "the leader does not answer");
        if (log->absent[0] != '\0')
            add(why, ", and these voters outside the peers file are down: %s", log->absent);
    } else if (r->status->peers_hash != zmqnet_peers_hash(r->survey->peers)) {
        add(why, "the leader %s uses a different peers file than this command", log->leader);
    } else if (log->change != ZMQNET_CHANGE_COMPLETE) {
        add(why, "%s %s", log->changing, zn_survey_change_text(r));
        if (log->change == ZMQNET_CHANGE_CATCHING_UP)
            zn_survey_add_progress(zn_status_member(log, log->changing), why);
    }
    for (size_t i = 0; why[0] == '\0' && i < log->members_n; i++)
        put_unready(r, log->members[i], why);
}

/* Any replica may report a problem of its program, whatever its role. */
static void put_program_problem(const struct zn_survey_log *r, char why[ZN_SURVEY_TEXT_MAX])
{
    const uint64_t obstacles =
        zn_condition_causes_of(ZN_CLASS_WARNING) & zn_condition_causes_for(ZN_DEPLOY_WAITS);
    for (size_t i = 0; why[0] == '\0' && i < r->survey->n; i++) {
        const char *name = r->survey->asked[i].name;
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        const uint64_t causes = own != NULL ? own->condition & obstacles : 0;
        if (causes == ZN_BECAUSE(SLOW_TRANSACTION))
            add(why, "writes wait for a transaction that has been running at %s for %u s", name,
                (unsigned)own->executing_s);
        else if (causes != 0)
            add(why, "the program at %s reports: %s", name, own->problem);
    }
}

static void put_unrelated(const struct zn_survey_log *r, char why[ZN_SURVEY_TEXT_MAX])
{
    for (size_t i = 0; why[0] == '\0' && i < r->survey->n; i++) {
        const char *name = r->survey->asked[i].name;
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        if (own != NULL && own->unrelated[0] != '\0')
            add(why, "the log at %s is unrelated to the log at %s", name, own->unrelated);
    }
}

bool zn_survey_is_reached(const struct zn_survey *survey, const char *name)
{
    for (size_t i = 0; i < survey->n; i++) {
        const zmqnet_status *s = survey->asked[i].status;
        for (size_t k = 0; s != NULL && k < s->peers_n; k++)
            if (strcmp(s->peers[k].name, name) == 0 && s->peers[k].state == ZMQNET_STATE_UP)
                return true;
    }
    return false;
}

bool zn_survey_has_other_keys(const struct zn_survey *survey, size_t i,
                              char why[ZN_SURVEY_TEXT_MAX])
{
    const zmqnet_status *s = survey->asked[i].status;
    const char *name = survey->asked[i].name;
    uint64_t keys_hash = zmqnet_peers_keys_hash(survey->peers);
    why[0] = '\0';
    if (s == NULL) {
        if (keys_hash == 0 || !zn_survey_is_reached(survey, name))
            return false;
        add(why, "%s is running, but did not report which keys it accepts", name);
    } else if (s->keys_hash != keys_hash) {
        add(why,
            "%s uses different keys than this peers file. Copy the file to that machine, and run "
            "`zmqnet reload`",
            name);
    } else if (keys_hash != 0 && s->unlisted[0] != '\0') {
        add(why, "%s still accepts the key of %s, until the removal is committed there", name,
            s->unlisted);
    } else {
        return false;
    }
    return true;
}

bool zn_survey_is_complete(const struct zn_survey *survey, char why[ZN_SURVEY_TEXT_MAX])
{
    struct zn_survey_log reports[ZN_RAFT_LOGS_MAX];
    size_t n = zn_survey_logs(survey, reports);
    why[0] = '\0';
    if (n == 0)
        add(why, "no reachable replica has opened a log");
    for (size_t i = 0; why[0] == '\0' && i < n; i++) {
        char reason[ZN_SURVEY_TEXT_MAX] = "";
        put_unrelated(&reports[i], reason);
        put_program_problem(&reports[i], reason);
        if (reason[0] == '\0' && reports[i].log->shards.count > 0)
            put_incomplete_shards(&reports[i], reason);
        else if (reason[0] == '\0')
            put_incomplete(&reports[i], reason);
        if (reason[0] != '\0' && reports[i].log->name[0] != '\0')
            add(why, "in log %s, ", reports[i].log->name);
        add(why, "%s", reason);
    }
    for (size_t i = 0; why[0] == '\0' && i < survey->n; i++)
        zn_survey_has_other_keys(survey, i, why);
    return why[0] == '\0';
}
