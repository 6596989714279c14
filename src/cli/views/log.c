/* SPDX-License-Identifier: MIT */
/*
 * The part of `zmqnet status` about the replicated log. Each replica that answers reports its own
 * log. For the others, only the leader's last report is known.
 */
#include "cli/views/log.h"

#include <inttypes.h>
#include <string.h>

#include "base/program.h"
#include "format/status.h"

/* The most authoritative status: the leader's own, else that of a replica which knows a leader. The
 * highest term breaks ties. NULL: no log. */
static const zmqnet_status *best_status(const struct zn_views *v)
{
    const zmqnet_status *best = NULL;
    int best_rank = 0;
    for (size_t i = 0; i < v->n; i++) {
        const zmqnet_status *s = v->views[i].status;
        if (s == NULL || s->logs_n == 0)
            continue;
        bool has_leader = s->logs->leader[0] != '\0';
        bool is_leader = strcmp(s->logs->leader, s->name) == 0;
        int rank = has_leader + is_leader;
        if (best == NULL || rank > best_rank ||
            (rank == best_rank && s->logs->term > best->logs->term)) {
            best = s;
            best_rank = rank;
        }
    }
    return best;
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

/* NULL: the replica does not answer, or keeps no log. */
static const struct zmqnet_raft_status *log_of(const struct zn_views *v, const char *name)
{
    const zmqnet_status *s = status_of(v, name);
    return s != NULL && s->logs_n > 0 ? s->logs : NULL;
}

/* Why the members are not those of the file. The leader cannot tell a replica without a log from
 * one that is down. */
static void put_change(const struct zn_views *v, const struct zmqnet_raft_status *log,
                       struct zn_text *out)
{
    const zmqnet_status *s = status_of(v, log->changing);
    const char *text = zmqnet_change_text(log->change);
    if (log->change == ZMQNET_CHANGE_BEGUN)
        text = zmqnet_peers_role(v->peers, log->name, log->changing) == ZMQNET_ROLE_NONE
                   ? "is leaving"
                   : "is joining";
    if (log->change == ZMQNET_CHANGE_AWAY && s != NULL)
        text = s->logs_n > 0 ? "runs, and has not joined yet"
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
static size_t members_n(const struct zn_views *v, const zmqnet_status *s)
{
    size_t n = 0;
    for (size_t i = 0; i < s->peers_n; i++)
        n += is_voter(s->peers[i].role);
    const char *absent = s->logs->absent;
    n += absent[0] != '\0';
    for (const char *at = absent; *at != '\0'; at++)
        n += *at == ',';
    return n > 0 ? n : zmqnet_peers_count(v->peers);
}

bool zn_log_tolerates_failure(const struct zn_views *v, size_t *ready)
{
    const zmqnet_status *best = best_status(v);
    /* The roles are those of the first log. A further one may need any replica. */
    *ready = 0;
    for (size_t i = 0; i < v->n; i++)
        *ready += v->views[i].status != NULL && !zn_status_unready(v->views[i].status);
    if (best != NULL && best->logs_n > 1 && *ready < v->n)
        return false;
    *ready = 0;
    if (best == NULL)
        return true;
    for (size_t i = 0; i < best->peers_n && best->logs->leader[0] != '\0'; i++) {
        const struct zmqnet_raft_status *log = log_of(v, best->peers[i].name);
        if (log == NULL || !log->ready)
            continue;
        enum zmqnet_role role = best->peers[i].role;
        bool same_leader = strcmp(log->leader, best->logs->leader) == 0;
        if (role == ZMQNET_ROLE_WITNESS || (role == ZMQNET_ROLE_MEMBER && same_leader))
            *ready += 1;
    }
    if (*ready > members_n(v, best) / 2 + 1)
        return true;
    /* Fewer than three members can never tolerate a failure, so all being ready is enough; unless a
     * third one is rejoining after the loss of its data directory. */
    return members_n(v, best) < 3 && *ready == members_n(v, best) &&
           best->logs->change == ZMQNET_CHANGE_COMPLETE;
}

/* The catch-up progress of a learner. */
static void put_progress(const struct zmqnet_peer_status *p, struct zn_text *out)
{
    if (p->learned > 0)
        zn_text_printf(out, ", %" PRIu32 " %%", p->learned);
    if (p->learns_s > 0)
        zn_text_printf(out, ", about %" PRIu32 " s", p->learns_s);
}

/* Each log has its own leader, and only that one knows the state of a change. NULL: no leader with
 * our peers file answers. */
static const struct zmqnet_raft_status *at_leader(const struct zn_views *v, const char *log)
{
    for (size_t i = 0; i < v->n; i++) {
        const zmqnet_status *s = v->views[i].differs ? NULL : v->views[i].status;
        for (size_t k = 0; s != NULL && k < s->logs_n; k++)
            if (strcmp(s->logs[k].name, log) == 0 && strcmp(s->logs[k].leader, s->name) == 0)
                return &s->logs[k];
    }
    return NULL;
}

/* Whether the replica is ready in the role that the leader has given it, not in its former one. */
static bool is_ready_as(const struct zn_views *v, const struct zmqnet_peer_status *member)
{
    const zmqnet_status *own = status_of(v, member->name);
    if (own == NULL || own->logs_n == 0 || !own->logs->ready)
        return false;
    for (size_t i = 0; i < own->peers_n; i++)
        if (strcmp(own->peers[i].name, member->name) == 0)
            return own->peers[i].role == member->role;
    return false;
}

bool zn_log_is_complete(const struct zn_views *v, struct zn_text *why)
{
    const zmqnet_status *s = best_status(v);
    if (s == NULL) {
        zn_text_add(why, "no replica that answers keeps one");
    } else if (strcmp(s->logs->leader, s->name) != 0) {
        zn_text_add(why, "its leader does not answer");
        if (s->logs->absent[0] != '\0')
            zn_text_printf(why, "; voters outside the peers file are down: %s", s->logs->absent);
    } else if (s->peers_hash != zmqnet_peers_hash(v->peers)) {
        zn_text_printf(why, "%s leads, and has a different peers file than this one", s->name);
    } else if (s->logs->change != ZMQNET_CHANGE_COMPLETE) {
        put_change(v, s->logs, why);
        for (size_t i = 0; i < s->peers_n && s->logs->change == ZMQNET_CHANGE_LEARNS; i++)
            if (strcmp(s->peers[i].name, s->logs->changing) == 0)
                put_progress(&s->peers[i], why);
    }
    for (size_t i = 0; s != NULL && why->n == 0 && i < s->peers_n; i++) {
        const struct zmqnet_raft_status *own = log_of(v, s->peers[i].name);
        if (s->peers[i].role == ZMQNET_ROLE_NONE || is_ready_as(v, &s->peers[i]))
            continue;
        if (own != NULL && own->diverged)
            zn_text_printf(why, "%s differs since entry %" PRIu64, s->peers[i].name,
                           own->differs_since);
        else if (own != NULL && own->stopped_at != 0)
            zn_text_printf(why, "%s cannot apply entry %" PRIu64, s->peers[i].name,
                           own->stopped_at);
        else if (own == NULL && was_asked(v, s->peers[i].name))
            zn_text_printf(why, "%s does not answer, or keeps no log", s->peers[i].name);
        else if (own != NULL && own->leader[0] == '\0' && s->peers[i].role != ZMQNET_ROLE_WITNESS)
            zn_text_printf(why, "%s does not hear the leader", s->peers[i].name);
        else
            zn_text_printf(why, "%s has not caught up", s->peers[i].name);
    }
    for (size_t k = 1; s != NULL && why->n == 0 && k < s->logs_n; k++) {
        const struct zmqnet_raft_status *log = at_leader(v, s->logs[k].name);
        if (log == NULL)
            zn_text_printf(why, "log %s has no leader with this peers file", s->logs[k].name);
        else if (log->change != ZMQNET_CHANGE_COMPLETE)
            zn_text_printf(why, "in log %s, %s %s", log->name, log->changing,
                           zmqnet_change_text(log->change));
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

static void put_row(const struct zn_views *v, const struct zmqnet_peer_status *p,
                    struct zn_text *out)
{
    const struct zmqnet_raft_status *own = log_of(v, p->name);
    uint64_t synced = 0; /* as far as any replica knows */
    for (size_t i = 0; i < v->n; i++)
        for (size_t k = 0; v->views[i].status != NULL && k < v->views[i].status->peers_n; k++) {
            const struct zmqnet_peer_status *seen = &v->views[i].status->peers[k];
            if (strcmp(seen->name, p->name) == 0 && seen->synced > synced)
                synced = seen->synced;
        }
    zn_text_printf(out, "  %s", p->name);
    put_index(synced, out);
    if (own != NULL) {
        put_index(p->role == ZMQNET_ROLE_WITNESS ? 0 : own->applied, out);
        zn_text_printf(out, "\t%.1f MiB\t%s\t", (double)own->disk_bytes / (1 << 20),
                       ZN_DURATION(own->sync_p99_us));
        if (own->disk_error != 0)
            zn_text_printf(out, "disk error: %s", strerror((int)own->disk_error));
        else if (own->stopped_at != 0)
            zn_text_printf(out, "cannot apply entry %" PRIu64, own->stopped_at);
        else if (own->differs_since != 0)
            zn_text_printf(out, "differs since entry %" PRIu64 "%s", own->differs_since,
                           own->diverged ? "" : ", disputed");
        else
            zn_text_add(out, state_name(p->role, own));
        put_progress(p, out);
        if (p->role == ZMQNET_ROLE_OBSERVER || p->role == ZMQNET_ROLE_WITNESS)
            zn_text_printf(out, ", %s", zmqnet_role_name(p->role));
    } else if (was_asked(v, p->name)) {
        zn_text_add(out, status_of(v, p->name) ? "\t-\t-\t-\truns without a log"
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
static void put_reasons(const struct zn_views *v, const zmqnet_status *s, struct zn_text *out)
{
    bool has_leader = s->logs->leader[0] != '\0';
    size_t members = members_n(v, s);
    size_t healing = 0;
    size_t writable = 0;
    for (size_t i = 0; i < s->peers_n && s->logs->term != 0; i++) {
        const zmqnet_status *own = status_of(v, s->peers[i].name);
        enum zmqnet_role role = s->peers[i].role;
        if (own != NULL && own->logs_n > 0) {
            writable += is_voter(role) && own->logs->disk_error == 0;
            healing += own->logs->recovering && role != ZMQNET_ROLE_OBSERVER;
        } else if (!has_leader && was_asked(v, s->peers[i].name) &&
                   (role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_WITNESS)) {
            zn_text_printf(out, "  %s votes, and does not answer: start it\n", s->peers[i].name);
        }
    }
    if (has_leader && s->logs->last > s->logs->committed && writable <= members / 2)
        zn_text_printf(out, "  nothing is appended: only %zu of %zu members can write\n", writable,
                       members);
    if (!has_leader && healing >= members - members / 2)
        zn_text_printf(out,
                       "  %zu of %zu replicas have lost entries or votes, and a majority has to "
                       "remember them:\n  start them with the data directories that they had, or "
                       "restore a backup, or bootstrap a new log\n  with what is left: zmqnet "
                       "backup --survivors FILE\n",
                       healing, members);
}

void zn_log_text(const struct zn_views *v, struct zn_text *out)
{
    const zmqnet_status *s = best_status(v);
    if (s == NULL)
        return;
    const struct zmqnet_raft_status *log = s->logs;
    put_leader(log, out);
    put_reasons(v, s, out);
    put_absent(log, out);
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
    for (size_t i = 0; i < s->peers_n; i++)
        if (s->peers[i].role != ZMQNET_ROLE_NONE || (log->term == 0 && !log->ready))
            put_row(v, &s->peers[i], out);
    zn_text_columns(out, table);
    if (log->changing[0] != '\0') {
        zn_text_add(out, "  ");
        put_change(v, log, out);
        zn_text_add(out, "\n");
    }
    for (size_t i = 1; i < s->logs_n; i++) {
        const struct zmqnet_raft_status *led = at_leader(v, s->logs[i].name);
        put_leader(&s->logs[i], out);
        put_absent(led != NULL ? led : &s->logs[i], out);
        if (led != NULL && led->changing[0] != '\0')
            zn_text_printf(out, "  %s %s\n", led->changing, zmqnet_change_text(led->change));
    }
    for (size_t i = 0; i < v->n; i++) {
        const zmqnet_status *own = v->views[i].status;
        for (size_t k = 1; own != NULL && k < own->logs_n; k++)
            if (own->logs[k].differs_since != 0)
                zn_text_printf(out, "  %s differs since entry %" PRIu64 " in log %s\n", own->name,
                               own->logs[k].differs_since, own->logs[k].name);
            else if (!own->logs[k].ready)
                zn_text_printf(out, "  %s is not ready in log %s\n", own->name, own->logs[k].name);
    }
}
