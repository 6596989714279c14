/* SPDX-License-Identifier: MIT */
/*
 * The part of `zmqnet status` about the replicated logs. Each replica that answers reports its own
 * logs. For the others, only the leader's last report is known.
 */
#include "cli/views/log.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/program.h"
#include "format/status.h"

#define YIELDED_TEXT "has yielded to another log: see its messages"

/* These voters have no row, and the command cannot ask them. */
static void put_absent(const struct zmqnet_raft_status *log, struct zn_text *out)
{
    if (log->absent[0] == '\0')
        return;
    zn_text_printf(out, "  no longer in the peers file and down, but still voting: %s\n",
                   log->absent);
    if (log->leader[0] == '\0')
        zn_text_add(out, "  a majority of all voters has to run for their removal: start them with "
                         "the data directories that they had\n");
}

/* 0: not known, or none. */
static void put_index(uint64_t index, struct zn_text *out)
{
    if (index > 0)
        zn_text_printf(out, "\t%" PRIu64, index);
    else
        zn_text_add(out, "\t-");
}

static const char *state_name(enum zmqnet_role role, const struct zmqnet_raft_status *log)
{
    if (log->yielded)
        return YIELDED_TEXT;
    if (role == ZMQNET_ROLE_LEARNER)
        return "learner";
    if (log->ready)
        return "ready";
    if (log->recovering)
        return "recovering";
    if (log->leader[0] == '\0')
        return "knows no leader";
    return "catching up";
}

/* As far as any replica knows. */
static uint64_t highest_match_index(const struct zn_survey_log *r, const char *name)
{
    uint64_t highest = 0;
    for (size_t i = 0; i < r->survey->n; i++) {
        const struct zmqnet_raft_status *log = zn_survey_log_at(r, r->survey->asked[i].name);
        uint64_t index = log != NULL ? zn_status_member(log, name).match_index : 0;
        if (index > highest)
            highest = index;
    }
    return highest;
}

static void put_row(const struct zn_survey_log *r, struct zmqnet_raft_member member,
                    struct zn_text *out)
{
    const struct zmqnet_raft_status *own = zn_survey_log_at(r, member.name);
    zn_text_printf(out, "  %s", member.name);
    put_index(highest_match_index(r, member.name), out);
    if (own != NULL) {
        put_index(member.role == ZMQNET_ROLE_WITNESS ? 0 : own->applied_index, out);
        zn_text_printf(out, "\t%.1f MiB\t%s\t", (double)own->disk_bytes / (1 << 20),
                       ZN_DURATION(own->sync_p99_us));
        if (own->disk_error != 0)
            zn_text_printf(out, "disk error: %s", strerror((int)own->disk_error));
        else if (own->stopped_index != 0)
            zn_text_printf(out, "cannot apply entry %" PRIu64, own->stopped_index);
        else if (own->stuck[0] != '\0')
            zn_text_printf(out, "stuck in `%s` for %" PRIu32 " s", own->stuck, own->stuck_s);
        else if (own->replay_diverged_to != 0)
            zn_text_printf(out, "replay diverged in entries %" PRIu64 "..%" PRIu64,
                           own->diverged_index, own->replay_diverged_to);
        else if (own->diverged_index != 0)
            zn_text_printf(out, "diverged at entry %" PRIu64 "%s", own->diverged_index,
                           own->diverged ? "" : ", disputed");
        else
            zn_text_add(out, state_name(member.role, own));
        char progress[ZN_SURVEY_TEXT_MAX] = "";
        zn_survey_add_progress(member, progress);
        zn_text_add(out, progress);
        if (member.role == ZMQNET_ROLE_OBSERVER || member.role == ZMQNET_ROLE_WITNESS)
            zn_text_printf(out, ", %s", zmqnet_role_name(member.role));
    } else if (zn_survey_has_asked(r->survey, member.name)) {
        zn_text_add(out, zn_survey_status(r->survey, member.name)
                             ? "\t-\t-\t-\truns without this log"
                             : "\t-\t-\t-\tdoes not answer");
    }
    zn_text_add(out, "\n");
}

