/* SPDX-License-Identifier: MIT */
/*
 * The virtual network: connections between processes, with the rules of src/mesh/transport/.
 *
 * A connection keeps order, as TCP does, unless the simulation asks for worse. Messages sent before
 * the death of the sender still arrive, and then the end of the connection. A partition holds back
 * everything, the end too, like retransmission; after PARTITION_US the connection is lost. So a
 * process may keep a connection without another end for a long time. A stopped process accepts
 * connections but no handshake. The network never looks into a frame.
 *
 * Large bodies between replicas take their time, and small messages overtake them.
 *
 * A request may also come a second time, much later on the same connection. Between two connections
 * TCP carries nothing over.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "mesh/core/internal.h"
#include "mesh/wire/limits.h"
#include "sim.h"

#define BACKOFF_FIRST_US (50 * ZN_MS)
#define BACKOFF_LAST_US (2 * ZN_SECOND)
#define STEADY_US ZN_SECOND /* after a good connection of this length the next dial is immediate */
#define CONNECT_US (1 * ZN_SECOND)
#define HANDSHAKE_US (2 * ZN_SECOND)
#define STALE_TRY_US (100 * ZN_MS) /* a longer try may use an old address */
#define PARTITION_US (30 * ZN_SECOND)
#define LARGE_BYTES_PER_US 10
#define KEPT_US (300 * ZN_SECOND) /* no copy arrives after the life of the longest request */

/* The number of an end: generation, slot, side. */
#define SLOT_BITS 16
#define OUTSIDERS (UINT64_C(1) << (ZN_CONNECTION_BITS - 1))

static_assert(SIM_CONNECTIONS_MAX <= 1 << SLOT_BITS, "slots fit");

/* ---- ends ---- */

static zn_connection number_of(const struct sim *s, const struct sim_end *e)
{
    const struct sim_connection *c = &s->connections[e->slot];
    return (uint64_t)c->generation << (SLOT_BITS + 1) | (uint64_t)e->slot << 1 | (e == &c->ends[1]);
}

struct sim_end *sim_end_find(struct sim *s, zn_return_address to)
{
    zn_connection number = zn_return_connection(to);
    uint32_t slot = (uint32_t)(number >> 1) & ((1u << SLOT_BITS) - 1);
    if (slot >= SIM_CONNECTIONS_MAX || !s->connections[slot].used)
        return NULL;
    struct sim_end *e = &s->connections[slot].ends[number & 1];
    return number_of(s, e) == number ? e : NULL;
}

struct sim_end *sim_end_other(struct sim *s, const struct sim_end *e)
{
    struct sim_connection *c = &s->connections[e->slot];
    return e == &c->ends[0] ? &c->ends[1] : &c->ends[0];
}

zn_connection sim_pair(const struct sim *s, int node, int peer)
{
    const struct zn_mesh *m = s->nodes[node].mesh;
    int slot = peer < s->replicas_n ? sim_slot(s, node, peer) : -1;
    return slot >= 0 && m->peers[slot].link.state == ZN_LINK_OPEN ? m->link_connections[slot] : 0;
}

zn_return_address sim_outsider_return(int outsider) { return OUTSIDERS + (uint64_t)outsider; }

int sim_return_outsider(zn_return_address to)
{
    zn_connection number = zn_return_connection(to);
    return number >= OUTSIDERS ? (int)(number - OUTSIDERS) : -1;
}

int sim_return_node(struct sim *s, zn_return_address to)
{
    const struct sim_end *e = sim_end_find(s, to);
    return e ? sim_end_other(s, e)->node : -1;
}

bool sim_is_connected(struct sim *s, int node, int peer)
{
    struct sim_end *e = sim_end_find(s, s->nodes[node].proved[peer]);
    const struct sim_end *far = e ? sim_end_other(s, e) : NULL;
    bool known = far && !far->gone && !far->closed && far->node == peer;
    return known && (node >= s->replicas_n || !sim_has_mesh(s, peer) ||
                     sim_pair(s, peer, s->nodes[node].self) == number_of(s, far));
}

zn_connection sim_peer_connection(struct sim *s, zn_connection number)
{
    const struct sim_end *e = sim_end_find(s, number);
    return e ? number_of(s, sim_end_other(s, e)) : 0;
}

static void tell(struct sim *s, struct sim_end *e, enum zn_event_type type)
{
    sim_inbox_add(s, e->node, type)->connection = number_of(s, e);
}

