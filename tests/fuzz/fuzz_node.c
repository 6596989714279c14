/* SPDX-License-Identifier: MIT */
/*
 * The whole node without its sockets: core, fed with what the decoder makes of bytes, on the
 * connections to its peers and on those of outsiders, by a driver that knows as little as the
 * network does. The first bytes of the input choose the mesh and its tables, the rest is a list of
 * things that happen.
 *
 * A message of the input is a good one of its kind, except for the fields that the input changes:
 * so few bytes go deep, and each refusal is one change away. Plain bytes are there too. Time is
 * virtual, and moves only where the input says so.
 *
 * After each step: what core asserts of its tables; each call completes once, and not after its
 * deadline; a handler runs once for an id of the same replica, or of clients; nothing is sent on a
 * connection that is closed or was never there; whatever leaves can be decoded; and of all that was
 * sent to a peer it is known what became of it.
 *
 * Some inputs are sessions of a single false replica, the last one. The others, our handler and a client then do at once
 * what they should. So each call that can do without the false replica succeeds before any time passes, the others stay
 * up, and the client is served.
 */
#include "fuzz.h"
#include "messages.h"

#include <stdio.h>

#include "base/limits.h"
#include "base/units.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"
#include "sim/mesh/tables.h"

#define REPLICAS_MAX 4
#define CALLS_MAX 256
#define RAN_MAX 512
#define TOKENS 8
#define CONNECTIONS 64u /* numbers of them; those from OUTSIDERS on were accepted */
#define OUTSIDERS 48u
#define CUSTOMER 47u /* the connection of the honest client */
#define CUSTOMER_ORIGIN 0x99u
#define OWED_MAX 1024
#define BODY_MAX 4096
#define TURNS_MAX 10000
#define CLIENT_INCARNATION 0x77u
#define CHANGES_MAX 6

struct call {
    uint64_t deadline_us, latest_us; /* latest: if parts of an answer move */
    enum zn_ask ask;
    bool done;
    bool sure; /* needs only honest replicas */
};

/* What an honest replica, or our handler, has to answer. */
struct owed {
    int peer; /* 0: our handler */
    enum zn_kind kind;
    struct zmqnet_id id;
    uint64_t token;
};

struct ran {
    struct zmqnet_id id;
    const char *owner; /* the replica that has asked for itself; "": a client */
    uint64_t at_us;
};

struct world {
    struct zn_mesh *m;
    zmqnet_peers *peers;
    int n, self;
    uint64_t queue_max, inflight_max, waiting_max; /* messages */
    uint64_t now_us;
    struct zn_actions out;
    struct zn_decoder *in, *back; /* kept from one input to the next: they are large */
    uint64_t hellos;

    uint64_t incarnations[REPLICAS_MAX]; /* of the peers, now */
    struct zmqnet_id asked[REPLICAS_MAX], pinged[REPLICAS_MAX];
    uint32_t dialling;  /* peers, a bit each */
    uint64_t open;      /* connections, a bit each */
    uint64_t dialled_n; /* numbers are not used again, but for the oldest */

    struct call calls[CALLS_MAX];
    size_t calls_n;
    struct ran ran[RAN_MAX];
    size_t ran_n;
    uint64_t tokens[TOKENS];
    size_t tokens_n;

    int honest; /* the replicas up to this one; 0: all peers may do anything */
    struct owed owed[OWED_MAX];
    size_t owed_n;
    uint64_t customer_seq, customer_answered;
};

static const char *const names[] = {"r0", "r1", "r2", "r3", "", "outsider"};

/* ---- opening ---- */

static zmqnet_peers *peers_make(int n)
{
    static zmqnet_peers *made[REPLICAS_MAX + 1];
    char text[400];
    size_t at = (size_t)snprintf(text, sizeof text, "{\"replicas\":[");
    for (int i = 0; i < n; i++)
        at += (size_t)snprintf(text + at, sizeof text - at,
                               "%s{\"name\":\"%s\",\"address\":\"127.0.0.1:%d\"}", i ? "," : "",
                               names[i], 9000 + i);
    at += (size_t)snprintf(text + at, sizeof text - at, "]}");
    int rc = made[n] ? 0 : zmqnet_peers_parse(text, at, &made[n], NULL, 0, NULL);
    assert(rc == 0);
    return made[n];
}

