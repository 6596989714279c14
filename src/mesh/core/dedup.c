/* SPDX-License-Identifier: MIT */
/*
 * The dedup table: known request ids with their answers, and the low watermark of each origin.
 *
 * An id is (origin, seq). A retry of a known id gets the stored answer. An entry is freed when the
 * caller has finished the id, as reported by the low watermark in each request, or evicted, oldest
 * first, when the table is full. The origin's low watermark then covers the id, so that a late
 * duplicate is refused as too old instead of running again.
 *
 * A peer's own requests are keyed by their origin masked with a hash of the peer's name, and those
 * of clients by the origin itself. So a program that knows a replica's incarnation can neither use
 * up its ids nor obtain its answers.
 *
 * An origin is forgotten only after its BYE, or after ZN_ORIGIN_KEEP_US of silence, which is longer
 * than any request lasts. When nothing can be evicted, new requests are refused as full and do not
 * run.
 *
 * Every owner has a quota of origins, running handlers and stored answers (base/quota.h).
 */
#include "mesh/core/dedup.h"

#include <assert.h>

#include "base/limits.h"
#include "base/units.h"
#include "mesh/core/actions.h"
#include "mesh/core/call_table.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"

#define ENDING_AT_ONCE 2 /* origins in the state ENDING that one flush examines */

static uint32_t slot_of(const struct zn_mesh *m, const struct zn_dedup_entry *s)
{
    return (uint32_t)(s - m->dedup.at);
}

static struct zn_quotas *quotas_for(struct zn_mesh *m, enum zn_handler_state state)
{
    return state == ZN_HANDLER_RUNS ? &m->dedup.running : &m->dedup.idle;
}

/* ---- eviction ---- */

bool zn_dedup_is_answered(const struct zn_mesh *m, const struct zn_dedup_entry *s)
{
    return s->answers == 0 && (s->handler != ZN_HANDLER_RUNS || m->now_us > s->expires_us);
}

bool zn_dedup_is_done(const struct zn_mesh *m, const struct zn_dedup_entry *s)
{
    const struct zn_call *c = s->call == ZN_NONE ? NULL : &m->calls.at[s->call];
    return zn_dedup_is_answered(m, s) && (!c || (c->state == ZN_CALL_REPORTED && c->pending == 0));
}

void zn_dedup_forget(struct zn_mesh *m, struct zn_dedup_entry *s)
{
    uint32_t slot = slot_of(m, s);
    assert(s->used && s->answers == 0);
    if (s->call != ZN_NONE)
        zn_call_table_free(m, &m->calls.at[s->call]);
    zn_list_remove(&m->origins.at[s->origin].served, ZN_CHAIN(m->dedup.at, in_origin), slot);
    zn_index_del(&m->dedup.by_id, slot);
    zn_list_remove(&m->dedup.by_age[s->bucket], ZN_CHAIN(m->dedup.at, in_age), slot);
    zn_quota_release(&m->dedup.bytes, s->bucket, zn_blob_bytes(s->reply));
    zn_quota_release(quotas_for(m, s->handler), s->bucket, 1);
    s->handler = ZN_HANDLER_NONE;
    zn_blob_drop(&s->reply);
    s->used = false;
    s->in_age.next = m->dedup.free;
    m->dedup.free = slot;
}

void zn_dedup_free(struct zn_mesh *m, struct zn_dedup_entry *s)
{
    if (m->origins.at[s->origin].low_watermark < s->id.seq)
        m->origins.at[s->origin].low_watermark = s->id.seq;
    zn_dedup_forget(m, s);
}

/* Evicts the oldest finished id of a bucket. Unfinished ids are rotated to the tail, so that a few
 * slow handlers do not hide the rest. Returns false if none was found. */
static bool evict_oldest(struct zn_mesh *m, uint32_t bucket)
{
    struct zn_chain chain = ZN_CHAIN(m->dedup.at, in_age);
    struct zn_list *by_age = &m->dedup.by_age[bucket];
    for (int i = 0; i < ZN_SEARCH_MAX && by_age->head != ZN_NONE; i++) {
        uint32_t slot = by_age->head;
        if (zn_dedup_is_done(m, &m->dedup.at[slot])) {
            zn_dedup_free(m, &m->dedup.at[slot]);
            return true;
        }
        zn_list_remove(by_age, chain, slot);
        zn_list_append(by_age, chain, slot);
    }
    return false;
}

