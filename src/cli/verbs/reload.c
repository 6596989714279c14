/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet reload`: each replica, or the replica of -n, reads its peers file and its key again, one after the other.
 * A replica that refuses the new files changes nothing. Replicas that do not answer are named, and left out.
 */
#include "cli/output.h"
#include "cli/verbs/verbs.h"
#include "cli/views/log.h"
#include "os/clock.h"

#define TIMEOUT_MS 5000
#define LOG_US 1000000 /* a change that takes longer is reported as it is */
#define ASK_AGAIN_MS 20

/* Returns 0, or an exit code after a report. */
static int reload(const struct zn_views *v, const struct zn_view *view)
{
    const char *name = view->replica->name;
    struct zn_text out = {0};
    enum zmqnet_cause cause;
    struct zmqnet_diag diag;
    zmqnet_status *status;
    if (view->status == NULL)
        return zn_view_report(v, view);
    int rc = zmqnet_reload(v->node, name, v->o->force, TIMEOUT_MS, &status, &cause, &diag);
    if (rc != 0) {
        bool rejected = cause == ZMQNET_CAUSE_REJECTED;
        enum zn_problem_kind kind = rejected ? ZN_PROBLEM_CONFIG : zn_problem_kind_for(rc, cause);
        return zn_command_problem(v->o, kind, "", "%s: %s", name,
                                  rejected ? diag.text
                                  : cause != ZMQNET_CAUSE_NONE
                                      ? ZN_CAUSE(view->replica->endpoint, cause)
                                      : zmqnet_error_text(rc));
    }
    if (v->o->json)
        zn_json_add(&out, "{'v':1,'ok':true,'name':%s,'peers_hash':%s,'replicas':%zu}\n", name,
                    ZN_HASH(status->peers_hash), status->peers_n);
    else
        zn_text_printf(
            &out, "%-*s  has the peers file %s with %zu replica%s; before: %s with %zu\n",
            zn_command_names_width(v->peers), name, ZN_HASH(status->peers_hash), status->peers_n,
            zn_text_s(status->peers_n), ZN_HASH(view->status->peers_hash), view->status->peers_n);
    zmqnet_status_free(&status);
    zn_output_text(&out);
    return 0;
}

/* What the ordered log does now, if there is one. The replicas hear of each other's new files in a moment. */
static void tell_log(struct zn_views *v)
{
    uint64_t end_us = zn_clock_us() + LOG_US;
    struct zn_text why = {0}, out = {0};
    bool has_log = false, is_complete;
    do {
        zn_views_query(v, TIMEOUT_MS, UINT64_MAX);
        for (size_t i = 0; i < v->n; i++)
            has_log = has_log || (v->views[i].status != NULL && v->views[i].status->logs_n > 0);
        zn_text_free(&why);
        is_complete = zn_log_is_complete(v, &why);
    } while (has_log && !is_complete && zn_clock_us() < end_us &&
             zn_command_signal(ASK_AGAIN_MS) == 0);
    if (has_log && v->o->json && is_complete)
        zn_json_add(&out, "{'v':1,'log_complete':true}\n");
    else if (has_log && v->o->json)
        zn_json_add(&out, "{'v':1,'log_complete':false,'cause':%s}\n", zn_text_string(&why));
    else if (has_log)
        zn_text_printf(&out, "ordered log: %s\n",
                       is_complete ? "has the members of the peers file" : zn_text_string(&why));
    zn_output_text(&out);
    zn_text_free(&why);
}

/* Returns the highest exit code. */
int zn_cmd_reload(const struct zn_options *o)
{
    struct zn_views *v = zn_views_open(o);
    int worst = 0;
    zn_views_query(v, TIMEOUT_MS, UINT64_MAX); /* all at once, so that time-outs do not add up */
    for (size_t i = 0; i < v->n && zn_command_signal(0) == 0; i++) {
        int code = reload(v, &v->views[i]);
        worst = code > worst ? code : worst;
    }
    if (zn_command_signal(0) == 0 && o->name == NULL)
        tell_log(v);
    return worst;
}