static void world_open(struct world *w, struct fuzz_in *in)
{
    uint8_t shape = fuzz_u8(in), tables = fuzz_u8(in);
    w->n = 1 + shape % REPLICAS_MAX;
    w->self = shape & 4 ? -1 : 0;
    w->now_us = ZN_SECOND;
    w->peers = peers_make(w->n);
    struct zn_mesh_config config = {
        .peers = w->peers,
        .self = w->self,
        .via = w->self < 0 && shape & 8 ? 0 : -1,
        .incarnation = w->self < 0 ? CLIENT_INCARNATION : 0x1000,
        .seed = 1,
        .message_max = BODY_MAX,
        .calls_max = 2u + tables % 8,
        .served_max = 2 * (2u + tables % 8) + (tables >> 3) % 4,
        .origins_max = 32,
        .queue_messages_max = 1u + (tables >> 5) % 4,
        .inflight_messages_max = 1u + (tables >> 6),
        .queue_bytes_max = shape & 64 ? BODY_MAX : 0,
        .served_bytes_max = shape & 128 ? BODY_MAX : 0,
    };
    w->queue_max = config.queue_messages_max;
    w->waiting_max = config.calls_max - config.calls_max / 4;
    w->inflight_max = config.inflight_messages_max;
    for (int p = 0; p < REPLICAS_MAX; p++)
        w->incarnations[p] = 0x1000 + (uint64_t)p;
    int rc = zn_mesh_open(&config, w->now_us, &w->m);
    assert(rc == 0);
    w->out.at = calloc(zn_mesh_actions_max(w->m), sizeof *w->out.at);
    assert(w->out.at);
    rc = w->in ? 0 : zn_decoder_new(BODY_MAX, &w->in) | zn_decoder_new(BODY_MAX, &w->back);
    assert(rc == 0);
}

static void world_close(struct world *w)
{
    zn_mesh_close(&w->m);
    free(w->out.at);
}

/* ---- what comes out ---- */

static bool is_open(const struct world *w, zn_connection c)
{
    return c < CONNECTIONS && w->open >> c & 1;
}

static bool is_honest(const struct world *w, int peer) { return peer > 0 && peer <= w->honest; }

static void owe(struct world *w, struct owed owed)
{
    assert(w->owed_n < OWED_MAX);
    w->owed[w->owed_n++] = owed;
}

/* Only a full table is an excuse. */
static void customer_gets(struct world *w, const struct zn_msg *msg)
{
    assert(msg->kind == ZN_REPLY && msg->id.seq == w->customer_seq);
    assert(msg->code == 0 || msg->code == ZMQNET_EFULL);
    w->customer_answered = msg->id.seq;
}

static void sent(struct world *w, struct zn_action *a)
{
    int peer = zn_link_find(w->m, zn_return_connection(a->to));
    if (a->same)
        a->msg = a[-1].msg;
    assert(peer < 0 || is_open(w, a->to)); /* a client may be gone before its answer */
    if (is_honest(w, peer) && a->msg.kind != ZN_REPLY && a->msg.kind != ZN_PONG)
        owe(w, (struct owed){.peer = peer, .kind = a->msg.kind, .id = a->msg.id});
    if (a->to == CUSTOMER)
        customer_gets(w, &a->msg);
    if (peer >= 0 && a->msg.kind == ZN_PING)
        w->pinged[peer] = a->msg.id;
    else if (peer >= 0 && a->msg.kind != ZN_HELLO)
        w->asked[peer] = a->msg.id;
    size_t n;
    uint8_t *bytes = there_and_back(&a->msg, w->back, &n);
    assert(bytes); /* there is always a sender or a kind */
    free(bytes);
}

