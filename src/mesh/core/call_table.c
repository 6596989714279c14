/* SPDX-License-Identifier: MIT */
/*
 * The call table: allocates, finds and frees calls.
 *
 * A client may ask for the receipt of its call again, so that call stays until another one needs
 * the slot. Any other call is freed in the step after its last delivery was settled, since actions
 * of this step point to the call.
 */
#include "mesh/core/call_table.h"

#include <assert.h>

#include "mesh/core/internal.h"
#include "mesh/core/peer.h"
#include "mesh/wire/limits.h"

/* Attempts are spread evenly over the timeout. Calls begin at different times, so no jitter is
 * needed. A long body may need the whole timeout to arrive, and is resent only after a lost
 * connection. */
void zn_call_table_plan_retry(struct zn_call *c)
{
    struct zn_call_clock *k = &c->clock;
    bool last = k->attempt >= c->spec.attempts || zn_blob_bytes(c->spec.body) > ZN_LONG_BYTES;
    if (last)
        k->retry_us = UINT64_MAX;
    else
        k->retry_us = k->start_us + k->attempt * (c->spec.timeout_us / c->spec.attempts);
}

void zn_call_table_arm(struct zn_mesh *m, struct zn_call *c)
{
    struct zn_call_clock *k = &c->clock;
    uint64_t at_us = k->deadline_us;
    if (k->retry_us < at_us)
        at_us = k->retry_us;
    if (k->backoff_until_us < at_us)
        at_us = k->backoff_until_us;
    if (k->linger_us < at_us)
        at_us = k->linger_us;
    if (!zn_timer_is_set(&k->timer) || at_us < k->timer.at_us)
        zn_timer_set(&m->heap, &k->timer, at_us);
}

uint32_t zn_call_table_quorum_size(const struct zn_mesh *m, int32_t quorum)
{
    uint32_t majority = zn_broadcast_n(m) / 2 + 1;
    if (quorum >= 0)
        return quorum == ZMQNET_QUORUM_ALL ? zn_broadcast_n(m) : (uint32_t)quorum;
    for (int p = 0; m->intersecting_n > majority && p < (int)m->n; p++)
        if (zn_takes_broadcasts(m, p) && zn_peer_is_up(&m->peers[p]) &&
            m->peers[p].names_hash == m->last_names_hash)
            return m->intersecting_n;
    return majority;
}

static void deliveries_reset(struct zn_mesh *m, const struct zn_call *c)
{
    struct zmqnet_delivery *deliveries = zn_call_delivery(m, c, 0);
    for (int p = 0; p < (int)m->n; p++) {
        bool takes_part = c->spec.ask != ZN_ASK_ALL || zn_takes_broadcasts(m, p);
        *zn_call_sending(m, c, p) = (struct zn_sending){.sent_us = m->now_us};
        deliveries[p] = (struct zmqnet_delivery){.name = takes_part ? m->peers[p].name : NULL};
    }
}

struct zn_call *zn_call_table_find_own(struct zn_mesh *m, uint64_t seq)
{
    uint32_t entry = m->calls.by_seq[seq % ZN_CALLS_MAX];
    if (entry == 0)
        return NULL;
    struct zn_call *c = &m->calls.at[entry - 1];
    return c->id.seq == seq ? c : NULL;
}

