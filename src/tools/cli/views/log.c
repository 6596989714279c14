/* SPDX-License-Identifier: MIT */
/*
 * The part of `zmqnet status` about the replicated logs. Each replica that answers reports its own
 * logs. For the others, only the leader's last report is known.
 */
#include "tools/cli/views/log.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/names.h"
#include "base/units.h"
#include "mesh/wire/status_fields.h"
#include "raft/program.h"
#include "tools/cli/limits.h"
#include "tools/text/status.h"

#define YIELDED_TEXT "has yielded to another log (see its log messages)"

/* These voters have no row, and the command cannot ask them. */
static void put_absent(const char *absent, bool lacks_leader, struct zn_text *out)
{
    if (absent[0] == '\0')
        return;
    zn_text_printf(out, "  down and no longer in the peers file, but still counted as voters: %s\n",
                   absent);
    if (lacks_leader)
        zn_text_add(
            out, "  these voters can only be removed while a majority of all voters is running.\n"
                 "  Start them with their original data directories\n");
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

/* For the column "state". Returns whether the replica has a fault. */
static bool put_fault(const struct zmqnet_raft_status *own, struct zn_text *out)
{
    if (own->disk_error != 0)
        zn_text_printf(out, "disk error: %s", strerror((int)own->disk_error));
    else if (own->stopped_index != 0)
        zn_text_printf(out, "cannot apply entry %" PRIu64 "%s", own->stopped_index,
                       ZN_SHARDS_PHRASE(own, stopped));
    else if (own->stuck[0] != '\0')
        zn_text_printf(out, "stuck in `%s` for %" PRIu32 " s%s", own->stuck, own->stuck_s,
                       ZN_SHARDS_PHRASE(own, stuck));
    else if (own->replay_diverged_to != 0)
        zn_text_printf(out, "replay diverged in entries %" PRIu64 "..%" PRIu64 "%s",
                       own->diverged_index, own->replay_diverged_to,
                       ZN_SHARDS_PHRASE(own, diverged));
    else if (own->diverged_index != 0)
        zn_text_printf(out, "diverged at entry %" PRIu64 "%s%s", own->diverged_index,
                       own->diverged ? "" : ", disputed", ZN_SHARDS_PHRASE(own, diverged));
    else if (own->shards.stopped_n > 0)
        zn_text_printf(out, "stopped%s", ZN_SHARDS_PHRASE(own, stopped));
    else
        return false;
    return true;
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
        if (!put_fault(own, out))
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
        zn_text_add(out, "not bootstrapped yet.\n"
                         "  Start every member with a data directory and the same peers file. If "
                         "one member restores\n"
                         "  a backup, all must restore the same backup. The members' log messages "
                         "say who is missing\n");
    else if (is_only_witness_asked)
        zn_text_add(out, "a witness does not know the leader. Ask a member\n");
    else if (log->leader[0] == '\0')
        zn_text_printf(out, "no leader in term %" PRIu64 "\n", log->term);
    else
        zn_text_printf(out, "%s leads in term %" PRIu64 ", entry %" PRIu64 "\n", log->leader,
                       log->term, log->commit_index);
}

static void put_removed_directory(const struct zmqnet_raft_status *own, const char *name,
                                  struct zn_text *out)
{
    if (own->disk_error == ENOENT)
        zn_text_printf(
            out,
            "  the data directory of %s was removed.\n"
            "  Keep the replica running, and create an empty directory at the same path\n",
            name);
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
            put_removed_directory(own, name, out);
        } else if (!has_leader && zn_survey_has_asked(r->survey, name) &&
                   (role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_WITNESS)) {
            zn_text_printf(out, "  %s is a voter and does not answer. Start it\n", name);
        }
    }
    if (has_leader && log->last_index > log->commit_index && writable <= members / 2)
        zn_text_printf(out, "  appends cannot commit, because only %zu of %zu members can write\n",
                       writable, members);
    if (!has_leader && recovering >= members - members / 2)
        zn_text_printf(
            out,
            "  %zu of %zu replicas have lost entries or votes, so no leader can be elected.\n"
            "  Start them with their original data directories, or restore a backup.\n"
            "  To save the remaining data as a backup for a new log, run: zmqnet backup "
            "--survivors FILE\n",
            recovering, members);
}