static void put_leader(const struct zn_survey_log *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    bool is_only_witness_asked =
        r->survey->n == 1 && zn_status_member(log, r->status->name).role == ZMQNET_ROLE_WITNESS;
    zn_text_printf(out, "replicated log%s%s: ", log->name[0] ? " " : "", log->name);
    if (log->term == 0 && log->ready)
        zn_text_add(out, "kept by other replicas\n");
    else if (log->term == 0)
        zn_text_add(
            out,
            "not bootstrapped yet: all members have to start with --data, the same peers file, and "
            "the same --restore if any has one; their log messages name who has not\n");
    else if (is_only_witness_asked)
        zn_text_add(out, "a witness does not know who leads: ask a member\n");
    else if (log->leader[0] == '\0')
        zn_text_printf(out, "no leader in term %" PRIu64 "\n", log->term);
    else
        zn_text_printf(out, "%s leads in term %" PRIu64 ", entry %" PRIu64 "\n", log->leader,
                       log->term, log->commit_index);
}

/* Why the log makes no progress. If most data directories are lost, so is the commit index. */
static void put_reasons(const struct zn_survey_log *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    bool has_leader = log->leader[0] != '\0';
    size_t members = zn_survey_voters_n(r);
    size_t recovering = 0;
    size_t writable = 0;
    for (size_t i = 0; i < r->status->peers_n && log->term != 0; i++) {
        const char *name = r->status->peers[i].name; /* one that recovers may be no member now */
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        enum zmqnet_role role = zn_status_member(log, name).role;
        if (own != NULL) {
            writable += zn_survey_is_voter(role) && own->disk_error == 0;
            recovering += own->recovering && role != ZMQNET_ROLE_OBSERVER;
            if (own->disk_error == ENOENT)
                zn_text_printf(out,
                               "  the data directory of %s was removed: keep it running, and "
                               "make the directory again, empty\n",
                               name);
        } else if (!has_leader && zn_survey_has_asked(r->survey, name) &&
                   (role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_WITNESS)) {
            zn_text_printf(out, "  %s votes, and does not answer: start it\n", name);
        }
    }
    if (has_leader && log->last_index > log->commit_index && writable <= members / 2)
        zn_text_printf(out, "  nothing is appended: only %zu of %zu members can write\n", writable,
                       members);
    if (!has_leader && recovering >= members - members / 2)
        zn_text_printf(out,
                       "  %zu of %zu replicas have lost entries or votes, and a majority has to "
                       "remember them:\n  start them with the data directories that they had, or "
                       "restore a backup, or bootstrap a new log\n  with what is left: zmqnet "
                       "backup --survivors FILE\n",
                       recovering, members);
}

static void put_redundancy(const struct zmqnet_raft_status *log, struct zn_text *out)
{
    if (log->one_disk)
        zn_text_printf(out, "  the latest acknowledged entries are on one disk only, that of %s\n",
                       log->leader);
    if (log->lagging[0] != '\0' && log->throttled)
        zn_text_printf(out, "  writers are slowed until %s has caught up\n", log->lagging);
    else if (log->lagging[0] != '\0')
        zn_text_printf(out,
                       "  %s does not catch up, and slowing the writers has not helped: check its "
                       "disk and its link\n",
                       log->lagging);
}

static void put_failing_snapshots(const struct zn_survey_log *r, struct zn_text *out)
{
    for (size_t i = 0; i < r->status->peers_n; i++) {
        const char *name = r->status->peers[i].name;
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        if (own == NULL || own->snapshot_failures == 0)
            continue;
        char why[ZN_SNAPSHOT_FAILURE_MAX];
        zn_status_snapshot_failure(own, why);
        zn_text_printf(out, "  snapshots fail at %s (%u in a row), so its WAL grows: %s\n", name,
                       own->snapshot_failures, why);
    }
}

static void put_program_problems(const struct zn_survey_log *r, struct zn_text *out)
{
    for (size_t i = 0; i < r->survey->n; i++) {
        const char *name = r->survey->asked[i].name;
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        if (own == NULL || own->problem[0] == '\0')
            continue;
        zn_text_printf(out, "  the program at %s reports: ", name);
        zn_text_escaped(out, own->problem, strlen(own->problem));
        zn_text_add(out, "\n");
    }
}

static double records_percent(const struct zmqnet_raft_status *log)
{
    return 100 * (double)log->records_bytes / (double)log->records_bytes_max;
}

