/* SPDX-License-Identifier: MIT */
/*
 * Advances or completes the calls that have changed, at the end of each step.
 *
 * A client's call without a coordinator gets a coordinator. A call is complete when the quorum is
 * reached or impossible, or when every delivery is settled, at the deadline at the latest. The
 * other deliveries then continue as stragglers; after the last straggler the call is finished.
 *
 * An impossible quorum is reported when no healthy peer is about to answer, and after
 * ZN_STRAGGLER_WAIT_US and a round trip in any case.
 */
#include "mesh/core/quorum.h"

#include <assert.h>

#include "mesh/core/call_table.h"
#include "mesh/core/coordinator.h"
#include "mesh/core/dedup.h"
#include "mesh/core/delivery.h"
#include "mesh/core/internal.h"
#include "mesh/core/isolation.h"
#include "mesh/core/limits.h"
#include "mesh/core/peer.h"

struct zmqnet_delivery *zn_quorum_receipt(struct zn_mesh *m, const struct zn_call *c,
                                          size_t *deliveries_n)
{
    int one = c->spec.target >= 0 ? c->spec.target : c->via;
    if (c->spec.ask == ZN_ASK_ALL) {
        *deliveries_n = m->n;
        return zn_call_delivery(m, c, 0);
    }
    if (c->spec.ask == ZN_ASK_ONE && one >= 0) {
        *deliveries_n = 1;
        return zn_call_delivery(m, c, one);
    }
    *deliveries_n = 0;
    return NULL;
}

/* The status of a request, by the outcome of its delivery. */
static const int statuses[] = {
    [ZMQNET_OUTCOME_REFUSED] = ZMQNET_EREFUSED,
    [ZMQNET_OUTCOME_UNKNOWN] = ZMQNET_EUNKNOWN,
    [ZMQNET_OUTCOME_NEVER_SENT] = ZMQNET_ENEVERSENT,
};

/* ---- completion ---- */

/* A request has the cause of its delivery. A client without a receipt says why the coordinator has
 * not answered. */
static enum zmqnet_cause status_cause(struct zn_mesh *m, const struct zn_call *c,
                                      const zmqnet_receipt *d, bool has_receipt)
{
    if (c->status == 0)
        return ZMQNET_CAUSE_NONE;
    if (c->suspicion == ZN_SUSPICION_STOPPED)
        return ZMQNET_CAUSE_CRASHED;
    if (c->refused_by_self)
        return ZMQNET_CAUSE_COORDINATOR;
    if (zn_is_client(m) && c->via < 0)
        return ZMQNET_CAUSE_NO_REPLICA;
    if (zn_is_client(m) && !has_receipt)
        return zn_call_sending(m, c, c->via)->cause;
    if (c->spec.ask == ZN_ASK_ONE && d->deliveries_n == 1)
        return d->deliveries[0].cause;
    return ZMQNET_CAUSE_NONE;
}

static void emit_done(struct zn_mesh *m, struct zn_call *c, const struct zn_msg *receipt)
{
    struct zn_action *a = zn_actions_emit(m, ZN_ACT_DONE);
    a->tag = c->spec.tag;
    a->peer = c->via;
    a->done = (zmqnet_receipt){
        .status = c->status,
        .id = c->id,
        .via = c->via >= 0 ? zn_call_delivery(m, c, c->via)->name : "",
        .attempts = c->clock.attempt,
        .follows = c->follows,
        .need = c->need,
        .have = c->have,
        .of = c->of,
        .peers_hash = c->peers_hash,
    };
    if (receipt) {
        a->done.need = receipt->need;
        a->done.have = receipt->have;
        a->done.of = (uint32_t)receipt->deliveries_n;
        a->done.peers_hash = receipt->peers_hash;
        a->done.config_differs = receipt->peers_hash != c->peers_hash;
        a->done.deliveries = receipt->deliveries;
        a->done.deliveries_n = receipt->deliveries_n;
    } else {
        a->done.deliveries = zn_quorum_receipt(m, c, &a->done.deliveries_n);
    }
    a->done.cause = status_cause(m, c, &a->done, receipt != NULL);
    /* To its caller, this is one more table that has had no room for the call. */
    if (c->status == ZMQNET_ENEVERSENT && a->done.cause == ZMQNET_CAUSE_QUEUE_FULL)
        a->done.status = ZMQNET_EFULL;
    a->status_view = receipt ? receipt->status : NULL;
    a->text = NULL;
    if (c->spec.ask == ZN_ASK_STATUS && !receipt)
        a->text = zn_call_sending(m, c, c->via)->reply;
}

