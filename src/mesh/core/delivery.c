/* SPDX-License-Identifier: MIT */
/*
 * Deliveries: a call at one peer, from the queue to the outcome.
 *
 * QUEUED and RETRY deliveries are in the peer's queue, SENT ones in flight. Both are sections of
 * one list; the others are in no list. Only set_state() changes the state, together with the list
 * and the counts.
 *
 * Normal case: IDLE -> QUEUED -> SENT -> SETTLED. A lost answer: SENT -> RETRY -> SENT. The peer is
 * closing and has not run the request: SENT -> QUEUED. Every state may become SETTLED, once. A
 * delivery that is settled as NEVER_SENT is never sent afterwards.
 *
 * Settling records the outcome and marks the call as changed; quorum.c decides what follows.
 */
#include "mesh/core/delivery.h"

#include <assert.h>

#include "base/simulation.h"
#include "mesh/core/actions.h"
#include "mesh/core/call_table.h"
#include "mesh/core/crashes.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"
#include "mesh/core/peer.h"

#define TO(state) (1u << ZN_DELIVERY_##state)
static const unsigned transitions[ZN_DELIVERY_STATES] = {
    [ZN_DELIVERY_IDLE] = TO(QUEUED) | TO(SETTLED),
    [ZN_DELIVERY_QUEUED] = TO(IDLE) | TO(SENT) | TO(SETTLED),
    [ZN_DELIVERY_SENT] = TO(IDLE) | TO(QUEUED) | TO(RETRY) | TO(SETTLED),
    [ZN_DELIVERY_RETRY] = TO(IDLE) | TO(QUEUED) | TO(SENT) | TO(SETTLED),
};

static bool is_queued(enum zn_delivery_state state)
{
    return state == ZN_DELIVERY_QUEUED || state == ZN_DELIVERY_RETRY;
}

/* A delivery is sent from the head of the queue, and so keeps its position in the list. A retry
 * goes to the front of the queue, where the in-flight limit cannot block it. Inline, since `to` is
 * a constant in every caller: this saves 2 % of the time of a broadcast. */
static inline __attribute__((always_inline)) void set_state(struct zn_mesh *m, struct zn_call *c,
                                                            int peer, enum zn_delivery_state to)
{
    struct zn_peer *p = &m->peers[peer];
    struct zn_sending *t = &p->sendings[c->slot];
    struct zn_chain chain = ZN_CHAIN(p->sendings, links);
    enum zn_delivery_state from = t->state;
    assert(transitions[from] & (1u << to));
    assert(to != ZN_DELIVERY_SENT || p->queue.head == c->slot);
    if (is_queued(from)) {
        assert(p->queue.n > 0);
        if (p->queue.head == c->slot)
            p->queue.head = t->links.next;
        p->queue.n -= zn_call_weight(c);
        p->queue.bytes -= zn_blob_bytes(c->spec.body);
    }
    if (from == ZN_DELIVERY_SENT) {
        assert(p->inflight_n > 0);
        p->inflight_n -= zn_call_weight(c);
        p->queries_n -= c->spec.is_query;
    }
    if (to == ZN_DELIVERY_SENT) {
        p->inflight_n += zn_call_weight(c);
        p->queries_n += c->spec.is_query;
    } else if (from != ZN_DELIVERY_IDLE) {
        zn_list_remove(&p->deliveries, chain, c->slot);
    }
    if (is_queued(to)) {
        uint32_t before = from == ZN_DELIVERY_IDLE ? ZN_NONE : p->queue.head;
        zn_list_insert(&p->deliveries, chain, c->slot, before);
        if (p->queue.head == before)
            p->queue.head = c->slot;
        p->queue.n += zn_call_weight(c);
        p->queue.bytes += zn_blob_bytes(c->spec.body);
        zn_set_add(&m->queued, peer);
    }
    t->state = to;
}

/* The in-flight limit. A near peer gets a quarter of the maximum, so that if it crashes most of the
 * queue is known as never sent. The limit grows with the round trip, or a distant peer would mostly
 * be idle. */
static uint64_t inflight_max(const struct zn_mesh *m, const struct zn_peer *p)
{
    uint64_t most = m->limits.inflight_messages_max;
    uint64_t n = (most + 3) / 4 + p->rtt_us / ZN_FAR_US * ZN_FAR_MESSAGES;
    return n < most ? n : most;
}