static void put_redundancy(const struct zmqnet_raft_status *log, struct zn_text *out)
{
    if (log->one_disk)
        zn_text_printf(out, "  the latest acknowledged entries are on one disk only, at %s\n",
                       log->leader);
    if (log->lagging[0] != '\0' && log->throttled)
        zn_text_printf(out, "  writers are slowed until %s has caught up\n", log->lagging);
    else if (log->lagging[0] != '\0')
        zn_text_printf(out,
                       "  %s is not catching up, although writers were slowed. Check its disk and "
                       "its network\n",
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
        zn_text_printf(out, "  snapshots fail at %s (%u in a row), so its WAL grows: %s%s\n", name,
                       own->snapshot_failures, why, ZN_SHARDS_PHRASE(own, unsaved));
    }
}

static void put_short_disks(const struct zn_survey_log *r, struct zn_text *out)
{
    char names[ZN_NAME_LIST_MAX + 1] = "";
    for (size_t i = 0; i < r->survey->n; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->survey->asked[i].name);
        if (own != NULL && own->short_of_space)
            zn_names_add(names, r->survey->asked[i].name);
    }
    if (names[0] != '\0')
        zn_text_printf(out,
                       "  the disk is nearly full at %s. Enlarge it, or free space outside the "
                       "data directory.\n"
                       "  Appends fail if a majority of the members runs out of space\n",
                       names);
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

static void put_clock(const char *name, uint32_t skew_s, struct zn_text *out)
{
    if (skew_s == 0)
        return;
    zn_text_printf(out, "  the clock of %s differs from the others by ", name);
    put_span(skew_s, out);
    zn_text_add(out, ". Check its time synchronisation (NTP)\n");
}

static void put_time_ahead(uint32_t ahead_s, struct zn_text *out)
{
    if (ahead_s == 0)
        return;
    zn_text_add(out, "  the log's clock has stopped, because it is ");
    put_span(ahead_s, out);
    zn_text_add(
        out,
        " ahead of the system clocks.\n"
        "  If the system clocks are wrong, correct them. Otherwise, wait until they catch up,\n"
        "  or take a backup and restore it\n");
}

static void put_outdated(const struct zmqnet_raft_status *log, const char *outdated,
                         struct zn_text *out)
{
    if (outdated[0] != '\0')
        zn_text_printf(
            out, "  version %u of %s is in effect. The next version requires an upgrade of %s\n",
            log->version, zn_program_text(log->program), outdated);
}

/* The number in a name such as "kv.17-of-256"; 0 for any other text. */
static unsigned long shard_number(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot ? strtoul(dot + 1, NULL, 10) : 0;
}

/* The advice is about one shard at a time, because an index means nothing in another shard. Each
 * replica names its worst shard, and this chooses among them by the same rule
 * (log/host/shards/summary.c). Returns "" for a plain log. */
static const char *choose_diverged_shard(const struct zn_survey_log *r)
{
    const char *worst = "";
    int worst_rank = 0;
    for (size_t i = 0; i < r->survey->n; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->survey->asked[i].name);
        int rank = own != NULL ? zn_status_divergence_rank(own) : 0;
        if (rank == 0 || rank < worst_rank ||
            (rank == worst_rank && shard_number(own->shards.worst_diverged) >= shard_number(worst)))
            continue;
        worst = own->shards.worst_diverged;
        worst_rank = rank;
    }
    return worst;
}

/* Whether the replica is a member that can serve, and can give its state to the others. */
static bool is_healthy_member(const struct zmqnet_raft_status *own, const char *name,
                              const char *shard)
{
    if (shard[0] == '\0')
        return own->ready && own->diverged_index == 0 &&
               zn_status_member(own, name).role == ZMQNET_ROLE_MEMBER;
    unsigned long number = shard_number(shard);
    return number < strlen(own->shards.map) && strchr("IDMO", own->shards.map[number]) != NULL &&
           strcmp(own->shards.worst_diverged, shard) != 0;
}