struct zn_call *zn_call_table_alloc(struct zn_mesh *m, const struct zn_call_spec *spec,
                                    struct zmqnet_id id, uint32_t bucket)
{
    struct zn_call_table *t = &m->calls;
    uint32_t slot = t->free;
    if (t->bytes + zn_blob_bytes(spec->body) > m->limits.call_bytes_max ||
        (slot == ZN_NONE && t->fresh == m->limits.calls_max))
        return NULL;
    if (slot != ZN_NONE) {
        t->free = t->at[slot].links.next;
    } else {
        slot = t->fresh++;
        zn_timer_init(&t->at[slot].clock.timer, slot);
    }
    if (id.origin == 0) {
        do
            id = (struct zmqnet_id){m->incarnation, ++t->seq};
        while (t->by_seq[id.seq % ZN_CALLS_MAX] != 0);
    }
    bool all = spec->ask == ZN_ASK_ALL;
    struct zn_call *c = &t->at[slot];
    assert(c->state == ZN_CALL_FREE);
    *c = (struct zn_call){
        .slot = slot,
        .bucket = bucket,
        .generation = c->generation + 1,
        .changed = c->changed, /* the slot may still be in that list */
        .served = ZN_NONE,
        .id = id,
        .via = m->self,
        .of = all ? zn_broadcast_n(m) : 1,
        .need = all ? zn_call_table_quorum_size(m, spec->quorum) : 1,
        .pending = all && !zn_is_client(m) ? zn_broadcast_n(m) : 1,
        .peers_hash = m->peer_file->hash,
        .traced = !zn_is_client(m) && spec->channel < ZMQNET_CHANNEL_REPLICAS,
        .clock = {.start_us = m->now_us,
                  .deadline_us = m->now_us + spec->timeout_us,
                  .retry_us = UINT64_MAX,
                  .backoff_until_us = UINT64_MAX,
                  .linger_us = UINT64_MAX,
                  .attempt = 1,
                  .timer = c->clock.timer},
    };
    c->spec = *spec;
    t->seq += zn_call_weight(c) - 1;
    t->batched_n += zn_call_weight(c) - 1;
    zn_blob_ref(spec->body);
    t->bytes += zn_blob_bytes(spec->body);
    zn_quota_charge(&t->open, bucket, zn_call_weight(c));
    zn_quota_charge(&t->open_bytes, bucket, zn_blob_bytes(spec->body));
    deliveries_reset(m, c);
    if (zn_call_is_own(m, c))
        t->by_seq[id.seq % ZN_CALLS_MAX] = slot + 1;
    zn_call_set_state(c, ZN_CALL_SELF);
    return c;
}

void zn_call_table_release_quota(struct zn_mesh *m, const struct zn_call *c)
{
    zn_quota_release(&m->calls.queries, c->bucket, c->query_bytes);
    zn_quota_release(&m->calls.open, c->bucket, zn_call_weight(c));
    zn_quota_release(&m->calls.open_bytes, c->bucket, zn_blob_bytes(c->spec.body));
}

void zn_call_table_free(struct zn_mesh *m, struct zn_call *c)
{
    struct zn_call_table *t = &m->calls;
    assert(c->state != ZN_CALL_FREE);
    if (c->state == ZN_CALL_REPORTED)
        zn_quota_release(&t->complete, c->bucket, 1);
    else
        zn_call_table_release_quota(m, c);
    if (c->listed)
        zn_list_remove(&t->reported[c->bucket], ZN_CHAIN(t->at, links), c->slot);
    if (zn_call_is_own(m, c))
        t->by_seq[c->id.seq % ZN_CALLS_MAX] = 0;
    for (int p = 0; c->reply_bytes > 0 && p < (int)m->n; p++)
        zn_blob_drop(&zn_call_sending(m, c, p)->reply);
    assert(t->bytes >= zn_blob_bytes(c->spec.body) + c->reply_bytes);
    t->bytes -= zn_blob_bytes(c->spec.body) + c->reply_bytes;
    zn_blob_drop(&c->spec.body);
    zn_call_set_state(c, ZN_CALL_FREE);
    c->links.next = t->free;
    t->free = c->slot;
}

void zn_call_table_free_finished(struct zn_mesh *m)
{
    for (uint32_t i = 0; i < m->calls.changed_n; i++) {
        struct zn_call *c = &m->calls.at[m->calls.changed[i]];
        c->changed = false;
        if (c->state != ZN_CALL_REPORTED || c->pending > 0)
            continue;
        /* A receipt that stays for retries needs no body. */
        m->calls.bytes -= zn_blob_bytes(c->spec.body);
        zn_blob_drop(&c->spec.body);
        if (c->served == ZN_NONE)
            zn_call_table_free(m, c);
    }
    m->calls.changed_n = 0;
}

uint64_t zn_call_table_token(const struct zn_call *c)
{
    return 1ull << 63 | (uint64_t)(c->generation & 0x7fffffffu) << 32 | c->slot;
}

struct zn_call *zn_call_table_find_token(struct zn_mesh *m, uint64_t token)
{
    uint32_t slot = (uint32_t)token;
    if (slot >= m->calls.fresh)
        return NULL;
    struct zn_call *c = &m->calls.at[slot];
    return c->state == ZN_CALL_SELF && zn_call_table_token(c) == token ? c : NULL;
}

/* Advances by a bounded number of ids. After a very long call, later requests catch up. */
uint64_t zn_call_table_low_watermark(struct zn_mesh *m)
{
    uint64_t next = m->calls.low_watermark + 1;
    uint64_t end = next + ZN_SEARCH_MAX;
    while (next < end && next <= m->calls.seq && !zn_call_table_find_own(m, next))
        next++;
    m->calls.low_watermark = next - 1;
    return m->calls.low_watermark;
}