/* ---- frames ---- */

void sim_frame_free(struct sim_frame *f)
{
    zn_blob_drop(&f->bytes);
    free(f);
}

static void held_clear(struct sim_end *e)
{
    while (e->held) {
        struct sim_frame *f = e->held;
        e->held = f->next;
        sim_frame_free(f);
    }
    e->held_end = &e->held;
}

static uint64_t delay_us(struct sim *s)
{
    uint64_t span = s->delay_max_us - s->delay_min_us;
    return s->delay_min_us + (span ? zn_rand_below(&s->rand, span + 1) : 0);
}

static bool by_chance(struct sim *s, uint32_t ppm)
{
    return ppm && zn_rand_below(&s->rand, 1000000) < ppm;
}

/* The last message that a peer gets before its shutdown, which waits for those before it. */
static bool is_last_pong(struct sim *s, const struct zn_blob *bytes)
{
    struct zn_msg msg;
    bool last = bytes->data[bytes->bytes - 1] == true && /* `closing` is the last field */
                zn_wire_read(s->checker, bytes->data, bytes->bytes, &msg) == ZN_REFUSED_NOT;
    if (last)
        zn_blob_drop(&msg.body);
    return last && msg.kind == ZN_PONG && msg.closing;
}

/* Large bodies wait in a queue of their own, which always takes them. */
static bool is_large(struct sim *s, const struct sim_end *to, const struct zn_blob *bytes)
{
    int from = sim_end_other(s, to)->node;
    return bytes && from < s->replicas_n && to->node < s->replicas_n && sim_has_mesh(s, from) &&
           sim_has_mesh(s, to->node) && (bytes->bytes > ZN_LONG_BYTES || is_last_pong(s, bytes));
}

static struct sim_frame *frame_make(struct sim *s, struct sim_end *to, struct zn_blob *bytes)
{
    struct sim_frame *f = calloc(1, sizeof *f);
    assert(f);
    f->from = sim_end_other(s, to)->node;
    f->to = to->node;
    f->connection = number_of(s, to);
    f->bytes = bytes ? zn_blob_ref(bytes) : NULL;
    f->large = is_large(s, to, bytes);
    return f;
}

static void put_on_the_way(struct sim *s, struct sim_end *to, struct sim_frame *f,
                           uint64_t extra_us)
{
    uint64_t at_us = s->now_us + delay_us(s) + s->lag_us[f->from][f->to];
    bool in_order = !extra_us && (!s->reorder || !f->bytes || f->large);
    /* A short frame may overtake a large one, but not the other way round. */
    uint64_t after_us = f->large && to->large_us > to->last_us ? to->large_us : to->last_us;
    if (in_order && at_us < after_us)
        at_us = after_us;
    if (f->large && f->bytes->bytes > ZN_LONG_BYTES)
        at_us += f->bytes->bytes / LARGE_BYTES_PER_US;
    if (in_order)
        *(f->large ? &to->large_us : &to->last_us) = at_us;
    sim_at(s, at_us + extra_us, &(struct sim_due){.what = SIM_ARRIVE, .frame = f});
}

/* The legacy program gets every frame exactly once, whatever the faults of the network: without ids
 * the program depends on this promise of TCP. So do large bodies, which leave once for each
 * connection. */
static bool may_misbehave(const struct sim *s, const struct sim_frame *f)
{
    return !f->large && (!s->nodes[f->to].alive || !s->nodes[f->from].alive ||
                         (sim_has_mesh(s, f->to) && sim_has_mesh(s, f->from)));
}

/* A client concludes from as many refusals as copies that nothing has run, so TCP must not
 * duplicate them. */
static bool of_client(const struct sim *s, int a, int b)
{
    return a >= s->replicas_n || b >= s->replicas_n;
}

/* ---- requests that come again ---- */

void sim_network_keep(struct sim *s, zn_return_address to, struct zn_blob *bytes)
{
    if (of_client(s, sim_end_find(s, to)->node, 0) || !by_chance(s, s->replay_ppm))
        return;
    struct sim_kept *k = &s->kept[s->kept_n++ % SIM_KEPT_MAX];
    zn_blob_drop(&k->bytes);
    *k = (struct sim_kept){zn_blob_ref(bytes), sim_peer_connection(s, to), s->now_us};
}

