/* SPDX-License-Identifier: MIT */
/*
 * The invariants of the mesh's tables between two steps: counts against lists, sizes against
 * limits.
 */
#include "sim/mesh/tables.h"

#include "mesh/core/internal.h"
#include "mesh/core/limits.h"

#include <assert.h>

/* First those in flight, then those in the queue. */
static void deliveries_check(const struct zn_mesh *m, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    uint32_t inflight_n = 0, queue_n = 0, prev = ZN_NONE;
    size_t queue_bytes = 0;
    for (uint32_t slot = p->deliveries.head; slot != ZN_NONE; slot = p->sendings[slot].links.next) {
        const struct zn_sending *t = &p->sendings[slot];
        assert(t->links.prev == prev && m->calls.at[slot].state != ZN_CALL_FREE);
        prev = slot;
        if (t->state == ZN_DELIVERY_SENT) {
            assert(queue_n == 0);
            inflight_n++;
            continue;
        }
        assert(t->state == ZN_DELIVERY_QUEUED || t->state == ZN_DELIVERY_RETRY);
        assert(queue_n > 0 || p->queue.head == slot);
        queue_bytes += zn_blob_bytes(m->calls.at[slot].spec.body);
        queue_n++;
    }
    assert(p->deliveries.tail == prev && p->inflight_n == inflight_n);
    assert(p->queue.n == queue_n && p->queue.bytes == queue_bytes);
    assert(queue_n > 0 || p->queue.head == ZN_NONE);
}

static void peer_check(const struct zn_mesh *m, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    deliveries_check(m, peer);
    assert(p->queue.n <= m->limits.calls_max && p->inflight_n <= m->limits.calls_max);
    bool open = p->link.state == ZN_LINK_OPEN,
         connected = open || p->link.state == ZN_LINK_HELLO_SENT;
    assert(!zn_peer_is_up(p) || open);
    assert(connected == (m->link_connections[peer] != 0));
    assert(!connected || zn_link_find(m, m->link_connections[peer]) == peer);
    /* The TICK after a removal gives up all deliveries. */
    bool removed = !p->name && zn_timer_is_set(&p->timer);
    assert(connected || removed || !zn_timer_is_set(&p->timer));
    assert(p->name || removed || p->queue.n + p->inflight_n == 0);
    assert(!connected || p->link.legacy || zn_timer_is_set(&p->timer) || m->phase == ZN_PHASE_LEFT);
    assert(p->queue.n == 0 || zn_set_has(&m->queued, peer));
    const struct zn_peer_counts *n = &p->counts;
    const uint64_t *all = n->outcomes;
    assert(peer == m->self || n->sent + all[ZMQNET_OUTCOME_NEVER_SENT] >=
                                  all[ZMQNET_OUTCOME_ACKED] + all[ZMQNET_OUTCOME_REFUSED]);
}

static size_t call_check(const struct zn_mesh *m, const struct zn_call *c)
{
    uint32_t pending = 0, have = 0;
    size_t reply_bytes = 0;
    if (c->state == ZN_CALL_FREE)
        return 0;
    for (int p = 0; p < (int)m->n; p++) {
        const struct zmqnet_delivery *r = &m->calls.deliveries[c->slot * m->n + (uint32_t)p];
        reply_bytes += r->reply_bytes;
        if (!r->name || !zn_call_has_member(m, c, p))
            continue;
        if (m->peers[p].sendings[c->slot].state != ZN_DELIVERY_SETTLED)
            pending++;
        else if (r->outcome == ZMQNET_OUTCOME_SELF || r->outcome == ZMQNET_OUTCOME_ACKED)
            have++;
    }
    if (zn_call_is_own(m, c)) {
        assert(m->calls.by_seq[c->id.seq % ZN_CALLS_MAX] == c->slot + 1);
        assert(c->id.seq > m->calls.low_watermark);
    }
    bool unassigned = zn_is_client(m) && c->via < 0;
    assert(unassigned || c->pending == pending);
    assert(zn_is_client(m) || c->have == have);
    assert(c->pending == 0 || zn_timer_is_set(&c->clock.timer));
    assert(reply_bytes == c->reply_bytes);
    return zn_blob_bytes(c->spec.body) + reply_bytes;
}

static size_t served_check(const struct zn_mesh *m, const struct zn_dedup_entry *s)
{
    if (!s->used)
        return 0;
    assert(zn_index_find(&m->dedup.by_id, m->origins.at[s->origin].origin, s->id.seq) ==
           (uint32_t)(s - m->dedup.at));
    if (s->call != ZN_NONE)
        assert(m->calls.at[s->call].served == (uint32_t)(s - m->dedup.at));
    return zn_blob_bytes(s->reply);
}

void mesh_check(const struct zn_mesh *m)
{
    size_t call_bytes = 0, served_bytes = 0;
    uint32_t open = 0, used = 0;
    for (int p = 0; p < (int)m->n; p++)
        peer_check(m, p);
    for (uint32_t i = 0; i < m->calls.fresh; i++) {
        enum zn_call_state state = m->calls.at[i].state;
        call_bytes += call_check(m, &m->calls.at[i]);
        if (state == ZN_CALL_SELF || state == ZN_CALL_OPEN)
            open++;
    }
    for (uint32_t i = 0; i < m->dedup.fresh; i++) {
        served_bytes += served_check(m, &m->dedup.at[i]);
        if (m->dedup.at[i].used)
            used++;
    }
    assert(open == m->calls.open.total && call_bytes == m->calls.bytes);
    assert(call_bytes <= m->limits.call_bytes_max);
    assert(used == m->dedup.running.total + m->dedup.idle.total);
    assert(served_bytes == m->dedup.bytes.total);
}
