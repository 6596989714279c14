/* SPDX-License-Identifier: MIT */
/*
 * The part of `zmqnet status` about the replicated logs. Each replica that answers reports its own
 * logs. For the others, only the leader's last report is known.
 */
#include "cli/views/log.h"

#include <inttypes.h>
#include <string.h>

#include "base/program.h"
#include "format/status.h"

/* One log, as the replica that knows best reports it. */
struct report {
    const struct zn_views *views;
    const zmqnet_status *status; /* of that replica */
    const struct zmqnet_raft_status *log;
};

/* NULL: there is no status, or it has no such log. */
static const struct zmqnet_raft_status *find_log(const zmqnet_status *s, const char *name)
{
    for (size_t i = 0; s != NULL && i < s->logs_n; i++)
        if (strcmp(s->logs[i].name, name) == 0)
            return &s->logs[i];
    return NULL;
}

/* The most authoritative report: the leader's own, else that of a replica which knows a leader. The
 * highest term breaks ties. */
static struct report best_report(const struct zn_views *v, const char *name)
{
    struct report best = {.views = v};
    int best_rank = 0;
    for (size_t i = 0; i < v->n; i++) {
        const zmqnet_status *s = v->views[i].status;
        const struct zmqnet_raft_status *log = find_log(s, name);
        if (log == NULL)
            continue;
        bool has_leader = log->leader[0] != '\0';
        bool is_leader = strcmp(log->leader, s->name) == 0;
        int rank = has_leader + is_leader;
        if (best.log == NULL || rank > best_rank ||
            (rank == best_rank && log->term > best.log->term)) {
            best.status = s;
            best.log = log;
            best_rank = rank;
        }
    }
    return best;
}

/* A report for each log that an answering replica has opened. Returns their number. */
static size_t gather_reports(const struct zn_views *v, struct report reports[ZN_RAFT_LOGS_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < v->n; i++) {
        const zmqnet_status *s = v->views[i].status;
        for (size_t k = 0; s != NULL && k < s->logs_n && n < ZN_RAFT_LOGS_MAX; k++) {
            size_t known = 0;
            while (known < n && strcmp(reports[known].log->name, s->logs[k].name) != 0)
                known++;
            if (known == n)
                reports[n++] = best_report(v, s->logs[k].name);
        }
    }
    return n;
}

/* As the replica itself answers; NULL: it does not. */
static const zmqnet_status *status_of(const struct zn_views *v, const char *name)
{
    for (size_t i = 0; i < v->n; i++)
        if (v->views[i].status != NULL && strcmp(v->views[i].status->name, name) == 0)
            return v->views[i].status;
    return NULL;
}

static bool was_asked(const struct zn_views *v, const char *name)
{
    for (size_t i = 0; i < v->n; i++)
        if (strcmp(v->views[i].replica->name, name) == 0)
            return true;
    return false;
}

/* The same log, as that replica reports it. NULL: it does not answer, or lacks the log. */
static const struct zmqnet_raft_status *log_at(const struct report *r, const char *name)
{
    return find_log(status_of(r->views, name), r->log->name);
}

/* Why the members are not those of the file. The leader cannot tell a replica without a log from
 * one that is down. */
static void put_change(const struct report *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    const zmqnet_status *s = status_of(r->views, log->changing);
    const char *text = zmqnet_change_text(log->change);
    if (log->change == ZMQNET_CHANGE_BEGUN)
        text = zmqnet_peers_role(r->views->peers, log->name, log->changing) == ZMQNET_ROLE_NONE
                   ? "is leaving"
                   : "is joining";
    if (log->change == ZMQNET_CHANGE_AWAY && s != NULL)
        text = find_log(s, log->name) ? "runs, and has not joined yet"
                                      : "runs without a replicated log: start it with --data DIR";
    zn_text_printf(out, "%s %s", log->changing, text);
}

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

/* Votes, or will. */
static bool is_voter(enum zmqnet_role role)
{
    return role != ZMQNET_ROLE_NONE && role != ZMQNET_ROLE_OBSERVER;
}

/* Before bootstrap, all replicas of the peers file. */
static size_t voters_n(const struct report *r)
{
    size_t n = 0;
    for (size_t i = 0; i < r->log->members_n; i++)
        n += is_voter(r->log->members[i].role);
    const char *absent = r->log->absent;
    n += absent[0] != '\0';
    for (const char *at = absent; *at != '\0'; at++)
        n += *at == ',';
    return n > 0 ? n : zmqnet_peers_count(r->views->peers);
}

