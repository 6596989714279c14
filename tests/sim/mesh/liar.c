/* SPDX-License-Identifier: MIT */
/*
 * A false member: an attacker who has the key of a replica, or a replica with a fault.
 *
 *     lie REPLICA [count=N]
 *
 * Its messages are valid and random, but close to what the receiver expects. They arrive at once,
 * on the connection of the pair or on new ones. The process in whose name they come continues
 * working. What only concerns this replica is not checked from then on; all promises that the
 * others make to each other are.
 *
 * The lies leave out the ids of clients: docs/reference/security.md says that replicas trust a coordinator
 * there.
 */
#include "base/limits.h"
#include "base/units.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"
#include "sim.h"

#include <assert.h>
#include <string.h>

#define PAUSE_US (20 * ZN_MS)
#define CHUNK_PAUSE_US (100 * ZN_MS)
#define BUDGET_MAX_MS 2000

static uint64_t below(struct sim *s, uint64_t n) { return zn_rand_below(&s->rand, n); }

/* Mostly the number itself or a neighbour, sometimes any number. */
static uint64_t near(struct sim *s, uint64_t number)
{
    switch (below(s, 10)) {
    case 0: return zn_rand_u64(&s->rand);
    case 1: return UINT64_MAX - below(s, 3);
    case 2: return 0;
    case 3: return number - 1;
    case 4:
    case 5: return number + 1 + below(s, 4);
    default: return number;
    }
}

static struct zmqnet_id id_of(struct sim *s, const struct zn_mesh *m, const struct zn_peer *p,
                              enum zn_kind kind)
{
    struct zmqnet_id id = {zn_rand_u64(&s->rand) | 1, 1 + below(s, 3)};
    uint32_t open = p->deliveries.head;
    switch (kind) {
    case ZN_HELLO: id.seq = near(s, p->link.number + 1); break;
    case ZN_PING:
    case ZN_PONG: id.seq = near(s, p->ping_seq); break;
    case ZN_REQUEST:
        if (below(s, 2))
            id = (struct zmqnet_id){p->incarnation, near(s, 1)};
        break;
    case ZN_REPLY:
    case ZN_PART:
        id = (struct zmqnet_id){m->incarnation, near(s, m->calls.seq)};
        if (open != ZN_NONE && below(s, 4))
            id = m->calls.at[open].id;
        break;
    default: break;
    }
    return id;
}

static int32_t code_of(struct sim *s)
{
    switch (below(s, 4)) {
    case 0: return 0;
    case 1: return 1 + (int32_t)below(s, 99);
    default: return -(int32_t)below(s, 30);
    }
}

static const char *name_of(struct sim *s)
{
    uint64_t i = below(s, (uint64_t)s->replicas_n + 1);
    return i == (uint64_t)s->replicas_n ? "nobody" : sim_replica_names[i];
}

static size_t deliveries_make(struct sim *s, struct zmqnet_delivery *deliveries)
{
    size_t n = (size_t)below(s, (uint64_t)s->replicas_n + 1);
    for (size_t i = 0; i < n; i++)
        deliveries[i] = (struct zmqnet_delivery){
            .name = below(s, 4) ? sim_replica_names[i] : name_of(s),
            .outcome =
                (enum zmqnet_outcome)(ZMQNET_OUTCOME_SELF + below(s, ZMQNET_OUTCOME_NEVER_SENT)),
            .cause = (enum zmqnet_cause)below(s, 45),
        };
    return n;
}

static uint64_t incarnation_of(struct sim *s, const struct zn_mesh *m, const struct zn_peer *p)
{
    uint64_t die = below(s, 8);
    return die == 0 ? m->incarnation : die < 4 ? p->incarnation : zn_rand_u64(&s->rand) | 1;
}

static struct zn_msg make(struct sim *s, int node, int from, enum zn_kind kind)
{
    static struct zmqnet_delivery deliveries[SIM_REPLICAS_MAX];
    static struct zmqnet_connection connections[ZN_REPLICAS_MAX];
    const struct zn_mesh *m = s->nodes[node].mesh;
    const struct zn_peer *p = &m->peers[sim_slot(s, node, from)];
    struct zn_msg msg = {
        .type = (enum zn_type)below(s, ZN_ERROR + 1),
        .kind = kind,
        .sender = s->nodes[from].name,
        .id = id_of(s, m, p, kind),
        .budget_ms = 1 + (uint32_t)below(s, BUDGET_MAX_MS),
        .quorum = (int32_t)below(s, (uint64_t)s->replicas_n + 2) - 1,
        .idempotent = below(s, 2),
        .target = below(s, 4) ? "" : name_of(s),
        .incarnation = incarnation_of(s, m, p),
        .version = below(s, 10) ? ZN_PROTOCOL_VERSION : 2,
        .peers_hash = near(s, m->peer_file->hash),
        .secret = zn_rand_u64(&s->rand),
        .secret_heard = near(s, p->link.secret),
        .names_hash = near(s, m->peer_file->names_hash),
        .connections = connections,
        .connections_n = m->members_n,
        .channel = (uint32_t)below(s, 3),
        .abilities = (uint32_t)below(s, 4),
        .closing = below(s, 8) == 0,
    };
    if (kind == ZN_REQUEST && msg.id.origin == p->incarnation)
        msg.low_watermark = near(s, 0);
    if (kind == ZN_REPLY || kind == ZN_HELLO)
        msg.code = code_of(s);
    if (kind == ZN_REPLY && below(s, 2))
        msg.deliveries_n = deliveries_make(s, deliveries);
    msg.deliveries = deliveries;
    memset(connections, (int)below(s, 256), sizeof connections);
    return msg;
}