static void delivered(struct world *w, const struct zn_action *a)
{
    assert(w->self >= 0 && a->message.from[0]);
    bool client = a->message.sender == ZMQNET_SENDER_CLIENT;
    const char *owner = client ? "" : a->message.from;
    /* A client's message without an id gets an id of ours. */
    assert(!client || a->message.id.origin == w->m->incarnation ||
           !zn_dedup_is_replica_origin(w->m, a->message.id.origin));
    if (a->message.token == ZN_TOKEN_NONE) /* posted: runs for each copy */
        return;
    for (size_t i = 0; i < w->ran_n && a->message.id.origin != 0; i++) {
        const struct ran *r = &w->ran[i];
        bool same = r->id.origin == a->message.id.origin && r->id.seq == a->message.id.seq &&
                    strcmp(r->owner, owner) == 0;
        assert(!same || w->now_us - r->at_us >= ZN_ORIGIN_KEEP_US);
    }
    if (w->ran_n < RAN_MAX)
        w->ran[w->ran_n++] = (struct ran){a->message.id, owner, w->now_us};
    w->tokens[w->tokens_n++ % TOKENS] = a->message.token;
    if (w->honest)
        owe(w, (struct owed){.token = a->message.token});
}

/* What a client shows, its coordinator has said, whose peers file may be another one. */
static void deliveries_check(const struct world *w, const zmqnet_receipt *d)
{
    uint32_t have = 0;
    if (w->self < 0 || d->deliveries_n == 0) {
        assert(d->deliveries_n <= ZN_REPLICAS_MAX);
        return;
    }
    assert(d->deliveries_n == (size_t)w->n);
    for (size_t i = 0; i < d->deliveries_n; i++) {
        const struct zmqnet_delivery *r = &d->deliveries[i];
        assert(strcmp(r->name, names[i]) == 0);
        assert(r->outcome >= ZMQNET_OUTCOME_SELF && r->outcome <= ZMQNET_OUTCOME_NEVER_SENT);
        assert(r->outcome != ZMQNET_OUTCOME_SELF || (int)i == w->self);
        have += r->outcome == ZMQNET_OUTCOME_SELF || r->outcome == ZMQNET_OUTCOME_ACKED;
    }
    assert(d->have == have && (d->status == 0) == (have >= d->need));
}

static void done(struct world *w, const struct zn_action *a)
{
    assert(a->tag > 0 && a->tag <= w->calls_n);
    struct call *c = &w->calls[a->tag - 1];
    assert(!c->done && (a->done.status != 0 || a->done.cause == ZMQNET_CAUSE_NONE));
    c->done = true;
    assert(!c->sure || a->done.status == 0 || a->done.status == ZMQNET_EFULL);
    if (c->ask == ZN_ASK_ALL)
        deliveries_check(w, &a->done);
    assert(c->ask != ZN_ASK_ONE || a->done.deliveries_n <= 1);
}

static void carry(struct world *w, struct zn_action *a)
{
    switch (a->type) {
    case ZN_ACT_SEND: sent(w, a); return;
    case ZN_ACT_DELIVER: delivered(w, a); return;
    case ZN_ACT_PROGRESS:
        assert(a->tag > 0 && a->tag <= w->calls_n && !w->calls[a->tag - 1].done);
        assert(a->progress.delivery->name && a->progress.delivery->outcome);
        return;
    case ZN_ACT_DONE: done(w, a); return;
    case ZN_ACT_DIAL:
        assert(a->peer != w->self);
        w->dialling |= 1u << a->peer;
        return;
    case ZN_ACT_UNDIAL: w->dialling &= ~(1u << a->peer); return;
    case ZN_ACT_DROP:
        assert(a->connection != 0);
        w->open &= ~(1ull << a->connection);
        return;
    case ZN_ACT_PROVE: assert(is_open(w, a->connection)); return;
    case ZN_ACT_LONG_POLL: return;
    case ZN_ACT_RELOAD: assert(false); return; /* nobody has a key */
    case ZN_ACT_NOTIFY:
        assert(a->notification.id < ZN_NOTIFICATIONS_N && a->notification.peer < w->n);
        return;
    }
    assert(false);
}