/* The receipt shows stragglers as unknown. */
static void deliveries_show_pending(struct zn_mesh *m, struct zn_call *c)
{
    for (int p = 0; p < (int)m->n; p++) {
        if (zn_call_sending(m, c, p)->state == ZN_DELIVERY_SETTLED)
            continue;
        struct zmqnet_delivery *r = zn_call_delivery(m, c, p);
        r->outcome = ZMQNET_OUTCOME_UNKNOWN;
        r->cause = ZMQNET_CAUSE_PENDING;
    }
}

/* Whether a coordinator may still be passing the client's message on. */
static bool may_have_stragglers(struct zn_mesh *m, const struct zn_call *c,
                                const struct zn_msg *receipt)
{
    if (c->spec.ask == ZN_ASK_STATUS || (c->spec.ask == ZN_ASK_ONE && c->spec.target < 0))
        return false;
    if (!receipt || c->via < 0 || zn_call_sending(m, c, c->via)->maybe_ran)
        return true;
    for (size_t i = 0; i < receipt->deliveries_n; i++)
        if (receipt->deliveries[i].outcome == ZMQNET_OUTCOME_UNKNOWN)
            return true;
    return false;
}

/* Was it sent to a coordinator that has not answered? */
static bool is_abandoned(struct zn_mesh *m, const struct zn_call *c, bool has_receipt)
{
    for (int p = 0; p < (int)m->n; p++) {
        const struct zn_sending *t = zn_call_sending(m, c, p);
        bool has_answered = p == c->via ? has_receipt : t->left != ZMQNET_OUTCOME_UNKNOWN;
        if (t->sends > t->refusals && !has_answered)
            return true;
    }
    return false;
}

/* A coordinator's clock begins when it reads the message. One that has not answered may be paused,
 * and read it at any time. */
static void note_stragglers(struct zn_mesh *m, const struct zn_call *c, bool has_receipt)
{
    uint64_t for_us = is_abandoned(m, c, has_receipt) ? ZN_ORIGIN_KEEP_US : c->spec.timeout_us;
    uint64_t until_us = m->now_us + for_us;
    if (m->stragglers_until_us < until_us)
        m->stragglers_until_us = until_us;
}

void zn_quorum_complete(struct zn_mesh *m, struct zn_call *c, int status,
                        const struct zn_msg *receipt)
{
    c->status = status;
    if (c->spec.counts_crashes)
        zn_isolation_end(m, c);
    if (zn_is_client(m) && may_have_stragglers(m, c, receipt))
        note_stragglers(m, c, receipt != NULL);
    c->clock.linger_us = UINT64_MAX;
    zn_call_set_state(c, ZN_CALL_REPORTED);
    zn_call_table_release_quota(m, c);
    zn_quota_charge(&m->calls.complete, c->bucket, 1);
    if (c->traced) {
        struct zn_step *step = zn_trace_add(m, ZMQNET_STEP_RECEIPT, c->id, -1, status);
        step->took_us = (uint32_t)(m->now_us - c->clock.start_us);
    }
    bool stragglers = !zn_is_client(m) && c->pending > 0;
    if (stragglers)
        deliveries_show_pending(m, c);
    c->follows = stragglers && c->spec.follow_up;
    /* The call is not evictable while the user waits for its stragglers. */
    if (c->served != ZN_NONE || (stragglers && !c->follows)) {
        zn_list_append(&m->calls.reported[c->bucket], ZN_CHAIN(m->calls.at, links), c->slot);
        c->listed = true;
    }
    if (c->served == ZN_NONE)
        emit_done(m, c, receipt);
    else if (m->dedup.at[c->served].submit_return)
        zn_dedup_queue_answer(m, &m->dedup.at[c->served], ZN_ANSWER_SUBMIT);
}

/* ---- a client's call ---- */

bool zn_quorum_may_find_another(struct zn_mesh *m, const struct zn_call *c)
{
    for (int p = 0; p < (int)m->n; p++)
        if (m->peers[p].state == ZMQNET_STATE_CONNECTING && zn_call_delivery(m, c, p)->name)
            return true;
    return false;
}