/* Describes the replica whose record store is closest to its limit. */
static void put_records(const struct zn_survey_log *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *fullest = NULL;
    const char *name = NULL;
    for (size_t i = 0; i < r->survey->n; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->survey->asked[i].name);
        if (own == NULL || own->records_bytes_max == 0 ||
            (fullest && records_percent(own) <= records_percent(fullest)))
            continue;
        fullest = own;
        name = r->survey->asked[i].name;
    }
    if (!fullest)
        return;
    unsigned shift = fullest->records_bytes < (1u << 20) ? 10 : 20;
    zn_text_printf(out, "  records at %s: %" PRIu64 ", which take %.1f %s, or %d%% of the limit\n",
                   name, fullest->records, (double)fullest->records_bytes / (1u << shift),
                   shift == 10 ? "KiB" : "MiB", (int)records_percent(fullest));
    if (records_percent(fullest) >= ZN_RECORDS_WARNING_PERCENT)
        zn_text_printf(out,
                       "  warning: the record store is at %d%% of its size limit of %" PRIu64
                       " bytes, beyond which it cannot grow.\n  Delete records, add memory, or "
                       "raise the option `records_bytes_max`\n",
                       (int)records_percent(fullest), fullest->records_bytes_max);
}

/* Clocks are off by seconds, or by decades. */
static void put_span(uint32_t seconds, struct zn_text *out)
{
    uint32_t days = seconds / (24 * 3600);
    if (days >= 2 * 365)
        zn_text_printf(out, "%" PRIu32 " years", days / 365);
    else if (days >= 2)
        zn_text_printf(out, "%" PRIu32 " days", days);
    else
        zn_text_add(out, ZN_DURATION(seconds * ZN_SECOND));
}

static void put_clocks(const struct zmqnet_raft_status *log, struct zn_text *out)
{
    for (size_t i = 0; i < log->members_n; i++) {
        const struct zmqnet_raft_member *member = &log->members[i];
        if (member->clock_skew_s == 0)
            continue;
        zn_text_printf(out, "  the clock of %s differs from the others by ", member->name);
        put_span(member->clock_skew_s, out);
        zn_text_add(out, ": check its time service\n");
    }
    if (log->time_ahead_s == 0)
        return;
    zn_text_add(out, "  the time of entries stands still, ");
    put_span(log->time_ahead_s, out);
    zn_text_add(out, " ahead of the clocks:\n  correct them; if they are right, wait, or take a "
                     "backup and restore it\n");
}

/* Once for all replicas: after a redeploy, each may have the same to say. */
static void put_differences(const struct zn_survey_log *r, struct zn_text *out)
{
    const char *option = r->log->name[0] ? " --log-name " : "";
    uint64_t first = UINT64_MAX;
    uint64_t last = 0;
    bool has_alarm = false;
    bool has_healthy = false;
    bool has_next_version = false;
    for (size_t i = 0; i < r->status->peers_n; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->status->peers[i].name);
        if (own == NULL)
            continue;
        has_alarm |= own->diverged_index != 0;
        has_healthy |= own->ready && own->diverged_index == 0 &&
                       zn_status_member(own, r->status->peers[i].name).role == ZMQNET_ROLE_MEMBER;
        has_next_version |= own->version != 0 && own->announced_version > own->version;
        if (own->diverged_index != 0 && own->diverged_index < first)
            first = own->diverged_index;
        if (own->replay_diverged_to > last)
            last = own->replay_diverged_to;
    }
    if (last != 0) {
        zn_text_add(out, "  a replay gives other results than callers were told: start the earlier "
                         "program,\n  or ");
        zn_text_add(out, has_healthy
                             ? "start with an empty data directory, to get the state of the "
                               "ready members;\n  only if no more than replies differ"
                             : "keep the new results");
        zn_text_printf(out, ": zmqnet diff%s%s --accept %" PRIu64 "..%" PRIu64 "\n", option,
                       r->log->name, first, last);
    } else if (has_alarm) {
        zn_text_printf(out,
                       "  replicas give different results: restart no further one before you have "
                       "seen\n  zmqnet diff%s%s %" PRIu64 "..%" PRIu64 "\n",
                       option, r->log->name, first, first);
    }
    if (has_alarm && has_next_version)
        zn_text_add(out, "  no new version takes effect while results differ\n");
}