/* A delivery whose every sending was turned away was sent, and yet is never_sent. One that is sent
 * again waits in the queue too, above its limit. Calls that need the peer may also exceed that
 * limit, until they fill three quarters of the table of calls. */
static void counts_check(struct world *w)
{
    const zmqnet_status *view = zn_mesh_status(w->m, w->now_us);
    for (int p = 0; p < w->n; p++) {
        const struct zmqnet_peer_status *v = &view->peers[p];
        uint64_t known = v->acked + v->refused + v->unknown + v->inflight;
        assert(p == w->self || v->sent >= known);
        assert(p == w->self || v->sent <= known + v->never_sent + v->queue_messages);
        assert(v->inflight <= w->inflight_max);
        assert(v->queue_messages <= w->queue_max + w->inflight_max ||
               v->queue_messages + v->inflight <= w->waiting_max);
    }
}

static int step(struct world *w, struct zn_event e)
{
    int more = zn_mesh_step(w->m, w->now_us, &e, &w->out);
    assert(w->out.n <= zn_mesh_actions_max(w->m));
    for (size_t i = 0; i < w->out.n; i++)
        carry(w, &w->out.at[i]);
    mesh_check(w->m);
    counts_check(w);
    return more;
}

static void flush(struct world *w)
{
    for (int i = 0; step(w, (struct zn_event){.type = ZN_EV_FLUSH, .peer = -1}) == 1; i++)
        assert(i < TURNS_MAX);
}

/* Every timer that is due, then what is ready to leave; no call may outlive its deadline. */
static void turn(struct world *w)
{
    int turns = 0;
    do {
        step(w, (struct zn_event){.type = ZN_EV_TICK, .peer = -1});
        assert(turns++ < TURNS_MAX);
    } while (zn_mesh_next_us(w->m) <= w->now_us);
    flush(w);
    for (size_t i = 0; i < w->calls_n; i++)
        assert(w->calls[i].done || w->calls[i].deadline_us > w->now_us);
}

/* ---- messages ---- */

/* Who does something. */
static int a_peer(struct world *w, struct fuzz_in *in)
{
    int peer = fuzz_u8(in) % w->n;
    return w->honest ? w->n - 1 : peer;
}

/* Of somebody there is, or of nobody. */
static uint64_t a_incarnation(const struct world *w, uint64_t choice)
{
    if (choice < REPLICAS_MAX)
        return w->incarnations[choice];
    return choice == 4 ? CLIENT_INCARNATION : choice == 5 ? 0 : choice;
}

static void change(struct world *w, struct fuzz_in *in, struct zn_msg *msg)
{
    uint8_t field = fuzz_u8(in);
    uint64_t value = fuzz_number(in);
    switch (field % 19) {
    case 0: msg->type = value % (ZN_ERROR + 1); return;
    case 1: msg->sender = names[value % 6]; return;
    case 2: msg->id.origin = a_incarnation(w, value); return;
    case 3: msg->id.seq = value; return;
    case 4: msg->budget_ms = (uint32_t)value; return;
    case 5: msg->channel = (uint32_t)value; return;
    case 6: msg->quorum = (int32_t)(value - 2); return;
    case 7: msg->low_watermark = value; return;
    case 8: msg->idempotent = value & 1; return;
    case 9: msg->code = value < 128 ? -(int32_t)value : (int32_t)value; return;
    case 10: msg->need = (uint32_t)value; return;
    case 11: msg->have = (uint32_t)value; return;
    case 12: msg->target = names[value % 6]; return;
    case 13: msg->incarnation = a_incarnation(w, value); return;
    case 14: msg->version = (uint32_t)value; return;
    case 15: msg->peers_hash = value; return;
    case 16: msg->secret = value; return;
    case 17: msg->to_incarnation = a_incarnation(w, value); return;
    case 18: msg->kind = value % ZN_KINDS; return;
    }
}

