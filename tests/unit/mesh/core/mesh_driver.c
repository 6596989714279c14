/* SPDX-License-Identifier: MIT */
/*
 * Drives one mesh for the tests of the mesh, as node/ does in earnest: an event goes in, its
 * actions are carried out, by writing down what they were.
 *
 * Every step is checked for allocations and, by mesh_check(), for what must hold in the tables.
 * That walks all slots ever used, so with large tables only every so many steps.
 */
#include "mesh_driver.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "allocs.h"
#include "sim/mesh/tables.h"
#include "unit.h"

#include "base/units.h"

#define SLOTS_CHECKED_ALWAYS 512u
#define SLOTS_CHECKED_PER_STEP 16u
#define TURNS_MAX 100000
#define FIRST_CONNECTION 1000u /* those of tests are below */

/* ---- opening ---- */

static zmqnet_peers *peers_make(int n)
{
    static char text[ZN_REPLICAS_MAX * 80 + 100];
    size_t at =
        (size_t)snprintf(text, sizeof text, "{\"info\":{\"num_replicas\":%d},\"replicas\":[", n);
    for (int p = 0; p < n; p++)
        at += (size_t)snprintf(text + at, sizeof text - at,
                               "%s{\"name\":\"r%d\",\"pid\":%d,\"address\":\"127.0.0.1:%d\"}",
                               p ? "," : "", p, p + 1, 9000 + p);
    at += (size_t)snprintf(text + at, sizeof text - at, "]}");
    zmqnet_peers *peers;
    struct zmqnet_diag diags[1];
    size_t diags_n;
    assert_int_equal(zmqnet_peers_parse(text, at, &peers, diags, 1, &diags_n), 0);
    return peers;
}

struct driver *drive_open(int n, int self, struct zn_mesh_config config)
{
    struct driver *d = calloc(1, sizeof *d);
    assert_non_null(d);
    d->peers = peers_make(n);
    d->now_us = ZN_SECOND;
    config.peers = d->peers;
    config.self = self;
    if (self >= 0)
        config.via = -1;
    if (config.incarnation == 0)
        config.incarnation = self < 0 ? INCARNATION_OF_CLIENT : incarnation_of(self);
    if (config.message_max == 0)
        config.message_max = ZMQNET_MESSAGE_MAX;
    assert_int_equal(zn_mesh_open(&config, d->now_us, &d->m), 0);
    d->out.at = calloc(zn_mesh_actions_max(d->m), sizeof *d->out.at);
    assert_non_null(d->out.at);
    return d;
}

struct driver *drive_open_greeted(int n, int self, struct zn_mesh_config config)
{
    struct driver *d = drive_open(n, self, config);
    drive_greet_all(d);
    return d;
}

void drive_close(struct driver **driver)
{
    struct driver *d = *driver;
    zn_mesh_close(&d->m);
    assert_null(d->m);
    zmqnet_peers_free(&d->peers);
    free(d->out.at);
    free(d);
    *driver = NULL;
}

struct zn_blob *drive_blob(size_t bytes)
{
    struct zn_blob *b;
    assert_int_equal(zn_blob_make(bytes, &b), 0);
    memset(b->data, 'x', bytes);
    return b;
}

/* ---- carrying out ---- */

static void carry_request(struct driver *d, const struct zn_action *a, int peer)
{
    d->to[peer] = (struct driver_sent){a->msg.id, a->msg.low_watermark};
    d->requests_to[peer]++;
}

static struct driver_result result_of(const struct zmqnet_delivery *deliveries, size_t deliveries_n)
{
    struct driver_result r = {.deliveries_n = deliveries_n};
    assert_true(deliveries_n <= ZN_REPLICAS_MAX);
    for (size_t i = 0; i < deliveries_n; i++) {
        r.deliveries[i] = deliveries[i];
        r.deliveries[i].reply = NULL;
        r.reply_bytes += deliveries[i].reply_bytes;
    }
    return r;
}

static void carry_done(struct driver *d, const zmqnet_receipt *done)
{
    d->dones++;
    d->done = result_of(done->deliveries, done->deliveries_n);
    d->done.status = done->status;
    d->done.have = done->have;
    d->done.cause = done->cause;
}

static void carry_reply(struct driver *d, const struct zn_action *a)
{
    d->replies++;
    d->reply = result_of(a->msg.deliveries, a->msg.deliveries_n);
    d->reply.return_address = a->to;
    d->reply.status = a->msg.code;
    d->reply.have = a->msg.have;
    d->reply.reply_bytes += zn_blob_bytes(a->msg.body);
}

