/* SPDX-License-Identifier: MIT */
/*
 * Compares the states that processes report of each other with the truth in the simulation: the
 * rules of the failure detector (docs/internals/failure-detector.md), of the connection of each pair
 * (mesh/core/link.c), and of the rows in `status`.
 *
 *   - a process that runs and answers is neither down nor suspect for a process with a way there,
 *     however long handlers take, and also after a stop of either
 *   - a process that was stopped, partitioned or ended for dead_us() is up for no running process
 *   - a process is up for all others a few messages after the start
 *   - a row is recent, and from a time when the owner could tell the row
 *   - after all faults are healed every process is up for every other, each pair has a single
 *     connection known to both sides, and each row agrees with the owner
 *   - reading a status changes nothing
 *   - no peer fills the log by connecting repeatedly
 *
 * Excuses: for SIM_QUIET_US after a fault between two processes, or a change of either, suspicions
 * are not checked. A lost frame is a fault. A stop of the suspecting process is no excuse: then the
 * time before the stop must have been quiet. A distant peer, or a peer behind a full connection,
 * may be suspect. Two processes under one name excuse everything.
 */
#include "sim.h"

#include <inttypes.h>
#include <string.h>

#include "base/units.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"

/* Messages on the way arrive within this time, and are read. */
#define ON_THE_WAY_US ZN_SECOND
/* Dial, HELLO, call back, HELLO again, answer. */
#define ROUND_DELAYS 12
/* Of a peer, in a second: 10 HELLOs at once, and those that wait for a dial. */
#define UPS_MAX 30

/* ---- reading a status ---- */

const zmqnet_status *sim_look(struct sim *s, int node)
{
    struct zn_mesh *m = s->nodes[node].mesh;
    uint64_t now_us = m->now_us, next_us = zn_mesh_next_us(m);
    const zmqnet_status *view = zn_mesh_status(m, sim_clock(s, node));
    if (m->now_us != now_us || zn_mesh_next_us(m) != next_us)
        sim_fail(s, "%s is another one after it was looked at", s->nodes[node].name);
    return sim_view(s, node, view);
}

/* ---- healthy peers are up ---- */

bool sim_is_quiet(struct sim *s, int node, int peer, uint64_t since_us)
{
    const struct sim_node *p = &s->nodes[peer];
    return !sim_has_liar(s, node, peer) && sim_is_whole(s) && s->network_us <= since_us &&
           p->changed_us <= since_us && s->partition_us[node][peer] <= since_us &&
           s->partition_us[peer][node] <= since_us && s->lagged_us[node][peer] <= since_us &&
           s->lagged_us[peer][node] <= since_us && !s->cut[node][peer] && !s->cut[peer][node] &&
           p->alive && !p->stopped && !p->ending && sim_is_connected(s, node, peer) &&
           s->nodes[node].up_us[peer] <= since_us;
}

/* The beginning of the quiet time that forbids `node` to suspect a peer; 0: the suspicion is
 * excused. A stop of `node` itself is no excuse: the time before the stop counts. */
static uint64_t quiet_since_us(const struct sim *s, int node)
{
    const struct sim_node *n = &s->nodes[node];
    uint64_t quiet_us = SIM_QUIET_US;
    bool woke = n->woke_us == n->changed_us && s->now_us - n->woke_us < quiet_us;
    uint64_t changed_us = woke ? n->before_us : n->changed_us;
    uint64_t until_us = woke ? n->asleep_us : s->now_us;
    return until_us > quiet_us && changed_us <= until_us - quiet_us ? until_us - quiet_us : 0;
}

/* No answer is overdue even once, in the slowest network of any schedule. */
static bool is_near(const struct sim *s, int node, int peer)
{
    return !s->lag_us[node][peer] && !s->lag_us[peer][node];
}

static bool is_accused_falsely(struct sim *s, int node, int peer)
{
    uint64_t since_us = quiet_since_us(s, node);
    return since_us != 0 && sim_has_mesh(s, peer) && s->lost_us[node][peer] < since_us &&
           s->lost_us[peer][node] < since_us && sim_is_quiet(s, node, peer, since_us);
}