static size_t deliveries_make(struct fuzz_in *in, struct zmqnet_delivery *deliveries)
{
    size_t n = fuzz_u8(in) % (REPLICAS_MAX + 2);
    for (size_t i = 0; i < n; i++) {
        uint8_t how = fuzz_u8(in);
        deliveries[i] = (struct zmqnet_delivery){
            .name = names[how & 64 ? how % 6 : i],
            .outcome = ZMQNET_OUTCOME_SELF + how % ZMQNET_OUTCOME_NEVER_SENT,
            .rtt_us = how,
            .code = how & 32 ? 7 : 0,
            .cause = how & 16 ? (enum zmqnet_cause)how : ZMQNET_CAUSE_NONE,
        };
    }
    return n;
}

/* A good message of its kind from `peer`, which answers what it was asked last, or from a client;
 * then the changes. Its frame is to be freed. */
static uint8_t *message_make(struct world *w, struct fuzz_in *in, bool answer, size_t *n)
{
    uint8_t what = fuzz_u8(in), changes = fuzz_u8(in);
    int peer = a_peer(w, in);
    enum zn_kind kind = what % (ZN_PART + 1); /* as the corpus has it; a field sets any kind */
    bool client = !answer && (kind == ZN_SUBMIT || kind == ZN_STATUS || changes & 128);
    struct zmqnet_delivery deliveries[REPLICAS_MAX + 2];
    zmqnet_status status = {.name = "r0"};
    struct zn_msg msg = {
        .type = client ? ZN_SINGLE : ZN_BOUNCE,
        .kind = kind,
        .sender = client ? "" : names[peer],
        .id = {client ? CLIENT_INCARNATION : w->incarnations[peer], 1},
        .deliveries = deliveries,
        .incarnation = client ? CLIENT_INCARNATION : w->incarnations[peer],
        .version = ZN_PROTOCOL_VERSION,
        .peers_hash = w->peers->hash,
        .secret_heard = w->m->peers[peer].link.secret,
    };
    if (kind == ZN_HELLO)
        msg.id.seq = ++w->hellos;
    if (answer)
        msg.id = kind == ZN_PONG ? w->pinged[peer] : w->asked[peer];
    if (what & 64)
        msg.status = &status;
    if (kind == ZN_REPLY && what & 128)
        msg.deliveries_n = deliveries_make(in, deliveries);
    for (uint8_t i = changes % CHANGES_MAX; i > 0; i--)
        change(w, in, &msg);
    uint8_t *body;
    size_t body_n = changes & 64 ? fuzz_bytes(in, BODY_MAX, &body) : 0;
    int rc = zn_blob_copy(body_n ? body : NULL, body_n, &msg.body);
    assert(rc == 0);
    if (changes & 64)
        free(body);
    uint8_t *frame = malloc(zn_wire_size_max(&msg));
    assert(frame);
    *n = zn_wire_write(&msg, frame);
    zn_blob_drop(&msg.body);
    return frame;
}

/* Replicas trust a coordinator that names a client (docs/reference/security.md). */
static bool is_for_customer(const struct world *w, zn_connection from, const struct zn_msg *msg)
{
    bool claims = (msg->kind == ZN_REQUEST || msg->kind == ZN_BYE) && zn_link_find(w->m, from) >= 0;
    return w->honest && claims && msg->id.origin == CUSTOMER_ORIGIN;
}