bool zn_delivery_is_ready(const struct zn_mesh *m, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    uint32_t head = p->queue.head;
    if (head == ZN_NONE || p->link.state != ZN_LINK_OPEN ||
        (p->link.legacy && p->link.legacy_inflight > 0))
        return false;
    if (zn_is_unlisted(m, peer))
        return false; /* the next tick gives it up */
    /* A resend is always within the limit. */
    if (p->sendings[head].state == ZN_DELIVERY_RETRY)
        return true;
    /* A closing replica answers only status queries. A client waits until it is back. */
    const struct zn_call_spec *spec = &m->calls.at[head].spec;
    if (p->state == ZMQNET_STATE_CLOSING && (spec->ask != ZN_ASK_STATUS || spec->reload))
        return false;
    return p->inflight_n - p->queries_n < inflight_max(m, p);
}

/* A client waits for a replica that is down: the replica may be starting. */
static bool is_unavailable(const struct zn_mesh *m, const struct zn_peer *p)
{
    if (zn_is_client(m))
        return zn_peer_rejects_us(p);
    return p->state == ZMQNET_STATE_DOWN || p->state == ZMQNET_STATE_CLOSING;
}

bool zn_delivery_fits_queue(const struct zn_mesh *m, const struct zn_call *c, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    return p->queue.n < m->limits.queue_messages_max &&
           p->queue.bytes + zn_blob_bytes(c->spec.body) <= m->limits.queue_bytes_max;
}

/* Whether the call fails without this peer, or has to wait in some other full queue instead. */
static bool is_needed(struct zn_mesh *m, const struct zn_call *c, int peer)
{
    if (zn_is_client(m) || c->spec.ask != ZN_ASK_ALL)
        return true;
    uint32_t likely_n = c->have;
    for (int p = 0; p < (int)m->n; p++) {
        if (p == peer || p == m->self || !zn_call_delivery(m, c, p)->name)
            continue;
        enum zn_delivery_state state = zn_call_sending(m, c, p)->state;
        if (state == ZN_DELIVERY_IDLE)
            likely_n += !is_unavailable(m, &m->peers[p]) && zn_delivery_fits_queue(m, c, p);
        else
            likely_n += state != ZN_DELIVERY_SETTLED;
    }
    return likely_n < c->need;
}

/* It has answered lately, or has not been waited for long. */
static bool makes_progress(const struct zn_mesh *m, const struct zn_peer *p)
{
    if (p->inflight_n == 0 || m->now_us < p->answered_us + ZN_STALLED_US)
        return true;
    return m->now_us < p->sendings[p->deliveries.head].sent_us + ZN_STALLED_US;
}

/* The limit of a queue keeps the stragglers of one slow peer from filling the table of calls. A
 * call that needs the peer is in that table anyway, and waits for room. A quarter of the table
 * stays for calls to other peers. */
static bool may_wait_for_room(struct zn_mesh *m, const struct zn_call *c, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    uint64_t bytes = p->queue.bytes + zn_blob_bytes(c->spec.body);
    return p->queue.n + p->inflight_n < m->limits.calls_max - m->limits.calls_max / 4 &&
           bytes <= m->limits.call_bytes_max - m->limits.call_bytes_max / 4 &&
           makes_progress(m, p) && is_needed(m, c, peer);
}

void zn_delivery_begin(struct zn_mesh *m, struct zn_call *c, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    if (is_unavailable(m, p)) {
        zn_delivery_settle(m, c, peer, ZMQNET_OUTCOME_NEVER_SENT, p->cause);
    } else if (!zn_delivery_fits_queue(m, c, peer) && !may_wait_for_room(m, c, peer)) {
        zn_count(m, ZN_COUNT_queue_full);
        zn_delivery_settle(m, c, peer, ZMQNET_OUTCOME_NEVER_SENT, ZMQNET_CAUSE_QUEUE_FULL);
    } else {
        set_state(m, c, peer, ZN_DELIVERY_QUEUED);
    }
}

void zn_delivery_sent(struct zn_mesh *m, struct zn_call *c, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    struct zn_sending *t = zn_call_sending(m, c, peer);
    if (p->link.legacy)
        p->link.legacy_inflight++;
    set_state(m, c, peer, ZN_DELIVERY_SENT);
    if (c->spec.ask != ZN_ASK_STATUS)
        zn_set_add(&m->submitted, peer);
    if (c->spec.counts_crashes)
        zn_crashes_expose(m, &c->exposure, peer);
    t->not_run = false;
    t->is_declined = false;
    if (t->sends < UINT16_MAX)
        t->sends++;
    if (t->sends > 1) {
        p->counts.retries++;
        zn_count(m, ZN_COUNT_retries);
        return;
    }
    t->incarnation = p->incarnation;
    t->sent_us = m->now_us;
    p->counts.sent++;
}

