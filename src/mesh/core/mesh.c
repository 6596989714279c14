/* SPDX-License-Identifier: MIT */
/*
 * Opens and closes the mesh, and hands each event to a file below.
 *
 * All memory is allocated in zn_mesh_open(). A step sets the time, records one event, decides about
 * the changed calls, and leaves the actions in `out`. Time never runs backwards. One thread owns
 * the mesh.
 */
#include "mesh/core/mesh.h"

#include <assert.h>
#include <stdlib.h>

#include "base/id.h"
#include "mesh/core/actions.h"
#include "mesh/core/call.h"
#include "mesh/core/call_table.h"
#include "mesh/core/deadline.h"
#include "mesh/core/dedup.h"
#include "mesh/core/drain.h"
#include "mesh/core/flush.h"
#include "mesh/core/handshake.h"
#include "mesh/core/internal.h"
#include "mesh/core/legacy.h"
#include "mesh/core/link.h"
#include "mesh/core/peer.h"
#include "mesh/core/quorum.h"
#include "mesh/core/reconfigure.h"
#include "mesh/core/recv_reply.h"
#include "mesh/core/recv_request.h"

/* ---- opening ---- */

static size_t max(size_t a, size_t b) { return a > b ? a : b; }

/* A limit of 0 means the maximum of limits.h, raised if needed to fit the longest message. */
static void limits_fill(struct zn_mesh_config *c)
{
    if (c->calls_max == 0)
        c->calls_max = ZN_CALLS_MAX;
    if (c->served_max == 0)
        c->served_max = ZN_SERVED_MAX;
    if (c->origins_max == 0)
        c->origins_max = ZN_ORIGINS_MAX;
    if (c->queue_messages_max == 0)
        c->queue_messages_max = ZN_QUEUE_MESSAGES_MAX;
    if (c->inflight_messages_max == 0)
        c->inflight_messages_max = ZN_INFLIGHT_MESSAGES_MAX;
    if (c->call_bytes_max == 0)
        c->call_bytes_max =
            max(zn_scaled_bytes(c->scale, ZN_SIZE_REQUEST_TABLE), 2 * c->message_max);
    if (c->served_bytes_max == 0)
        c->served_bytes_max = zn_scaled_bytes(c->scale, ZN_SIZE_DEDUP_TABLE);
    if (c->queue_bytes_max == 0)
        c->queue_bytes_max = max(zn_scaled_bytes(c->scale, ZN_SIZE_PEER_QUEUE), c->message_max);
}

void zn_mesh_set_scale(struct zn_mesh *m, struct zn_scale scale)
{
    m->limits.scale = scale;
    m->limits.call_bytes_max = 0;
    m->limits.served_bytes_max = 0;
    m->limits.queue_bytes_max = 0;
    limits_fill(&m->limits);
}

static int tables_open(struct zn_mesh *m, uint64_t seed)
{
    const struct zn_mesh_config *limits = &m->limits;
    size_t deliveries = (size_t)limits->calls_max * m->n;
    m->calls.at = calloc(limits->calls_max, sizeof *m->calls.at);
    m->calls.deliveries = calloc(deliveries, sizeof *m->calls.deliveries);
    m->dedup.at = calloc(limits->served_max, sizeof *m->dedup.at);
    m->origins.at = calloc(limits->origins_max, sizeof *m->origins.at);
    if (!m->calls.at || !m->calls.deliveries || !m->dedup.at || !m->origins.at ||
        !zn_reconfigure_alloc_sendings(m, m->n))
        return ZMQNET_ENOMEM;
    if (!zn_is_client(m)) {
        m->trace.at = calloc(ZN_TRACE_MAX, sizeof *m->trace.at);
        m->drain.at = calloc(1u << ZN_SLOT_BITS, sizeof *m->drain.at);
        if (!m->trace.at || !m->drain.at)
            return ZMQNET_ENOMEM;
    }
    int rc = zn_index_init(&m->dedup.by_id, limits->served_max, seed + 1);
    if (rc == 0)
        rc = zn_index_init(&m->origins.by_number, limits->origins_max, seed + 2);
    if (rc == 0)
        rc = zn_heap_init(&m->heap, limits->calls_max + ZN_REPLICAS_MAX + 1);
    return rc;
}

