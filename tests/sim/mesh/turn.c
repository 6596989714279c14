/* SPDX-License-Identifier: MIT */
/*
 * The inbox of a process, and the turns of its loop.
 *
 * A turn follows the rules of mesh.h for a driver: each item of the inbox is an event of a step,
 * the actions are carried out, and a handler's answer is the next event; then TICK; then FLUSH
 * until nothing is left. A stopped process has no turns while the inbox fills. A process stopped
 * midway ends the turn later, by the old clock and without reading new items. A killed process
 * loses everything at once. After every step the ghost checks the result.
 */
#include "sim.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "mesh/core/internal.h"
#include "sim/mesh/tables.h"

/* ---- the inbox ---- */

void sim_inbox_init(struct sim_inbox *inbox)
{
    inbox->first = NULL;
    inbox->end = &inbox->first;
}

struct sim_item *sim_inbox_append(struct sim_inbox *inbox, enum zn_event_type type)
{
    struct sim_item *item = calloc(1, sizeof *item);
    assert(item);
    item->type = type;
    item->peer = -1;
    *inbox->end = item;
    inbox->end = &item->next;
    return item;
}

static struct sim_item *inbox_take(struct sim_inbox *inbox)
{
    struct sim_item *item = inbox->first;
    if (!item)
        return NULL;
    inbox->first = item->next;
    if (!inbox->first)
        inbox->end = &inbox->first;
    return item;
}

static void item_free(struct sim_item *item)
{
    if (item->frame)
        sim_frame_free(item->frame);
    zn_blob_drop(&item->body);
    zn_blob_drop(&item->call.body);
    free(item);
}

static void inbox_clear(struct sim_inbox *inbox)
{
    for (struct sim_item *item; (item = inbox_take(inbox));)
        item_free(item);
}

void sim_turn_soon(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    if (n->turn_due || !n->alive || n->stopped)
        return;
    n->turn_due = true;
    sim_at(s, n->gap_us ? n->turn_us + n->gap_us : s->now_us,
           &(struct sim_due){.what = SIM_TURN, .node = node, .mark = n->incarnation_n});
}

struct sim_item *sim_inbox_add(struct sim *s, int node, enum zn_event_type type)
{
    sim_turn_soon(s, node);
    return sim_inbox_append(&s->nodes[node].inbox, type);
}

/* The next frame in the inbox; NULL: none. */
struct sim_frame *sim_inbox_frame(struct sim *s, int node)
{
    for (struct sim_item *item; (item = inbox_take(&s->nodes[node].inbox)); free(item)) {
        struct sim_frame *f = item->frame;
        if (f) {
            free(item);
            return f;
        }
        sim_end_closed(s, item->connection);
    }
    return NULL;
}

/* ---- steps and turns ---- */

size_t (*sim_allocations)(void);

/* The check of every table costs more than all the rest. */
static bool check_is_due(struct sim *s)
{
    return s->options.check_every == 0 || ++s->steps % s->options.check_every == 0;
}

static int step(struct sim *s, int node, const struct zn_event *event)
{
    struct sim_node *n = &s->nodes[node];
    size_t allocations = sim_allocations ? sim_allocations() : 0;
    int rc = zn_mesh_step(n->mesh, sim_clock(s, node), event, &n->out);
    if (sim_allocations && sim_allocations() != allocations)
        sim_fail(s, "%s allocates in a step", n->name);
    if (n->out.n > zn_mesh_actions_max(n->mesh))
        sim_fail(s, "%s emitted %zu actions", n->name, n->out.n);
    bool idle = n->out.n == 0 && (event->type == ZN_EV_TICK || event->type == ZN_EV_FLUSH);
    sim_carry_out(s, node);
    if (!idle && check_is_due(s))
        mesh_check(n->mesh);
    return rc;
}

void sim_updated(struct sim *s, int node)
{
    sim_carry_out(s, node);
    sim_turn_soon(s, node);
}

static const struct zmqnet_peer_status *view_of(struct sim *s, int node, int peer)
{
    return &sim_look(s, node)->peers[peer];
}