static void count_up(struct sim *s, int node, int peer)
{
    struct sim_node *n = &s->nodes[node];
    if (s->now_us - n->ups_us[peer] >= ZN_SECOND) {
        n->ups_us[peer] = s->now_us;
        n->ups_n[peer] = 0;
    }
    if (++n->ups_n[peer] > UPS_MAX)
        sim_fail(s, "%s says %" PRIu32 " times in a second that %s is up", n->name, n->ups_n[peer],
                 s->nodes[peer].name);
}

void sim_ghost_notification(struct sim *s, int node, const struct zn_notification *notification)
{
    struct sim_node *n = &s->nodes[node];
    if (notification->peer < 0)
        return;
    if (notification->id == ZN_NOTIFICATION_PEER_UP)
        count_up(s, node, notification->peer);
    bool accuses =
        notification->id == ZN_NOTIFICATION_PEER_DOWN ||
        (notification->id == ZN_NOTIFICATION_PEER_SUSPECT && is_near(s, node, notification->peer));
    if (accuses && notification->cause != ZMQNET_CAUSE_REMOVED &&
        is_accused_falsely(s, node, notification->peer))
        sim_fail(s, "%s calls %s %s (%s), which is well", n->name,
                 s->nodes[notification->peer].name,
                 notification->id == ZN_NOTIFICATION_PEER_DOWN ? "down" : "suspect",
                 zmqnet_cause_text(notification->cause));
}

/* ---- dead peers are down ---- */

static uint64_t earlier(uint64_t a_us, uint64_t b_us) { return a_us < b_us ? a_us : b_us; }
static uint64_t later(uint64_t a_us, uint64_t b_us) { return a_us > b_us ? a_us : b_us; }

/* The time since when nothing can come from the peer; UINT64_MAX: messages can come. */
static uint64_t mute_since_us(const struct sim *s, int node, int peer)
{
    const struct sim_node *p = &s->nodes[peer];
    uint64_t us = UINT64_MAX;
    if (!p->alive || p->stopped)
        us = p->changed_us;
    return s->cut[peer][node] ? earlier(us, s->partition_us[peer][node]) : us;
}

/* The time since when the peer cannot answer. */
static uint64_t dead_since_us(const struct sim *s, int node, int peer)
{
    uint64_t us = mute_since_us(s, node, peer);
    return s->cut[node][peer] ? earlier(us, s->partition_us[node][peer]) : us;
}

/* The latest time at which the last message of the peer can have been read. After a partition, held
 * messages arrive. */
static uint64_t last_come_us(const struct sim *s, int node, int peer, uint64_t since_us)
{
    const struct sim_node *n = &s->nodes[node];
    uint64_t us =
        later(later(since_us, n->resumed_us), later(s->partition_us[peer][node], s->network_us));
    return us + ON_THE_WAY_US + n->gap_us;
}

static uint64_t idle_us(const struct sim *s) { return zn_idle_us((size_t)s->replicas_n); }

/* Has only this process stopped or ended, in a mesh at rest? */
static bool has_vanished(const struct sim *s, int peer)
{
    uint64_t since_us = s->nodes[peer].changed_us;
    bool quiet = sim_is_whole(s) && s->network_us + SIM_QUIET_US < since_us && !s->liars;
    for (int i = 0; quiet && i < s->replicas_n; i++) {
        const struct sim_node *n = &s->nodes[i];
        quiet = i == peer || (n->mesh && !n->stopped && !n->ending && !n->gap_us && !n->without &&
                              n->changed_us + SIM_QUIET_US < since_us);
        for (int k = 0; quiet && k < s->replicas_n; k++)
            quiet = !s->cut[i][k] && s->partition_us[i][k] + SIM_QUIET_US < since_us &&
                    !s->lag_us[i][k];
    }
    return quiet;
}

/* From the last message of a dead peer until it is down. In a large mesh two peers notice soon, and
 * ask the others to look. */
