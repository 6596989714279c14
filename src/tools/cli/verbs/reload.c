/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet reload`: each replica, or the replica of -n, reads its peers file and its key again, one
 * after the other. A replica that refuses the new files changes nothing. Replicas that do not
 * answer are named, and left out. Exit code 0 says that all have read the keys of our file.
 *
 * With --data, our file is the one that the local replica uses. So that replica reloads first, and
 * the other replicas are compared with its new file.
 */
#include <string.h>

#include "log/admin/reload.h"
#include "mesh/peers/zones.h"
#include "os/clock.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "tools/cli/views/views.h"

#define TIMEOUT_MS 5000
#define LOG_US 1000000 /* a change that takes longer is reported as it is */
#define POLL_MS 20

/* Returns 0, or an exit code after a report. `is_model`: the other replicas must match this one. */
static int reload(const struct zn_views *v, const struct zn_view *view, bool is_model)
{
    const char *name = view->replica->name;
    struct zn_text out = {0};
    if (view->status == NULL)
        return zn_view_report(v, view);
    struct zn_reload_result result = {0};
    if (is_model)
        result.code = zmqnet_reload(v->node, name, v->o->force, TIMEOUT_MS, &result.status,
                                    &result.cause, &result.diag);
    else
        result = zn_reload_replica(v->node, name, v->o->force);
    if (result.has_other_keys)
        return zn_command_problem(
            v->o, ZN_PROBLEM_CONFIG,
            "copy your peers file to that replica's machine, then run: zmqnet reload",
            "%s loaded a peers file whose keys differ from the keys in %s", name, v->o->peers);
    if (result.code != 0) {
        if (result.cause == ZMQNET_CAUSE_REJECTED)
            return zn_command_problem(v->o, ZN_PROBLEM_CONFIG, "", "%s: %s", name,
                                      result.diag.text);
        const char *why = ZN_CAUSE(view->replica->endpoint, result.cause);
        if (result.cause == ZMQNET_CAUSE_NONE)
            why = zmqnet_error_text(result.code);
        return zn_command_problem(v->o, zn_problem_kind_for(result.code, result.cause), "",
                                  "%s: %s", name, why);
    }
    zmqnet_status *status = result.status;
    if (v->o->json)
        zn_json_add(&out, "{'v':1,'ok':true,'name':%s,'peers_hash':%s,'replicas':%zu}\n", name,
                    ZN_HASH(status->peers_hash), status->peers_n);
    else
        zn_text_printf(
            &out, "%-*s  loaded the peers file %s with %zu replica%s (previously %s with %zu)\n",
            zn_command_names_width(v->peers), name, ZN_HASH(status->peers_hash), status->peers_n,
            zn_text_s(status->peers_n), ZN_HASH(view->status->peers_hash), view->status->peers_n);
    zmqnet_status_free(&status);
    zn_output_text(&out);
    return 0;
}

/* Reports the state of the log's configuration change, if there is a log. Polls briefly, since
 * replicas need a moment to learn of each other's new files. */
static void report_configuration(struct zn_views *v)
{
    uint64_t end_us = zn_clock_us() + LOG_US;
    char why[ZN_SURVEY_TEXT_MAX];
    struct zn_text out = {0};
    bool has_log = false;
    bool is_complete;
    do {
        zn_views_query(v, TIMEOUT_MS, UINT64_MAX);
        for (size_t i = 0; i < v->n; i++)
            has_log = has_log || (v->views[i].status != NULL && v->views[i].status->logs_n > 0);
        is_complete = zn_survey_is_complete(&v->survey, why);
    } while (has_log && !is_complete && zn_clock_us() < end_us && zn_command_signal(POLL_MS) == 0);
    if (has_log && v->o->json && is_complete)
        zn_json_add(&out, "{'v':1,'log_complete':true}\n");
    else if (has_log && v->o->json)
        zn_json_add(&out, "{'v':1,'log_complete':false,'cause':%s}\n", why);
    else if (has_log)
        zn_text_printf(&out, "replicated log: %s\n",
                       is_complete ? "the members match the peers file" : why);
    zn_output_text(&out);
}

/* A reload starts to move shards at once, and the operator may not have run `zmqnet check`. */
static void warn_of_zones(const struct zn_views *v)
{
    static struct zmqnet_diag warnings[ZN_DIAGS_MAX];
    size_t n = v->o->quiet ? 0 : zn_zones_warn(v->peers, v->o->peers, warnings, ZN_DIAGS_MAX);
    for (size_t i = 0; i < n; i++)
        zn_output_warn("%s", warnings[i].text);
}

/* Returns 0, or an exit code after a report. */
static int reload_local_replica(const struct zn_options *o, const char *name)
{
    static struct zn_options only_local; /* the client uses it until the next one is opened */
    only_local = *o;
    only_local.name = name;
    struct zn_views *v = zn_views_open(&only_local);
    zn_views_query(v, TIMEOUT_MS, UINT64_MAX);
    int code = reload(v, &v->views[0], true);
    zmqnet_status_free(&v->views[0].status);
    zmqnet_peers_free(&v->peers);
    return code;
}

/* Returns the highest exit code. */
int zn_cmd_reload(const struct zn_options *o)
{
    struct zn_local_replica local = {0};
    if (o->asks_for_peers)
        local = zn_command_local_replica(o);
    zmqnet_peers_free(&local.peers);
    bool reloads_local = o->asks_for_peers && (o->name == NULL || strcmp(o->name, local.name) == 0);
    int worst = reloads_local ? reload_local_replica(o, local.name) : 0;
    if (worst != 0 || (reloads_local && o->name != NULL))
        return worst;

    struct zn_views *v = zn_views_open(o);
    warn_of_zones(v);
    zn_views_query(v, TIMEOUT_MS, UINT64_MAX); /* all at once, so that time-outs do not add up */
    for (size_t i = 0; i < v->n && zn_command_signal(0) == 0; i++) {
        bool is_done = strcmp(v->views[i].replica->name, local.name) == 0;
        int code = is_done ? 0 : reload(v, &v->views[i], false);
        if (code > worst)
            worst = code;
    }
    if (zn_command_signal(0) == 0 && o->name == NULL)
        report_configuration(v);
    return worst;
}