static void carry_send(struct driver *d, struct zn_action *a)
{
    int peer = zn_link_find(d->m, a->to);
    if (a->same)
        a->msg = a[-1].msg;
    d->sent[a->msg.kind]++;
    if (a->msg.kind == ZN_PING && peer >= 0)
        zn_set_add(&d->unanswered_pings, peer);
    if (a->msg.kind == ZN_REQUEST || a->msg.kind == ZN_SUBMIT || a->msg.kind == ZN_STATUS)
        carry_request(d, a, peer);
    else if (a->msg.kind == ZN_REPLY || a->msg.kind == ZN_LEGACY || a->msg.code != 0)
        carry_reply(d, a);
}

static void carry(struct driver *d, struct zn_action *a)
{
    switch (a->type) {
    case ZN_ACT_SEND: carry_send(d, a); return;
    case ZN_ACT_DONE: carry_done(d, &a->done); return;
    case ZN_ACT_DELIVER:
        d->deliveries++;
        d->token = a->message.token;
        d->channel = a->channel;
        d->sender = a->message.sender;
        return;
    case ZN_ACT_PROGRESS: d->progresses++; return;
    case ZN_ACT_LONG_POLL: return;
    case ZN_ACT_RELOAD: d->reloads++; return;
    case ZN_ACT_NOTIFY: d->notifications++; return;
    case ZN_ACT_DIAL: d->dials++; return;
    case ZN_ACT_PROVE:
        if (a->peer < 0)
            d->proved = a->origin;
        return;
    case ZN_ACT_DROP:
    case ZN_ACT_UNDIAL: return;
    }
    fail();
}

int drive(struct driver *d, struct zn_event e)
{
    size_t before = allocs_calls();
    int rc = zn_mesh_step(d->m, d->now_us, &e, &d->out);
    assert_int_equal(allocs_calls(), before);
    for (size_t i = 0; i < d->out.n; i++)
        carry(d, &d->out.at[i]);
    size_t slots = d->m->calls.fresh + d->m->dedup.fresh;
    d->steps_unchecked++;
    if (slots <= SLOTS_CHECKED_ALWAYS || d->steps_unchecked * SLOTS_CHECKED_PER_STEP > slots) {
        mesh_check(d->m);
        d->steps_unchecked = 0;
    }
    return rc;
}

void drive_flush(struct driver *d)
{
    for (int i = 0; drive(d, (struct zn_event){.type = ZN_EV_FLUSH, .peer = -1}) == 1; i++)
        assert_true(i < TURNS_MAX);
}

void drive_tick(struct driver *d) { drive(d, (struct zn_event){.type = ZN_EV_TICK, .peer = -1}); }

static const char *name_of(const struct driver *d, int peer)
{
    return zmqnet_peers_get(d->peers, (size_t)peer)->name;
}

static void pong(struct driver *d, int peer)
{
    struct zn_msg msg = drive_msg(ZN_BOUNCE, ZN_PONG, name_of(d, peer));
    msg.id.seq = d->m->peers[peer].ping_seq;
    msg.incarnation = d->m->peers[peer].incarnation;
    zn_set_remove(&d->unanswered_pings, peer);
    drive_peer_msg(d, peer, msg);
}

void drive_for(struct driver *d, uint64_t us)
{
    uint64_t end_us = d->now_us + us;
    int turns = 0;
    for (bool over = false; !over;) {
        assert_true(turns++ < TURNS_MAX);
        uint64_t next_us = zn_mesh_next_us(d->m);
        over = next_us > end_us;
        if (over)
            d->now_us = end_us;
        else if (next_us > d->now_us)
            d->now_us = next_us;
        drive_tick(d);
        drive_flush(d);
        for (int p = 0; p < (int)d->m->n; p++)
            if (zn_set_has(&d->unanswered_pings, p) && zn_set_has(&d->alive, p))
                pong(d, p);
    }
}

/* ---- connections ---- */

void drive_dialled(struct driver *d, int peer)
{
    d->connection++;
    drive(d, (struct zn_event){.type = ZN_EV_DIALLED,
                               .peer = peer,
                               .connection = FIRST_CONNECTION + d->connection});
}

void drive_dial_failed(struct driver *d, int peer)
{
    if (d->m->link_connections[peer] != 0)
        drive_closed(d, peer);
    drive(d, (struct zn_event){
                 .type = ZN_EV_DIAL_FAILED, .peer = peer, .cause = ZMQNET_CAUSE_REFUSED});
}