/* Once for all replicas: after a redeploy, each may have the same to say. */
static void put_differences(const struct zn_survey_log *r, struct zn_text *out)
{
    const char *shard = choose_diverged_shard(r);
    const char *log_name = shard[0] ? shard : r->log->name;
    const char *option = log_name[0] ? " --log-name " : "";
    uint64_t first = UINT64_MAX;
    uint64_t last = 0;
    uint64_t applied = 0; /* for a sharded log this is a sum, and thus an upper bound */
    bool has_alarm = false;
    bool has_healthy = false;
    bool has_next_version = false;
    bool has_more_shards = false;
    for (size_t i = 0; i < r->status->peers_n; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->status->peers[i].name);
        if (own == NULL)
            continue;
        bool names_shard = strcmp(own->shards.worst_diverged, shard) == 0;
        has_alarm |= own->diverged_index != 0;
        has_healthy |= is_healthy_member(own, r->status->peers[i].name, shard);
        has_next_version |= own->version != 0 && own->announced_version > own->version;
        has_more_shards |= own->shards.diverged_n > (names_shard ? 1 : 0);
        if (names_shard && own->diverged_index != 0 && own->diverged_index < first)
            first = own->diverged_index;
        if (names_shard && own->replay_diverged_to > last)
            last = own->replay_diverged_to;
        if (own->applied_index > applied)
            applied = own->applied_index;
    }
    if (last != 0) {
        zn_text_add(
            out,
            "  replaying the log gave results that differ from what callers were told.\n"
            "  If you have changed a hand-written state machine, start the previous program.\n");
        if (!has_healthy)
            zn_text_add(out, "  To keep the new results instead");
        else if (shard[0] != '\0') /* an empty data directory would lose the other shards, too */
            zn_text_add(out, "  Alternatively, remove the shard from the diverged replica, which "
                             "then gets the state\n"
                             "  of the other members. Accept the difference only if the states are "
                             "equal and just\n"
                             "  the replies differ. To accept it");
        else
            zn_text_add(out, "  Alternatively, start the diverged replica with an empty data "
                             "directory, so that it gets\n"
                             "  the state of the ready members. Accept the difference only if the "
                             "states are equal and\n"
                             "  just the replies differ. To accept it");
        zn_text_printf(out, ", run: zmqnet diff%s%s --accept %" PRIu64 "..%" PRIu64 "\n", option,
                       log_name, first, last);
    } else if (has_alarm) {
        zn_text_printf(out,
                       "  replicas give different results. Before you restart any more replicas, "
                       "save the output of:\n  zmqnet diff%s%s %" PRIu64 "..%" PRIu64 "\n",
                       option, log_name, first, applied > first ? applied : first);
    }
    if (has_more_shards)
        zn_text_add(out, "  more shards differ, each at its own entries. The replicas' log "
                         "messages list them all\n");
    if (has_alarm && has_next_version)
        zn_text_add(out, "  no new version takes effect while results differ\n");
}

static void put_log(const struct zn_survey_log *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    put_leader(r, out);
    put_reasons(r, out);
    put_absent(log->absent, log->leader[0] == '\0', out);
    put_redundancy(log, out);
    for (size_t i = 0; i < log->members_n; i++)
        put_clock(log->members[i].name, log->members[i].clock_skew_s, out);
    put_time_ahead(log->time_ahead_s, out);
    put_failing_snapshots(r, out);
    put_differences(r, out);
    put_short_disks(r, out);
    put_program_problems(r, out);
    put_records(r, out);
    put_outdated(log, log->outdated, out);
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
    zn_text_printf(out, "%u\t%u\t%.1f MiB\t%s\t", own->shards.held_n, own->shards.led_n,
                   (double)own->disk_bytes / (1 << 20), ZN_DURATION(own->sync_p99_us));
    if (own->yielded) {
        zn_text_add(out, YIELDED_TEXT "\n");
        return;
    }
    zn_text_add(out, own->ready ? "ready" : "not ready");
    struct zn_text fault = {0};
    if (put_fault(own, &fault))
        zn_text_printf(out, "; %s", zn_text_string(&fault));
    else if (!own->ready && own->shards.unavailable_n * 2 >= own->shards.count)
        zn_text_add(out, "; reaches too few shards");
    else if (own->shards.working_n < own->shards.held_n)
        zn_text_printf(out, "; ready in %u of its shards", own->shards.working_n);
    else if (own->recovering)
        zn_text_add(out, "; waiting for shards");
    zn_text_free(&fault);
    zn_text_add(out, "\n");
}

/* What the replicas say of a sharded log together. Each knows only about the shards that it has. */
struct findings {
    bool has_begun;       /* some replica has a shard */
    size_t other_files_n; /* replicas whose peers file is not ours */
    char absent[ZN_NAME_LIST_MAX + 1], outdated[ZN_NAME_LIST_MAX + 1];
    uint32_t time_ahead_s;
    const struct zmqnet_raft_status *oldest; /* with the lowest version in effect */
    const struct zmqnet_raft_status *slowed; /* with a lagging follower; or NULL */
};

static void gather_findings(const struct zn_survey_log *r, struct findings *all)
{
    *all = (struct findings){.oldest = r->log};
    for (size_t i = 0; i < r->survey->n; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->survey->asked[i].name);
        if (own == NULL)
            continue;
        all->has_begun |= own->term != 0 || own->shards.leaderless_n < own->shards.count;
        all->other_files_n +=
            r->survey->asked[i].status->peers_hash != zmqnet_peers_hash(r->survey->peers);
        zn_names_merge(all->absent, own->absent);
        zn_names_merge(all->outdated, own->outdated);
        if (own->time_ahead_s > all->time_ahead_s)
            all->time_ahead_s = own->time_ahead_s;
        if (own->version != 0 && (all->oldest->version == 0 || own->version < all->oldest->version))
            all->oldest = own;
        if (own->lagging[0] != '\0' && (!all->slowed || own->throttled))
            all->slowed = own;
    }
}