/* Perhaps an old request arrives again, behind the new frame. */
static void replay(struct sim *s, struct sim_end *to)
{
    size_t first =
        by_chance(s, s->replay_ppm) ? (size_t)zn_rand_below(&s->rand, SIM_KEPT_MAX) : SIM_KEPT_MAX;
    for (size_t i = 0; i < SIM_KEPT_MAX && first < SIM_KEPT_MAX; i++) {
        const struct sim_kept *k = &s->kept[(first + i) % SIM_KEPT_MAX];
        if (!k->bytes || k->connection != number_of(s, to) || s->now_us - k->at_us > KEPT_US ||
            !sim_has_mesh(s, to->node))
            continue;
        put_on_the_way(s, to, frame_make(s, to, k->bytes), delay_us(s));
        return;
    }
}

/* ---- sending ---- */

bool sim_send(struct sim *s, zn_return_address to, struct zn_blob *bytes, uint64_t extra_us)
{
    struct sim_end *own = sim_end_find(s, to);
    if (!own || own->closed || own->gone)
        return sim_return_outsider(to) >= 0;
    struct sim_end *far = sim_end_other(s, own);
    replay(s, far);
    struct sim_frame *f = frame_make(s, far, bytes);
    f->has_envelope = to != zn_return_connection(to) || !own->spoken;
    own->spoken = true;
    bool hostile = may_misbehave(s, f);
    if (hostile && !of_client(s, f->from, f->to) && by_chance(s, s->dup_ppm))
        put_on_the_way(s, far, frame_make(s, far, bytes), delay_us(s));
    if (hostile && by_chance(s, s->loss_ppm))
        sim_frame_free(f);
    else
        put_on_the_way(s, far, f, extra_us);
    return true;
}

static void arrive(struct sim *s, struct sim_frame *f)
{
    struct sim_end *e = sim_end_find(s, f->connection);
    if (!e || e->closed || e->gone) {
        sim_frame_free(f);
        return;
    }
    if (s->cut[f->from][f->to]) {
        f->next = NULL;
        *e->held_end = f;
        e->held_end = &f->next;
        return;
    }
    if (!f->bytes) {
        e->gone = true;
        tell(s, e, ZN_EV_CLOSED);
        sim_frame_free(f);
        return;
    }
    struct sim_item *item = sim_inbox_add(s, e->node, ZN_EV_MSG);
    item->connection = f->connection;
    item->frame = f;
}

/* ---- the end of a connection ---- */

static void free_if_over(struct sim *s, struct sim_end *e)
{
    struct sim_connection *c = &s->connections[e->slot];
    if (!c->ends[0].closed || !c->ends[1].closed)
        return;
    held_clear(&c->ends[0]);
    held_clear(&c->ends[1]);
    c->used = false;
}

void sim_end_closed(struct sim *s, zn_connection number)
{
    struct sim_end *e = sim_end_find(s, number);
    if (!e)
        return;
    e->closed = true;
    free_if_over(s, e);
}

void sim_drop(struct sim *s, zn_connection number)
{
    struct sim_end *e = sim_end_find(s, number);
    if (!e || e->closed)
        return;
    struct sim_end *far = sim_end_other(s, e);
    e->closed = true;
    held_clear(e);
    if (!far->closed && !far->gone)
        put_on_the_way(s, far, frame_make(s, far, NULL), 0);
    free_if_over(s, e);
}

/* The network resets the connection: frames on the way are lost. */
static void break_connection(struct sim *s, struct sim_connection *c)
{
    for (int i = 0; i < 2; i++) {
        struct sim_end *e = &c->ends[i];
        if (e->closed || e->gone)
            continue;
        e->gone = true;
        tell(s, e, ZN_EV_CLOSED);
    }
}

void sim_network_break(struct sim *s, int node, int peer)
{
    struct sim_end *e = sim_end_find(s, sim_pair(s, node, peer));
    if (e)
        break_connection(s, &s->connections[e->slot]);
}

static void dial_at(struct sim *s, int node, int peer, uint64_t at_us, enum sim_what what,
                    enum zmqnet_cause cause)
{
    sim_at(s, at_us,
           &(struct sim_due){.what = what,
                             .node = node,
                             .peer = peer,
                             .cause = cause,
                             .mark = s->nodes[node].dials[peer].mark});
}