void zn_delivery_retry_all(struct zn_mesh *m, struct zn_call *c, bool only_refused)
{
    for (int p = 0; p < (int)m->n; p++) {
        const struct zn_sending *t = zn_call_sending(m, c, p);
        if (t->state == ZN_DELIVERY_SENT && !m->peers[p].link.legacy &&
            (!only_refused || t->not_run))
            set_state(m, c, p, ZN_DELIVERY_RETRY);
    }
}

/* ---- outcomes ---- */

static void emit_progress(struct zn_mesh *m, struct zn_call *c, int peer)
{
    /* The tag of a completed call may be gone. */
    if (!c->spec.progress || c->state == ZN_CALL_REPORTED || m->phase == ZN_PHASE_CLOSING)
        return;
    struct zn_action *a = zn_actions_emit(m, ZN_ACT_PROGRESS);
    a->tag = c->spec.tag;
    a->peer = peer;
    a->progress.id = c->id;
    a->progress.delivery = zn_call_delivery(m, c, peer);
}

void zn_delivery_settle(struct zn_mesh *m, struct zn_call *c, int peer, enum zmqnet_outcome outcome,
                        enum zmqnet_cause cause)
{
    struct zmqnet_delivery *r = zn_call_delivery(m, c, peer);
    struct zn_sending *t = zn_call_sending(m, c, peer);
    uint32_t took_us = (uint32_t)(m->now_us - t->sent_us);
    set_state(m, c, peer, ZN_DELIVERY_SETTLED);
    t->cause = cause;
    r->outcome = outcome;
    if (outcome == ZMQNET_OUTCOME_NEVER_SENT && (t->maybe_ran || c->ran))
        r->outcome = ZMQNET_OUTCOME_UNKNOWN;
    r->cause = cause;
    if (outcome != ZMQNET_OUTCOME_UNKNOWN && outcome != ZMQNET_OUTCOME_NEVER_SENT) {
        r->rtt_us = took_us;
        m->peers[peer].answered_us = m->now_us;
    }
    if (peer != m->self)
        m->peers[peer].counts.outcomes[outcome]++;
    if (c->traced) {
        struct zn_step *step = zn_trace_add(m, ZMQNET_STEP_OUTCOME, c->id, peer, r->code);
        step->took_us = took_us;
        step->outcome = (uint8_t)r->outcome;
        step->cause = (uint8_t)cause;
    }
    assert(c->pending > 0);
    c->pending--;
    if (outcome == ZMQNET_OUTCOME_SELF || outcome == ZMQNET_OUTCOME_ACKED)
        c->have++;
    else if (c->traced && cause != ZMQNET_CAUSE_COORDINATOR) /* whose refusal is noted already */
        zn_actions_notify_failed(m, c, peer);
    emit_progress(m, c, peer);
    zn_call_changed(m, c);
}

void zn_delivery_answer(struct zn_mesh *m, struct zn_call *c, int peer, int code,
                        enum zmqnet_cause cause)
{
    enum zmqnet_outcome outcome = peer == m->self ? ZMQNET_OUTCOME_SELF : ZMQNET_OUTCOME_ACKED;
    if (code != 0)
        outcome = ZMQNET_OUTCOME_REFUSED;
    else if (cause == ZMQNET_CAUSE_REPLY_DROPPED)
        outcome = ZMQNET_OUTCOME_UNKNOWN;
    zn_call_delivery(m, c, peer)->code = code;
    m->peers[peer].answered_us = m->now_us;
    zn_delivery_settle(m, c, peer, outcome, cause);
}

void zn_delivery_give_up(struct zn_mesh *m, struct zn_call *c, int peer, enum zmqnet_cause cause)
{
    const struct zn_sending *t = zn_call_sending(m, c, peer);
    bool was_sent = t->state == ZN_DELIVERY_SENT || t->state == ZN_DELIVERY_RETRY;
    if (zn_is_client(m) && t->refusals == t->sends)
        was_sent = false;
    zn_delivery_settle(m, c, peer, was_sent ? ZMQNET_OUTCOME_UNKNOWN : ZMQNET_OUTCOME_NEVER_SENT,
                       cause);
}

