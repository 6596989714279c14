/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet top`: how busy each replica is, asked anew every second.
 *
 * A row is a replica of the mesh, or with -n NAME a peer of NAME. Rates are differences between two
 * answers of the same incarnation. A terminal is redrawn in place; any other output gets a JSON
 * object every second. SIGINT, SIGTERM and a closed output end the command.
 */
#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/limits.h"
#include "os/clock.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "tools/cli/views/views.h"
#include "tools/text/status.h"

#define INTERVAL_US 1000000ull
#define QUERY_MS 900

/* What the text and the JSON show of a row. */
static const struct column {
    const char *head, *key;
    enum { OF_ALL, RATE, COUNT, TIME } kind;
} columns[] = {
    {"sees", "sees", OF_ALL},
    {"calls/s", "calls_per_s", RATE},
    {"answers/s", "answers_per_s", RATE},
    {"failed/s", "failed_per_s", RATE},
    {"waiting", "waiting", COUNT},
    {"rtt", "rtt_us", TIME},
    {"log/s", "entries_per_s", RATE},
};
enum { SEES, CALLS, ANSWERS, FAILED, WAITING, RTT, ENTRIES, COLUMNS };

struct row {
    const char *name, *state, *endpoint;
    enum zmqnet_cause cause; /* of a state other than up */
    bool has_log, is_leader, is_learner;
    double values[COLUMNS]; /* NAN: not known */
};

struct top {
    struct zn_views *views;
    const struct zn_options *o;
    struct row rows[ZN_REPLICAS_MAX];
    size_t n;
    bool has_log; /* any replica */
    struct before {
        uint64_t incarnation, at_us; /* 0: not known */
        double counts[COLUMNS];      /* since the start of the incarnation */
    } before[ZN_REPLICAS_MAX];
};

/* ---- counting ---- */

static double counter(const zmqnet_status *s, const char *name)
{
    for (size_t i = 0; i < s->counters_n; i++)
        if (strcmp(s->counters[i].name, name) == 0)
            return (double)s->counters[i].value;
    return 0;
}

static struct row row_of_peer(const struct zmqnet_peer_status *p)
{
    return (struct row){
        .name = p->name,
        .state = zmqnet_state_name(p->state),
        .endpoint = p->endpoint,
        .cause = p->state == ZMQNET_STATE_UP ? ZMQNET_CAUSE_NONE : p->cause,
        .values = {[CALLS] = (double)p->sent,
                   [ANSWERS] = (double)(p->acked + p->refused),
                   [FAILED] = (double)(p->refused + p->unknown + p->never_sent),
                   [WAITING] = (double)(p->queue_messages + p->inflight),
                   [RTT] = p->rtt_us},
    };
}

/* Calls: coordinated by the replica. Answers: of its handler. */
static struct row row_of_replica(const struct zn_view *view)
{
    struct row row = {
        .name = view->replica->name,
        .state = view->state,
        .endpoint = view->replica->endpoint,
        .cause = view->cause,
        .values = {[SEES] = (double)view->up},
    };
    const zmqnet_status *s = view->status;
    for (size_t i = 0; s != NULL && i < s->peers_n; i++) {
        struct row peer = row_of_peer(&s->peers[i]);
        row.values[FAILED] += peer.values[FAILED];
        row.values[WAITING] += peer.values[WAITING];
        if (peer.values[RTT] > row.values[RTT])
            row.values[RTT] = peer.values[RTT];
    }
    if (s != NULL) {
        row.values[CALLS] = counter(s, "broadcasts") + counter(s, "requests");
        row.values[ANSWERS] = counter(s, "delivered");
        row.has_log = s->logs_n > 0;
    }
    for (size_t i = 0; s != NULL && i < s->logs_n; i++) {
        row.is_leader |= strcmp(s->logs[i].leader, s->name) == 0 || s->logs[i].shards.led_n > 0;
        row.is_learner |= zn_status_member(&s->logs[i], s->name).role == ZMQNET_ROLE_LEARNER;
        row.values[ENTRIES] += (double)s->logs[i].applied_index;
    }
    return row;
}

/* Counts become rates. The time of a row is the uptime of the replica that answered, so delays on
 * the way do not count. */
static void add_row(struct top *t, struct row row, const struct zn_view *view)
{
    assert(t->n < ZN_REPLICAS_MAX);
    struct before *before = &t->before[t->n];
    struct before now = {0};
    if (view->status != NULL) {
        now.incarnation = view->status->incarnation;
        now.at_us = view->status->uptime_us;
    }
    memcpy(now.counts, row.values, sizeof now.counts);
    bool same = now.at_us > before->at_us && now.incarnation == before->incarnation;
    double seconds = same ? (double)(now.at_us - before->at_us) / 1e6 : (double)NAN;
    for (size_t i = 0; i < COLUMNS; i++)
        if (columns[i].kind == RATE)
            row.values[i] = (row.values[i] - before->counts[i]) / seconds;
    if (!row.has_log)
        row.values[ENTRIES] = (double)NAN;
    *before = now;
    t->has_log |= row.has_log;
    t->rows[t->n++] = row;
}

static void sample(struct top *t)
{
    const struct zn_view *one = &t->views->views[0];
    zn_views_query(t->views, QUERY_MS, UINT64_MAX);
    t->n = 0;
    if (t->o->name == NULL) {
        for (size_t i = 0; i < t->views->n; i++)
            add_row(t, row_of_replica(&t->views->views[i]), &t->views->views[i]);
    } else if (one->status != NULL) {
        for (size_t i = 0; i < one->status->peers_n; i++)
            if (one->status->peers[i].state != ZMQNET_STATE_SELF)
                add_row(t, row_of_peer(&one->status->peers[i]), one);
    }
}

/* ---- output ---- */

/* With -n the rows are peers, whose own view and log are unknown. */
static bool is_shown(const struct top *t, size_t column, bool has_log)
{
    if (column == SEES)
        return t->o->name == NULL;
    return column != ENTRIES || has_log;
}

static void put_text(const struct top *t, struct zn_text *out)
{
    const struct zn_view *one = &t->views->views[0];
    if (t->o->name != NULL) {
        zn_text_printf(out, "%s %s", t->o->name, one->state);
        if (one->status == NULL)
            zn_text_printf(out, ": %s", ZN_VIEW_CAUSE(one));
        zn_text_add(out, "\n");
    }
    size_t table = out->n;
    zn_text_add(out, "name\tstate");
    for (size_t i = 0; i < COLUMNS; i++)
        if (is_shown(t, i, t->has_log))
            zn_text_printf(out, "\t%s", columns[i].head);
    for (size_t r = 0; r < t->n; r++) {
        const struct row *row = &t->rows[r];
        zn_text_printf(out, "\n%s\t%s", row->name, row->state);
        if (row->is_leader)
            zn_text_add(out, ", leader");
        else if (row->is_learner)
            zn_text_add(out, ", learner");
        for (size_t i = 0; i < COLUMNS; i++) {
            double value = row->values[i];
            if (!is_shown(t, i, t->has_log))
                continue;
            if (columns[i].kind == OF_ALL)
                zn_text_printf(out, "\t%.0f/%zu", value, zmqnet_peers_count(t->views->peers));
            else if (isnan(value) || (columns[i].kind == TIME && value <= 0))
                zn_text_add(out, "\t-");
            else if (columns[i].kind == TIME)
                zn_text_printf(out, "\t%s", ZN_DURATION((uint64_t)value));
            else
                zn_text_printf(out, "\t%.0f", value);
        }
        if (row->cause != ZMQNET_CAUSE_NONE)
            zn_text_printf(out, "\t%s", ZN_CAUSE(row->endpoint, row->cause));
    }
    zn_text_add(out, "\n");
    zn_text_columns(out, table);
}

static void put_json(const struct top *t, struct zn_text *out)
{
    zn_json_add(out, "{'v':1");
    if (t->o->name != NULL)
        zn_json_add(out, "'name':%s", t->o->name);
    zn_json_add(out, t->o->name != NULL ? "'peers':[" : "'replicas':[");
    for (size_t r = 0; r < t->n; r++) {
        const struct row *row = &t->rows[r];
        zn_json_add(out, "{'name':%s,'state':%s", row->name, row->state);
        if (row->cause != ZMQNET_CAUSE_NONE)
            zn_json_add(out, "'cause':%s", zmqnet_cause_text(row->cause));
        for (size_t i = 0; i < COLUMNS; i++)
            if (is_shown(t, i, row->has_log))
                zn_json_add(out, columns[i].kind == RATE ? "%s:%.1f" : "%s:%.0f", columns[i].key,
                            row->values[i]);
        if (row->has_log)
            zn_json_add(out, "'leads':%hhd", row->is_leader);
        zn_json_add(out, "}");
    }
    zn_json_add(out, "]}\n");
}

static double priority(const struct row *row)
{
    if (row->cause != ZMQNET_CAUSE_NONE)
        return (double)INFINITY;
    double sum = row->values[CALLS] + row->values[ANSWERS];
    return isnan(sum) ? 0 : sum;
}

/* Failing replicas first, then the busiest. */
static int by_priority(const void *a, const void *b)
{
    return (priority(b) > priority(a)) - (priority(b) < priority(a));
}

/* Rows that do not fit the terminal are left out. Clears only the rest of each line and of the
 * screen: a cleared screen would flicker. */
static void redraw(struct top *t)
{
    struct winsize window;
    struct zn_text page = {0};
    struct zn_text out = {0};
    size_t all = t->n;
    size_t heads = t->o->name != NULL ? 2 : 1;
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_row >= heads + 3 &&
        all + heads >= window.ws_row) {
        qsort(t->rows, all, sizeof *t->rows, by_priority);
        t->n = window.ws_row - heads - 2; /* two lines: the rest in words, and the cursor */
    }
    put_text(t, &page);
    if (t->n < all)
        zn_text_printf(&page, "%zu more, less busy, not shown\n", all - t->n);
    const char *line = zn_text_string(&page);
    zn_text_control(&out, "\033[H");
    for (const char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        zn_text_bytes(&out, line, (size_t)(end - line));
        zn_text_control(&out, "\033[K\n");
    }
    zn_text_control(&out, "\033[J");
    zn_text_free(&page);
    zn_output_text(&out);
}

/* ---- the command ---- */

int zn_cmd_top(const struct zn_options *o)
{
    static struct top t = {0}; /* too large for the stack */
    struct zn_text out = {0};
    uint64_t next_us = zn_clock_us();
    uint64_t now = next_us;
    bool redraws = !o->json && isatty(STDOUT_FILENO);
    t.o = o;
    t.views = zn_views_open(o);
    while (!zn_output_gone() && zn_command_signal((unsigned)((next_us - now) / 1000)) == 0) {
        sample(&t);
        if (zn_command_signal(0) != 0)
            break; /* before all replicas have answered */
        if (redraws)
            redraw(&t);
        else
            put_json(&t, &out);
        zn_output_text(&out);
        now = zn_clock_us();
        next_us += INTERVAL_US;
        if (next_us < now)
            next_us = now;
    }
    return 0;
}