/* Processes about to connect there get the failure. */
static void handshakes_end(struct sim *s, int node)
{
    for (int i = 0; i < s->nodes_n; i++)
        for (int peer = 0; peer < s->replicas_n; peer++) {
            const struct sim_dial *d = &s->nodes[i].dials[peer];
            if (d->state == SIM_DIAL_SHAKING && d->to == node)
                dial_at(s, i, peer, s->now_us + delay_us(s), SIM_GIVE_UP, ZMQNET_CAUSE_HANDSHAKE);
        }
}

void sim_network_died(struct sim *s, int node)
{
    handshakes_end(s, node);
    for (int peer = 0; peer < s->replicas_n; peer++) {
        uint32_t mark = s->nodes[node].dials[peer].mark + 1;
        s->nodes[node].dials[peer] = (struct sim_dial){.mark = mark};
    }
    for (uint32_t i = 0; i < SIM_CONNECTIONS_MAX; i++)
        for (int k = 0; k < 2; k++) {
            const struct sim_end *e = &s->connections[i].ends[k];
            if (s->connections[i].used && e->node == node)
                sim_drop(s, number_of(s, e));
        }
}

/* ---- dialling ---- */

static void wait_and_try(struct sim *s, int node, int peer)
{
    struct sim_dial *d = &s->nodes[node].dials[peer];
    uint64_t wait_us = d->backoff_us, next_us = wait_us ? 2 * wait_us : BACKOFF_FIRST_US;
    d->backoff_us = next_us < BACKOFF_LAST_US ? next_us : BACKOFF_LAST_US;
    d->state = SIM_DIAL_WAITING;
    d->mark++;
    dial_at(s, node, peer, s->now_us + wait_us, SIM_TRY, ZMQNET_CAUSE_NONE);
}

static void begin_try(struct sim *s, int node, int peer)
{
    struct sim_dial *d = &s->nodes[node].dials[peer];
    d->mark++;
    d->state = SIM_DIAL_TRYING;
    d->try_us = s->now_us;
    d->to = s->nodes[node].where[peer];
    dial_at(s, node, peer, s->now_us + 2 * delay_us(s), SIM_CONNECT, ZMQNET_CAUSE_NONE);
}

void sim_dial(struct sim *s, int node, int peer, bool at_once)
{
    struct sim_dial *d = &s->nodes[node].dials[peer];
    if (d->state == SIM_DIAL_IDLE) {
        if (d->good_us != 0 && s->now_us - d->good_us >= STEADY_US)
            d->backoff_us = 0;
        d->good_us = 0;
        wait_and_try(s, node, peer);
    }
    if (at_once && d->state != SIM_DIAL_DONE &&
        (d->state == SIM_DIAL_WAITING || s->now_us - d->try_us >= STALE_TRY_US))
        begin_try(s, node, peer);
}

void sim_undial(struct sim *s, int node, int peer)
{
    s->nodes[node].dials[peer].state = SIM_DIAL_IDLE;
    s->nodes[node].dials[peer].mark++;
}

bool sim_dial_ends(struct sim *s, int node, int peer, zn_connection connection)
{
    if (s->nodes[node].dials[peer].state == SIM_DIAL_DONE) {
        s->nodes[node].dials[peer].state = SIM_DIAL_IDLE;
        return true;
    }
    sim_drop(s, connection);
    return false;
}

static void try_failed(struct sim *s, int node, int peer, enum zmqnet_cause cause)
{
    struct sim_item *item = sim_inbox_add(s, node, ZN_EV_DIAL_FAILED);
    item->peer = peer;
    item->cause = cause;
    wait_and_try(s, node, peer);
}

static struct sim_connection *connection_make(struct sim *s, int node, int to)
{
    uint32_t slot = 0;
    while (slot < SIM_CONNECTIONS_MAX && s->connections[slot].used)
        slot++;
    assert(slot < SIM_CONNECTIONS_MAX);
    struct sim_connection *c = &s->connections[slot];
    uint32_t generation = c->generation + 1;
    *c = (struct sim_connection){.used = true, .generation = generation};
    for (int i = 0; i < 2; i++) {
        c->ends[i].slot = slot;
        c->ends[i].node = i == 0 ? node : to;
        c->ends[i].incarnation_n = s->nodes[c->ends[i].node].incarnation_n;
        c->ends[i].held_end = &c->ends[i].held;
    }
    return c;
}