/* Bytes arrive, as mesh/loop/inbound.c has it. */
static void bytes_arrive(struct world *w, zn_connection from, const uint8_t *bytes, size_t n)
{
    struct zn_msg msg;
    enum zn_refusal error = zn_wire_read(w->in, bytes, n, &msg);
    struct zn_event e = {.type = ZN_EV_MSG, .peer = -1, .from = from, .msg = &msg};
    e.principal.owner = from;
    e.principal.origin = from == CUSTOMER ? CUSTOMER_ORIGIN : 0; /* as its HELLO has proved */
    if (error != ZN_REFUSED_NOT) {
        e.type = ZN_EV_BAD;
        e.counter = ZN_COUNT_bad_protobuf;
        e.code = ZMQNET_EPROTO;
    }
    if (error != ZN_REFUSED_NOT || !is_for_customer(w, from, &msg))
        step(w, e);
    zn_blob_drop(&msg.body);
}

/* ---- the honest ones ---- */

/* Numbers go round; one that core still has is not used again. */
static void dialled(struct world *w, int peer)
{
    zn_connection c;
    do {
        c = 1 + w->dialled_n++ % (CUSTOMER - 1);
    } while (is_open(w, c));
    w->open |= 1ull << c;
    w->dialling &= ~(1u << peer);
    step(w, (struct zn_event){.type = ZN_EV_DIALLED, .peer = peer, .connection = c});
}

static void say(struct world *w, zn_connection from, const struct zn_msg *msg)
{
    uint8_t *frame = malloc(zn_wire_size_max(msg));
    assert(frame);
    bytes_arrive(w, from, frame, zn_wire_write(msg, frame));
    free(frame);
}

static void answer_owed(struct world *w, const struct owed *o)
{
    static const enum zn_kind answers[ZN_KINDS] = {
        [ZN_HELLO] = ZN_HELLO, [ZN_PING] = ZN_PONG, [ZN_REQUEST] = ZN_REPLY};
    struct zn_msg msg = {
        .type = ZN_BOUNCE,
        .kind = answers[o->kind],
        .sender = names[o->peer],
        .target = "",
        .id = o->id,
        .incarnation = w->incarnations[o->peer],
        .version = ZN_PROTOCOL_VERSION,
        .peers_hash = w->peers->hash,
    };
    if (o->peer == 0)
        step(w, (struct zn_event){.type = ZN_EV_ANSWER, .peer = -1, .token = o->token});
    else if (msg.kind != ZN_LEGACY && w->m->link_connections[o->peer] != 0)
        say(w, w->m->link_connections[o->peer], &msg);
}

/* They do all that they should, before time passes. */
static void honest_act(struct world *w)
{
    if (!w->honest)
        return;
    for (int turns = 0, busy = 1; busy; turns++) {
        assert(turns < TURNS_MAX);
        flush(w);
        busy = w->owed_n > 0;
        for (size_t i = 0; i < w->owed_n; i++)
            answer_owed(w, &w->owed[i]);
        w->owed_n = 0;
        for (int p = 1; p <= w->honest; p++)
            if (w->dialling >> p & 1) {
                dialled(w, p);
                busy = 1;
            }
    }
    for (int p = 1; p <= w->honest; p++)
        assert(w->m->peers[p].state == ZMQNET_STATE_UP);
    for (size_t i = 0; i < w->calls_n; i++)
        assert(w->calls[i].done || !w->calls[i].sure);
}

/* Part of a long answer of the false replica. */
static void part_comes(struct world *w)
{
    int peer = w->n - 1;
    for (size_t i = 0; i < w->calls_n; i++)
        w->calls[i].deadline_us = w->calls[i].latest_us;
    step(w, (struct zn_event){.type = ZN_EV_BODY_PROGRESS,
                              .peer = -1,
                              .id = w->asked[peer],
                              .connection = w->m->link_connections[peer]});
}

static void customer_asks(struct world *w)
{
    say(w, CUSTOMER,
        &(struct zn_msg){.kind = ZN_SUBMIT,
                         .sender = "",
                         .target = "",
                         .id = {CUSTOMER_ORIGIN, ++w->customer_seq},
                         .budget_ms = 1000,
                         .quorum = ZMQNET_QUORUM_MAJORITY});
    honest_act(w);
    assert(w->customer_answered == w->customer_seq);
}