/* As step(), with a check of the answered delivery. */
static void step_answer(struct sim *s, int node, const struct zn_event *event)
{
    int peer = event->peer;
    bool in_time = sim_ghost_heard(s, node, peer, event->msg);
    uint64_t unknown = view_of(s, node, peer)->unknown, late = view_of(s, node, peer)->late;
    uint64_t sent = view_of(s, node, peer)->sent;
    bool goes_elsewhere = event->msg->code == ZMQNET_ECLOSED ||
                          event->msg->code == ZMQNET_ECONFIG || event->msg->code == ZMQNET_ENOPEER;
    step(s, node, event);
    if (event->msg->code == ZMQNET_ETOOOLD && view_of(s, node, peer)->unknown != unknown)
        sim_ghost_too_old(s, node, peer, event->msg);
    if (goes_elsewhere && view_of(s, node, peer)->sent != sent)
        sim_ghost_undone(s, node, peer, event->msg);
    if (in_time && view_of(s, node, peer)->late != late)
        sim_ghost_late(s, node, peer, event->msg);
}

static void step_frame(struct sim *s, int node, struct sim_item *item)
{
    const struct zn_blob *bytes = item->frame->bytes;
    struct zn_msg msg;
    enum zn_refusal error = zn_wire_read(s->decoder, bytes->data, bytes->bytes, &msg);
    if (error != ZN_REFUSED_NOT) {
        sim_fail(s, "%s got bytes that do not decode (%d)", s->nodes[node].name, (int)error);
        return;
    }
    struct zn_event event = {.type = ZN_EV_MSG, .from = item->connection, .msg = &msg};
    event.peer = sim_return_node(s, item->connection);
    event.principal.owner = (uint64_t)event.peer + 1;
    event.principal.origin = sim_end_find(s, item->connection)->origin;
    if (msg.kind == ZN_LEGACY)
        event.from |= SIM_ENVELOPE;
    sim_ghost_asked(s, node, &msg);
    if (msg.kind == ZN_REPLY && event.peer >= 0 && event.peer < s->replicas_n)
        step_answer(s, node, &event);
    else
        step(s, node, &event);
    zn_blob_drop(&msg.body);
}

/* The mesh gets no events of a connection closed by the mesh itself, nor the end of an unknown
 * connection. */
static bool is_void(struct sim *s, int node, const struct sim_item *item)
{
    struct sim_end *e;
    bool known;
    switch (item->type) {
    case ZN_EV_DIALLED: return !sim_dial_ends(s, node, item->peer, item->connection);
    case ZN_EV_MSG:
        e = sim_end_find(s, item->connection);
        if (e && !e->closed)
            e->known = true;
        return !e || e->closed;
    case ZN_EV_CLOSED:
        e = sim_end_find(s, item->connection);
        known = e && e->known && !e->closed;
        sim_end_closed(s, item->connection);
        return !known;
    default: return false;
    }
}

static void call_begins(struct sim *s, const struct sim_item *item)
{
    struct sim_call *c = &s->calls[item->call.tag];
    c->begun = true;
    c->begun_us = s->now_us;
    c->faults = s->faults;
    sim_ghost_begins(s, c);
}

static void say_connection(struct sim *s, int node, const struct sim_item *item)
{
    const char *name = s->nodes[node].name;
    if (item->type == ZN_EV_DIALLED && s->show_hellos)
        sim_say(s, "%s has dialled %s", name, s->nodes[item->peer].name);
    else if (item->type == ZN_EV_DIAL_FAILED && s->show_hellos)
        sim_say(s, "%s cannot dial %s (%s)", name, s->nodes[item->peer].name,
                zmqnet_cause_text(item->cause));
}

/* The numbers of the mesh. False: the peers file no longer has the replica. */
static bool translate(struct sim *s, int node, struct sim_item *item)
{
    int peer = item->peer, target = item->type == ZN_EV_CALL ? item->call.target : -1;
    item->slot = sim_slot(s, node, peer);
    if (target >= 0)
        item->call.target = sim_slot(s, node, target);
    if (target >= 0 && item->call.target < 0 && !item->post)
        s->calls[item->call.tag].forgotten = true; /* the node refuses such a call */
    return (peer < 0 || item->slot >= 0) && (target < 0 || item->call.target >= 0);
}

static void step_item(struct sim *s, int node, struct sim_item *item)
{
    if (!is_void(s, node, item) && translate(s, node, item)) {
        say_connection(s, node, item);
        if (item->type == ZN_EV_CALL && !item->post)
            call_begins(s, item);
        if (item->post)
            sim_post_leaves(s, node, &item->call);
        else if (item->frame)
            step_frame(s, node, item);
        else
            step(s, node,
                 &(struct zn_event){.type = item->type,
                                    .peer = item->slot,
                                    .cause = item->cause,
                                    .rtt_us = item->rtt_us,
                                    .connection = item->connection,
                                    .call = item->type == ZN_EV_CALL ? &item->call : NULL,
                                    .token = item->token,
                                    .code = item->code,
                                    .body = item->body});
    }
    item_free(item);
}

