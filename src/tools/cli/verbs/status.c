/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet status`: the health report, and the facts behind it. The exit code is 0 only if the
 * verdict is "healthy", or if there are only problems that a deploy may cure.
 *
 * With -n: the view of one replica, a row for each replica of its peers file. Exit 3: a majority is
 * up; 4: no majority is up; 5: the replica was reached and did not answer; 6: the replica was not
 * reached.
 *
 * Without -n: every replica is asked at once. The output has a row for each replica, reached or
 * not, and the connectivity matrix. Exit 3: a replica reaches a majority; 4: no replica is known to
 * reach a majority; 7: none answers, and one refuses our key.
 */
#include <string.h>

#include "log/admin/diagnosis.h"
#include "log/admin/findings.h"
#include "mesh/peers/managed.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "tools/cli/views/log.h"
#include "tools/cli/views/views.h"
#include "tools/text/connectivity.h"
#include "tools/text/status.h"

#define QUERY_MS 1000
#define COLUMNS 80

/* ---- the health report ---- */

/* Returns the command or the quotation with which a remedy ends, or NULL. */
static const char *find_verbatim(const char *text)
{
    const char *quotation = strstr(text, " reports: ");
    const char *command = strstr(text, ": zmqnet ");
    if (quotation)
        return quotation + strlen(" reports: ");
    return command ? command + strlen(": ") : NULL;
}

/* Appends sentences as indented lines of at most COLUMNS bytes. A command or a quotation at the end
 * stays on one line, so that it can be copied and searched for. */
static void put_paragraph(const char *text, int indent, struct zn_text *out)
{
    const char *verbatim = find_verbatim(text);
    const char *end = verbatim ? verbatim - 1 : text + strlen(text);
    while (text < end) {
        const char *cut = text + strcspn(text, " ");
        while (cut < end && cut + 1 + strcspn(cut + 1, " ") <= text + COLUMNS - indent)
            cut += 1 + strcspn(cut + 1, " ");
        zn_text_printf(out, "%*s%.*s\n", indent, "", (int)(cut - text), text);
        text = cut + (cut < end);
    }
    if (verbatim)
        zn_text_printf(out, "%*s%s\n", indent + 2, "", verbatim);
}

static void health_text(const zmqnet_health *health, struct zn_text *out)
{
    zn_text_printf(out, "health: %s", zmqnet_verdict_name(health->verdict));
    if (health->verdict != ZMQNET_VERDICT_UNAVAILABLE && health->may_fail_n == 0)
        zn_text_add(out, ", no spare machine");
    else if (health->verdict != ZMQNET_VERDICT_UNAVAILABLE)
        zn_text_printf(out, ", %u machine%s may fail", health->may_fail_n,
                       zn_text_s(health->may_fail_n));
    zn_text_add(out, "\n");
    for (size_t i = 0; i < health->problems_n; i++) {
        const struct zmqnet_problem *p = zmqnet_health_problem(health, i);
        struct zn_text title = {0};
        zn_text_printf(&title, "%s [%s%s%s%s]", p->text, zmqnet_problem_name(p->code),
                       p->log[0] ? " in log " : "", p->log,
                       p->needs_person ? ", needs a person" : "");
        put_paragraph(zn_text_string(&title), 2, out);
        put_paragraph(p->remedy, 4, out);
        zn_text_free(&title);
    }
}

/* Ends the JSON object of the output. */
static void health_json(const zmqnet_health *health, struct zn_text *out)
{
    zn_json_add(out, "'health':{");
    zn_health_json(health, out);
    zn_json_add(out, "}}\n");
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

static int status_of_one(const struct zn_views *v, const zmqnet_health *health)
{
    const struct zn_view *view = &v->views[0];
    struct zn_text out = {0};
    if (view->status == NULL)
        return zn_view_report(v, view);
    if (v->o->json) {
        zn_json_add(&out, "{'v':1,'name':%s", view->status->name);
        zn_status_json(view->status, &out);
        health_json(health, &out);
    } else {
        health_text(health, &out);
        view_text(view, &out);
        zn_log_text(&v->survey, &out);
    }
    zn_output_text(&out);
    if (view->up * 2 <= view->status->peers_n)
        return ZN_EXIT_NO_QUORUM;
    return zn_findings_allow_deploy(health) ? 0 : ZN_EXIT_DEGRADED;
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
}

static int status_of_all(const struct zn_views *v, const zmqnet_health *health)
{
    struct zn_text out = {0};
    static struct zn_connectivity m; /* too large for the stack */
    zn_connectivity_init(&m, v->peers);
    m.is_managed = zn_peers_is_managed(v->peers);
    for (size_t i = 0; i < v->n; i++)
        if (v->views[i].is_undecided)
            zn_set_add(&m.silent, (int)i);
    for (size_t i = 0; i < v->n; i++)
        if (v->views[i].status != NULL)
            zn_connectivity_add(&m, (int)i, v->views[i].status);
    zn_connectivity_analyze(&m);
    if (v->o->json) {
        all_json(v, &m, &out);
        health_json(health, &out);
    } else {
        health_text(health, &out);
        replicas_text(v, &out);
        zn_text_printf(&out, "%zu/%zu replicas answer\n", v->answered, v->n);
        zn_connectivity_text(&m, &out);
        zn_log_text(&v->survey, &out);
    }
    zn_output_text(&out);
    if (zn_set_is_empty(&m.majority))
        return ZN_EXIT_NO_QUORUM;
    return zn_findings_allow_deploy(health) ? 0 : ZN_EXIT_DEGRADED;
}

int zn_cmd_status(const struct zn_options *o)
{
    struct zn_views *v = zn_views_open(o);
    zmqnet_health *health;
    zn_views_query(v, QUERY_MS, UINT64_MAX);
    int rc = zn_diagnose(&v->survey, NULL, &health);
    if (rc != 0)
        zn_command_fail(o, zn_problem_kind_of(rc), "", "%s", zmqnet_error_text(rc));
    int code = o->name != NULL ? status_of_one(v, health) : status_of_all(v, health);
    zmqnet_health_free(&health);
    return code;
}