int zn_quorum_find_holder(struct zn_mesh *m, const struct zn_call *c)
{
    for (int p = 0; p < (int)m->n; p++) {
        const struct zn_sending *t = zn_call_sending(m, c, p);
        if (t->sends > t->refusals && !t->is_declined)
            return p;
    }
    return -1;
}

bool zn_quorum_is_declined(struct zn_mesh *m, const struct zn_call *c)
{
    return c->spec.is_declined && !zn_tries_may_be_applied(&c->tries) &&
           zn_quorum_find_holder(m, c) < 0;
}

bool zn_quorum_redirect(struct zn_mesh *m, struct zn_call *c)
{
    assert(c->via >= 0);
    struct zn_sending *t = zn_call_sending(m, c, c->via);
    t->unfit = true;
    t->unfit_permanently = true;
    if (!zn_delivery_is_unpinned(m, c) || (t->maybe_ran && !c->spec.idempotent))
        return false;
    int next = zn_coordinator_choose(m, c);
    if (next < 0 && (t->maybe_ran || c->ran || !zn_quorum_may_find_another(m, c)))
        return false;
    /* An earlier coordinator may have the message. */
    zn_delivery_fail_over(m, c, next,
                          t->maybe_ran ? ZMQNET_OUTCOME_UNKNOWN : ZMQNET_OUTCOME_NEVER_SENT);
    return true;
}

/* Has the coordinator answered any call during this one's last attempt? */
static bool makes_progress(const struct zn_mesh *m, const struct zn_call *c)
{
    uint64_t answered_us = m->peers[c->via].answered_us;
    return answered_us != 0 && m->now_us - answered_us < c->spec.timeout_us / c->spec.attempts;
}

bool zn_quorum_try_another(struct zn_mesh *m, struct zn_call *c, int code)
{
    bool for_any_replica = c->spec.ask == ZN_ASK_ONE && c->spec.target < 0;
    if (!for_any_replica || !c->spec.idempotent || !zn_delivery_is_unpinned(m, c) || c->via < 0)
        return false;
    struct zn_sending *t = zn_call_sending(m, c, c->via);
    /* IDLE: the call has just come back to this one, and several attempts were due at once. */
    if (t->sends == 0 || t->state == ZN_DELIVERY_IDLE)
        return false;
    if (code == 0 && c->spec.is_sticky && makes_progress(m, c))
        return false;
    t->unfit = code != 0;
    m->peers[c->via].avoid_until_us = m->now_us + ZN_AVOID_US;
    m->peers[c->via].routes[c->spec.ask].seq = 0;
    int next = zn_coordinator_choose(m, c);
    if (next < 0 || next == c->via)
        return false;
    zn_delivery_fail_over(m, c, next, code == 0 ? ZMQNET_OUTCOME_UNKNOWN : ZMQNET_OUTCOME_ACKED);
    if (code == ZMQNET_CODE_MAYBE_DONE)
        zn_call_sending(m, c, next)->maybe_ran = true;
    return true;
}

/* Without a receipt a client can only conclude from the delivery of the coordinator: if nothing was
 * sent, no replica has the message. */
static void deliveries_without_receipt(struct zn_mesh *m, struct zn_call *c,
                                       enum zmqnet_outcome outcome)
{
    bool sent = outcome == ZMQNET_OUTCOME_UNKNOWN;
    for (int p = 0; p < (int)m->n; p++) {
        struct zmqnet_delivery *r = zn_call_delivery(m, c, p);
        if (p == c->via)
            continue;
        r->outcome = outcome;
        r->cause = sent ? ZMQNET_CAUSE_NO_RECEIPT : ZMQNET_CAUSE_NOT_REACHED;
    }
}

/* The call waits if no other replica is up, but not at a coordinator that was removed from the
 * peers file. */
static void replace_coordinator(struct zn_mesh *m, struct zn_call *c)
{
    const struct zn_sending *t = zn_call_sending(m, c, c->via);
    int next = zn_coordinator_choose(m, c);
    /* A retry that has not left yet says nothing new about this coordinator. */
    bool is_unsent = t->state == ZN_DELIVERY_IDLE || t->state == ZN_DELIVERY_QUEUED;
    enum zmqnet_outcome outcome = is_unsent ? t->left : ZMQNET_OUTCOME_UNKNOWN;
    if (next >= 0)
        zn_delivery_fail_over(m, c, next, outcome);
    else if (!m->peers[c->via].name)
        zn_delivery_give_up(m, c, c->via, ZMQNET_CAUSE_REMOVED);
}