/* At the deadline, refines the cause to why the request was not sent or not run. */
static enum zmqnet_cause why_given_up(struct zn_mesh *m, struct zn_call *c, int peer,
                                      enum zmqnet_cause cause)
{
    const struct zn_peer *p = &m->peers[peer];
    const struct zn_sending *t = zn_call_sending(m, c, peer);
    if (cause != ZMQNET_CAUSE_NO_ANSWER)
        return cause;
    if (t->state == ZN_DELIVERY_IDLE)
        return ZMQNET_CAUSE_NO_RECEIPT;
    if (t->state != ZN_DELIVERY_QUEUED)
        return t->not_run ? t->cause : cause;
    return zn_peer_is_up(p) ? ZMQNET_CAUSE_NO_TURN : p->cause;
}

void zn_delivery_give_up_all(struct zn_mesh *m, struct zn_call *c, enum zmqnet_cause cause)
{
    if (c->state == ZN_CALL_SELF) {
        zn_delivery_settle(m, c, m->self, ZMQNET_OUTCOME_UNKNOWN, cause);
        zn_call_set_state(c, ZN_CALL_OPEN);
    }
    for (int p = 0; p < (int)m->n; p++)
        if (zn_call_delivery(m, c, p)->name && zn_call_has_member(m, c, p) &&
            zn_call_sending(m, c, p)->state != ZN_DELIVERY_SETTLED)
            zn_delivery_give_up(m, c, p, why_given_up(m, c, p, cause));
}

/* ---- when the state of the peer changes ---- */

/* Answers in flight were lost with the old connection, so their requests are resent. Only
 * idempotent ones go to a new incarnation, since the earlier one may have run them. */
static void delivery_finds_peer_up(struct zn_mesh *m, struct zn_call *c, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    struct zn_sending *t = zn_call_sending(m, c, peer);
    bool crosses = t->incarnation != 0 && t->incarnation != p->incarnation;
    ZN_SOMETIMES(crosses && !c->spec.idempotent, "a request is given up at a restarted peer");
    ZN_SOMETIMES(crosses && c->spec.idempotent, "an idempotent request goes to a restarted peer");
    if (crosses && !c->spec.idempotent) {
        /* Each connection to the legacy program counts as an incarnation. */
        zn_delivery_settle(m, c, peer, ZMQNET_OUTCOME_UNKNOWN,
                           p->link.legacy ? ZMQNET_CAUSE_RESET : ZMQNET_CAUSE_RESTARTED);
        return;
    }
    if (crosses) {
        c->tries.is_in_doubt = true;
        t->incarnation = p->incarnation;
        t->maybe_ran = true;
    }
    if (t->state == ZN_DELIVERY_SENT)
        set_state(m, c, peer, ZN_DELIVERY_RETRY);
}

bool zn_delivery_is_unpinned(const struct zn_mesh *m, const struct zn_call *c)
{
    return zn_is_client(m) && m->via_only < 0 && c->spec.ask != ZN_ASK_STATUS;
}

/* A coordinator that is closing answers what it has, and takes nothing new. */
bool zn_delivery_may_fail_over(struct zn_mesh *m, const struct zn_call *c)
{
    if (!c->spec.idempotent || !zn_delivery_is_unpinned(m, c))
        return false;
    assert(c->via >= 0);
    const struct zn_peer *p = &m->peers[c->via];
    bool sent = zn_call_sending(m, c, c->via)->state == ZN_DELIVERY_SENT;
    return sent ? !zn_peer_answers(p) : !zn_peer_is_up(p);
}

/* Resets the delivery to never sent. */
static void forget_sending(struct zn_mesh *m, struct zn_sending *t, int peer)
{
    if (t->sends > 0)
        m->peers[peer].counts.sent--;
    t->sends = 0;
    t->refusals = 0;
    t->incarnation = 0;
}