static bool tolerates_failure(const struct report *r, size_t *ready)
{
    const struct zmqnet_raft_status *log = r->log;
    *ready = 0;
    for (size_t i = 0; i < log->members_n && log->leader[0] != '\0'; i++) {
        const struct zmqnet_raft_status *own = log_at(r, log->members[i].name);
        if (own == NULL || !own->ready)
            continue;
        enum zmqnet_role role = log->members[i].role;
        bool same_leader = strcmp(own->leader, log->leader) == 0;
        if (role == ZMQNET_ROLE_WITNESS || (role == ZMQNET_ROLE_MEMBER && same_leader))
            *ready += 1;
    }
    size_t voters = voters_n(r);
    if (log->one_disk)
        return false;
    if (*ready > voters / 2 + 1)
        return true;
    /* Fewer than three members can never tolerate a failure, so all being ready is enough; unless a
     * third one is rejoining after the loss of its data directory. */
    return voters < 3 && *ready == voters && log->change == ZMQNET_CHANGE_COMPLETE;
}

bool zn_log_tolerates_failure(const struct zn_views *v, size_t *ready)
{
    struct report reports[ZN_RAFT_LOGS_MAX];
    size_t n = gather_reports(v, reports);
    *ready = 0;
    for (size_t i = 0; i < n; i++)
        if (!tolerates_failure(&reports[i], ready))
            return false;
    return true;
}

/* The catch-up progress of a learner. */
static void put_progress(struct zmqnet_raft_member member, struct zn_text *out)
{
    if (member.learned_percent > 0)
        zn_text_printf(out, ", %" PRIu32 " %%", member.learned_percent);
    if (member.learns_s > 0)
        zn_text_printf(out, ", about %" PRIu32 " s", member.learns_s);
}

/* Adds nothing if the replica is ready in the role that the leader has given it, not in its former
 * one. */
static void put_unready(const struct report *r, struct zmqnet_raft_member member,
                        struct zn_text *why)
{
    const char *name = member.name;
    const struct zmqnet_raft_status *own = log_at(r, name);
    if (own != NULL && own->ready && zn_status_member(own, name).role == member.role)
        return;
    if (own != NULL && own->diverged)
        zn_text_printf(why, "%s differs since entry %" PRIu64, name, own->differs_since);
    else if (own != NULL && own->stopped_at != 0)
        zn_text_printf(why, "%s cannot apply entry %" PRIu64, name, own->stopped_at);
    else if (own != NULL && own->stuck[0] != '\0')
        zn_text_printf(why, "%s is stuck in `%s`", name, own->stuck);
    else if (own == NULL && was_asked(r->views, name))
        zn_text_printf(why, "%s does not answer, or keeps no log", name);
    else if (own != NULL && own->leader[0] == '\0' && member.role != ZMQNET_ROLE_WITNESS)
        zn_text_printf(why, "%s does not hear the leader", name);
    else
        zn_text_printf(why, "%s has not caught up", name);
}

/* `why` is empty, and stays so if the log is complete. Only the leader knows that. */
static void put_incomplete(const struct report *r, struct zn_text *why)
{
    const struct zmqnet_raft_status *log = r->log;
    if (strcmp(log->leader, r->status->name) != 0) {
        zn_text_add(why, "its leader does not answer");
        if (log->absent[0] != '\0')
            zn_text_printf(why, "; voters outside the peers file are down: %s", log->absent);
    } else if (r->status->peers_hash != zmqnet_peers_hash(r->views->peers)) {
        zn_text_printf(why, "%s leads, and has a different peers file than this one", log->leader);
    } else if (log->change != ZMQNET_CHANGE_COMPLETE) {
        put_change(r, why);
        if (log->change == ZMQNET_CHANGE_LEARNS)
            put_progress(zn_status_member(log, log->changing), why);
    }
    for (size_t i = 0; why->n == 0 && i < log->members_n; i++)
        put_unready(r, log->members[i], why);
}

