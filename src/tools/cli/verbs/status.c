/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet status`: which replica reaches which.
 *
 * With -n: the view of one replica, a row for each replica of its peers file. Exit 0: all are up,
 * and its replicated log is ready; 3: a majority is up; 4: no majority is up; 5: the replica was
 * reached and did not answer; 6: the replica was not reached.
 *
 * Without -n: every replica is asked at once. The output has a row for each replica, reached or
 * not, and the connectivity matrix. Exit 0: all answer, all reach all, and the replicated log
 * tolerates the failure of any one replica, as for `zmqnet wait`; 3: a replica reaches a majority;
 * 4: no replica is known to reach a majority; 7: none answers, and one refuses our key.
 *
 * Neither exits with 0 while a replica accepts a key that our peers file lacks, or while states
 * differ.
 */
#include <string.h>

#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "tools/cli/views/log.h"
#include "tools/cli/views/views.h"
#include "tools/text/connectivity.h"
#include "tools/text/status.h"

#define QUERY_MS 1000

/* Adds a line for each replica that may accept a key which our peers file lacks. Returns whether
 * there is none. */
static bool check_keys(const struct zn_views *v, struct zn_text *lines)
{
    char why[ZN_SURVEY_TEXT_MAX];
    for (size_t i = 0; i < v->survey.n; i++)
        if (zn_survey_has_other_keys(&v->survey, i, why))
            zn_text_printf(lines, "%s\n", why);
    return lines->n == 0;
}

/* A replica that is disputed, whose `save` hangs, whose program reports a problem, whose disk is
 * nearly full, or that knows of a shard in trouble or of an unrelated log is ready; but somebody
 * has to look. */
static bool has_alarm(const struct zn_views *v)
{
    for (size_t i = 0; i < v->n; i++) {
        const zmqnet_status *s = v->views[i].status;
        for (size_t k = 0; s != NULL && k < s->logs_n; k++)
            if (s->logs[k].diverged_index != 0 || s->logs[k].stuck[0] != '\0' ||
                s->logs[k].problem[0] != '\0' || s->logs[k].short_of_space ||
                s->logs[k].shards.awaiting_space_n > 0 || s->logs[k].unrelated[0] != '\0' ||
                s->logs[k].shards.unavailable_n + s->logs[k].shards.impaired_n > 0)
                return true;
    }
    return false;
}

/* ---- one view ---- */

/* The connection of a peer. What is wrong with it stands in place of the numbers if the peer is not
 * connected and no request waits for the peer. */
static void put_connection(const struct zmqnet_peer_status *p, struct zn_text *out)
{
    bool connected = zn_command_is_connected(p->state);
    const char *cause = p->cause != ZMQNET_CAUSE_NONE ? ZN_CAUSE(p->endpoint, p->cause) : "";
    const char *note = "";
    if (p->without_key)
        note = "no key";
    else if (p->config_differs)
        note = "its peers file differs";
    bool both = cause[0] != '\0' && note[0] != '\0';
    bool is_healthy = cause[0] == '\0' && note[0] == '\0';
    zn_text_printf(out, "  %s\t%s\t%s", p->name, zmqnet_state_name(p->state),
                   ZN_DURATION(p->since_us));
    if (connected || is_healthy || p->queue_messages > 0 || p->inflight > 0)
        zn_text_printf(out, "\t%s\t%ju\t%ju",
                       connected && p->rtt_us != 0 ? ZN_DURATION(p->rtt_us) : "-",
                       p->queue_messages, p->inflight);
    zn_text_add(out, is_healthy ? "" : "\t");
    zn_text_printf(out, "%s%s%s\n", cause, both ? "; " : "", note);
}

/* Two tables, because a single table would be wider than 80 columns. */
static void view_text(const struct zn_view *view, struct zn_text *out)
{
    const zmqnet_status *s = view->status;
    zn_text_printf(out, "%s  incarnation %016jx  up %s  peers file %s%s\n", s->name, s->incarnation,
                   ZN_DURATION(s->uptime_us), ZN_HASH(s->peers_hash),
                   view->differs ? ", which differs from yours" : "");
    size_t table = out->n;
    zn_text_add(out, "  name\tstate\tsince\trtt\tqueue\topen\n");
    for (size_t i = 0; i < s->peers_n; i++)
        put_connection(&s->peers[i], out);
    zn_text_columns(out, table);
    zn_text_add(out, "\n");
    table = out->n;
    zn_text_add(out, "  name\tsent\tacked\trefused\tunknown\tnever\tretries\tlate\n");
    for (size_t i = 0; i < s->peers_n; i++) {
        const struct zmqnet_peer_status *p = &s->peers[i];
        zn_text_printf(out, "  %s\t%ju\t%ju\t%ju\t%ju\t%ju\t%ju\t%ju\n", p->name, p->sent, p->acked,
                       p->refused, p->unknown, p->never_sent, p->retries, p->late);
    }
    zn_text_columns(out, table);
    zn_text_printf(out, "%zu/%zu replicas up\n", view->up, s->peers_n);
}

static int status_of_one(const struct zn_views *v)
{
    const struct zn_view *view = &v->views[0];
    struct zn_text out = {0};
    if (view->status == NULL)
        return zn_view_report(v, view);
    struct zn_text keys = {0};
    bool has_our_keys = check_keys(v, &keys);
    if (v->o->json) {
        zn_json_add(&out, "{'v':1,'name':%s", view->status->name);
        zn_status_json(view->status, &out);
        zn_json_add(&out, "}\n");
    } else {
        view_text(view, &out);
        zn_log_text(&v->survey, &out);
        zn_text_add(&out, zn_text_string(&keys));
    }
    zn_text_free(&keys);
    zn_output_text(&out);
    if (view->up == view->status->peers_n && !zn_status_unready(view->status) && has_our_keys &&
        !has_alarm(v))
        return 0;
    return view->up * 2 > view->status->peers_n ? ZN_EXIT_DEGRADED : ZN_EXIT_NO_QUORUM;
}

/* ---- all views ---- */

static void replicas_text(const struct zn_views *v, struct zn_text *out)
{
    size_t table = out->n;
    for (size_t i = 0; i < v->n; i++) {
        const struct zn_view *view = &v->views[i];
        const zmqnet_status *s = view->status;
        zn_text_printf(out, "%s\t%s\t", view->replica->name, view->state);
        if (s == NULL) {
            zn_text_printf(out, "%s\n", ZN_VIEW_CAUSE(view));
            continue;
        }
        zn_text_printf(out, "sees %zu/%zu\tup for %s", view->up, s->peers_n,
                       ZN_DURATION(s->uptime_us));
        if (view->differs)
            zn_text_printf(out, "; its peers file differs: %s", ZN_HASH(s->peers_hash));
        zn_text_add(out, "\n");
    }
    zn_text_columns(out, table);
}

/* What the matrix does not show. */
static void findings_text(const struct zn_views *v, const struct zn_connectivity *m,
                          struct zn_text *out)
{
    for (size_t i = 0; i < v->n; i++) {
        const zmqnet_status *s = v->views[i].status;
        if (zn_connectivity_is_full(m) && !v->views[i].sees_all)
            zn_text_printf(
                out,
                "fix first: the peers file of %s, which does not list the same replicas as yours\n",
                v->views[i].replica->name);
        for (size_t k = 0; s != NULL && k < s->peers_n; k++)
            if (s->peers[k].state == ZMQNET_STATE_UP &&
                s->peers[k].cause == ZMQNET_CAUSE_LARGE_LOST)
                zn_text_printf(out,
                               "from %s to %s: %s. Lower the MTU on that path, or allow ICMP "
                               "through the firewall\n",
                               s->name, s->peers[k].name, zmqnet_cause_text(s->peers[k].cause));
    }
}

static void all_json(const struct zn_views *v, const struct zn_connectivity *m, struct zn_text *out)
{
    zn_json_add(out, "{'v':1,'answer':%zu,'of':%zu,'replicas':[", v->answered, v->n);
    for (size_t i = 0; i < v->n; i++) {
        const struct zn_view *view = &v->views[i];
        zn_json_add(out, "{'name':%s,'endpoint':%s,'state':%s,'sees':%zu", view->replica->name,
                    view->replica->endpoint, view->state, view->up);
        if (view->status != NULL) {
            zn_status_json(view->status, out);
            zn_json_add(out, "'config_differs':%hhd,'keys_differ':%hhd}", view->differs,
                        (bool)(view->status->keys_hash != zmqnet_peers_keys_hash(v->peers)));
        } else {
            zn_json_add(out, "'cause':%s}", view->why);
        }
    }
    zn_json_add(out, "]");
    zn_connectivity_json(m, out);
    zn_json_add(out, "}\n");
}

static int status_of_all(const struct zn_views *v)
{
    struct zn_text out = {0};
    static struct zn_connectivity m; /* too large for the stack */
    size_t sees_all = 0;
    struct zn_fragile_log fragile;
    zn_connectivity_init(&m, v->peers);
    for (size_t i = 0; i < v->n; i++)
        if (strcmp(v->views[i].state, "unknown") == 0)
            zn_set_add(&m.silent, (int)i);
    for (size_t i = 0; i < v->n; i++) {
        if (v->views[i].status != NULL)
            zn_connectivity_add(&m, (int)i, v->views[i].status);
        sees_all += v->views[i].sees_all;
    }
    zn_connectivity_analyze(&m);
    struct zn_text keys = {0};
    bool has_our_keys = check_keys(v, &keys);
    if (v->o->json) {
        all_json(v, &m, &out);
    } else {
        replicas_text(v, &out);
        zn_text_printf(&out, "%zu/%zu replicas answer\n", v->answered, v->n);
        zn_connectivity_text(&m, &out);
        findings_text(v, &m, &out);
        zn_log_text(&v->survey, &out);
        zn_text_add(&out, zn_text_string(&keys));
    }
    zn_text_free(&keys);
    zn_output_text(&out);
    if (zn_set_is_empty(&m.majority))
        return ZN_EXIT_NO_QUORUM;
    bool is_healthy = zn_connectivity_is_full(&m) && sees_all == v->n && has_our_keys &&
                      !has_alarm(v) && zn_survey_tolerates_failure(&v->survey, &fragile);
    return is_healthy ? 0 : ZN_EXIT_DEGRADED;
}

int zn_cmd_status(const struct zn_options *o)
{
    struct zn_views *v = zn_views_open(o);
    zn_views_query(v, QUERY_MS, UINT64_MAX);
    return o->name != NULL ? status_of_one(v) : status_of_all(v);
}