/* Evicts from the largest bucket, or failing that from `bucket`. */
static bool evict_from_largest(struct zn_mesh *m, struct zn_quotas *quotas, uint32_t bucket)
{
    uint32_t largest = zn_quota_victim(quotas, bucket);
    if (evict_oldest(m, largest))
        return true;
    return largest != bucket && evict_oldest(m, bucket);
}

/* Evicts an id whose handler has not answered in time. Examines only the oldest of each bucket. */
static bool evict_hung(struct zn_mesh *m)
{
    for (uint32_t i = 0; i < ZN_QUOTA_BUCKETS; i++) {
        uint32_t oldest = m->dedup.by_age[i].head;
        struct zn_dedup_entry *s = oldest == ZN_NONE ? NULL : &m->dedup.at[oldest];
        if (s && s->handler == ZN_HANDLER_RUNS && zn_dedup_is_done(m, s)) {
            zn_dedup_free(m, s);
            return true;
        }
    }
    return false;
}

/* Evicts until the stored answers fit their limit. Returns false if that is impossible. */
static bool answers_fit(struct zn_mesh *m, uint32_t bucket)
{
    while (m->dedup.bytes.total > m->limits.served_bytes_max)
        if (!evict_from_largest(m, &m->dedup.bytes, bucket))
            return false;
    return true;
}

void zn_dedup_set_handler(struct zn_mesh *m, struct zn_dedup_entry *s, enum zn_handler_state to)
{
    zn_quota_release(quotas_for(m, s->handler), s->bucket, 1);
    zn_quota_charge(quotas_for(m, to), s->bucket, 1);
    s->handler = to;
}

/* `s` itself cannot be evicted here: its handler still counts as running. */
void zn_dedup_keep_reply(struct zn_mesh *m, struct zn_dedup_entry *s, struct zn_blob *reply)
{
    assert(s->handler == ZN_HANDLER_RUNS);
    assert(!s->reply);
    s->expires_us = UINT64_MAX;
    s->reply = zn_blob_ref(reply);
    zn_quota_charge(&m->dedup.bytes, s->bucket, zn_blob_bytes(reply));
    (void)answers_fit(m, s->bucket);
}

/* A bucket with too many running handlers evicts nothing of other buckets, except hung entries. */
static bool may_run(struct zn_mesh *m, uint32_t bucket)
{
    while (!zn_quota_allows(&m->dedup.running, bucket, m->limits.served_max))
        if (!evict_oldest(m, bucket) && !evict_hung(m))
            return false;
    return true;
}

static bool ensure_free_slot(struct zn_mesh *m, uint32_t bucket)
{
    if (m->dedup.free != ZN_NONE || m->dedup.fresh < m->limits.served_max)
        return true;
    return evict_from_largest(m, &m->dedup.idle, bucket) || evict_hung(m);
}

/* The answer of every handler must be kept. So no request begins while the answers exceed their
 * limit. */
static struct zn_dedup_entry *slot_alloc(struct zn_mesh *m, uint32_t bucket)
{
    if (!may_run(m, bucket) || !ensure_free_slot(m, bucket) || !answers_fit(m, bucket)) {
        zn_count(m, ZN_COUNT_dedup_full);
        return NULL;
    }
    uint32_t slot = m->dedup.free;
    if (slot != ZN_NONE)
        m->dedup.free = m->dedup.at[slot].in_age.next;
    else
        slot = m->dedup.fresh++;
    assert(slot < m->limits.served_max);
    struct zn_dedup_entry *s = &m->dedup.at[slot];
    assert(!s->used);
    *s = (struct zn_dedup_entry){
        .used = true,
        .bucket = bucket,
        .generation = s->generation + 1,
        .from = -1,
        .call = ZN_NONE,
    };
    zn_quota_charge(&m->dedup.idle, bucket, 1);
    zn_list_append(&m->dedup.by_age[bucket], ZN_CHAIN(m->dedup.at, in_age), slot);
    return s;
}

/* ---- origins ---- */