static void connected(struct sim *s, int node, int peer)
{
    struct sim_dial *d = &s->nodes[node].dials[peer];
    const struct sim_node *to = d->to < 0 ? NULL : &s->nodes[d->to];
    if (!to) {
        try_failed(s, node, peer, ZMQNET_CAUSE_REFUSED);
    } else if (s->cut[node][d->to] || s->cut[d->to][node]) {
        dial_at(s, node, peer, s->now_us + CONNECT_US, SIM_GIVE_UP, ZMQNET_CAUSE_TIMEOUT);
    } else if (!to->alive) {
        try_failed(s, node, peer, ZMQNET_CAUSE_REFUSED);
    } else if (to->stopped) {
        d->state = SIM_DIAL_SHAKING;
        dial_at(s, node, peer, s->now_us + HANDSHAKE_US, SIM_GIVE_UP, ZMQNET_CAUSE_HANDSHAKE);
    } else {
        struct sim_connection *c = connection_make(s, node, d->to);
        d->state = SIM_DIAL_DONE;
        d->mark++;
        c->ends[0].known = true;
        struct sim_item *item = sim_inbox_add(s, node, ZN_EV_REACHED);
        item->peer = peer;
        item->rtt_us =
            (uint32_t)(2 * s->delay_min_us + s->lag_us[node][d->to] + s->lag_us[d->to][node]);
        item = sim_inbox_add(s, node, ZN_EV_DIALLED);
        item->peer = peer;
        item->connection = number_of(s, &c->ends[0]);
    }
}

void sim_network_due(struct sim *s, const struct sim_due *due)
{
    if (due->what == SIM_ARRIVE) {
        arrive(s, due->frame);
        return;
    }
    if (due->what == SIM_LOST) {
        struct sim_end *e = sim_end_find(s, due->token);
        if (e && (s->cut[e->node][sim_end_other(s, e)->node] ||
                  s->cut[sim_end_other(s, e)->node][e->node]))
            break_connection(s, &s->connections[e->slot]);
        return;
    }
    const struct sim_dial *d = &s->nodes[due->node].dials[due->peer];
    if (!s->nodes[due->node].alive || d->mark != due->mark)
        return;
    if (due->what == SIM_TRY)
        begin_try(s, due->node, due->peer);
    else if (due->what == SIM_CONNECT)
        connected(s, due->node, due->peer);
    else if (due->what == SIM_GIVE_UP)
        try_failed(s, due->node, due->peer, due->cause);
}

/* The kernel had accepted the connections already; now the handshakes continue. */
void sim_network_continued(struct sim *s, int node)
{
    for (int i = 0; i < s->nodes_n; i++)
        for (int peer = 0; peer < s->replicas_n; peer++) {
            const struct sim_dial *d = &s->nodes[i].dials[peer];
            if (d->state == SIM_DIAL_SHAKING && d->to == node)
                dial_at(s, i, peer, s->now_us + delay_us(s), SIM_CONNECT, ZMQNET_CAUSE_NONE);
        }
}

/* ---- partitions ---- */

void sim_network_partition(struct sim *s, int from, int to)
{
    s->cut[from][to] = true;
    s->partition_us[from][to] = s->now_us;
    for (uint32_t i = 0; i < SIM_CONNECTIONS_MAX; i++) {
        const struct sim_end *e = s->connections[i].ends;
        if (s->connections[i].used &&
            ((e[0].node == from && e[1].node == to) || (e[0].node == to && e[1].node == from)))
            sim_at(s, s->now_us + PARTITION_US,
                   &(struct sim_due){.what = SIM_LOST, .token = number_of(s, &e[0])});
    }
}

/* At once, so that no later frame overtakes. */
static void release(struct sim *s, struct sim_end *e)
{
    struct sim_frame *f = e->held;
    e->held = NULL;
    e->held_end = &e->held;
    for (struct sim_frame *next; f; f = next) {
        next = f->next;
        sim_at(s, s->now_us, &(struct sim_due){.what = SIM_ARRIVE, .frame = f});
    }
}

void sim_network_heal(struct sim *s)
{
    for (int a = 0; a < s->nodes_n; a++)
        for (int b = 0; b < s->nodes_n; b++)
            s->partition_us[a][b] = s->cut[a][b] ? s->now_us : s->partition_us[a][b];
    memset(s->cut, 0, sizeof s->cut);
    for (uint32_t i = 0; i < SIM_CONNECTIONS_MAX; i++)
        if (s->connections[i].used) {
            release(s, &s->connections[i].ends[0]);
            release(s, &s->connections[i].ends[1]);
        }
}