static void put_consequence(const struct zmqnet_raft_status *log, struct zn_text *out)
{
    zn_text_printf(out, "replicated log %s: ", log->name);
    if (log->shards.unavailable_n > 0)
        zn_text_printf(out, "%u of %u shards %s unavailable\n", log->shards.unavailable_n,
                       log->shards.count, log->shards.unavailable_n == 1 ? "is" : "are");
    else
        zn_text_printf(out, "%u shards, each with a leader\n", log->shards.count);
}

/* A restore comes last, because it loses writes, and most causes pass without one. */
static void put_leaderless(const struct zn_survey_log *r, struct zn_text *out)
{
    zn_text_printf(out, "  without a leader: %s\n", r->log->shards.leaderless);
    bool do_all_run = true;
    for (size_t i = 0; i < r->survey->n; i++) {
        const char *name = r->survey->asked[i].name;
        if (zn_survey_log_at(r, name) != NULL || zn_survey_placed_n(r, name) == 0)
            continue;
        if (zn_survey_status(r->survey, name) == NULL)
            zn_text_printf(out, "  %s does not answer, and shards are placed on it. Start it\n",
                           name);
        else
            zn_text_printf(
                out, "  %s runs without this log. Restart it with a program that opens the log\n",
                name);
        do_all_run = false;
    }
    struct zn_survey_log blocked;
    if (zn_survey_find_blocked_shard(r, &blocked) && blocked.log->change == ZMQNET_CHANGE_RESTORE)
        return; /* the operator is at it, and a later line has the next step */
    if (do_all_run)
        zn_text_add(
            out,
            "  all replicas are running, so an election may be in progress. If this persists, read "
            "their\n"
            "  log messages. If data directories were lost, recover them. If that is impossible, "
            "save the\n"
            "  remaining data with `zmqnet backup --all --survivors DIR`, and restore from DIR\n");
    zn_text_add(out, "  restore a shard only if most of its members have lost it permanently, "
                     "because a restore\n"
                     "  discards all writes since the backup\n");
}

static void put_unavailable(const struct zn_survey_log *r, const struct findings *all,
                            struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    if (!all->has_begun)
        zn_text_add(out, "  no replica that answers has a shard yet. Their log messages say what "
                         "they are waiting for.\n"
                         "  To bootstrap a new log, start all replicas with the same peers file "
                         "and without the option\n"
                         "  `replace`. If one replica uses the option `restore`, all must restore "
                         "the same backup\n");
    else if (log->shards.leaderless_n > 0)
        put_leaderless(r, out);
    if (log->shards.unavailable_n > log->shards.leaderless_n)
        zn_text_printf(out, "  %u with a leader, but not ready at any replica in the peers file\n",
                       log->shards.unavailable_n - log->shards.leaderless_n);
    put_absent(all->absent, log->shards.leaderless_n > 0, out);
}

/* The lines that a plain log has, too. */
static void put_shard_warnings(const struct zn_survey_log *r, const struct findings *all,
                               struct zn_text *out)
{
    const struct zn_survey *survey = r->survey;
    for (size_t i = 0; i < r->status->peers_n; i++) {
        const char *name = r->status->peers[i].name;
        uint32_t skew_s = 0;
        for (size_t k = 0; k < survey->n; k++) {
            const struct zmqnet_raft_status *own = zn_survey_log_at(r, survey->asked[k].name);
            if (own != NULL && zn_status_member(own, name).clock_skew_s > skew_s)
                skew_s = zn_status_member(own, name).clock_skew_s;
        }
        put_clock(name, skew_s, out);
        if (zn_survey_log_at(r, name) != NULL)
            put_removed_directory(zn_survey_log_at(r, name), name, out);
    }
    put_time_ahead(all->time_ahead_s, out);
    if (all->slowed)
        put_redundancy(all->slowed, out);
    put_failing_snapshots(r, out);
    put_differences(r, out);
    put_outdated(all->oldest, all->outdated, out);
}