bool zn_dedup_is_replica_origin(const struct zn_mesh *m, uint64_t origin)
{
    if (origin == m->incarnation)
        return true;
    for (uint32_t p = 0; p < m->n; p++)
        if (origin == m->peers[p].incarnation && !m->peers[p].claims_client)
            return origin != 0;
    return false;
}

/* The client has sent BYE, but a handler's late answer must still reach the coordinator. */
static bool may_answer(const struct zn_mesh *m, const struct zn_origin *o,
                       const struct zn_dedup_entry *s)
{
    return o->low_watermark == UINT64_MAX && s->handler == ZN_HANDLER_RUNS &&
           m->now_us - o->heard_us < ZN_ORIGIN_KEEP_US;
}

/* Frees the finished ids up to `up_to`. */
static void release_up_to(struct zn_mesh *m, struct zn_origin *o, uint64_t up_to)
{
    uint32_t slot = o->served.head;
    for (int i = 0; i < ZN_SEARCH_MAX && slot != ZN_NONE; i++) {
        struct zn_dedup_entry *s = &m->dedup.at[slot];
        slot = s->in_origin.next;
        if (s->id.seq > up_to && !o->out_of_order)
            return;
        if (s->id.seq <= up_to && zn_dedup_is_done(m, s) && !may_answer(m, o, s))
            zn_dedup_free(m, s);
    }
}

static void low_watermark_raise(struct zn_mesh *m, struct zn_origin *o, uint64_t low_watermark)
{
    if (low_watermark > o->low_watermark)
        o->low_watermark = low_watermark;
    release_up_to(m, o, o->low_watermark);
}

/* Moves the origin to the tail of a state's list. Spare origins are not charged to a quota. */
static void origin_set_state(struct zn_mesh *m, struct zn_origin *o, enum zn_origin_state to)
{
    struct zn_origins *t = &m->origins;
    struct zn_chain chain = ZN_CHAIN(t->at, links);
    uint32_t slot = (uint32_t)(o - t->at);
    zn_list_remove(&t->lists[o->state], chain, slot);
    zn_list_append(&t->lists[to], chain, slot);
    if (o->state == ZN_ORIGIN_SPARE && to != ZN_ORIGIN_SPARE)
        zn_quota_charge(&t->quotas, o->bucket, 1);
    if (o->state != ZN_ORIGIN_SPARE && to == ZN_ORIGIN_SPARE)
        zn_quota_release(&t->quotas, o->bucket, 1);
    o->state = to;
}

/* An origin becomes spare when it was silent for longer than any request lasts, and has no
 * entry. */
static void expire_idle_origins(struct zn_mesh *m)
{
    struct zn_origins *t = &m->origins;
    uint32_t slot = t->lists[ZN_ORIGIN_ACTIVE].head;
    for (int i = 0; i < ZN_SEARCH_MAX && slot != ZN_NONE; i++) {
        struct zn_origin *o = &t->at[slot];
        slot = o->links.next;
        if (m->now_us - o->heard_us < ZN_ORIGIN_KEEP_US)
            return;
        release_up_to(m, o, UINT64_MAX);
        if (o->served.head == ZN_NONE)
            origin_set_state(m, o, ZN_ORIGIN_SPARE);
    }
}

void zn_dedup_expire(struct zn_mesh *m)
{
    const struct zn_list *active = &m->origins.lists[ZN_ORIGIN_ACTIVE];
    bool has_progressed = true;
    while (has_progressed) {
        uint32_t oldest = active->head;
        uint32_t last_freed = m->dedup.free;
        expire_idle_origins(m);
        has_progressed = active->head != oldest || m->dedup.free != last_freed;
    }
}

/* Some slots are kept for replicas: a flood of clients must not keep a restarted replica out. */
static bool origin_fits(const struct zn_mesh *m, uint32_t bucket)
{
    uint32_t max = m->limits.origins_max;
    uint32_t reserve = bucket < ZN_REPLICAS_MAX ? 0 : m->n;
    return zn_quota_allows(&m->origins.quotas, bucket, max > reserve ? max - reserve : 0);
}