bool zn_log_is_complete(const struct zn_views *v, struct zn_text *why)
{
    struct report reports[ZN_RAFT_LOGS_MAX];
    size_t n = gather_reports(v, reports);
    if (n == 0)
        zn_text_add(why, "no replica that answers keeps one");
    for (size_t i = 0; why->n == 0 && i < n; i++) {
        struct zn_text reason = {0};
        put_incomplete(&reports[i], &reason);
        if (reason.n > 0 && reports[i].log->name[0] != '\0')
            zn_text_printf(why, "in log %s, ", reports[i].log->name);
        if (reason.n > 0)
            zn_text_add(why, zn_text_string(&reason));
        zn_text_free(&reason);
    }
    for (size_t i = 0; why->n == 0 && i < v->n; i++)
        zn_view_has_other_keys(v, &v->views[i], why);
    return why->n == 0;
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
static uint64_t synced_index(const struct report *r, const char *name)
{
    uint64_t highest = 0;
    for (size_t i = 0; i < r->views->n; i++) {
        const struct zmqnet_raft_status *log = find_log(r->views->views[i].status, r->log->name);
        uint64_t synced = log != NULL ? zn_status_member(log, name).synced : 0;
        if (synced > highest)
            highest = synced;
    }
    return highest;
}

static void put_row(const struct report *r, struct zmqnet_raft_member member, struct zn_text *out)
{
    const struct zmqnet_raft_status *own = log_at(r, member.name);
    zn_text_printf(out, "  %s", member.name);
    put_index(synced_index(r, member.name), out);
    if (own != NULL) {
        put_index(member.role == ZMQNET_ROLE_WITNESS ? 0 : own->applied, out);
        zn_text_printf(out, "\t%.1f MiB\t%s\t", (double)own->disk_bytes / (1 << 20),
                       ZN_DURATION(own->sync_p99_us));
        if (own->disk_error != 0)
            zn_text_printf(out, "disk error: %s", strerror((int)own->disk_error));
        else if (own->stopped_at != 0)
            zn_text_printf(out, "cannot apply entry %" PRIu64, own->stopped_at);
        else if (own->stuck[0] != '\0')
            zn_text_printf(out, "stuck in `%s` for %" PRIu32 " s", own->stuck, own->stuck_s);
        else if (own->differs_since != 0)
            zn_text_printf(out, "differs since entry %" PRIu64 "%s", own->differs_since,
                           own->diverged ? "" : ", disputed");
        else
            zn_text_add(out, state_name(member.role, own));
        put_progress(member, out);
        if (member.role == ZMQNET_ROLE_OBSERVER || member.role == ZMQNET_ROLE_WITNESS)
            zn_text_printf(out, ", %s", zmqnet_role_name(member.role));
    } else if (was_asked(r->views, member.name)) {
        zn_text_add(out, status_of(r->views, member.name) ? "\t-\t-\t-\truns without a log"
                                                          : "\t-\t-\t-\tdoes not answer");
    }
    zn_text_add(out, "\n");
}

static void put_leader(const struct zmqnet_raft_status *log, struct zn_text *out)
{
    zn_text_printf(out, "replicated log%s%s: ", log->name[0] ? " " : "", log->name);
    if (log->term == 0 && log->ready)
        zn_text_add(out, "kept by other replicas\n");
    else if (log->term == 0)
        zn_text_add(out,
                    "not bootstrapped yet: all members have to start with --data, and with the "
                    "same --restore if any has one; their log messages name who has not\n");
    else if (log->leader[0] == '\0')
        zn_text_printf(out, "no leader in term %" PRIu64 "\n", log->term);
    else
        zn_text_printf(out, "%s leads in term %" PRIu64 ", entry %" PRIu64 "\n", log->leader,
                       log->term, log->committed);
}

/* Why the log makes no progress. If most data directories are lost, so is the commit index. */
static void put_reasons(const struct report *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    bool has_leader = log->leader[0] != '\0';
    size_t members = voters_n(r);
    size_t recovering = 0;
    size_t writable = 0;
    for (size_t i = 0; i < r->status->peers_n && log->term != 0; i++) {
        const char *name = r->status->peers[i].name; /* one that recovers may be no member now */
        const struct zmqnet_raft_status *own = log_at(r, name);
        enum zmqnet_role role = zn_status_member(log, name).role;
        if (own != NULL) {
            writable += is_voter(role) && own->disk_error == 0;
            recovering += own->recovering && role != ZMQNET_ROLE_OBSERVER;
        } else if (!has_leader && was_asked(r->views, name) &&
                   (role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_WITNESS)) {
            zn_text_printf(out, "  %s votes, and does not answer: start it\n", name);
        }
    }
    if (has_leader && log->last > log->committed && writable <= members / 2)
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

static void put_log(const struct report *r, struct zn_text *out)
{
    const struct zmqnet_raft_status *log = r->log;
    put_leader(log, out);
    put_reasons(r, out);
    put_absent(log, out);
    put_redundancy(log, out);
    if (log->outdated[0] != '\0')
        zn_text_printf(out, "  version %u of %s is in force; the next one waits for %s\n",
                       log->version, zn_program_text(log->program), log->outdated);
    if (log->missing > 0)
        zn_text_printf(out,
                       "  the entries %" PRIu64 " to %" PRIu64 " were acknowledged, and no replica "
                       "that runs has them:\n  start the one that led last\n",
                       log->last + 1, log->missing);
    size_t table = out->n;
    zn_text_add(out, "  name\ton disk\tapplied\tsize\tsync p99\tstate\n");
    bool awaits_bootstrap = log->term == 0 && !log->ready;
    for (size_t i = 0; i < r->status->peers_n; i++) {
        const struct zmqnet_raft_member member = zn_status_member(log, r->status->peers[i].name);
        if (member.role != ZMQNET_ROLE_NONE || awaits_bootstrap)
            put_row(r, member, out);
    }
    zn_text_columns(out, table);
    if (log->changing[0] != '\0') {
        zn_text_add(out, "  ");
        put_change(r, out);
        zn_text_add(out, "\n");
    }
}

void zn_log_text(const struct zn_views *v, struct zn_text *out)
{
    struct report reports[ZN_RAFT_LOGS_MAX];
    size_t n = gather_reports(v, reports);
    for (size_t i = 0; i < n; i++)
        put_log(&reports[i], out);
}