static void client_decide(struct zn_mesh *m, struct zn_call *c)
{
    if (c->pending > 0 && !(c->spec.counts_crashes && zn_isolation_holds_back(m, c))) {
        if (c->via < 0)
            c->via = zn_coordinator_choose(m, c);
        else if (zn_delivery_may_fail_over(m, c))
            replace_coordinator(m, c);
        if (c->via >= 0 && zn_call_sending(m, c, c->via)->state == ZN_DELIVERY_IDLE)
            zn_delivery_begin(m, c, c->via);
    }
    if (c->pending > 0)
        return;
    enum zmqnet_outcome outcome =
        c->via < 0 ? ZMQNET_OUTCOME_NEVER_SENT : zn_call_delivery(m, c, c->via)->outcome;
    if (c->via >= 0 && zn_quorum_is_declined(m, c)) {
        outcome = ZMQNET_OUTCOME_NEVER_SENT;
        zn_call_delivery(m, c, c->via)->outcome = outcome;
    }
    if (c->suspicion == ZN_SUSPICION_STOPPED)
        outcome = ZMQNET_OUTCOME_UNKNOWN;
    deliveries_without_receipt(m, c, outcome);
    zn_quorum_complete(m, c, statuses[outcome], NULL);
}

/* ---- a replica's call ---- */

/* The longest round trip to a healthy peer that is about to answer; -1: there is none. */
static int64_t answers_to_come_us(struct zn_mesh *m, const struct zn_call *c)
{
    int64_t longest_us = -1;
    for (int p = 0; p < (int)m->n; p++) {
        enum zn_delivery_state state = zn_call_sending(m, c, p)->state;
        if (state != ZN_DELIVERY_IDLE && state != ZN_DELIVERY_SETTLED &&
            zn_peer_answers(&m->peers[p]) && m->peers[p].rtt_us > longest_us)
            longest_us = m->peers[p].rtt_us;
    }
    return longest_us;
}

static void replica_decide(struct zn_mesh *m, struct zn_call *c)
{
    if (c->have >= c->need) {
        zn_quorum_complete(m, c, 0, NULL);
    } else if (c->spec.ask == ZN_ASK_ONE && c->pending == 0) {
        zn_quorum_complete(m, c, statuses[zn_call_delivery(m, c, c->spec.target)->outcome], NULL);
    } else if (c->refused_by_self) {
        zn_quorum_complete(m, c, ZMQNET_EREFUSED, NULL);
    } else if (c->have + c->pending < c->need) {
        int64_t rtt_us = answers_to_come_us(m, c);
        if (rtt_us < 0) {
            zn_quorum_complete(m, c, ZMQNET_ENOQUORUM, NULL);
        } else if (c->clock.linger_us == UINT64_MAX) {
            /* A moment later the receipt can include the acks of healthy peers. */
            c->clock.linger_us = m->now_us + ZN_STRAGGLER_WAIT_US + (uint64_t)rtt_us;
            zn_call_table_arm(m, c);
        }
    }
}

/* A suspect may have been examined in this step already, so it is not enough to mark it. */
static void pass_turn(struct zn_mesh *m)
{
    m->isolation.has_turn_ended = false;
    for (uint32_t slot = 0; slot < m->calls.fresh && !m->isolation.call; slot++) {
        struct zn_call *c = &m->calls.at[slot];
        if (c->state == ZN_CALL_OPEN && c->suspicion == ZN_SUSPICION_WAITING) {
            zn_call_changed(m, c);
            client_decide(m, c);
        }
    }
}

void zn_quorum_decide(struct zn_mesh *m)
{
    for (uint32_t i = 0; i < m->calls.changed_n; i++) {
        struct zn_call *c = &m->calls.at[m->calls.changed[i]];
        if (c->state == ZN_CALL_OPEN && zn_is_client(m))
            client_decide(m, c);
        else if (c->state == ZN_CALL_OPEN)
            replica_decide(m, c);
        if (c->state == ZN_CALL_REPORTED && c->pending == 0 && c->follows) {
            c->follows = false;
            emit_done(m, c, NULL);
        }
    }
    while (m->isolation.has_turn_ended)
        pass_turn(m);
}