/* 0: there is no way to the process. */
static zn_return_address connection_of(struct sim *s, int node, int from)
{
    const struct sim_node *n = &s->nodes[node];
    zn_connection link = n->mesh->link_connections[sim_slot(s, node, from)];
    if (n->self < 0 || (link != 0 && below(s, 3)))
        return link;
    if (s->outsiders_n < SIM_OUTSIDERS_MAX)
        snprintf(s->outsiders[s->outsiders_n++], sizeof s->outsiders[0], "liar");
    return sim_outsider_return((int)below(s, (uint64_t)s->outsiders_n));
}

/* The call may now take longer, if it waits for this answer. */
static void stretch(struct sim *s, int node, zn_connection from, struct zmqnet_id id)
{
    struct sim_node *n = &s->nodes[node];
    const struct zn_call *open = zn_dedup_find_call(n->mesh, id);
    if (!open || open->owner != 0 || !zn_mesh_waits(n->mesh, id, from))
        return;
    struct sim_call *c = &s->calls[open->spec.tag];
    c->deadline_us -= c->stretch_us;
    c->stretch_us = c->spec.timeout_us * (ZN_TIMEOUTS_MAX - 1);
    c->deadline_us += c->stretch_us;
    if (n->open_until_us < c->deadline_us)
        n->open_until_us = c->deadline_us;
}

struct zn_event sim_chunk_event(struct sim *s, int node, zn_return_address from,
                                struct zmqnet_id id)
{
    stretch(s, node, from, id);
    return (struct zn_event){.type = ZN_EV_BODY_PROGRESS, .peer = -1, .id = id, .connection = from};
}

static void arrive(struct sim *s, int node, zn_return_address from, const struct zn_msg *said)
{
    struct zn_blob *bytes = sim_pack(said);
    struct zn_msg msg;
    if (zn_wire_read(s->decoder, bytes->data, bytes->bytes, &msg) == ZN_REFUSED_NOT) {
        struct zn_event event = {.type = ZN_EV_MSG, .peer = -1, .from = from, .msg = &msg};
        event.principal.owner = (uint64_t)s->nodes_n + 1; /* behind those of turn.c */
        if (msg.kind == ZN_LEGACY)
            event.from |= SIM_ENVELOPE;
        if (msg.kind == ZN_PART)
            event = sim_chunk_event(s, node, from, said->id);
        sim_ghost_asked(s, node, &msg);
        sim_say_msg(s, said->sender, s->nodes[node].name, &msg, "(a lie)");
        sim_feed(s, node, &event);
        zn_blob_drop(&msg.body);
    }
    zn_blob_drop(&bytes);
}

/* How a series of lies continues. */
enum way {
    MIXED,
    ALIKE,    /* messages of other kinds would end the connection before this kind does harm */
    RESTARTS, /* the beginning and the end of a replica, repeatedly at one process */
    PARTS,    /* one after the other, of an answer without an end */
    WAYS
};

static void lie(struct sim *s, int from, int node, enum zn_kind kind, enum way way)
{
    uint64_t pause_us = way == PARTS ? CHUNK_PAUSE_US : below(s, 8) ? ZN_MS : PAUSE_US;
    sim_run(s, s->now_us + below(s, pause_us));
    if (node == from || s->failed || !sim_has_mesh(s, node) || s->nodes[node].stopped ||
        sim_slot(s, node, from) < 0)
        return;
    zn_return_address to = connection_of(s, node, from);
    struct zn_msg msg = make(s, node, from, kind);
    int rc = zn_blob_copy("a lie", 5, &msg.body);
    assert(rc == 0);
    if (way == RESTARTS) { /* as a correct replica has it */
        msg.secret_heard = s->nodes[node].mesh->peers[sim_slot(s, node, from)].link.secret;
        msg.incarnation = zn_rand_u64(&s->rand) | 1;
        msg.version = ZN_PROTOCOL_VERSION;
        msg.target = "";
    }
    if (to != 0)
        arrive(s, node, to, &msg);
    zn_blob_drop(&msg.body);
}

void sim_lie(struct sim *s, int from, uint32_t count)
{
    enum way way = (enum way)below(s, WAYS);
    enum zn_kind kind = way == PARTS ? ZN_PART : (enum zn_kind)below(s, ZN_KINDS);
    uint64_t nodes_n = (uint64_t)s->nodes_n;
    int victim = (int)below(s, nodes_n);
    s->liars |= 1ull << from;
    for (; count > 0; count--) {
        if (way == MIXED)
            kind = (enum zn_kind)below(s, ZN_KINDS);
        else if (way == RESTARTS)
            kind = kind == ZN_HELLO ? ZN_BYE : ZN_HELLO;
        bool same = way == RESTARTS || way == PARTS;
        lie(s, from, same ? victim : (int)below(s, nodes_n), kind, way);
    }
}