static void put_log(const struct zn_survey_log *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    put_leader(r, out);
    put_reasons(r, out);
    put_absent(log, out);
    put_redundancy(log, out);
    put_clocks(log, out);
    put_failing_snapshots(r, out);
    put_differences(r, out);
    put_program_problems(r, out);
    put_records(r, out);
    if (log->outdated[0] != '\0')
        zn_text_printf(out, "  version %u of %s is in effect; the next one waits for %s\n",
                       log->version, zn_program_text(log->program), log->outdated);
    if (log->witness_index > 0)
        zn_text_printf(out,
                       "  the entries %" PRIu64 " to %" PRIu64 " were acknowledged, and no replica "
                       "that runs has them:\n  start the one that led last\n",
                       log->last_index + 1, log->witness_index);
    size_t table = out->n;
    zn_text_add(out, "  name\ton disk\tapplied\tsize\tsync p99\tstate\n");
    bool awaits_bootstrap = log->term == 0 && !log->ready;
    for (size_t i = 0; i < r->status->peers_n; i++) {
        const struct zmqnet_raft_member member = zn_status_member(log, r->status->peers[i].name);
        if (member.role != ZMQNET_ROLE_NONE || awaits_bootstrap)
            put_row(r, member, out);
    }
    zn_text_columns(out, table);
    if (log->changing[0] != '\0')
        zn_text_printf(out, "  %s %s\n", log->changing, zn_survey_change_text(r));
}

/* ---- a sharded log ---- */

static void put_shards_row(const struct zn_survey_log *r, const char *name, struct zn_text *out)
{
    const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
    zn_text_printf(out, "  %s\t%u\t", name, zn_survey_placed_n(r, name));
    if (own == NULL) {
        zn_text_printf(out, "-\t-\t-\t-\t%s\n",
                       zn_survey_status(r->survey, name) ? "runs without this log"
                                                         : "does not answer");
        return;
    }
    zn_text_printf(out, "%u\t%u\t%.1f MiB\t%s\t", own->shards_held, own->shards_led,
                   (double)own->disk_bytes / (1 << 20), ZN_DURATION(own->sync_p99_us));
    if (own->disk_error != 0)
        zn_text_printf(out, "disk error: %s\n", strerror((int)own->disk_error));
    else if (own->yielded)
        zn_text_add(out, YIELDED_TEXT "\n");
    else if (own->ready)
        zn_text_add(out, "ready\n");
    else
        zn_text_add(out, own->shards_leaderless > 0 ? "knows too few leaders\n" : "catching up\n");
}

static void put_shards(const struct zn_survey_log *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    uint32_t led_n = log->shards - log->shards_leaderless;
    zn_text_printf(out, "replicated log %s: %u shards, ", log->name, log->shards);
    if (led_n == log->shards)
        zn_text_add(out, "each with a leader\n");
    else
        zn_text_printf(out, "%u with a leader\n", led_n);
    uint32_t own_n = zmqnet_peers_shards(r->survey->peers, log->name);
    if (own_n != log->shards)
        zn_text_printf(out, "  your peers file gives it %u: correct that\n", own_n);
    if (led_n == 0)
        zn_text_add(out, "  a new log begins when all replicas run with the same peers file, and\n"
                         "  the same `restore`, if any; their log messages name who does not\n");
    else if (led_n < log->shards)
        zn_text_printf(out, "  without a leader: %s\n  start their members, or restore them\n",
                       log->leaderless);
    if (log->shards_impaired > 0)
        zn_text_printf(
            out, "  %u stopped, diverged or impaired at some replica, whose log says why: %s\n",
            log->shards_impaired, log->impaired);
    if (log->shards_degraded > 0)
        zn_text_printf(out, "  %u with too few members that are up and listed: %s\n",
                       log->shards_degraded, log->degraded);
    if (log->shards_moving > 0)
        zn_text_printf(out, "  %u yet to move; %u %% are in place\n", log->shards_moving,
                       (log->shards - log->shards_moving) * 100 / log->shards);
    put_program_problems(r, out);
    put_records(r, out);
    size_t table = out->n;
    zn_text_add(out, "  name\tplaced\theld\tleads\tsize\tsync p99\tstate\n");
    for (size_t i = 0; i < r->survey->n; i++)
        put_shards_row(r, r->survey->asked[i].name, out);
    zn_text_columns(out, table);
}

void zn_log_text(const struct zn_survey *survey, struct zn_text *out)
{
    struct zn_survey_log reports[ZN_RAFT_LOGS_MAX];
    size_t n = zn_survey_logs(survey, reports);
    for (size_t i = 0; i < n; i++) {
        if (reports[i].log->shards > 0)
            put_shards(&reports[i], out);
        else
            put_log(&reports[i], out);
    }
}
