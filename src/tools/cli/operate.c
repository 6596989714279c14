/* SPDX-License-Identifier: MIT */
#include "tools/cli/operate.h"

#include <stdio.h>

#include "base/parse.h"
#include "base/units.h"
#include "tools/cli/output.h"
#include "tools/cli/views/views.h"
#include "tools/export/times.h"

#define STATUS_MS 2000
#define BODY_SHOWN_BYTES 200
#define LAST_TIME_US UINT64_C(253402300799999999) /* the end of the year 9999 */

const char *zn_operate_grouped(uint64_t n, char out[32])
{
    char *at = out + 31;
    *at = '\0';
    for (int digits = 0; digits == 0 || n > 0; digits++, n /= 10) {
        if (digits > 0 && digits % 3 == 0)
            *--at = ',';
        *--at = (char)('0' + n % 10);
    }
    return at;
}

/* ---- the service ---- */

struct zmqnet_operator zn_operate_open(const struct zn_options *o)
{
    const zmqnet_peers *peers = zn_command_peers(o, false);
    zn_command_check_log_name(o);
    return (struct zmqnet_operator){
        .client = zn_command_client(o, peers, o->name, true),
        .log = o->log_name,
        .timeout_ms = (uint32_t)((o->timeout_us + ZN_MS - 1) / ZN_MS),
    };
}

static const struct zn_views *ask_all_replicas(const struct zn_options *o)
{
    struct zn_views *v = zn_views_open(o);
    v->n = v->all;
    zn_views_query(v, STATUS_MS, UINT64_MAX);
    return v;
}

/* Returns NULL if the replica has not answered, or if the options select none of its logs. */
static const struct zmqnet_raft_status *log_of(const struct zn_options *o,
                                               const struct zn_view *view)
{
    for (size_t i = 0; view->status && i < view->status->logs_n; i++) {
        const struct zmqnet_raft_status *log = zmqnet_status_log(view->status, i);
        if (o->log_name ? strcmp(log->name, o->log_name) == 0 : view->status->logs_n == 1)
            return log;
    }
    return NULL;
}

/* A replica gives the same answer for a missing log and for a log without the core. */
static void fail_for_log(const struct zn_options *o)
{
    const struct zn_views *v = ask_all_replicas(o);
    for (size_t i = 0; i < v->n; i++) {
        const struct zmqnet_raft_status *log = log_of(o, &v->views[i]);
        if (log && !log->uses_core)
            zn_command_fail(o, ZN_PROBLEM_CONFIG,
                            "a service in C gets the core by setting the option `core` of "
                            "zmqnet_service_open()",
                            "the log%s%s does not use the service core, so it has no timers or "
                            "tasks, and its clock cannot be reset",
                            log->name[0] ? " " : "", log->name);
    }
    zn_command_fail(o, ZN_PROBLEM_CONFIG,
                    "select a log with --log-name. To list the logs, run: zmqnet status",
                    o->log_name ? "the replicas have no log named %s"
                                : "the replicas have no log, or several logs%s",
                    o->log_name ? o->log_name : "");
}

void zn_operate_check(const struct zn_options *o, int rc, const struct zmqnet_diag *diag)
{
    const char *hint = "to find the cause, run: zmqnet status";
    if (rc == 0)
        return;
    if (rc == ZMQNET_ENOLOG)
        fail_for_log(o);
    if (rc == ZMQNET_ESECURITY)
        hint = "pass --key with a key that has the right \"operate\", or use --data on the machine "
               "of a replica";
    else if (rc == ZMQNET_EREFUSED || rc == ZMQNET_EINVAL)
        hint = "";
    zn_command_fail(o, zn_problem_kind_of(rc), hint, "%s", zn_diag_text(diag, rc));
}

void zn_operate_paused(const struct zn_options *o, struct zn_text *names)
{
    const struct zn_views *v = ask_all_replicas(o);
    for (size_t i = 0; i < v->n; i++) {
        const struct zmqnet_raft_status *log = log_of(o, &v->views[i]);
        if (log && log->paused)
            zn_text_printf(names, "%s%s", names->n > 0 ? ", " : "", v->views[i].replica->name);
    }
}