static void consequences(struct sim *s, int node)
{
    for (struct sim_item *item; (item = inbox_take(&s->nodes[node].soon));)
        step_item(s, node, item);
}

static void flush(struct sim *s, int node)
{
    int more;
    unsigned times = 0;
    do {
        more = step(s, node, &(struct zn_event){.type = ZN_EV_FLUSH, .peer = -1});
        consequences(s, node);
        if (++times > 100000) {
            sim_fail(s, "%s flushes without end", s->nodes[node].name);
            return;
        }
    } while (more);
}

static void arm(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    uint64_t next_us = zn_mesh_next_us(n->mesh);
    if (next_us == n->timer_us && next_us > sim_clock(s, node))
        return;
    n->timer_us = next_us;
    n->timer_mark++;
    if (next_us != UINT64_MAX)
        sim_at(s, next_us > sim_clock(s, node) ? next_us + n->lost_us : s->now_us + 1,
               &(struct sim_due){.what = SIM_TIMER, .node = node, .mark = n->timer_mark});
}

void sim_die(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    n->alive = n->stopped = n->frozen = n->ending = false;
    n->changed_us = s->now_us;
    n->midway = SIM_MIDWAY_NOT;
    n->work.busy = n->work.done = false;
    n->timer_mark++;
    for (uint64_t t = 1; t <= s->calls_n; t++)
        if (s->calls[t].node == node && !s->calls[t].done_n)
            s->calls[t].forgotten = true;
    zn_mesh_close(&n->mesh);
    free(n->out.at);
    n->out = (struct zn_actions){0};
    inbox_clear(&n->inbox);
    inbox_clear(&n->soon);
    for (struct sim_pending *p; (p = n->pending); free(p))
        n->pending = p->next;
    sim_network_died(s, node);
}

static void finish(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    step(s, node, &(struct zn_event){.type = ZN_EV_CLOSE, .peer = -1});
    consequences(s, node);
    flush(s, node);
    step(s, node, &(struct zn_event){.type = ZN_EV_BYE, .peer = -1});
    consequences(s, node);
    for (uint64_t t = 1; t <= s->calls_n; t++)
        if (s->calls[t].node == node && s->calls[t].begun && !s->calls[t].forgotten &&
            s->calls[t].done_n != 1)
            sim_fail(s, "%s closed with call %" PRIu64 " open", n->name, t);
    sim_ghost_ended(s, node);
    sim_say(s, "%s has ended", n->name);
    sim_die(s, node);
}

/* False: the process was stopped before the timers ran. */
static bool read_all(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    if (n->midway == SIM_MIDWAY_IN)
        return true; /* the inbox was empty */
    for (struct sim_item *item; (item = inbox_take(&n->inbox));) {
        step_item(s, node, item);
        consequences(s, node);
    }
    if (n->midway == SIM_MIDWAY_NOT)
        return true;
    n->midway_us = sim_clock(s, node);
    if (n->midway == SIM_MIDWAY_PAUSE)
        sim_pause(s, node);
    else
        sim_stop(s, node);
    n->midway = SIM_MIDWAY_IN;
    return false;
}

void sim_turn(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    n->turn_due = false;
    n->turn_us = s->now_us;
    if (!n->mesh) {
        sim_legacy_turn(s, node);
        return;
    }
    if (!read_all(s, node))
        return;
    step(s, node, &(struct zn_event){.type = ZN_EV_TICK, .peer = -1});
    consequences(s, node);
    flush(s, node);
    if (check_is_due(s))
        sim_check_node(s, node);
    arm(s, node);
    if (n->midway == SIM_MIDWAY_IN) {
        n->midway = SIM_MIDWAY_NOT;
        sim_turn_soon(s, node);
    }
    if (n->ending && (zn_mesh_open_count(n->mesh) == 0 || s->now_us >= n->exit_us))
        finish(s, node);
}

void sim_feed(struct sim *s, int node, const struct zn_event *event)
{
    if (!sim_has_mesh(s, node) || s->nodes[node].stopped)
        return;
    step(s, node, event);
    consequences(s, node);
    sim_turn_soon(s, node);
}
