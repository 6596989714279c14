/* SPDX-License-Identifier: MIT */
/*
 * The tables of `zmqnet status` about the replicated logs. They show facts, and leave the
 * conclusions to the health report. Each replica that answers reports its own
 * logs. For the others, only the leader's last report is known.
 */
#include "tools/cli/views/log.h"

#include <inttypes.h>

#include "base/limits.h"
#include "tools/text/status.h"

/* 0: not known, or none. */
static void put_index(uint64_t index, struct zn_text *out)
{
    if (index > 0)
        zn_text_printf(out, "\t%" PRIu64, index);
    else
        zn_text_add(out, "\t-");
}

static const char *state_name(const struct zn_survey_log *r, struct zmqnet_raft_member member)
{
    const struct zmqnet_raft_status *log = zn_survey_log_at(r, member.name);
    if (member.role == ZMQNET_ROLE_LEARNER)
        return "learner";
    if (log->ready)
        return "ready";
    switch (zn_condition_find(log, ZN_CLASS_PROGRESS)) {
    case ZN_CONDITION_REJOINING: return "recovering";
    case ZN_CONDITION_NO_LEADER: return "knows no leader";
    case ZN_CONDITION_NOT_SET_UP: return "not set up";
    case ZN_CONDITION_STOPPING: return "stopping";
    case ZN_CONDITION_NO_ROLE:
    case ZN_CONDITION_BEHIND: return "catching up";
    default: return "not ready";
    }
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
    const struct zn_fault_phrase fault = zn_fault_phrase(own);
    zn_text_printf(out, "%s", fault.text);
    return fault.text[0] != '\0';
}

static void put_row(const struct zn_survey_log *r, struct zmqnet_raft_member member,
                    struct zn_text *out)
{
    const struct zmqnet_raft_status *own = zn_survey_log_at(r, member.name);
    const uint64_t of_release = zn_condition_causes_of(ZN_CLASS_RELEASE) |
                                zn_condition_causes_of(ZN_CLASS_MISFIT) |
                                ZN_BECAUSE(STOPPED_OUTDATED);
    zn_text_printf(out, "  %s", member.name);
    put_index(highest_match_index(r, member.name), out);
    if (own != NULL) {
        put_index(member.role == ZMQNET_ROLE_WITNESS ? 0 : own->applied_index, out);
        zn_text_printf(out, "\t%.1f MiB\t%s\t", (double)own->disk_bytes / (1 << 20),
                       ZN_DURATION(own->sync_p99_us));
        if (!put_fault(own, out))
            zn_text_add(out, state_name(r, member));
        if ((own->condition & ~ZN_BECAUSE(RELEASE_STARTING) & of_release) ||
            zn_condition_is_held_back(own))
            zn_text_printf(out, ", release: %s", own->standing);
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
        zn_text_add(out, "not bootstrapped yet\n");
    else if (is_only_witness_asked)
        zn_text_add(out, "a witness does not know the leader. Ask a member\n");
    else if (log->leader[0] == '\0')
        zn_text_printf(out, "no leader in term %" PRIu64 "\n", log->term);
    else
        zn_text_printf(out, "%s leads in term %" PRIu64 ", entry %" PRIu64 "\n", log->leader,
                       log->term, log->commit_index);
}

/* Describes the replica whose record store is closest to its limit. */
static void put_records(const struct zn_survey_log *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *fullest = NULL;
    const char *name = NULL;
    for (size_t i = 0; i < r->survey->n; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->survey->asked[i].name);
        if (own == NULL || own->records_bytes_max == 0 ||
            (fullest && zn_records_percent(own) <= zn_records_percent(fullest)))
            continue;
        fullest = own;
        name = r->survey->asked[i].name;
    }
    if (!fullest)
        return;
    unsigned shift = fullest->records_bytes < (1u << 20) ? 10 : 20;
    zn_text_printf(out, "  records at %s: %" PRIu64 ", which take %.1f %s, or %d%% of the limit\n",
                   name, fullest->records, (double)fullest->records_bytes / (1u << shift),
                   shift == 10 ? "KiB" : "MiB", (int)zn_records_percent(fullest));
    if (r->log->data_version > 1)
        zn_text_printf(out, "  the data has version %" PRIu32 "\n", r->log->data_version);
}