static void lists_open(struct zn_mesh *m)
{
    zn_timer_init(&m->drain.timer, ZN_TAG_DRAIN);
    zn_list_init(&m->dedup.due);
    for (int i = 0; i < ZN_ORIGIN_STATES; i++)
        zn_list_init(&m->origins.lists[i]);
    for (int i = 0; i < ZN_QUOTA_BUCKETS; i++) {
        zn_list_init(&m->calls.reported[i]);
        zn_list_init(&m->dedup.by_age[i]);
    }
    for (int p = 0; p < ZN_REPLICAS_MAX; p++) {
        zn_timer_init(&m->peers[p].timer, ZN_TAG_PEER | (uint32_t)p);
        zn_list_init(&m->peers[p].deliveries);
        m->peers[p].queue.head = ZN_NONE;
    }
    m->calls.free = ZN_NONE;
    m->dedup.free = ZN_NONE;
}

int zn_mesh_open(const struct zn_mesh_config *config, uint64_t now_us, struct zn_mesh **out)
{
    assert(config->incarnation != 0 && config->self < (int)config->peers->n);
    assert(config->calls_max <= ZN_CALLS_MAX);
    struct zn_mesh *m = calloc(1, sizeof *m);
    if (!m)
        return ZMQNET_ENOMEM;
    m->limits = *config;
    limits_fill(&m->limits);
    m->peer_file = zn_peers_ref(config->peers);
    m->n = (uint32_t)config->peers->n;
    m->members_n = (uint32_t)config->peers->members_n;
    m->self = config->self;
    m->via_only = config->via;
    m->incarnation = config->incarnation;
    m->opened_us = now_us;
    m->now_us = now_us;
    m->out_max = zn_mesh_actions_max(m);
    lists_open(m);
    zn_rand_seed(&m->rand, config->seed);
    m->dedup.secret = zn_rand_u64(&m->rand);
    m->dedup.anonymous.origin = zn_id_lent(m->dedup.secret, m->incarnation);
    struct zn_rand rand = {{0}};
    zn_rand_seed(&rand, m->dedup.secret);
    m->quota_hash = zn_hash_new(&rand);
    int rc = tables_open(m, m->dedup.secret);
    for (int p = 0; p < (int)m->n && rc == 0; p++) {
        const char *name = zn_reconfigure_intern_name(m, m->peer_file->replicas[p].owner.name);
        if (!name)
            rc = ZMQNET_ENOMEM;
        else if (*name)
            zn_peer_open(m, p, name);
        else /* a free slot: after fork() a client begins anew with the slots of its last update */
            m->peers[p].state = ZMQNET_STATE_DOWN;
    }
    if (rc != 0) {
        zn_mesh_close(&m);
        return rc;
    }
    m->self_name = m->self < 0 ? "" : m->peers[m->self].name;
    *out = m;
    return 0;
}

void zn_mesh_close(struct zn_mesh **mesh)
{
    struct zn_mesh *m = *mesh;
    if (!m)
        return;
    for (uint32_t i = 0; i < m->calls.fresh; i++)
        if (m->calls.at[i].state != ZN_CALL_FREE)
            zn_call_table_free(m, &m->calls.at[i]);
    for (uint32_t i = 0; i < m->dedup.fresh; i++)
        zn_blob_drop(&m->dedup.at[i].reply);
    zn_reconfigure_close(m);
    zn_heap_free(&m->heap);
    zn_index_free(&m->origins.by_number);
    zn_index_free(&m->dedup.by_id);
    free(m->drain.at);
    free(m->trace.at);
    free(m->origins.at);
    free(m->dedup.at);
    free(m->calls.deliveries);
    free(m->calls.at);
    zn_peers_drop(&m->peer_file);
    free(m);
    *mesh = NULL;
}

/* ---- stepping ---- */

/* The phase never goes back. */
static void enter(struct zn_mesh *m, enum zn_phase phase)
{
    if (m->phase < phase)
        m->phase = phase;
}

static void tick(struct zn_mesh *m)
{
    /* In the worst case one timer fails a delivery of every open call and pings all peers. Timers
     * stay due while the step lacks the capacity for that. */
    size_t worst_case = 2 * (size_t)m->limits.calls_max + 2 * m->n;
    while (m->out->n + worst_case < m->out_max) {
        const struct zn_timer *t = zn_heap_pop_due(&m->heap, m->now_us);
        if (!t)
            return;
        if (t->tag == ZN_TAG_DRAIN)
            zn_drain_tick(m);
        else if (t->tag & ZN_TAG_PEER)
            zn_link_tick(m, (int)(t->tag & ~ZN_TAG_PEER));
        else
            zn_deadline_tick(m, &m->calls.at[t->tag]);
    }
}