struct zmqnet_work_selection zn_operate_selection(const struct zn_options *o)
{
    struct zmqnet_work_selection selection = {
        .ids = o->args_n > 0 ? (const char *const *)o->args : NULL,
        .ids_n = (size_t)o->args_n,
        .function = o->call,
    };
    if (o->state && !zn_operator_parse_state(o->state, &selection.state))
        zn_command_fail(o, ZN_PROBLEM_USAGE,
                        "use failing, suspended, pending, running, future or any",
                        "--state: \"%s\" is not a valid value", o->state);
    return selection;
}

/* ---- items ---- */

void zn_operate_put_time(uint64_t time_us, struct zn_text *out)
{
    zn_time_put((int64_t)(time_us < LAST_TIME_US ? time_us : LAST_TIME_US), 'T', out);
    zn_text_add(out, "Z");
}

/* Returns the arguments if the body is a call of a service in Python or Node.js. */
static struct zn_span args_of(const struct zmqnet_work_item *item)
{
    const struct zn_span body = {item->body, item->body_bytes};
    if (!zn_span_is_json(body) || !zn_span_member(body, "call").at)
        return (struct zn_span){0};
    return zn_span_member(body, "args");
}

/* Valid JSON may contain tabs and CRs between values, and DEL and C1 controls in strings. */
static void put_harmless_json(struct zn_span json, struct zn_text *out)
{
    const unsigned char *at = (const unsigned char *)json.at;
    for (size_t i = 0; i < json.n; i++) {
        bool is_c1 = at[i] == 0xc2 && at[i + 1] < 0xa0;
        i += is_c1;
        if (is_c1 || at[i] == 0x7f)
            zn_text_printf(out, "\\u%04x", at[i]);
        else if (at[i] >= ' ')
            zn_text_bytes(out, &at[i], 1);
    }
}

/* Bytes that are not UTF-8 become the member NAME_hex instead. */
static void put_member(const char *name, const void *bytes, size_t n, struct zn_text *out)
{
    if (zn_utf8_valid(bytes, n)) {
        zn_text_printf(out, ",\"%s\":", name);
        zn_text_quoted(out, bytes, n);
        return;
    }
    zn_text_printf(out, ",\"%s_hex\":\"", name);
    for (size_t i = 0; i < n; i++)
        zn_text_printf(out, "%02x", ((const unsigned char *)bytes)[i]);
    zn_text_add(out, "\"");
}

void zn_operate_put_json(const struct zmqnet_work_item *item, struct zn_text *out)
{
    const struct zn_span args = args_of(item);
    struct zn_text due = {0};
    zn_operate_put_time(item->due_us, &due);
    zn_json_add(out, "{'v':1");
    put_member("id", item->id, item->id_bytes, out);
    zn_json_add(out, "'kind':%s,'call':%s,'state':%s,'due':%s,'failures':%ju,'error':%s",
                item->kind, item->function, item->state, zn_text_string(&due),
                (uintmax_t)item->failures, item->error);
    if (args.at) {
        zn_text_add(out, ",\"args\":");
        put_harmless_json(args, out);
    } else {
        put_member("body", item->body, item->body_bytes, out);
    }
    zn_text_add(out, "}\n");
    zn_text_free(&due);
}

struct paragraphs {
    struct zn_text *out;
    size_t n;
};

static bool put_paragraph(const struct zmqnet_work_item *item, void *arg)
{
    struct paragraphs *paragraphs = arg;
    struct zn_text *out = paragraphs->out;
    if (++paragraphs->n > ZN_OPERATE_ITEMS_SHOWN)
        return false;
    zn_text_add(out, "\n");
    zn_text_escaped(out, item->id, item->id_bytes);
    if (strcmp(item->state, "suspended") == 0)
        zn_text_add(out, "  suspended since ");
    else if (item->failures > 0)
        zn_text_printf(out, "  %s after %ju failure%s, due at ", item->state,
                       (uintmax_t)item->failures, zn_text_s(item->failures));
    else
        zn_text_printf(out, "  %s, due at ", item->state);
    zn_operate_put_time(item->due_us, out);

    struct zn_span body = args_of(item);
    if (!body.at)
        body = (struct zn_span){item->body, item->body_bytes};
    size_t shown_n = body.n < BODY_SHOWN_BYTES ? body.n : BODY_SHOWN_BYTES;
    while (0 < shown_n && shown_n < body.n && (body.at[shown_n] & 0xc0) == 0x80)
        shown_n--; /* half of a character would make all of the text invalid */
    zn_text_printf(out, "\n  %s %s%s", item->kind, item->function, body.n > 0 ? " " : "");
    zn_text_escaped(out, body.at, shown_n);
    zn_text_add(out, shown_n < body.n ? " ...\n" : "\n");
    if (item->error[0] != '\0')
        zn_text_printf(out, "  %s\n", item->error);
    return true;
}