static void put_backups(const struct zn_survey_log *r, struct zn_text *out)
{
    ZN_SURVEY_EACH (r, name, own) {
        if (own->backup_error[0] != '\0')
            zn_text_printf(out, "  scheduled backup at %s: failed: %s\n", name, own->backup_error);
        else if (own->backup_index != 0)
            zn_text_printf(out, "  scheduled backup at %s: entry %" PRIu64 "\n", name,
                           own->backup_index);
    }
}

static void put_log(const struct zn_survey_log *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    put_leader(r, out);
    put_records(r, out);
    put_backups(r, out);
    size_t table = out->n;
    zn_text_add(out, "  name\ton disk\tapplied\tsize\tsync p99\tstate\n");
    bool awaits_bootstrap = log->term == 0 && !log->ready;
    for (size_t i = 0; i < r->status->peers_n; i++) {
        const struct zmqnet_raft_member member = zn_status_member(log, r->status->peers[i].name);
        if (member.role != ZMQNET_ROLE_NONE || awaits_bootstrap)
            put_row(r, member, out);
    }
    zn_text_columns(out, table);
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
    zn_text_add(out, own->ready ? "ready" : "not ready");
    struct zn_text fault = {0};
    if (put_fault(own, &fault))
        zn_text_printf(out, "; %s", zn_text_string(&fault));
    else if (own->condition & ZN_BECAUSE(SHARDS_UNAVAILABLE))
        zn_text_add(out, "; reaches too few shards");
    else if (own->shards.working_n < own->shards.held_n)
        zn_text_printf(out, "; ready in %u of its shards", own->shards.working_n);
    else if (own->recovering)
        zn_text_add(out, "; waiting for shards");
    zn_text_free(&fault);
    zn_text_add(out, "\n");
}

static void put_shards(const struct zn_survey_log *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    zn_text_printf(out, "replicated log %s: ", log->name);
    if (log->shards.unavailable_n > 0)
        zn_text_printf(out, "%u of %u shards %s unavailable\n", log->shards.unavailable_n,
                       log->shards.count, log->shards.unavailable_n == 1 ? "is" : "are");
    else
        zn_text_printf(out, "%u shards, each with a leader\n", log->shards.count);
    put_records(r, out);
    size_t table = out->n;
    zn_text_add(out, "  name\tplaced\theld\tleads\tsize\tsync p99\tstate\n");
    for (size_t i = 0; i < r->survey->n; i++)
        put_shards_row(r, r->survey->asked[i].name, out);
    zn_text_columns(out, table);
}

/* If the replicas have unrelated logs, this replaces the usual table, whose leader and indexes
 * would mix up the logs. Returns whether they have. */
static bool put_unrelated(const struct zn_survey_log *r, struct zn_text *out)
{
    bool has_any = false;
    for (size_t i = 0; i < r->survey->n; i++) {
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, r->survey->asked[i].name);
        has_any |=
            own != NULL && ((own->condition & ZN_BECAUSE(CONFLICT)) || own->unrelated[0] != '\0');
    }
    if (!has_any)
        return false;
    zn_text_printf(out, "replicated log%s%s: the replicas have unrelated logs\n",
                   r->log->name[0] ? " " : "", r->log->name);
    size_t table = out->n;
    zn_text_add(out, "  name\tunrelated to\tstate\n");
    for (size_t i = 0; i < r->survey->n; i++) {
        const char *name = r->survey->asked[i].name;
        const struct zmqnet_raft_status *own = zn_survey_log_at(r, name);
        if (own == NULL)
            continue;
        zn_text_printf(out, "  %s\t%s\t", name, own->unrelated[0] ? own->unrelated : "-");
        if (!put_fault(own, out))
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