/* A message on a connection of ours, before the answer to our HELLO. */
static void first_message(struct zn_mesh *m, int peer, zn_return_address from, struct zn_msg *msg)
{
    if (msg->kind == ZN_HELLO) {
        m->peers[peer].abilities = msg->abilities;
        zn_link_answered(m, peer, msg);
    } else if (msg->kind == ZN_LEGACY) {
        zn_link_legacy(m, peer, from);
    } else {
        zn_count_bad(m, ZN_COUNT_no_hello, peer);
        if (msg->kind == ZN_REQUEST)
            zn_recv_request_refuse(m, from, msg, ZMQNET_EHELLO);
    }
}

static void link_message(struct zn_mesh *m, int peer, zn_return_address from, struct zn_msg *msg,
                         const struct zn_principal *who)
{
    zn_link_heard(m, peer);
    switch (msg->kind) {
    case ZN_REPLY: zn_recv_reply(m, peer, msg); return;
    case ZN_REQUEST:
        if (zn_is_client(m)) /* which has no handler */
            zn_count_bad(m, ZN_COUNT_unknown_kind, peer);
        else
            zn_recv_request(m, peer, from, msg);
        return;
    case ZN_LONG_POLL:
        if (zn_is_client(m))
            zn_count_bad(m, ZN_COUNT_unknown_kind, peer);
        else
            zn_recv_request_long_poll(m, peer, from, msg, who);
        return;
    case ZN_PING:
        zn_link_pinged(m, peer);
        zn_handshake_record(m, peer, msg, true);
        if (msg->closing)
            zn_peer_change(m, peer, ZMQNET_STATE_CLOSING, ZMQNET_CAUSE_CLOSING);
        if (*msg->target)
            zn_link_probe_suspects(m, peer, msg->target);
        zn_recv_request_ping(m, peer, from, msg);
        return;
    case ZN_PONG:
        zn_handshake_record(m, peer, msg, true);
        zn_link_pong(m, peer, msg);
        return;
    case ZN_HELLO: return; /* a duplicate */
    case ZN_BYE:
        if (msg->id.origin == 0)
            zn_link_bye(m, peer);
        else if (!zn_is_unlisted(m, peer)) /* which would end the ids of a client */
            zn_dedup_bye(m, msg->id.origin, 0);
        return;
    case ZN_LEGACY: zn_legacy_answer(m, peer, msg); return;
    default: zn_count_bad(m, ZN_COUNT_unknown_kind, peer); return;
    }
}

static void message(struct zn_mesh *m, zn_return_address from, struct zn_msg *msg,
                    const struct zn_principal *who)
{
    int peer = zn_link_find(m, zn_return_connection(from));
    zn_count(m, ZN_COUNT_messages_in);
    if (who->proof == ZN_PROOF_MISSING)
        zn_count(m, ZN_COUNT_without_key);
    if (peer >= 0)
        m->peers[peer].without_key = who->proof == ZN_PROOF_MISSING;
    if (peer < 0)
        zn_recv_request_unlinked(m, from, msg, who);
    else if (m->peers[peer].link.state == ZN_LINK_HELLO_SENT)
        first_message(m, peer, from, msg);
    else
        link_message(m, peer, from, msg, who);
}

/* An unreadable message is answered to a client, never to a peer. */
static void bad_input(struct zn_mesh *m, const struct zn_event *in)
{
    const struct zn_msg unread = {.kind = ZN_REPLY};
    int peer = zn_link_find(m, zn_return_connection(in->from));
    zn_count_bad(m, in->counter, peer);
    if (in->msg && in->msg->id.seq != 0) /* a posted message has no seq */
        zn_recv_request_refuse(m, in->from, in->msg, in->code);
    else if (!in->msg && peer < 0)
        zn_recv_request_refuse(m, in->from, &unread, in->code);
}

/* After BYE no connection is made or kept. */
static bool comes_too_late(const struct zn_mesh *m, const struct zn_event *in)
{
    bool greets = in->type == ZN_EV_MSG && (in->msg->kind == ZN_HELLO || in->msg->kind == ZN_PING);
    return m->phase == ZN_PHASE_LEFT && (greets || in->type == ZN_EV_DIALLED ||
                                         in->type == ZN_EV_DIAL_FAILED || in->type == ZN_EV_CLOSED);
}

