/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet trace ID`: asks all replicas for the steps of a message, and prints them as one timeline.
 *
 * Exit 0: at least one replica remembers the message; 1: no replica that answers does. Without any
 * answer the exit code says why.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/id.h"
#include "base/units.h"
#include "os/clock.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "tools/cli/views/timeline.h"

#define QUERY_MS 1000
#define ROWS_MAX 64

/* How far back each replica remembers, or why it does not answer. Of very many replicas only the
 * latter. */
static void replicas_text(const struct zn_views *v, struct zn_text *out)
{
    size_t table = out->n;
    for (size_t i = 0; i < v->n; i++) {
        const struct zn_view *view = &v->views[i];
        if (view->status != NULL && v->n <= ROWS_MAX)
            zn_text_printf(out, "%s\tremembers the last %s\n", view->replica->name,
                           ZN_DURATION(view->status->steps_age_us));
        else if (view->status == NULL)
            zn_text_printf(out, "%s\t%s\n", view->replica->name, ZN_VIEW_CAUSE(view));
    }
    zn_text_columns(out, table);
}

static void replicas_json(const struct zn_views *v, struct zn_text *out)
{
    zn_json_add(out, "'replicas':[");
    for (size_t i = 0; i < v->n; i++) {
        const struct zn_view *view = &v->views[i];
        zn_json_add(out, "{'name':%s,'state':%s", view->replica->name, view->state);
        if (view->status != NULL)
            zn_json_add(out, "'remembers_us':%ju}", view->status->steps_age_us);
        else
            zn_json_add(out, "'cause':%s}", view->why);
    }
    zn_json_add(out, "]");
}

/* No replica has reported a step. */
static int report_nothing(const struct zn_views *v, const char *id)
{
    struct zn_text replicas = {0};
    if (v->answered == 0)
        return zn_view_report(v, &v->views[0]);
    if (!v->o->json)
        replicas_text(v, &replicas);
    zn_output_text(&replicas);
    zn_command_fail(v->o, ZN_PROBLEM_FAILED,
                    "if the message is older and was not acknowledged, search the replicas' log "
                    "messages for its id",
                    "no replica that answers remembers %s", id);
}

static int report(const struct zn_views *v, const char *id)
{
    struct zn_timeline line;
    struct zn_text out = {0};
    if (!zn_timeline_make(v->views, v->n, &line))
        zn_command_fail(v->o, ZN_PROBLEM_FAILED, "", "out of memory");
    if (line.n == 0) {
        free(line.at);
        return report_nothing(v, id);
    }
    uint64_t age_us = zn_clock_us() - line.at[0].at_us;
    if (v->o->json) {
        zn_json_add(&out, "{'v':1,'ok':true,'id':%s,'age_us':%ju", id, age_us);
        zn_timeline_json(&line, &out);
        replicas_json(v, &out);
        zn_json_add(&out, "}\n");
    } else {
        char utc[32]; /* by the clock of this machine */
        struct tm tm;
        time_t at = time(NULL) - (time_t)(age_us / ZN_SECOND);
        strftime(utc, sizeof utc, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&at, &tm));
        zn_text_printf(&out, "%s  %s, %s ago\n", id, utc, ZN_DURATION(age_us));
        zn_timeline_text(&line, v->peers, &out);
        replicas_text(v, &out);
    }
    free(line.at);
    zn_output_text(&out);
    return 0;
}

int zn_cmd_trace(const struct zn_options *o)
{
    struct zmqnet_id id;
    if (!zn_id_parse(o->args[0], strlen(o->args[0]), &id))
        zn_command_fail(o, ZN_PROBLEM_USAGE,
                        "use an id that `send` or `serve` has printed, such as 8f3c21d09ab4e671-1",
                        "%s is not the id of a message", o->args[0]);
    struct zn_views *v = zn_views_open(o);
    for (size_t i = 0; i < v->n; i++)
        v->views[i].trace = id;
    zn_views_query(v, QUERY_MS, UINT64_MAX);
    if (zn_command_signal(0) != 0)
        return 0;
    return report(v, o->args[0]);
}
