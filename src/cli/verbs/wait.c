/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet wait`: return when a replica sees a quorum of replicas up; without -n, when a quorum of
 * replicas does. An ordered log of three members or more must also go on if any one of them ends. With --log, it must have
 * the members of the peers file.
 *
 * One client asks the replicas for their views again and again. A line is printed for a replica
 * when the replica has its quorum, and at the timeout for all other replicas. Exit 3: a replica
 * sees a majority up; 4: no replica does; 7, at once: no replica answers, and one refuses our key; 130 or
 * 143 after a signal.
 */
#include "cli/output.h"
#include "cli/verbs/verbs.h"
#include "cli/views/log.h"
#include "cli/views/views.h"
#include "os/clock.h"

#define INTERVAL_MS 20
#define ASK_MS 250 /* a stopped replica delays the others' next question by this much */
/* Beside the way; a shorter last question would lose the answer of the one before. */
#define ASK_LEAST_MS 100

struct waiting {
    struct zn_views *views;
    size_t of, need;
    bool reached[ZN_REPLICAS_MAX]; /* per view: whether the line is printed */
    size_t log_ready;              /* replicas, when the log could not miss one */
    struct zn_text log;            /* with --log, what its members wait for */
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
        zn_text_printf(&out, "%-*s  %zu/%zu%s%s\n", zn_command_names_width(w->views->peers),
                       view->replica->name, view->up, w->of, view->code != 0 ? "  " : "",
                       view->code != 0 ? ZN_VIEW_CAUSE(view) : "");
    }
    zn_output_text(&out);
}

/* How many replicas must have a quorum. Without -n as many as the quorum, because otherwise a dead
 * replica would keep a majority waiting. */
static size_t wanted(const struct waiting *w) { return w->views->o->name != NULL ? 1 : w->need; }

/* Print replicas with a quorum, and with `rest` all others, each once. Returns how many replicas have a quorum now. */
static size_t look(struct waiting *w, bool rest)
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

static void give_up(struct waiting *w)
{
    const struct zn_options *o = w->views->o;
    size_t best = 0, reached = look(w, true);
    for (size_t i = 0; i < w->views->n; i++)
        best = w->views->views[i].up > best ? w->views->views[i].up : best;
    enum zn_problem_kind kind = best * 2 > w->of ? ZN_PROBLEM_DEGRADED : ZN_PROBLEM_NO_QUORUM;
    const char *hint = "zmqnet status shows why; --timeout waits longer";
    if (w->log.n > 0)
        zn_command_fail(o, kind, "--timeout waits longer",
                        "after %s, the ordered log does not have the members of the peers file: %s",
                        ZN_DURATION(o->timeout_us), zn_text_string(&w->log));
    if (reached >= wanted(w))
        zn_command_fail(
            o, kind, hint,
            "after %s, the ordered log cannot spare a member: %zu of %zu replicas are ready",
            ZN_DURATION(o->timeout_us), w->log_ready, w->of);
    if (reached == 0)
        zn_command_fail(o, kind, hint,
                        "after %s, at most %zu/%zu replicas are up, and %zu are wanted",
                        ZN_DURATION(o->timeout_us), best, w->of, w->need);
    zn_command_fail(o, kind, hint, "after %s, only %zu of the %zu wanted replicas see %zu/%zu up",
                    ZN_DURATION(o->timeout_us), reached, wanted(w), w->need, w->of);
}

/* With -n, the other replicas are asked only about their log. */
static bool log_is_well(struct waiting *w, uint64_t end_us)
{
    struct zn_views *v = w->views;
    size_t asked = v->n;
    if (asked < v->all && v->views[0].status->logs_n > 0) {
        v->n = v->all;
        zn_views_query(v, ASK_MS, end_us);
    }
    zn_text_free(&w->log);
    bool is_well = zn_log_tolerates_failure(v, &w->log_ready) &&
                   (!v->o->log || zn_log_is_complete(v, &w->log));
    v->n = asked;
    return is_well;
}

int zn_cmd_wait(const struct zn_options *o)
{
    uint64_t end_us = zn_clock_us() + o->timeout_us;
    static struct waiting w;
    w.views = zn_views_open(o);
    w.of = zmqnet_peers_count(w.views->peers);
    w.need = o->quorum == ZMQNET_QUORUM_ALL        ? w.of
             : o->quorum == ZMQNET_QUORUM_MAJORITY ? w.of / 2 + 1
                                                   : (size_t)o->quorum;
    for (;;) {
        zn_views_query(w.views, ASK_MS, end_us);
        if ((look(&w, false) >= wanted(&w) && log_is_well(&w, end_us)) || zn_output_gone())
            return 0;
        uint64_t least_us = (INTERVAL_MS + ASK_LEAST_MS) * 1000ull + w.views->far_us;
        bool last = zn_clock_us() + least_us > end_us;
        if (zn_command_signal(last ? (unsigned)zn_clock_left_ms(end_us) + 1 : INTERVAL_MS) != 0) {
            look(&w, true);
            return 0; /* zn_command_exit() knows of the signal */
        }
        if (last)
            give_up(&w);
    }
}
