/* SPDX-License-Identifier: MIT */
/*
 * Asks replicas for their views of the mesh, all at the same time, through one client.
 *
 * The client connects to every replica. The main thread polls the connections of the client every
 * few milliseconds and asks each connected replica. A replica that is down is not asked: the cause
 * is known. The answers come in the loop of the client, which owns the view of an asked replica
 * until its latch is open. At the timeout, which is later for a far replica, the remaining replicas
 * are asked with the smallest timeout, to get their causes.
 */
#include "tools/cli/views/views.h"

#include <assert.h>

#include "mesh/peers/managed.h"
#include "os/clock.h"
#include "tools/text/status.h"

#define POLL_MS 2
#define LAST_QUERY_MS 1
#define ROUND_TRIPS 6 /* of TCP, ZMTP, HELLO and the query, and one to spare */

struct zn_views *zn_views_open(const struct zn_options *o)
{
    static struct zn_views v;
    for (size_t i = 0; i < v.all; i++)
        zmqnet_status_free(&v.views[i].status);
    zmqnet_peers_free(&v.peers);
    v = (struct zn_views){.o = o, .peers = zn_command_peers(o, false)};
    zn_command_block_signals();
    v.node = zn_command_client(o, v.peers, NULL, true);
    v.all = zmqnet_peers_count(v.peers);
    v.n = o->name != NULL ? 1 : v.all;
    size_t first = o->name != NULL ? (size_t)zmqnet_peers_find(v.peers, o->name) : 0;
    for (size_t i = 0; i < v.all; i++)
        v.views[i].replica = zmqnet_peers_get(v.peers, i);
    v.views[0].replica = zmqnet_peers_get(v.peers, first);
    v.views[first].replica = zmqnet_peers_get(v.peers, 0);
    return &v;
}

static void on_status(zmqnet_node *node, int rc, zmqnet_status *status, enum zmqnet_cause cause,
                      void *arg)
{
    struct zn_view *view = arg;
    (void)node;
    view->code = rc;
    view->status = status;
    view->cause = cause;
    view->answered_us = zn_clock_us();
    zn_latch_open(&view->settled);
}

static void query(struct zn_view *view, zmqnet_node *node, uint64_t end_us)
{
    const char *name = view->replica->name;
    uint32_t timeout_ms = (uint32_t)zn_clock_left_ms(end_us) + LAST_QUERY_MS;
    assert(!view->asked);
    view->asked = true;
    int rc;
    if (view->trace.origin != 0)
        rc = zmqnet_trace_async(node, name, view->trace, timeout_ms, on_status, view);
    else
        rc = zmqnet_status_async(node, name, timeout_ms, on_status, view);
    if (rc != 0)
        on_status(node, rc, NULL, ZMQNET_CAUSE_NONE, view);
}

/* Queries each replica that has connected. Returns whether there is still one to wait for. The
 * deadline of a replica is base_us plus its network delay, and at most end_us. */
static bool poll_connections(struct zn_views *v, uint64_t base_us, uint64_t end_us)
{
    zmqnet_status *own = NULL;
    uint64_t now_us = zn_clock_us();
    bool waits = false;
    if (zmqnet_status_get(v->node, NULL, 0, &own, NULL) != 0)
        return false;
    for (size_t i = 0; i < v->n; i++) {
        struct zn_view *view = &v->views[i];
        int at = zmqnet_peers_find(v->peers, view->replica->name);
        assert(at >= 0 && (size_t)at < own->peers_n);
        const struct zmqnet_peer_status *connection = &own->peers[at];
        uint64_t network_us = ROUND_TRIPS * (uint64_t)connection->rtt_us;
        uint64_t until_us = base_us + network_us < end_us ? base_us + network_us : end_us;
        if (network_us > v->network_us)
            v->network_us = network_us;
        if (!view->asked && zn_command_is_connected(connection->state))
            query(view, v->node, until_us);
        else if (!view->asked && connection->state == ZMQNET_STATE_DOWN &&
                 connection->cause != ZMQNET_CAUSE_NONE) {
            view->asked = true;
            on_status(NULL, ZMQNET_ENEVERSENT, NULL, connection->cause, view);
        }
        waits |= !view->asked && now_us < until_us;
    }
    zmqnet_status_free(&own);
    return waits;
}

static void classify(const struct zn_views *v, struct zn_view *view, bool timed_out)
{
    const zmqnet_status *s = view->status;
    if (timed_out && view->cause == ZMQNET_CAUSE_CONNECTING)
        view->cause = ZMQNET_CAUSE_TIMEOUT;
    if (view->cause != ZMQNET_CAUSE_NONE)
        view->why = zmqnet_cause_text(view->cause);
    else
        view->why = zmqnet_error_text(view->code);
    view->is_undecided = s == NULL && (timed_out || view->code == ZMQNET_EUNKNOWN);
    if (s != NULL)
        view->state = "up";
    else if (view->is_undecided)
        view->state = "unknown";
    else
        view->state = "down";
    view->up = s != NULL ? zn_status_reached(s) : 0;
    view->differs = s != NULL && s->peers_hash != zmqnet_peers_hash(v->peers);
}

int zn_view_report(const struct zn_views *v, const struct zn_view *view)
{
    const char *name = view->replica->name;
    const char *hint = ZN_REMEDY(name, view->cause, zn_peers_is_managed(v->peers));
    if (view->code == ZMQNET_EUNKNOWN)
        hint = "the replica accepted the connection but did not answer. If its process is "
               "suspended, resume it with kill -CONT";
    return zn_command_problem(v->o, zn_problem_kind_for(view->code, view->cause), hint,
                              "%s: no answer: %s", name, ZN_VIEW_CAUSE(view));
}

/* If no replica answers, and at least one refuses our key or our mesh, nothing helps but another
 * key. */
static void exit_if_refused(const struct zn_views *v)
{
    for (size_t i = 0; i < v->n; i++)
        if (zn_problem_kind_for(v->views[i].code, v->views[i].cause) == ZN_PROBLEM_SECURITY)
            zn_command_exit(zn_view_report(v, &v->views[i]));
}

void zn_views_query(struct zn_views *v, uint32_t timeout_ms, uint64_t end_us)
{
    uint64_t base_us = zn_clock_us() + 1000ull * timeout_ms;
    bool timed_out[ZN_REPLICAS_MAX]; /* not connected in time, and not known to be down */
    v->network_us = 0;
    v->answered = 0;
    v->survey.peers = v->peers;
    v->survey.n = v->n;
    for (size_t i = 0; i < v->n; i++) {
        zmqnet_status_free(&v->views[i].status);
        v->views[i].asked = false;
        v->views[i].settled = (struct zn_latch)ZN_LATCH_INITIALIZER;
    }
    while (poll_connections(v, base_us, end_us) && zn_command_signal(POLL_MS) == 0) {
    }
    for (size_t i = 0; i < v->n; i++) {
        timed_out[i] = !v->views[i].asked;
        if (timed_out[i])
            query(&v->views[i], v->node, 0);
    }
    for (size_t i = 0; i < v->n; i++) {
        zn_latch_wait(&v->views[i].settled);
        classify(v, &v->views[i], timed_out[i]);
        v->answered += v->views[i].status != NULL;
        v->survey.asked[i] = (struct zn_survey_answer){v->views[i].replica->name,
                                                       v->views[i].status, v->views[i].cause};
    }
    if (v->answered == 0 && zn_command_signal(0) == 0)
        exit_if_refused(v);
}