bool zn_operate_put_items(const struct zn_options *o, const struct zmqnet_operator *op,
                          const struct zmqnet_work_selection *selection, struct zn_text *out)
{
    struct paragraphs paragraphs = {out, 0};
    struct zmqnet_diag diag = {0};
    zn_operate_check(o, zmqnet_service_list_work(op, selection, put_paragraph, &paragraphs, &diag),
                     &diag);
    return paragraphs.n > ZN_OPERATE_ITEMS_SHOWN;
}

/* ---- retry and discard ---- */

struct total {
    const char *function; /* NULL: all */
    uint64_t n, failing_n;
};

static void add_row(const struct zmqnet_function_status *counts, bool is_missing, void *arg)
{
    struct total *total = arg;
    (void)is_missing;
    if (total->function && strcmp(total->function, counts->name) != 0)
        return;
    total->n += counts->pending + counts->running + counts->suspended;
    total->failing_n += counts->failing;
}

int zn_operate_change(const struct zn_options *o)
{
    bool is_retry = o->verb == ZN_VERB_retry;
    int selectors_n = (o->args_n > 0) + o->all + (o->call != NULL);
    if (selectors_n != 1)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "pass either ids, --call NAME, or --all",
                        selectors_n == 0 ? "nothing is selected to %s"
                                         : "the items to %s are selected in more than one way",
                        zn_verbs[o->verb].name);
    const struct zmqnet_work_selection selection = zn_operate_selection(o);
    const struct zmqnet_operator op = zn_operate_open(o);
    struct zmqnet_diag diag = {0};
    struct total total = {.function = o->call};
    if (!selection.ids)
        zn_operate_check(o, zn_operator_backlog(&op, add_row, &total, &diag), &diag);
    if (o->call && total.n == 0)
        zn_command_fail(o, ZN_PROBLEM_FAILED, "to list the functions, run: zmqnet work",
                        "the service has no timers or tasks for a function %s", o->call);

    uint64_t n;
    int rc = (is_retry ? zmqnet_service_retry_work : zmqnet_service_discard_work)(&op, &selection,
                                                                                  &n, &diag);
    const char *outcome = is_retry ? "will be retried" : "discarded";
    if (rc != 0 && n > 0)
        zn_output_warn("%s %s, before this error:", ZN_GROUPED(n), outcome);
    zn_operate_check(o, rc, &diag);
    /* No hint names --state any, because a tired operator would then delete healthy timers. */
    if (!is_retry && selection.state == ZMQNET_WORK_SUSPENDED && total.failing_n > 0 && !o->quiet)
        zn_output_warn("failing items that are kept, because they are still retried: %s. To "
                       "discard them too, add --state failing",
                       ZN_GROUPED(total.failing_n));
    else if (!is_retry && n == 0 && total.n > 0 && !o->quiet)
        zn_output_warn("no item is in the state %s. To see the items, run: zmqnet work", o->state);
    struct zn_text out = {0};
    if (o->json)
        zn_json_add(&out, "{'v':1,'ok':true,'changed':%ju}\n", (uintmax_t)n);
    else if (is_retry && selection.ids_n == 1 && strcmp(selection.ids[0], "migration") == 0)
        zn_text_add(&out, "the migration will be retried\n");
    else
        zn_text_printf(&out, "%s %s\n", ZN_GROUPED(n), outcome);
    zn_output_text(&out);
    return 0;
}