static uint64_t dead_us(const struct sim *s, int peer)
{
    if (idle_us(s) > ZN_WATCH_US && has_vanished(s, peer))
        return ZN_WATCH_US + 2 * ZN_DOWN_US;
    return idle_us(s) + ZN_DOWN_US;
}

/* The legacy program gets no pings: only a request shows the silence. */
static void check_dead(struct sim *s, int node, int peer, const struct zmqnet_peer_status *p)
{
    const struct sim_node *n = &s->nodes[node];
    uint64_t since_us = dead_since_us(s, node, peer);
    bool heard =
        mute_since_us(s, node, peer) > since_us; /* then the peer has to give us up first */
    since_us = heard ? later(since_us, s->nodes[peer].resumed_us) : since_us; /* a late HELLO */
    bool up = p->state == ZMQNET_STATE_UP || p->state == ZMQNET_STATE_SUSPECT;
    if (up && !s->nodes[peer].next_legacy && n->where[peer] == peer && since_us != UINT64_MAX &&
        s->now_us > last_come_us(s, node, peer, since_us) + (heard ? 2 : 1) * dead_us(s, peer))
        sim_fail(s, "%s has %s as %s, which cannot answer since %" PRIu64 "us", n->name, p->name,
                 zmqnet_state_name(p->state), s->now_us - since_us);
}

/* ---- started peers are up ---- */

/* A replica has just started, and nothing else has happened to the two for a long time. */
static void check_started(struct sim *s, int node, int peer, const struct zmqnet_peer_status *p)
{
    const struct sim_node *n = &s->nodes[node], *other = &s->nodes[peer];
    uint64_t started_us = later(n->started_us, other->started_us);
    uint64_t quiet_us = started_us - SIM_QUIET_US;
    bool running = other->mesh && !other->stopped && !other->ending && !n->ending &&
                   later(n->changed_us, other->changed_us) == started_us &&
                   earlier(n->changed_us, other->changed_us) <= quiet_us;
    bool calm = sim_is_whole(s) && s->network_us <= quiet_us && !s->cut[node][peer] &&
                !s->cut[peer][node] && s->partition_us[node][peer] <= quiet_us &&
                s->partition_us[peer][node] <= quiet_us && is_near(s, node, peer) &&
                s->lagged_us[node][peer] <= quiet_us && s->lagged_us[peer][node] <= quiet_us &&
                !n->gap_us && !other->gap_us;
    if (started_us < SIM_QUIET_US || !running || !calm || node >= s->replicas_n ||
        !sim_are_members(s, node, peer) || n->where[peer] != peer || other->where[node] != node)
        return;
    if (n->up_us[peer] < started_us && s->now_us > started_us + ROUND_DELAYS * s->delay_max_us)
        sim_fail(s, "%s has %s as %s, %" PRIu64 "us after one of them has started", n->name,
                 p->name, zmqnet_state_name(p->state), s->now_us - started_us);
}

/* A connected process does not dial. */
static void check_dials(struct sim *s, int node)
{
    const struct sim_node *n = &s->nodes[node];
    for (int p = 0; p < s->replicas_n; p++)
        if (sim_pair(s, node, p) != 0 && n->dials[p].state != SIM_DIAL_IDLE)
            sim_fail(s, "%s dials %s, to which it is connected", n->name, s->nodes[p].name);
}

/* ---- rows ---- */

static void check_row_age(struct sim *s, int node, const struct zmqnet_heard *row)
{
    int peer = sim_find(s, row->name);
    const struct sim_node *n = &s->nodes[node];
    uint64_t mute_us = mute_since_us(s, node, peer), heard_us = s->now_us - row->age_us;
    if (row->age_us > 2 * zn_idle_us(n->mesh->n) + ZN_REACH_US) /* the next two are overdue */
        sim_fail(s, "%s tells what %s said %" PRIu64 "us ago", s->nodes[node].name, row->name,
                 row->age_us);
    if (mute_us != UINT64_MAX && sim_is_whole(s) && !s->lost_us[peer][node] &&
        heard_us > last_come_us(s, node, peer, mute_us))
        sim_fail(s, "%s has heard %s %" PRIu64 "us ago, which could tell nothing", n->name,
                 row->name, row->age_us);
}

