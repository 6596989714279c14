/* SPDX-License-Identifier: MIT */
/*
 * Starts calls, and evicts old ones when the call table is full.
 *
 * On a replica our own handler runs first; if it refuses, nothing is sent. Then a delivery begins
 * for each peer. A client's call has a single delivery, to its coordinator: either a fixed replica,
 * or any that is up (coordinator.c).
 */
#include "mesh/core/call.h"

#include <assert.h>

#include "mesh/core/actions.h"
#include "mesh/core/call_table.h"
#include "mesh/core/dedup.h"
#include "mesh/core/delivery.h"
#include "mesh/core/internal.h"
#include "mesh/core/isolation.h"
#include "mesh/core/limits.h"
#include "mesh/core/link.h"

/* ---- eviction ---- */

/* Evicts the oldest complete call of a bucket, with its stragglers and receipt, so that a slow peer
 * cannot fill the table. Never evicts `c`. Returns false if there is no candidate. */
static bool evict_oldest(struct zn_mesh *m, uint32_t bucket, const struct zn_call *c)
{
    uint32_t slot = m->calls.reported[bucket].head;
    for (int i = 0; i < ZN_SEARCH_MAX && slot != ZN_NONE; i++) {
        struct zn_call *old = &m->calls.at[slot];
        struct zn_dedup_entry *s = old->served == ZN_NONE ? NULL : &m->dedup.at[old->served];
        assert(old->state == ZN_CALL_REPORTED);
        slot = old->links.next;
        if (old == c || (s && !zn_dedup_is_answered(m, s)))
            continue;
        zn_delivery_give_up_all(m, old, ZMQNET_CAUSE_EVICTED);
        if (s)
            zn_dedup_free(m, s);
        else
            zn_call_table_free(m, old);
        return true;
    }
    return false;
}

static bool evict_one(struct zn_mesh *m, uint32_t bucket, const struct zn_call *c)
{
    uint32_t largest = zn_quota_victim(&m->calls.complete, bucket);
    if (evict_oldest(m, largest, c))
        return true;
    return largest != bucket && evict_oldest(m, bucket, c);
}

struct zn_call *zn_call_open(struct zn_mesh *m, const struct zn_call_spec *spec,
                             struct zmqnet_id id, uint32_t bucket)
{
    bool fits = zn_blob_bytes(spec->body) <= m->limits.call_bytes_max &&
                zn_quota_allows(&m->calls.open, bucket, m->limits.calls_max) &&
                zn_quota_allows(&m->calls.open_bytes, bucket, m->limits.call_bytes_max);
    struct zn_call *c = fits ? zn_call_table_alloc(m, spec, id, bucket) : NULL;
    while (!c && fits && evict_one(m, bucket, NULL))
        c = zn_call_table_alloc(m, spec, id, bucket);
    if (!c) {
        zn_count(m, ZN_COUNT_calls_full);
        return NULL;
    }
    zn_call_table_plan_retry(c);
    zn_call_table_arm(m, c);
    zn_count(m, spec->ask == ZN_ASK_ALL ? ZN_COUNT_broadcasts : ZN_COUNT_requests);
    return c;
}

/* The replies of a receipt must fit into a message, and all replies into the table's memory. */
enum zmqnet_cause zn_call_keep_reply(struct zn_mesh *m, struct zn_call *c, int peer,
                                     struct zn_blob *reply)
{
    struct zmqnet_delivery *r = zn_call_delivery(m, c, peer);
    size_t bytes = zn_blob_bytes(reply);
    size_t max = m->limits.message_max;
    if (bytes == 0)
        return ZMQNET_CAUSE_NONE;
    if (c->served != ZN_NONE && max > ZN_CLIENT_MESSAGE_MAX_MAX)
        max = ZN_CLIENT_MESSAGE_MAX_MAX;
    if (c->reply_bytes + bytes > max)
        return ZMQNET_CAUSE_REPLY_DROPPED;
    while (m->calls.bytes + bytes > m->limits.call_bytes_max)
        if (!evict_one(m, c->bucket, c))
            return ZMQNET_CAUSE_REPLY_DROPPED;
    c->reply_bytes += bytes;
    m->calls.bytes += bytes;
    zn_call_sending(m, c, peer)->reply = zn_blob_ref(reply);
    r->reply = reply->data;
    r->reply_bytes = bytes;
    return ZMQNET_CAUSE_NONE;
}

