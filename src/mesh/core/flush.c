/* SPDX-License-Identifier: MIT */
/*
 * The end of a turn: sends the queued answers, and to each peer as many requests as its in-flight
 * limit allows.
 *
 * A broadcast at the head of several queues is sent to all those peers together, so that the driver
 * encodes it once.
 */
#include "mesh/core/flush.h"

#include <assert.h>

#include "base/units.h"
#include "mesh/core/actions.h"
#include "mesh/core/call_table.h"
#include "mesh/core/dedup.h"
#include "mesh/core/delivery.h"
#include "mesh/core/internal.h"
#include "mesh/core/legacy.h"
#include "mesh/core/limits.h"
#include "mesh/core/link.h"
#include "mesh/core/quorum.h"

/* The most of a client's timeout that is reserved for the return of the receipt. */
#define MARGIN_MAX_US (100 * ZN_MS)

/* Reserves one action per call, since every call may still complete at the end of the step. */
static bool actions_fit(const struct zn_mesh *m, size_t actions)
{
    return m->out->n + actions + m->limits.calls_max <= m->out_max;
}

/* ---- requests ---- */

static uint32_t budget_ms(const struct zn_mesh *m, const struct zn_call *c)
{
    uint64_t deadline_us = c->clock.deadline_us;
    uint64_t left_us = deadline_us > m->now_us ? deadline_us - m->now_us : 0;
    uint64_t margin_us = left_us / 10 < MARGIN_MAX_US ? left_us / 10 : MARGIN_MAX_US;
    if (zn_is_client(m))
        left_us -= margin_us;
    uint64_t ms = left_us / ZN_MS;
    return ms > 0 ? (uint32_t)ms : 1;
}

/* A client sends a request for one replica as a SUBMIT with a target, which may be the coordinator
 * itself. A client with several coordinators sends no low watermark: the next coordinator would
 * refuse as too old the requests still in flight from the previous one. */
static void fill_in_for_client(struct zn_mesh *m, const struct zn_call *c, int peer,
                               struct zn_msg *msg)
{
    const struct zn_call_spec *spec = &c->spec;
    msg->rerun = zn_call_sending(m, c, peer)->rerun;
    msg->attempts = spec->attempts == ZMQNET_ATTEMPTS ? 0 : spec->attempts; /* 0: the default */
    msg->quorum = spec->quorum;
    msg->low_watermark = m->via_only < 0 ? 0 : zn_call_table_low_watermark(m);
    if (spec->ask == ZN_ASK_ONE)
        msg->target = zn_call_delivery(m, c, spec->target >= 0 ? spec->target : c->via)->name;
}

static void emit_request(struct zn_mesh *m, struct zn_call *c, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    bool client = zn_is_client(m);
    enum zn_kind kind = client ? ZN_SUBMIT : ZN_REQUEST;
    if (c->spec.ask == ZN_ASK_STATUS)
        kind = ZN_STATUS;
    zn_return_address to = p->link.legacy ? p->link.legacy : m->link_connections[peer];
    enum zn_type type = kind == ZN_SUBMIT ? ZN_SINGLE : ZN_BOUNCE;
    struct zn_action *a = zn_actions_send(m, to, type, kind);
    a->msg.id = c->id;
    a->msg.reload = c->spec.reload;
    a->msg.body = c->spec.body;
    a->msg.budget_ms = budget_ms(m, c);
    a->msg.idempotent = c->spec.idempotent;
    a->msg.channel = c->spec.channel;
    if (client)
        fill_in_for_client(m, c, peer, &a->msg);
    else if (zn_call_is_own(m, c))
        a->msg.low_watermark = zn_call_table_low_watermark(m);
    else
        a->msg.low_watermark = c->low_watermark;
    a->msg.owner = c->owner;
    if (c->spec.channel == ZMQNET_CHANNEL_LOG)
        a->msg.key = c->key;
    if (p->link.legacy) /* whose handler sees the name */
        a->msg.sender = m->self_name;
}

static void request_sent(struct zn_mesh *m, struct zn_call *c, int peer)
{
    zn_delivery_sent(m, c, peer);
    if (m->peers[peer].inflight_n == zn_call_weight(c))
        zn_link_expect_answer(m, peer);
}