static void dispatch(struct zn_mesh *m, const struct zn_event *in)
{
    if (comes_too_late(m, in))
        return;
    switch (in->type) {
    case ZN_EV_TICK: tick(m); return;
    case ZN_EV_REACHED:
        m->peers[in->peer].rtt_us = in->rtt_us;
        m->peers[in->peer].path = in->cause;
        return;
    case ZN_EV_MTU_OK: zn_peer_mtu_ok(m, in->peer); return;
    case ZN_EV_DIALLED: zn_link_dialled(m, in->peer, in->connection); return;
    case ZN_EV_DIAL_FAILED: zn_link_dial_failed(m, in->peer, in->cause); return;
    case ZN_EV_CLOSED:
        zn_drain_remove_client(m, in->connection);
        zn_link_closed(m, in->connection);
        return;
    case ZN_EV_PROGRESS: zn_link_progress(m, in->connection); return;
    case ZN_EV_BODY_PROGRESS: zn_deadline_extend(m, in->id, in->connection); return;
    case ZN_EV_MSG: message(m, in->from, in->msg, &in->principal); return;
    case ZN_EV_CALL: zn_call_begin(m, in->call); return;
    case ZN_EV_ANSWER: zn_recv_request_answer(m, in->token, in->code, in->body); return;
    case ZN_EV_INTERIM: zn_recv_request_interim(m, in->token, in->body); return;
    case ZN_EV_COUNT: zn_count_bad(m, in->counter, -1); return;
    case ZN_EV_BAD: bad_input(m, in); return;
    case ZN_EV_REVOKED: zn_deadline_expire_revoked(m, in->revoked); return;
    case ZN_EV_DRAIN:
        enter(m, ZN_PHASE_DRAINING);
        if (!zn_is_client(m))
            zn_drain_begin(m);
        return;
    case ZN_EV_CLOSE:
        enter(m, ZN_PHASE_CLOSING);
        zn_deadline_expire_all(m);
        return;
    case ZN_EV_BYE:
        zn_link_send_byes(m);
        enter(m, ZN_PHASE_LEFT);
        return;
    case ZN_EV_FLUSH: zn_flush(m); return;
    }
    assert(false);
}

/* The actions of the previous step have been executed, so what they pointed to can be freed. */
static void step_begin(struct zn_mesh *m, uint64_t now_us, struct zn_actions *out,
                       const char *address)
{
    m->out = out;
    m->out->n = 0;
    m->address = address;
    if (now_us > m->now_us)
        m->now_us = now_us;
    if (m->calls.changed_n > 0)
        zn_call_table_free_finished(m);
    if (m->phase == ZN_PHASE_OPENED) { /* actions can be emitted from now on */
        m->phase = ZN_PHASE_RUNNING;
        zn_reconfigure_dial(m);
    }
}

void zn_mesh_shrink(struct zn_mesh *m, uint64_t now_us)
{
    if (now_us > m->now_us)
        m->now_us = now_us;
    zn_call_table_free_finished(m);
    zn_dedup_expire(m);
}

enum zn_update_fault zn_mesh_update(struct zn_mesh *m, uint64_t now_us, struct zn_update *u,
                                    struct zn_actions *out)
{
    step_begin(m, now_us, out, NULL);
    return zn_reconfigure_apply(m, u);
}

int zn_mesh_step(struct zn_mesh *m, uint64_t now_us, const struct zn_event *in,
                 struct zn_actions *out)
{
    step_begin(m, now_us, out, in->address);
    dispatch(m, in);
    if (m->calls.changed_n > 0)
        zn_quorum_decide(m);
    return in->type == ZN_EV_FLUSH && zn_flush_is_due(m);
}

uint64_t zn_mesh_last_seq(const struct zn_mesh *m) { return m->calls.seq; }

uint64_t zn_mesh_next_us(const struct zn_mesh *m)
{
    return m->phase == ZN_PHASE_OPENED ? 0 : zn_heap_next_us(&m->heap);
}

/* Each open call can complete and report progress in one step, and a tick needs capacity for two
 * worst-case timers. */
size_t zn_mesh_actions_max(const struct zn_mesh *m)
{
    return 4 * (size_t)m->limits.calls_max + 8 * (size_t)ZN_REPLICAS_MAX + 256;
}