static void put_blocked(const struct zn_survey_log *blocked, struct zn_text *out)
{
    const char *name = blocked->log->changing;
    if (blocked->log->change != ZMQNET_CHANGE_RESTORE) {
        zn_text_printf(out, "  %s %s\n", name, zn_survey_change_text(blocked));
        return;
    }
    zn_text_printf(
        out,
        "  the restore of a shard is waiting for %s. The log messages of %s name the shard.\n"
        "  Stop %s, run the same `zmqnet remove` there, and start it with the same peers file and "
        "options\n",
        name, blocked->status->name, name);
}

static void put_shards(const struct zn_survey_log *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    struct findings all;
    gather_findings(r, &all);
    put_consequence(log, out);
    uint32_t own_n = zmqnet_peers_shards(r->survey->peers, log->name);
    if (own_n != log->shards.count)
        zn_text_printf(
            out, "  your peers file specifies %u shards, but the log has %u. Correct the file\n",
            own_n, log->shards.count);
    put_unavailable(r, &all, out);
    if (log->shards.impaired_n > 0)
        zn_text_printf(
            out, "  %u stopped, diverged or impaired at some replica (see its log messages): %s\n",
            log->shards.impaired_n, log->shards.impaired);
    if (log->shards.degraded_n > 0)
        zn_text_printf(
            out,
            "  %u with too few members, because a member is down, dropped or still joining: %s\n",
            log->shards.degraded_n, log->shards.degraded);
    if (log->shards.moving_n > 0)
        zn_text_printf(out, "  %u of %u shards %s yet to move\n", log->shards.moving_n,
                       log->shards.count, log->shards.moving_n == 1 ? "has" : "have");
    if (log->shards.awaiting_space_n > 0)
        zn_text_printf(
            out,
            "  the move is waiting for space: %u of the shards do not fit on %s.\n"
            "  Enlarge those disks, or place fewer shards there, for example by reloading "
            "the previous peers file\n",
            log->shards.awaiting_space_n, log->shards.without_room);
    struct zn_survey_log blocked;
    if (all.other_files_n > 0)
        zn_text_printf(out,
                       "  %zu of the replicas run with a different peers file from yours. The "
                       "column `placed` is\n"
                       "  based on your file. If your file is the newer one, copy it to all "
                       "machines and run: zmqnet reload\n",
                       all.other_files_n);
    else if (zn_survey_find_blocked_shard(r, &blocked))
        put_blocked(&blocked, out);
    put_shard_warnings(r, &all, out);
    put_short_disks(r, out);
    put_program_problems(r, out);
    put_records(r, out);
    size_t table = out->n;
    zn_text_add(out, "  name\tplaced\theld\tleads\tsize\tsync p99\tstate\n");
    for (size_t i = 0; i < r->survey->n; i++)
        put_shards_row(r, r->survey->asked[i].name, out);
    zn_text_columns(out, table);
}

/* If the replicas have unrelated logs, this replaces the usual report, whose leader, indexes and
 * advice would mix up the logs. Returns whether they have. */
static bool put_unrelated(const struct zn_survey_log *r, struct zn_text *out)
{
    bool has_any = false;
    for (size_t i = 0; i < r->survey->n; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->survey->asked[i].name);
        has_any |= own != NULL && (own->conflict || own->unrelated[0] != '\0');
    }
    if (!has_any)
        return false;
    zn_text_printf(
        out,
        "replicated log%s%s: the replicas have unrelated logs, and only one can be kept.\n"
        "  Choose the log to keep, and stop the replicas of the other log. Remove them from the "
        "peers\n"
        "  file, or move their data directories aside and start them with the option `replace`\n",
        r->log->name[0] ? " " : "", r->log->name);
    size_t table = out->n;
    zn_text_add(out, "  name\tunrelated to\tstate\n");
    for (size_t i = 0; i < r->survey->n; i++) {
        const char *name = r->survey->asked[i].name;
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        if (own == NULL)
            continue;
        zn_text_printf(out, "  %s\t%s\t", name, own->unrelated[0] ? own->unrelated : "-");
        if (own->conflict)
            zn_text_add(out, "refuses calls");
        else if (!put_fault(own, out))
            zn_text_add(out, own->ready ? "ready" : "not ready");
        zn_text_add(out, "\n");
    }
    zn_text_columns(out, table);
    return true;
}

void zn_log_text(const struct zn_survey *survey, struct zn_text *out)
{
    struct zn_survey_log reports[ZN_RAFT_LOGS_MAX];
    size_t n = zn_survey_logs(survey, reports);
    for (size_t i = 0; i < n; i++) {
        if (put_unrelated(&reports[i], out))
            continue;
        if (reports[i].log->shards.count > 0)
            put_shards(&reports[i], out);
        else
            put_log(&reports[i], out);
    }
}
