/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet wait`: return when a replica sees a quorum of replicas up; without -n, when a quorum of
 * replicas does. A replicated log of three or more members must also tolerate the failure of any
 * one. With --log, it must have the members of the peers file.
 *
 * One client polls the replicas for their views. A line is printed for a replica when the replica
 * has its quorum, and at the timeout for all other replicas. Exit 3: a replica sees a majority up;
 * 4: no replica does; 7, at once: no replica answers, and one refuses our key; 130 or 143 after a
 * signal.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "cluster/directory.h"
#include "mesh/peers/managed.h"
#include "os/clock.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "tools/cli/views/views.h"
#include "zmqnet_cluster.h"

#define INTERVAL_MS 20
#define QUERY_MS 250 /* a stopped replica delays the next poll by this much */
/* Excludes network delay. A shorter last poll could time out, and discard the previous answer. */
#define QUERY_MIN_MS 100

struct waiting {
    struct zn_views *views;
    size_t of, need;
    bool reached[ZN_REPLICAS_MAX]; /* per view: whether the line is printed */
    struct zn_fragile_log fragile;
    char log[ZN_SURVEY_TEXT_MAX]; /* with --log, what its members wait for */
    struct zn_text shards;        /* which shards make a sharded log fragile */
};

static void print_view(const struct waiting *w, const struct zn_view *view, bool ok)
{
    struct zn_text out = {0};
    if (w->views->o->json) {
        zn_json_add(&out, "{'v':1,'ok':%hhd,'name':%s,'have':%zu,'of':%zu", ok, view->replica->name,
                    view->up, w->of);
        if (view->code != 0)
            zn_json_add(&out, "'cause':%s", view->why);
        zn_json_add(&out, "}\n");
    } else {
        zn_text_printf(&out, "%-*s  %zu/%zu", zn_command_names_width(w->views->peers),
                       view->replica->name, view->up, w->of);
        if (view->code != 0)
            zn_text_printf(&out, "  %s", ZN_VIEW_CAUSE(view));
        zn_text_add(&out, "\n");
    }
    zn_output_text(&out);
}

/* How many replicas must have a quorum. Without -n as many as the quorum, because otherwise a dead
 * replica would keep a majority waiting. */
static size_t wanted(const struct waiting *w) { return w->views->o->name != NULL ? 1 : w->need; }

/* Print replicas with a quorum, and with `rest` all others, each once. Returns how many replicas
 * have a quorum now. */
static size_t report_quorums(struct waiting *w, bool rest)
{
    size_t have = 0;
    for (size_t i = 0; i < w->views->n; i++) {
        const struct zn_view *view = &w->views->views[i];
        bool ok = view->up >= w->need;
        if (!w->reached[i] && (ok || rest))
            print_view(w, view, ok);
        w->reached[i] = w->reached[i] || ok;
        have += ok;
    }
    return have;
}

static bool has_failed_release(const struct zn_survey *survey)
{
    struct zn_survey_log reports[ZN_RAFT_LOGS_MAX];
    size_t n = zn_survey_logs(survey, reports);
    for (size_t i = 0; i < n; i++)
        ZN_SURVEY_EACH (&reports[i], name, own)
            if (own->condition & (ZN_BECAUSE(MIGRATION_FAILED) | ZN_BECAUSE(RELEASE_REFUSED)))
                return true;
    return false;
}

static void give_up(struct waiting *w)
{
    const struct zn_options *o = w->views->o;
    size_t best = 0;
    size_t reached = report_quorums(w, true);
    for (size_t i = 0; i < w->views->n; i++)
        if (w->views->views[i].up > best)
            best = w->views->views[i].up;
    enum zn_problem_kind kind = best * 2 > w->of ? ZN_PROBLEM_DEGRADED : ZN_PROBLEM_NO_QUORUM;
    const char *hint = "if the replicas only need more time, increase --timeout. To find the "
                       "cause, run: zmqnet status";
    if (w->log[0] != '\0' && has_failed_release(&w->views->survey))
        zn_command_fail(o, kind, "a release has failed. For the remedy, run: zmqnet status",
                        "after %s, the deploy must not continue: %s", ZN_DURATION(o->timeout_us),
                        w->log);
    if (w->log[0] != '\0')
        zn_command_fail(o, kind, hint,
                        "after %s, the replicated log is not ready, or its members do not match "
                        "the peers file: %s",
                        ZN_DURATION(o->timeout_us), w->log);
    if (reached >= wanted(w) && w->shards.n > 0)
        zn_command_fail(
            o, kind, hint,
            "after %s, the replicated log %s cannot yet tolerate the loss of a member: %s",
            ZN_DURATION(o->timeout_us), w->fragile.name, zn_text_string(&w->shards));
    if (reached >= wanted(w))
        zn_command_fail(o, kind, hint,
                        "after %s, the replicated log%s%s cannot yet tolerate the loss of a "
                        "member: %zu of %zu replicas are ready",
                        ZN_DURATION(o->timeout_us), w->fragile.name[0] ? " " : "", w->fragile.name,
                        w->fragile.ready_n, w->of);
    if (reached == 0)
        zn_command_fail(o, kind, hint,
                        "after %s, at most %zu/%zu replicas are up, but the quorum is %zu",
                        ZN_DURATION(o->timeout_us), best, w->of, w->need);
    zn_command_fail(o, kind, hint,
                    "after %s, only %zu of the %zu required replicas can reach a quorum of %zu/%zu",
                    ZN_DURATION(o->timeout_us), reached, wanted(w), w->need, w->of);
}

static void add_shards(struct zn_text *out, const char *state, const char *numbers)
{
    if (numbers[0] != '\0')
        zn_text_printf(out, "%sshards %s: %s", out->n > 0 ? "; " : "", state, numbers);
}

/* A count of ready replicas does not explain a sharded log, because a replica stays ready while a
 * few shards are unavailable. */
static void describe_fragile_shards(struct waiting *w)
{
    struct zn_survey_log reports[ZN_RAFT_LOGS_MAX];
    size_t n = zn_survey_logs(&w->views->survey, reports);
    for (size_t i = 0; i < n; i++) {
        const struct zmqnet_raft_status *log = reports[i].log;
        if (log->shards.count == 0 || strcmp(log->name, w->fragile.name) != 0)
            continue;
        add_shards(&w->shards, "without a leader", log->shards.leaderless);
        add_shards(&w->shards, "with too few members", log->shards.degraded);
        add_shards(&w->shards, "with a fault at some replica", log->shards.impaired);
        if (w->shards.n == 0 && w->fragile.ready_n == w->of)
            zn_text_add(&w->shards, "some shards are not yet ready at all of their members");
    }
}

/* The wait succeeds although these replicas cannot execute, so that a rolling deploy continues. */
static void warn_of_releases(const struct zn_survey *survey)
{
    struct zn_survey_log reports[ZN_RAFT_LOGS_MAX];
    size_t n = zn_survey_logs(survey, reports);
    for (size_t i = 0; i < n; i++)
        ZN_SURVEY_EACH (&reports[i], name, own)
            if (own->condition & (ZN_BECAUSE(OUTDATED) | ZN_BECAUSE(STOPPED_OUTDATED)))
                zn_output_warn("warning: %s has not been upgraded yet, so it cannot take over the "
                               "writes of %s",
                               name, own->program);
            else if (zn_condition_of_release(own) != ZN_CONDITION_NONE)
                zn_output_warn("warning: the release of %s at %s does not execute: %s",
                               own->program, name, own->standing_reason);
}

/* The status does not show the system log of a managed cluster. Until a new machine votes there,
 * the loss of another machine could block every change of the cluster. */
static bool votes_on_changes(struct waiting *w)
{
    const char *dir = w->views->o->local_data;
    struct zmqnet_diag why;
    if (!dir || access(zn_path_in(dir, ZN_MACHINE_FILE).text, F_OK) != 0 ||
        zmqnet_cluster_wait(dir, QUERY_MS, &why) != ZMQNET_EUNKNOWN)
        return true;
    snprintf(w->log, sizeof w->log, "%.*s", (int)sizeof w->log - 1, why.text);
    return false;
}

/* With -n, the other replicas are asked only about their log. */
static bool log_is_healthy(struct waiting *w, uint64_t end_us)
{
    struct zn_views *v = w->views;
    size_t asked = v->n;
    if (asked < v->all && v->views[0].status->logs_n > 0) {
        v->n = v->all;
        zn_views_query(v, QUERY_MS, end_us);
    }
    bool is_healthy = (!v->o->log || zn_survey_is_complete(&v->survey, w->log)) &&
                      zn_survey_tolerates_failure(&v->survey, &w->fragile) &&
                      (!v->o->log || votes_on_changes(w));
    zn_text_free(&w->shards);
    if (!is_healthy)
        describe_fragile_shards(w);
    else if (v->o->log)
        warn_of_releases(&v->survey);
    v->n = asked;
    return is_healthy;
}

static void begin(struct waiting *w, const struct zn_options *o)
{
    zn_text_free(&w->shards);
    *w = (struct waiting){.views = zn_views_open(o)};
    w->of = zmqnet_peers_count(w->views->peers);
    if (o->quorum == ZMQNET_QUORUM_ALL)
        w->need = w->of;
    else if (o->quorum == ZMQNET_QUORUM_MAJORITY)
        w->need = w->of / 2 + 1;
    else
        w->need = (size_t)o->quorum;
}

/* Without a peers file, the local replica supplies the list of replicas. That list changes, for
 * example when the machine joins a cluster. */
static bool has_list_changed(const struct zn_views *v)
{
    struct zn_local_replica local;
    struct zmqnet_diag unread;
    bool may_differ = v->answered == 0;
    for (size_t i = 0; i < v->n; i++)
        may_differ |= v->views[i].differs;
    if (!v->o->asks_for_peers || !may_differ || zn_local_ask(v->o->local_data, &local, &unread))
        return false;
    bool has_changed = zmqnet_peers_hash(local.peers) != zmqnet_peers_hash(v->peers);
    zmqnet_peers_free(&local.peers);
    return has_changed;
}

/* Waiting does not help a fenced machine. Such a machine lists only itself. */
static void fail_if_fenced(const struct zn_views *v)
{
    const zmqnet_status *s = v->views[0].status;
    const uint64_t fenced = ZN_BECAUSE(REMOVED) | ZN_BECAUSE(SUPERSEDED);
    if (v->o->log && v->all == 1 && s != NULL && (s->cluster_condition & fenced))
        zn_command_fail(
            v->o, ZN_PROBLEM_NO_QUORUM, "join it again with a new token: zmqnet cluster join", "%s",
            zn_condition_text(zn_condition_main_cause(s->cluster_condition), s->name).text);
}

int zn_cmd_wait(const struct zn_options *o)
{
    uint64_t end_us = zn_clock_us() + o->timeout_us;
    static struct waiting w;
    begin(&w, o);
    for (;;) {
        zn_views_query(w.views, QUERY_MS, end_us);
        if ((report_quorums(&w, false) >= wanted(&w) && log_is_healthy(&w, end_us)) ||
            zn_output_gone())
            return 0;
        fail_if_fenced(w.views);
        uint64_t least_us = (INTERVAL_MS + QUERY_MIN_MS) * 1000ull + w.views->network_us;
        bool last = zn_clock_us() + least_us > end_us;
        unsigned sleep_ms = last ? (unsigned)zn_clock_left_ms(end_us) + 1 : INTERVAL_MS;
        if (zn_command_signal(sleep_ms) != 0) {
            report_quorums(&w, true);
            return 0; /* zn_command_exit() knows of the signal */
        }
        if (last)
            give_up(&w);
        if (has_list_changed(w.views))
            begin(&w, o);
    }
}