void drive_closed(struct driver *d, int peer)
{
    drive(d, (struct zn_event){
                 .type = ZN_EV_CLOSED, .peer = -1, .connection = d->m->link_connections[peer]});
}

void drive_peer_msg(struct driver *d, int peer, struct zn_msg msg)
{
    drive_msg_from(d, d->m->link_connections[peer], msg);
}

struct zn_msg drive_msg(enum zn_type type, enum zn_kind kind, const char *sender)
{
    return (struct zn_msg){.type = type, .kind = kind, .sender = sender, .target = ""};
}

static struct zn_msg hello(struct driver *d, int peer, uint64_t incarnation)
{
    struct zn_msg msg = drive_msg(ZN_BOUNCE, ZN_HELLO, name_of(d, peer));
    msg.incarnation = incarnation;
    msg.id.seq = ++d->hello_number;
    msg.secret_heard = d->m->peers[peer].link.secret;
    msg.version = ZN_PROTOCOL_VERSION;
    msg.abilities = ZN_ABILITIES;
    msg.peers_hash = d->peers->hash;
    return msg;
}

void drive_greet(struct driver *d, int peer, uint64_t incarnation)
{
    drive_dialled(d, peer);
    drive_peer_msg(d, peer, hello(d, peer, incarnation));
    zn_set_add(&d->alive, peer);
}

void drive_greet_all(struct driver *d)
{
    for (int p = 0; p < (int)d->m->n; p++)
        if (p != d->m->self)
            drive_greet(d, p, incarnation_of(p));
}

void drive_reply_from(struct driver *d, int peer, struct zmqnet_id id, int code,
                      struct zn_blob *body)
{
    struct zn_msg msg = drive_msg(ZN_BOUNCE, ZN_REPLY, name_of(d, peer));
    msg.id = id;
    msg.code = code;
    msg.body = body;
    drive_peer_msg(d, peer, msg);
}

void drive_answer_from(struct driver *d, int peer, int code, struct zn_blob *body)
{
    drive_reply_from(d, peer, d->to[peer].id, code, body);
}

void drive_request(struct driver *d, int from, struct zmqnet_id id)
{
    struct zn_msg msg = drive_msg(ZN_BOUNCE, ZN_REQUEST, name_of(d, from));
    msg.id = id;
    msg.budget_ms = 5000;
    drive_peer_msg(d, from, msg);
}

/* ---- clients and unauthenticated connections ---- */

void drive_msg_from(struct driver *d, zn_return_address from, struct zn_msg msg)
{
    /* As if the HELLO of a client had proved its ids. */
    uint64_t origin = msg.kind == ZN_BYE ? msg.incarnation : msg.id.origin;
    drive(d, (struct zn_event){.type = ZN_EV_MSG,
                               .peer = -1,
                               .from = from,
                               .msg = &msg,
                               .principal = {.owner = from, .origin = origin}});
}

void drive_hello_from(struct driver *d, zn_return_address from, int peer, uint64_t incarnation)
{
    drive_msg_from(d, from, hello(d, peer, incarnation));
}

void drive_bye_from(struct driver *d, zn_return_address from, const char *sender,
                    uint64_t incarnation)
{
    struct zn_msg msg = drive_msg(ZN_BOUNCE, ZN_BYE, sender);
    msg.incarnation = incarnation;
    drive_msg_from(d, from, msg);
}

void drive_submit(struct driver *d, zn_return_address from, struct zmqnet_id id)
{
    struct zn_msg msg = drive_msg(ZN_SINGLE, ZN_SUBMIT, "");
    msg.id = id;
    msg.budget_ms = 5000;
    drive_msg_from(d, from, msg);
}

/* ---- our user and our handler ---- */

void drive_call(struct driver *d, struct zn_call_spec spec)
{
    if (spec.timeout_us == 0)
        spec.timeout_us = 5 * ZN_SECOND;
    if (spec.attempts == 0)
        spec.attempts = 1;
    if (spec.ask == ZN_ASK_ALL)
        spec.target = -1;
    drive(d, (struct zn_event){.type = ZN_EV_CALL, .peer = -1, .call = &spec});
}

void drive_ask(struct driver *d, int target)
{
    drive_call(d, (struct zn_call_spec){.ask = ZN_ASK_ONE, .target = target});
}

void drive_answer(struct driver *d, int code, struct zn_blob *body)
{
    drive(d, (struct zn_event){
                 .type = ZN_EV_ANSWER, .peer = -1, .token = d->token, .code = code, .body = body});
}