void zn_delivery_fail_over(struct zn_mesh *m, struct zn_call *c, int next,
                           enum zmqnet_outcome outcome)
{
    assert(zn_is_client(m));
    assert(c->via >= 0);
    struct zn_sending *from = zn_call_sending(m, c, c->via);
    ZN_SOMETIMES(outcome == ZMQNET_OUTCOME_UNKNOWN,
                 "a client leaves a coordinator that may have run its call");
    from->left = outcome;
    if (outcome == ZMQNET_OUTCOME_NEVER_SENT)
        forget_sending(m, from, c->via);
    else if (from->sends > 0)
        m->peers[c->via].counts.outcomes[outcome]++;
    if (from->state != ZN_DELIVERY_IDLE) /* else the call has come here in this same step */
        set_state(m, c, c->via, ZN_DELIVERY_IDLE);
    c->via = next;
    zn_call_changed(m, c);
    if (next < 0)
        return;
    struct zn_sending *to = zn_call_sending(m, c, next);
    if (to->sends > 0) { /* failing back to an earlier coordinator */
        ZN_SOMETIMES(true, "a client goes back to an earlier coordinator");
        m->peers[next].counts.outcomes[to->left]--;
        c->tries.is_in_doubt |= to->incarnation != m->peers[next].incarnation;
        to->incarnation = m->peers[next].incarnation;
    }
    to->maybe_ran = from->maybe_ran || outcome == ZMQNET_OUTCOME_UNKNOWN;
}

static void delivery_finds_peer_away(struct zn_mesh *m, struct zn_call *c, int peer)
{
    const struct zn_peer *p = &m->peers[peer];
    const struct zn_sending *t = zn_call_sending(m, c, peer);
    bool down = p->state == ZMQNET_STATE_DOWN;
    bool removed = p->cause == ZMQNET_CAUSE_REMOVED;
    /* The process is gone, and will not answer. */
    bool over = down && (p->cause == ZMQNET_CAUSE_REFUSED || p->cause == ZMQNET_CAUSE_LEFT);
    if (t->state != ZN_DELIVERY_QUEUED || t->maybe_ran || c->ran) {
        if (zn_delivery_may_fail_over(m, c))
            zn_call_changed(m, c);
        else if (removed || (over && !c->spec.idempotent))
            zn_delivery_give_up(m, c, peer, p->cause);
    } else if (zn_delivery_is_unpinned(m, c)) {
        zn_delivery_fail_over(m, c, -1, ZMQNET_OUTCOME_NEVER_SENT);
    } else if (removed || is_unavailable(m, p)) {
        zn_delivery_settle(m, c, peer, ZMQNET_OUTCOME_NEVER_SENT, p->cause);
    }
}

void zn_delivery_undo(struct zn_mesh *m, struct zn_call *c, int peer)
{
    struct zn_sending *t = zn_call_sending(m, c, peer);
    forget_sending(m, t, peer);
    ZN_SOMETIMES(true, "a request crosses its peer's shutdown");
    t->cause = ZMQNET_CAUSE_CLOSING;
    set_state(m, c, peer, ZN_DELIVERY_QUEUED);
    delivery_finds_peer_away(m, c, peer);
}

/* Walks from newest to oldest, so that retries keep their order at the front of the queue. */
void zn_delivery_peer_changed(struct zn_mesh *m, int peer)
{
    struct zn_peer *p = &m->peers[peer];
    while (zn_is_unlisted(m, peer) && p->deliveries.tail != ZN_NONE)
        zn_delivery_give_up(m, &m->calls.at[p->deliveries.tail], peer, ZMQNET_CAUSE_REMOVED);

    bool closing = p->state == ZMQNET_STATE_CLOSING; /* it still answers what is in flight */
    for (uint32_t slot = p->deliveries.tail, older; slot != ZN_NONE; slot = older) {
        older = p->sendings[slot].links.prev;
        if (closing && p->sendings[slot].state == ZN_DELIVERY_SENT)
            return;
        if (zn_peer_is_up(p))
            delivery_finds_peer_up(m, &m->calls.at[slot], peer);
        else
            delivery_finds_peer_away(m, &m->calls.at[slot], peer);
    }
    if (!zn_is_client(m) || closing)
        return;
    /* The oldest first, unless more than ZN_CALLS_MAX ids have passed since. */
    for (uint64_t i = 1; i <= ZN_CALLS_MAX; i++) {
        uint32_t entry = m->calls.by_seq[(m->calls.seq + i) % ZN_CALLS_MAX];
        if (entry == 0)
            continue;
        struct zn_call *c = &m->calls.at[entry - 1];
        if (c->via < 0 || !zn_peer_is_up(&m->peers[c->via]))
            zn_call_changed(m, c);
    }
}