static void session_begin(struct world *w)
{
    w->honest = w->n - 2;
    w->open |= 1ull << CUSTOMER;
    step(w, (struct zn_event){.type = ZN_EV_TICK, .peer = -1});
    customer_asks(w);
}

/* ---- what can happen ---- */

static void message_of_peer(struct world *w, struct fuzz_in *in)
{
    size_t n;
    int peer = a_peer(w, in);
    uint8_t *bytes = message_make(w, in, true, &n);
    if (w->m->link_connections[peer] != 0)
        bytes_arrive(w, w->m->link_connections[peer], bytes, n);
    free(bytes);
}

/* It may turn out to be a replica. */
static zn_connection an_outsider(struct world *w, struct fuzz_in *in)
{
    zn_connection from = OUTSIDERS + fuzz_u8(in) % (CONNECTIONS - OUTSIDERS);
    w->open |= 1ull << from;
    return from;
}

static void message_of_outsider(struct world *w, struct fuzz_in *in)
{
    size_t n;
    uint8_t *bytes = message_make(w, in, false, &n);
    if (w->self >= 0)
        bytes_arrive(w, an_outsider(w, in), bytes, n);
    free(bytes);
}

static void bytes_came(struct world *w, struct fuzz_in *in)
{
    uint8_t *bytes;
    int peer = a_peer(w, in);
    size_t n = fuzz_bytes(in, BODY_MAX, &bytes);
    if (w->m->link_connections[peer] != 0)
        bytes_arrive(w, w->m->link_connections[peer], bytes, n);
    else if (w->self >= 0)
        bytes_arrive(w, an_outsider(w, in), bytes, n);
    free(bytes);
}

static void connection_moves(struct world *w, struct fuzz_in *in)
{
    uint8_t how = fuzz_u8(in);
    int peer = a_peer(w, in);
    struct zn_event e = {.peer = peer, .cause = ZMQNET_CAUSE_REFUSED + how / 8 % 6};
    e.connection =
        how & 128 ? OUTSIDERS + how % (CONNECTIONS - OUTSIDERS) : w->m->link_connections[peer];
    switch (how % 5) {
    case 0:
        if (w->dialling >> peer & 1)
            dialled(w, peer);
        return;
    case 1:
        e.type = ZN_EV_DIAL_FAILED;
        if (w->dialling >> peer & 1)
            step(w, e);
        return;
    case 2:
    case 3:
        e.type = how % 5 == 2 ? ZN_EV_CLOSED : ZN_EV_PROGRESS;
        if (e.connection == 0 || !is_open(w, e.connection))
            return;
        if (e.type == ZN_EV_CLOSED)
            w->open &= ~(1ull << e.connection);
        step(w, e);
        return;
    default: w->incarnations[peer] += 0x100; /* it restarts */
    }
}

/* The pair with a peer, from nothing to open. */
static void greet(struct world *w, struct fuzz_in *in)
{
    int peer = a_peer(w, in);
    const uint8_t what[] = {ZN_HELLO, 0, (uint8_t)peer};
    struct fuzz_in made = {what, what + sizeof what};
    size_t n;
    if (peer == w->self || !(w->dialling >> peer & 1))
        return;
    dialled(w, peer);
    uint8_t *bytes = message_make(w, &made, true, &n);
    if (w->m->link_connections[peer] != 0)
        bytes_arrive(w, w->m->link_connections[peer], bytes, n);
    free(bytes);
}

static bool is_sure(const struct world *w, const struct zn_call_spec *spec)
{
    int need = spec->quorum == ZMQNET_QUORUM_ALL ? w->n
               : spec->quorum < 0                ? w->n / 2 + 1
                                                 : spec->quorum;
    return w->honest &&
           (spec->ask == ZN_ASK_ONE ? spec->target <= w->honest : need <= w->honest + 1);
}