/* ---- starting a call ---- */

static void client_run(struct zn_mesh *m, struct zn_call *c)
{
    zn_call_set_state(c, ZN_CALL_OPEN);
    c->via = c->spec.ask == ZN_ASK_STATUS ? c->spec.target : m->via_only;
    if (c->spec.counts_crashes)
        zn_isolation_begin(m, c);
    if (c->via >= 0)
        zn_link_enable(m, c->via);
    if (c->via < 0 || zn_exposure_count(&c->exposure) > 0)
        zn_call_changed(m, c);
    else
        zn_delivery_begin(m, c, c->via);
}

void zn_call_run(struct zn_mesh *m, struct zn_call *c)
{
    assert(c->state == ZN_CALL_SELF);
    if (zn_is_client(m)) {
        client_run(m, c);
    } else if (zn_call_has_member(m, c, m->self)) {
        zn_actions_deliver(m, zn_call_table_token(c), m->self_name, ZMQNET_SENDER_REPLICA, c->id,
                           c->spec.channel, c->spec.body);
    } else {
        zn_delivery_begin(m, c, c->spec.target);
        zn_call_set_state(c, ZN_CALL_OPEN);
    }
}

zn_connection zn_mesh_post_connection(const struct zn_mesh *m, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    if (m->phase >= ZN_PHASE_CLOSING || peer == m->self || p->link.state != ZN_LINK_OPEN ||
        p->link.legacy)
        return 0;
    return m->link_connections[peer];
}

zn_connection zn_mesh_post_to(struct zn_mesh *m, int peer)
{
    zn_connection connection = zn_mesh_post_connection(m, peer);
    if (connection != 0)
        zn_count(m, ZN_COUNT_messages_out);
    return connection;
}

void zn_call_begin(struct zn_mesh *m, const struct zn_call_spec *spec)
{
    struct zn_call *c = NULL;
    int rc = ZMQNET_EFULL;
    if (spec->ask == ZN_ASK_ALL && !zn_is_client(m) && m->peer_file->replicas[m->self].is_joining) {
        rc = ZMQNET_ECLUSTER;
    } else if (spec->ask == ZN_ASK_ALL && spec->quorum > (int32_t)zn_broadcast_n(m)) {
        rc = ZMQNET_EINVAL;
    } else if (spec->ask == ZN_ASK_ALL && !zn_is_client(m) && !zn_is_member(m, m->self)) {
        rc = ZMQNET_ENOPEER;
    } else if (m->phase >= ZN_PHASE_DRAINING) {
        zn_count(m, ZN_COUNT_closing);
        rc = ZMQNET_ECLOSED;
    } else {
        uint32_t bucket = zn_is_client(m) ? 0 : (uint32_t)m->self;
        c = zn_call_open(m, spec, (struct zmqnet_id){0, 0}, bucket);
    }
    if (c) {
        zn_call_run(m, c);
        return;
    }
    /* Refused before anything began: no delivery, no id. */
    struct zn_action *a = zn_actions_emit(m, ZN_ACT_DONE);
    a->tag = spec->tag;
    a->done = (zmqnet_receipt){.status = rc, .via = ""};
    a->status_view = NULL;
    a->text = NULL;
}

void zn_call_self_done(struct zn_mesh *m, struct zn_call *c, int code, struct zn_blob *reply)
{
    assert(!zn_is_client(m));
    assert(c->state == ZN_CALL_SELF);
    zn_delivery_answer(m, c, m->self, code, zn_call_keep_reply(m, c, m->self, reply));
    zn_call_set_state(c, ZN_CALL_OPEN);
    if (c->spec.ask != ZN_ASK_ALL)
        return;
    c->refused_by_self = code != 0;
    const struct zmqnet_delivery *row = zn_call_delivery(m, c, 0);
    for (int p = 0; p < (int)m->n; p++) {
        if (p == m->self || !row[p].name)
            continue;
        if (code == 0)
            zn_delivery_begin(m, c, p);
        else
            zn_delivery_settle(m, c, p, ZMQNET_OUTCOME_NEVER_SENT, ZMQNET_CAUSE_COORDINATOR);
    }
}