void sim_check_views(struct sim *s, int node, const zmqnet_status *view)
{
    check_dials(s, node);
    if (s->impostors)
        return;
    for (size_t p = 0; p < view->peers_n; p++)
        if ((int)p != node && *view->peers[p].name && !sim_has_liar(s, node, (int)p)) {
            check_dead(s, node, (int)p, &view->peers[p]);
            check_started(s, node, (int)p, &view->peers[p]);
        }
    for (size_t r = 0; r < view->heard_n; r++)
        if (!sim_has_liar(s, node, sim_find(s, view->heard[r].name)))
            check_row_age(s, node, &view->heard[r]);
}

/* ---- all is well again ---- */

static const struct zmqnet_heard *row_of(const zmqnet_status *view, const char *name)
{
    for (size_t r = 0; r < view->heard_n; r++)
        if (strcmp(view->heard[r].name, name) == 0)
            return &view->heard[r];
    return NULL;
}

/* Compares the row known here with the row of the owner. */
static void check_row_is_true(struct sim *s, int node, int owner)
{
    const char *name = s->nodes[owner].name;
    const struct zmqnet_heard *row = row_of(sim_look(s, node), name);
    const zmqnet_status *own = sim_look(s, owner);
    uint64_t announced_us = 2 * idle_us(s) + ON_THE_WAY_US; /* each ping and pong carries the row */
    if (!row) {
        sim_fail(s, "all is well again, but %s has not heard of %s", s->nodes[node].name, name);
        return;
    }
    for (size_t p = 0; p < own->peers_n; p++) {
        const struct zmqnet_peer_status *is = &own->peers[p];
        const struct zmqnet_connection *said = &row->connections[p];
        if (is->since_us > announced_us && (said->state != is->state || said->cause != is->cause))
            sim_fail(s, "%s has heard that %s is %s (%s) for %s, for which it is %s (%s)",
                     s->nodes[node].name, is->name, zmqnet_state_name(said->state),
                     zmqnet_cause_text(said->cause), name, zmqnet_state_name(is->state),
                     zmqnet_cause_text(is->cause));
    }
}

static void check_all_up(struct sim *s, int node)
{
    const struct sim_node *n = &s->nodes[node];
    const zmqnet_status *view = sim_look(s, node);
    for (int p = 0; p < s->replicas_n; p++) {
        bool wanted = p != node && sim_has_mesh(s, p) && (n->via < 0 || n->via == p);
        enum zmqnet_state state = view->peers[p].state;
        if (wanted && state != ZMQNET_STATE_UP)
            sim_fail(s, "all is well again, but %s is %s for %s", s->nodes[p].name,
                     zmqnet_state_name(state), n->name);
    }
}

/* Two replicas have a single connection; a client has at most a single connection to each
 * coordinator. */
static void check_one_connection(struct sim *s, int node, int peer)
{
    uint32_t n = 0;
    for (size_t i = 0; i < SIM_CONNECTIONS_MAX; i++) {
        const struct sim_end *e = s->connections[i].ends;
        n += s->connections[i].used &&
             ((e[0].node == node && e[1].node == peer) || (e[0].node == peer && e[1].node == node));
    }
    if (n != 1 || !sim_is_connected(s, node, peer) ||
        sim_pair(s, node, peer) != s->nodes[node].proved[peer])
        sim_fail(s, "all is well again, but %s and %s have %" PRIu32 " connections%s",
                 s->nodes[node].name, s->nodes[peer].name, n, n == 1 ? ", which one has lost" : "");
}

void sim_check_rest(struct sim *s)
{
    for (int i = 0; i < s->nodes_n && !s->failed; i++) {
        if (s->impostors || !sim_has_mesh(s, i))
            continue;
        check_all_up(s, i);
        for (int p = 0; p < s->replicas_n && i < s->replicas_n; p++)
            if (p != i && sim_has_mesh(s, p)) {
                check_one_connection(s, i, p);
                check_row_is_true(s, i, p);
            }
    }
}