/* Also sends the request just emitted to the other peers whose queue it heads. */
static void flush_same(struct zn_mesh *m, struct zn_call *c, int peer)
{
    ZN_SET_EACH (other, &m->queued) {
        if (other == peer || m->peers[other].queue.head != c->slot || m->peers[other].link.legacy ||
            !zn_delivery_is_ready(m, other) || !actions_fit(m, 1))
            continue;
        struct zn_action *a = zn_actions_emit(m, ZN_ACT_SEND);
        a->same = true;
        a->to = m->link_connections[other];
        zn_count(m, ZN_COUNT_messages_out);
        request_sent(m, c, other);
    }
}

/* Sends a bounded number of bytes, for fairness between peers. */
static void flush_requests(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    size_t bytes = 0;
    while (bytes < ZN_FLUSH_BYTES_MAX && actions_fit(m, 1) && zn_delivery_is_ready(m, peer)) {
        struct zn_call *c = &m->calls.at[p->queue.head];
        if (p->link.legacy && !zn_legacy_accepts(m, c, peer))
            continue;
        bytes += zn_blob_bytes(c->spec.body) + ZN_MESSAGE_HEAD_MAX;
        emit_request(m, c, peer);
        request_sent(m, c, peer);
        if (!p->link.legacy)
            flush_same(m, c, peer);
    }
    if (p->queue.n == 0)
        zn_set_remove(&m->queued, peer);
}

/* ---- answers ---- */

/* Answers a REQUEST with the handler's result. A peer that has reconnected will retry on its new
 * connection; a removed peer gets no answer. */
static void emit_result(struct zn_mesh *m, struct zn_dedup_entry *s)
{
    bool legacy = s->kind == ZN_LEGACY && s->type == ZN_BOUNCE;
    if (s->request_return == 0)
        return;
    if (s->from >= 0 && zn_return_connection(s->request_return) != m->link_connections[s->from])
        return;
    enum zn_type type = legacy && s->code != 0 ? ZN_ERROR : ZN_BOUNCE;
    enum zn_kind kind = legacy ? ZN_LEGACY : ZN_REPLY;
    struct zn_action *a = zn_actions_send(m, s->request_return, type, kind);
    a->msg.id = s->id;
    a->msg.code = s->code;
    a->msg.body = s->reply;
}

/* The answer to a SUBMIT: the receipt. */
static void emit_receipt(struct zn_mesh *m, struct zn_dedup_entry *s)
{
    assert(s->call != ZN_NONE);
    const struct zn_call *c = &m->calls.at[s->call];
    assert(c->state == ZN_CALL_REPORTED);
    enum zn_kind kind = s->kind == ZN_LEGACY ? ZN_LEGACY : ZN_REPLY;
    struct zn_msg *msg = &zn_actions_send(m, s->submit_return, ZN_SINGLE, kind)->msg;
    msg->id = (struct zmqnet_id){s->client_origin, c->id.seq};
    msg->code = c->status;
    msg->rerun = s->rerun;
    msg->deliveries = zn_quorum_receipt(m, c, &msg->deliveries_n);
    msg->need = c->need;
    msg->have = c->have;
    msg->peers_hash = c->peers_hash;
}

static void flush_answers(struct zn_mesh *m)
{
    struct zn_list *list = &m->dedup.due;
    struct zn_chain chain = ZN_CHAIN(m->dedup.at, in_answers);
    while (list->head != ZN_NONE && actions_fit(m, 2)) {
        uint32_t slot = list->head;
        struct zn_dedup_entry *s = &m->dedup.at[slot];
        zn_list_remove(list, chain, slot);
        if (s->answers & ZN_ANSWER_REQUEST)
            emit_result(m, s);
        if (s->answers & ZN_ANSWER_SUBMIT)
            emit_receipt(m, s);
        s->answers = 0;
    }
}

/* ---- both ---- */

void zn_flush(struct zn_mesh *m)
{
    zn_dedup_free_ended(m);        /* no action points to their calls yet */
    ZN_SET_EACH (peer, &m->queued) /* first: the peers have to work, while clients only wait */
        flush_requests(m, peer);
    flush_answers(m);
}

bool zn_flush_is_due(const struct zn_mesh *m)
{
    ZN_SET_EACH (peer, &m->queued)
        if (zn_delivery_is_ready(m, peer))
            return true;
    return m->dedup.due.head != ZN_NONE;
}