static void call(struct world *w, struct fuzz_in *in)
{
    uint8_t how = fuzz_u8(in), *body;
    struct zn_call_spec spec = {
        .ask = how % 3,
        .target = (how >> 2) % w->n,
        .timeout_us = (1 + fuzz_number(in) % ZMQNET_TIMEOUT_MAX_MS) * ZN_MS,
        .attempts = 1 + fuzz_u8(in) % 4,
        .quorum = (how >> 4) % (w->n + 2) - 1,
        .idempotent = how & 128,
        .progress = w->self >= 0,
    };
    size_t n = fuzz_bytes(in, BODY_MAX, &body);
    if (spec.ask == ZN_ASK_STATUS && w->self >= 0)
        spec.ask = ZN_ASK_ALL;
    if (spec.ask == ZN_ASK_ALL)
        spec.target = -1;
    int rc = zn_blob_copy(body, n, &spec.body);
    assert(rc == 0);
    free(body);
    if (w->calls_n < CALLS_MAX) {
        w->calls[w->calls_n++] =
            (struct call){.deadline_us = w->now_us + spec.timeout_us,
                          .latest_us = w->now_us + ZN_TIMEOUTS_MAX * spec.timeout_us,
                          .ask = spec.ask,
                          .sure = is_sure(w, &spec)};
        spec.tag = w->calls_n;
        step(w, (struct zn_event){.type = ZN_EV_CALL, .peer = -1, .call = &spec});
    }
    zn_blob_drop(&spec.body);
}

static void answer(struct world *w, struct fuzz_in *in)
{
    uint8_t which = fuzz_u8(in) | (w->honest ? 128 : 0), *body;
    struct zn_event e = {.type = ZN_EV_ANSWER, .peer = -1, .code = fuzz_u8(in)};
    size_t n = fuzz_bytes(in, BODY_MAX, &body);
    e.token = which & 128 ? which * 0x0101010101010101u : w->tokens[which % TOKENS];
    int rc = zn_blob_copy(body, n, &e.body);
    assert(rc == 0);
    free(body);
    step(w, e);
    zn_blob_drop(&e.body);
}

static void time_passes(struct world *w, struct fuzz_in *in)
{
    uint8_t how = fuzz_u8(in);
    uint64_t next_us = zn_mesh_next_us(w->m);
    if (how & 128 && next_us != UINT64_MAX)
        w->now_us = next_us > w->now_us ? next_us : w->now_us;
    else
        w->now_us +=
            1ull << how % (w->honest ? 28 : 30); /* up to nine minutes; callers are kept for five */
    turn(w);
    if (w->honest)
        customer_asks(w);
}

static void happen(struct world *w, struct fuzz_in *in)
{
    switch (fuzz_u8(in) % 12) {
    case 0:
    case 1: message_of_peer(w, in); return;
    case 2:
    case 3: message_of_outsider(w, in); return;
    case 4: connection_moves(w, in); return;
    case 5: greet(w, in); return;
    case 6: call(w, in); return;
    case 7: answer(w, in); return;
    case 8: time_passes(w, in); return;
    case 9: flush(w); return;
    case 10: bytes_came(w, in); return;
    case 11:
        if (w->honest)
            part_comes(w);
        else if (fuzz_u8(in) == 1)
            step(w, (struct zn_event){.type = ZN_EV_DRAIN, .peer = -1});
        return;
    }
}

/* Whatever is open when a node ends, is settled, and said. */
static void end(struct world *w)
{
    step(w, (struct zn_event){.type = ZN_EV_CLOSE, .peer = -1});
    flush(w);
    for (size_t i = 0; i < w->calls_n; i++)
        assert(w->calls[i].done);
    step(w, (struct zn_event){.type = ZN_EV_BYE, .peer = -1});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static struct world w;
    struct fuzz_in in = {data, data + n};
    w = (struct world){.in = w.in, .back = w.back};
    world_open(&w, &in);
    if (n > 0 && (data[0] & 32) && w.self >= 0 && w.n > 2)
        session_begin(&w);
    while (fuzz_left(&in) > 0) {
        happen(&w, &in);
        honest_act(&w);
    }
    end(&w);
    world_close(&w);
    return 0;
}