/* NULL: there is no capacity. */
static struct zn_origin *origin_new(struct zn_mesh *m, uint64_t origin, uint32_t bucket)
{
    struct zn_origins *t = &m->origins;
    struct zn_chain chain = ZN_CHAIN(t->at, links);
    expire_idle_origins(m);
    if (!origin_fits(m, bucket))
        return NULL;
    uint32_t slot = t->fresh;
    if (slot < m->limits.origins_max) {
        t->fresh++;
    } else { /* the quota allows another origin, so one is spare */
        slot = t->lists[ZN_ORIGIN_SPARE].head;
        assert(slot != ZN_NONE);
        zn_list_remove(&t->lists[ZN_ORIGIN_SPARE], chain, slot);
        zn_index_del(&t->by_number, slot);
    }
    t->at[slot] = (struct zn_origin){.origin = origin, .bucket = bucket};
    zn_list_init(&t->at[slot].served);
    zn_index_put(&t->by_number, slot, origin, 0);
    zn_list_append(&t->lists[ZN_ORIGIN_ACTIVE], chain, slot);
    zn_quota_charge(&t->quotas, bucket, 1);
    return &t->at[slot];
}

/* Finds or creates the origin, and marks it as heard now. NULL: the table is full. */
static struct zn_origin *origin_touch(struct zn_mesh *m, uint64_t origin, uint32_t bucket)
{
    struct zn_origins *t = &m->origins;
    uint32_t slot = t->lists[ZN_ORIGIN_ACTIVE].tail;
    if (slot == ZN_NONE || t->at[slot].origin != origin)
        slot = zn_index_find(&t->by_number, origin, 0);
    struct zn_origin *o = slot == ZN_NONE ? origin_new(m, origin, bucket) : &t->at[slot];
    if (!o || o->low_watermark == UINT64_MAX) /* after BYE every id is too old */
        return o;
    if (o->state == ZN_ORIGIN_ENDING) /* it lingers, and this is a straggler */
        return o;
    if (o->state == ZN_ORIGIN_SPARE && !origin_fits(m, o->bucket))
        return NULL;
    if (slot != t->lists[ZN_ORIGIN_ACTIVE].tail)
        origin_set_state(m, o, ZN_ORIGIN_ACTIVE);
    o->heard_us = m->now_us;
    return o;
}

void zn_dedup_disown(struct zn_mesh *m, int peer)
{
    for (uint32_t slot = 0; slot < m->dedup.fresh; slot++) {
        struct zn_dedup_entry *s = &m->dedup.at[slot];
        if (s->used && s->from == peer) {
            s->from = -1;
            s->request_return = 0;
        }
    }
}

/* The other replicas may forget the origin only when none of its messages is in flight to them. */
static void origin_end(struct zn_mesh *m, struct zn_origin *o)
{
    if (m->now_us < o->linger_us) {
        origin_set_state(m, o, ZN_ORIGIN_ENDING);
        return;
    }
    low_watermark_raise(m, o, UINT64_MAX);
    bool ended = o->served.head == ZN_NONE;
    for (int p = 0; ended && o->broadcasts && p < (int)m->n; p++) {
        if (m->peers[p].link.state != ZN_LINK_OPEN || !(m->peers[p].abilities & ZN_ABILITY_ENDED))
            continue;
        struct zn_action *bye = zn_actions_send(m, m->link_connections[p], ZN_BOUNCE, ZN_BYE);
        bye->msg.id.origin = o->origin;
    }
    origin_set_state(m, o, ended ? ZN_ORIGIN_SPARE : ZN_ORIGIN_ENDING);
}

void zn_dedup_bye(struct zn_mesh *m, uint64_t origin, uint32_t linger_ms)
{
    uint32_t slot = zn_index_find(&m->origins.by_number, origin, 0);
    if (slot == ZN_NONE || m->origins.at[slot].state != ZN_ORIGIN_ACTIVE)
        return;
    uint64_t linger_us = linger_ms * ZN_MS;
    if (linger_us > ZMQNET_TIMEOUT_MAX_MS * ZN_MS) /* it ends as a silent origin does */
        return;
    m->origins.at[slot].linger_us = m->now_us + linger_us;
    origin_end(m, &m->origins.at[slot]);
}

void zn_dedup_free_ended(struct zn_mesh *m)
{
    for (int i = 0; i < ENDING_AT_ONCE; i++) {
        uint32_t slot = m->origins.lists[ZN_ORIGIN_ENDING].head;
        if (slot == ZN_NONE)
            return;
        origin_end(m, &m->origins.at[slot]);
    }
}

/* Stays below every request of the client that is still in flight to a peer, which would refuse it
 * as too old. Returns 0, which is always safe, if the search reaches its bound. */
uint64_t zn_dedup_low_watermark(const struct zn_mesh *m, const struct zn_dedup_entry *s,
                                uint64_t low_watermark)
{
    const struct zn_origin *o = &m->origins.at[s->origin];
    uint32_t slot = o->served.head;
    for (int i = 0; i < ZN_SEARCH_MAX && slot != ZN_NONE; i++) {
        const struct zn_dedup_entry *old = &m->dedup.at[slot];
        if (old->id.seq > low_watermark && !o->out_of_order)
            return low_watermark;
        if (old->call != ZN_NONE && m->calls.at[old->call].pending > 0 &&
            old->id.seq <= low_watermark)
            low_watermark = old->id.seq - 1;
        slot = old->in_origin.next;
    }
    return slot == ZN_NONE ? low_watermark : 0;
}

/* ---- ids ---- */

/* Refuses a request as too old: the handler may have run. */
static int refuse_old(struct zn_mesh *m)
{
    zn_count(m, ZN_COUNT_too_old);
    return ZMQNET_ETOOOLD;
}

int zn_dedup_find(struct zn_mesh *m, struct zmqnet_id id, uint32_t bucket, uint64_t low_watermark,
                  struct zn_dedup_entry **out)
{
    uint64_t mask = bucket < ZN_REPLICAS_MAX ? m->peers[bucket].own_mask : 0;
    uint64_t origin = id.origin ^ mask;
    if (id.seq == 0)
        return refuse_old(m); /* ids count from 1 */
    struct zn_origin *o = origin_touch(m, origin, bucket);
    if (!o) {
        zn_count(m, ZN_COUNT_dedup_full);
        return ZMQNET_EFULL;
    }
    low_watermark_raise(m, o, low_watermark);
    /* Most ids are the highest of their origin, and need no search. */
    uint32_t newest = o->served.tail;
    bool above = newest == ZN_NONE || (!o->out_of_order && id.seq > m->dedup.at[newest].id.seq);
    uint32_t slot = above ? ZN_NONE : zn_index_find(&m->dedup.by_id, origin, id.seq);
    if (slot != ZN_NONE) {
        *out = &m->dedup.at[slot];
        zn_count(m, ZN_COUNT_duplicate);
        return ZN_DEDUP_KNOWN;
    }
    if (id.seq <= o->low_watermark)
        return refuse_old(m);
    struct zn_dedup_entry *s = slot_alloc(m, bucket);
    if (!s)
        return ZMQNET_EFULL;
    s->id = id;
    s->origin = (uint32_t)(o - m->origins.at);
    o->out_of_order = !above;
    zn_list_append(&o->served, ZN_CHAIN(m->dedup.at, in_origin), slot_of(m, s));
    zn_index_put(&m->dedup.by_id, slot_of(m, s), origin, id.seq);
    *out = s;
    return ZN_DEDUP_NEW;
}

bool zn_dedup_has_seen(const struct zn_mesh *m, struct zmqnet_id id)
{
    uint32_t slot = zn_index_find(&m->origins.by_number, id.origin, 0);
    return slot != ZN_NONE && (id.seq <= m->origins.at[slot].low_watermark ||
                               zn_index_find(&m->dedup.by_id, id.origin, id.seq) != ZN_NONE);
}

/* A client's call belongs to a request in the dedup table. */
struct zn_call *zn_dedup_find_call(struct zn_mesh *m, struct zmqnet_id id)
{
    if (id.origin == m->incarnation)
        return zn_call_table_find_own(m, id.seq);
    uint32_t slot = zn_index_find(&m->dedup.by_id, id.origin, id.seq);
    if (slot == ZN_NONE)
        return NULL;
    uint32_t call = m->dedup.at[slot].call;
    return call == ZN_NONE ? NULL : &m->calls.at[call];
}

void zn_dedup_queue_answer(struct zn_mesh *m, struct zn_dedup_entry *s, uint8_t which)
{
    assert(s->used);
    if (s->answers == 0)
        zn_list_append(&m->dedup.due, ZN_CHAIN(m->dedup.at, in_answers), slot_of(m, s));
    s->answers |= which;
}
