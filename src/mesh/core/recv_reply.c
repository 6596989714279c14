/* SPDX-License-Identifier: MIT */
/*
 * The answers to our requests.
 *
 * A reply counts only if the call was sent to this peer, and if the peer still has the incarnation
 * of the first sending. Other replies are counted under the name of their fault and change nothing.
 *
 * A request that a full peer has refused is retried with exponential back-off. The refusal says
 * nothing about an earlier attempt, which may have run. If a client's coordinator has refused every
 * attempt, nothing has run.
 */
#include "mesh/core/recv_reply.h"

#include <assert.h>

#include "base/simulation.h"
#include "base/units.h"
#include "mesh/core/actions.h"
#include "mesh/core/call.h"
#include "mesh/core/call_table.h"
#include "mesh/core/coordinator.h"
#include "mesh/core/crashes.h"
#include "mesh/core/dedup.h"
#include "mesh/core/delivery.h"
#include "mesh/core/internal.h"
#include "mesh/core/limits.h"
#include "mesh/core/peer.h"
#include "mesh/core/quorum.h"
#include "mesh/wire/log_protocol.h"

static void late(struct zn_mesh *m, int peer, const struct zn_msg *msg)
{
    zn_count(m, ZN_COUNT_late_reply);
    m->peers[peer].counts.late++;
    if (!zn_is_client(m))
        zn_trace_add(m, ZMQNET_STEP_LATE, msg->id, peer, msg->code);
}

/* A reply without a call is late if the call existed once, else unasked. */
static void count_stray(struct zn_mesh *m, int peer, const struct zn_msg *msg)
{
    bool ours = msg->id.origin == m->incarnation && msg->id.seq >= 1 && msg->id.seq <= m->calls.seq;
    if (!ours && !zn_dedup_has_seen(m, msg->id)) {
        zn_count_bad(m, ZN_COUNT_unasked_reply, peer);
        return;
    }
    late(m, peer, msg);
}

/* The peer did not accept the request: it is full, or has seen no HELLO. */
static void delivery_not_run(struct zn_mesh *m, struct zn_call *c, int peer,
                             enum zmqnet_cause cause)
{
    struct zn_sending *t = zn_call_sending(m, c, peer);
    struct zn_call_clock *k = &c->clock;
    if (t->not_run) /* a duplicate refusal */
        return;
    ZN_SOMETIMES(cause == ZMQNET_CAUSE_PEER_FULL, "a full peer refuses a request");
    t->not_run = true;
    t->refusals++;
    if (c->spec.counts_crashes && t->sends == 1 && cause != ZMQNET_CAUSE_COORDINATOR)
        zn_crashes_answered(m, &c->exposure, peer, nullptr);
    t->cause = cause;
    uint32_t doublings = k->backoffs < 7 ? k->backoffs : 7;
    uint64_t backoff_us = (10 * ZN_MS) << doublings;
    if (backoff_us > ZN_RETRY_BACKOFF_MAX_US)
        backoff_us = ZN_RETRY_BACKOFF_MAX_US;
    k->backoffs++;
    if (k->backoff_until_us == UINT64_MAX)
        k->backoff_until_us = m->now_us + backoff_us / 2 + zn_rand_below(&m->rand, backoff_us / 2);
    zn_call_table_arm(m, c);
}

/* Our request crossed the peer's shutdown announcement, or the announcement was lost. If an earlier
 * incarnation may have run the request, only a later one can settle it. A closing peer still
 * answers status queries, but refuses reloads. */
static void delivery_turned_away(struct zn_mesh *m, struct zn_call *c, int peer)
{
    zn_peer_change(m, peer, ZMQNET_STATE_CLOSING, ZMQNET_CAUSE_CLOSING);
    if (c->spec.ask == ZN_ASK_STATUS)
        zn_delivery_settle(m, c, peer, ZMQNET_OUTCOME_NEVER_SENT, ZMQNET_CAUSE_CLOSING);
    else if (zn_call_sending(m, c, peer)->maybe_ran)
        delivery_not_run(m, c, peer, ZMQNET_CAUSE_CLOSING);
    else
        zn_delivery_undo(m, c, peer);
}

/* The peers files differ: the peer does not know the target, or a majority does not know the peer.
 * ECONFIG also refuses a reload. */
static void delivery_misdirected(struct zn_mesh *m, struct zn_call *c, int peer, int code)
{
    bool is_reload = c->spec.ask == ZN_ASK_STATUS;
    ZN_SOMETIMES(!is_reload, "a request meets another peers file");
    if (zn_is_client(m) && zn_quorum_redirect(m, c))
        return;
    /* Its file lacks us, and may have dropped us after an earlier attempt. */
    if (!zn_is_client(m) && code == ZMQNET_ECONFIG) {
        delivery_not_run(m, c, peer, ZMQNET_CAUSE_UNLISTED);
        return;
    }
    enum zmqnet_cause cause = ZMQNET_CAUSE_REJECTED;
    if (code == ZMQNET_ECONFIG && !is_reload)
        cause = ZMQNET_CAUSE_UNLISTED;
    zn_delivery_settle(m, c, peer, ZMQNET_OUTCOME_NEVER_SENT, cause);
}

/* A negative code: the peer refused, not the handler. A code of a later version does not say
 * whether the request has run. */
static void delivery_rejected(struct zn_mesh *m, struct zn_call *c, int peer, int code)
{
    assert(code < 0);
    enum zmqnet_outcome outcome = ZMQNET_OUTCOME_UNKNOWN;
    enum zmqnet_cause cause = ZMQNET_CAUSE_VERSION;
    switch (code) {
    case ZMQNET_EFULL:
    case ZMQNET_EHELLO: delivery_not_run(m, c, peer, ZMQNET_CAUSE_PEER_FULL); return;
    case ZMQNET_ECLOSED: delivery_turned_away(m, c, peer); return;
    /* An earlier attempt may have run. */
    case ZMQNET_EINCARNATION: cause = ZMQNET_CAUSE_RESTARTED; break;
    case ZMQNET_ETOOOLD: cause = ZMQNET_CAUSE_TOO_OLD; break;
    /* A peer that has accepted one attempt refuses no later one, so this peer has accepted none.
     * Another incarnation or coordinator may have. */
    case ZMQNET_ENOPEER:
    case ZMQNET_ECONFIG: delivery_misdirected(m, c, peer, code); return;
    case ZMQNET_EINVAL:
    case ZMQNET_ENOMEM:
    case ZMQNET_ETOOBIG:
    case ZMQNET_EPROTO:
    case ZMQNET_ESECURITY:
        outcome = ZMQNET_OUTCOME_NEVER_SENT;
        cause = code == ZMQNET_ESECURITY ? ZMQNET_CAUSE_NO_RIGHT : ZMQNET_CAUSE_REJECTED;
    }
    zn_delivery_settle(m, c, peer, outcome, cause);
}

/* An earlier coordinator, or incarnation of the coordinator, may have sent the message to any
 * replica. */
static void receipt_mark_uncertain(struct zn_msg *msg)
{
    if (msg->code == ZMQNET_ENEVERSENT)
        msg->code = ZMQNET_EUNKNOWN;
    for (size_t i = 0; i < msg->deliveries_n; i++) {
        struct zmqnet_delivery *d = &msg->deliveries[i];
        if (d->outcome == ZMQNET_OUTCOME_NEVER_SENT)
            d->outcome = ZMQNET_OUTCOME_UNKNOWN;
        else if (d->outcome != ZMQNET_OUTCOME_REFUSED)
            continue;
        d->cause = ZMQNET_CAUSE_EARLIER;
    }
}

static void client_answered(struct zn_mesh *m, struct zn_call *c, int peer, struct zn_msg *msg)
{
    ZN_SOMETIMES(peer != c->via, "an earlier coordinator answers first");
    if (peer != c->via) /* an earlier coordinator has answered first */
        zn_delivery_fail_over(m, c, peer, ZMQNET_OUTCOME_UNKNOWN);
    if (zn_call_sending(m, c, peer)->maybe_ran && !zn_quorum_is_declined(m, c))
        receipt_mark_uncertain(msg);
    if (c->spec.ask != ZN_ASK_STATUS)
        zn_coordinator_answered(m, c, peer, msg->code);
    zn_quorum_complete(m, c, msg->code, msg);
    zn_delivery_settle(m, c, peer, ZMQNET_OUTCOME_ACKED, ZMQNET_CAUSE_NONE);
}

/* Every available replica has refused. After a back-off, retries those whose refusal was temporary.
 * Returns false, making the last refusal the result, if there are none or too little time is
 * left. */
static bool retries_all(struct zn_mesh *m, struct zn_call *c, int code)
{
    struct zn_call_clock *k = &c->clock;
    uint64_t last_us = k->deadline_us - c->spec.timeout_us / 8;
    bool may = zn_delivery_is_unpinned(m, c) && zn_quorum_may_find_another(m, c);
    if (m->now_us >= last_us)
        return false;
    zn_call_sending(m, c, c->via)->unfit = true;
    for (int p = 0; p < (int)m->n; p++) {
        struct zn_sending *t = zn_call_sending(m, c, p);
        if (t->unfit && !t->unfit_permanently) {
            t->unfit = false;
            may = true;
        }
    }
    if (code == ZMQNET_CODE_MAYBE_DONE)
        zn_call_sending(m, c, c->via)->maybe_ran = true;
    if (!may)
        return false;
    delivery_not_run(m, c, c->via, ZMQNET_CAUSE_COORDINATOR);
    if (k->backoff_until_us > last_us)
        k->backoff_until_us = last_us;
    zn_call_table_arm(m, c);
    return true;
}

/* Handles a receipt that says that the replica cannot handle the message, either temporarily or
 * because the channel is not open there. Returns whether the call continues, here or elsewhere. */
static bool retries_refusal(struct zn_mesh *m, struct zn_call *c, int peer,
                            const struct zn_msg *msg)
{
    struct zn_sending *t = zn_call_sending(m, c, peer);
    int code = c->spec.ask == ZN_ASK_ONE && c->spec.target < 0 ? msg->deliveries[0].code : 0;
    bool never = code == ZMQNET_CODE_MAX && c->spec.channel > 0;
    if (code != 0 && c->spec.is_lasting)
        never |= c->spec.is_lasting(msg->deliveries);
    /* After any other code, the replica repeats its stored answer, with the old `rerun`. */
    bool may_run_again = code == ZMQNET_CODE_TRY_ANOTHER || code == ZMQNET_CODE_MAYBE_DONE;
    bool unfit = may_run_again || never;
    t->unfit_permanently |= never;
    if (may_run_again)
        t->rerun++;
    c->ran |= unfit;
    if (peer == c->via) {
        if (!unfit || !c->spec.idempotent)
            return false;
        return zn_quorum_try_another(m, c, code) || retries_all(m, c, code);
    }
    if (!unfit && !t->unfit)
        return false;
    t->unfit = true;
    late(m, peer, msg);
    return true;
}

/* A call that has left a slow replica is at two. If one declines it, only the other can tell "not
 * done" from "unknown". Returns whether the call waits for that one. */
static bool awaits_holder(struct zn_mesh *m, struct zn_call *c, int peer)
{
    if (!c->spec.is_declined || c->tries.is_in_doubt)
        return false;
    int holder = zn_quorum_find_holder(m, c);
    if (holder < 0 || m->peers[holder].state != ZMQNET_STATE_UP)
        return false;
    ZN_SOMETIMES(true, "a declined call waits for another replica that has it");
    if (peer == c->via)
        zn_delivery_fail_over(m, c, holder, ZMQNET_OUTCOME_ACKED);
    return true;
}

static void emit_batch_reply(struct zn_mesh *m, const struct zn_call *c, int peer,
                             const struct zmqnet_delivery *reply)
{
    struct zn_action *a = zn_actions_emit(m, ZN_ACT_PROGRESS);
    a->tag = c->spec.tag;
    a->peer = peer;
    a->progress.id = c->id;
    a->progress.of_batch = *reply;
    a->progress.delivery = &a->progress.of_batch;
}

static void receive_interim(struct zn_mesh *m, struct zn_call *c, int peer,
                            const struct zn_msg *msg)
{
    if (c->spec.batch_n == 0) {
        zn_count_bad(m, ZN_COUNT_unasked_reply, peer);
        return;
    }
    const struct zmqnet_delivery reply = {
        .reply = zn_blob_data(msg->body),
        .reply_bytes = zn_blob_bytes(msg->body),
    };
    m->peers[peer].answered_us = m->now_us;
    emit_batch_reply(m, c, peer, &reply);
}

/* Returns whether the call has now been in too many crashes, and must not be tried again. */
static bool note_refusal(struct zn_mesh *m, struct zn_call *c, int peer,
                         const struct zmqnet_delivery *answer)
{
    struct zn_log_response response;
    bool is_valid = zn_log_response_decode(answer->reply, answer->reply_bytes, &response);
    for (uint32_t i = 0; i < ZN_CRASHES_MAX; i++)
        if (zn_crashes_is_earlier(m, response.crashed.processes[i], c->earlier_crashes_n))
            response.crashed.processes[i] = 0;
    zn_crashes_answered(m, &c->exposure, peer, is_valid ? &response : nullptr);
    zn_call_changed(m, c);
    return zn_crashes_count(m, &c->exposure) >= ZN_CRASHES_MAX;
}

static void receive_receipt(struct zn_mesh *m, struct zn_call *c, int peer, struct zn_msg *msg)
{
    if (c->spec.batch_n > 0)
        emit_batch_reply(m, c, peer, msg->deliveries);
    if (c->spec.is_declined) {
        const struct zmqnet_delivery *answer = msg->deliveries;
        bool is_declined = answer->code == ZMQNET_CODE_TRY_ANOTHER || c->spec.is_declined(answer);
        zn_call_sending(m, c, peer)->is_declined = is_declined;
        c->tries.is_in_doubt |= !is_declined;
    }
    if (c->spec.counts_crashes && msg->deliveries->code != 0 &&
        note_refusal(m, c, peer, msg->deliveries))
        return;
    if (!retries_refusal(m, c, peer, msg) && !awaits_holder(m, c, peer))
        client_answered(m, c, peer, msg);
}

/* Does the reply have the shape that the call expects? A receipt lists the replicas of the
 * coordinator's peers file. */
static bool is_receipt(const struct zn_call *c, const struct zn_msg *msg)
{
    if (msg->code > 0)
        return false;
    if (c->spec.ask == ZN_ASK_STATUS)
        return msg->status != NULL && msg->code == 0;
    if (c->spec.ask == ZN_ASK_ONE)
        return msg->deliveries_n == 1;
    return msg->deliveries_n > 0;
}

static void delivery_answered(struct zn_mesh *m, struct zn_call *c, int peer, struct zn_msg *msg)
{
    struct zmqnet_delivery *r = zn_call_delivery(m, c, peer);
    if (zn_is_client(m) && is_receipt(c, msg)) {
        if (msg->rerun < zn_call_sending(m, c, peer)->rerun)
            zn_count(m, ZN_COUNT_late_reply); /* a duplicate of an earlier refusal */
        else
            receive_receipt(m, c, peer, msg);
    } else if (zn_call_sending(m, c, peer)->state == ZN_DELIVERY_IDLE) {
        late(m, peer, msg); /* the call has left this coordinator */
    } else if (msg->code < 0) {
        if (c->spec.ask == ZN_ASK_STATUS && !r->reply)
            (void)zn_call_keep_reply(m, c, peer, msg->body);
        delivery_rejected(m, c, peer, msg->code);
    } else if (zn_is_client(m)) {
        zn_count_bad(m, ZN_COUNT_bad_protobuf, peer);
    } else {
        /* The node drops a long body for which it has no memory. */
        bool has_body = msg->body || msg->body_bytes == 0;
        enum zmqnet_cause cause = ZMQNET_CAUSE_REPLY_DROPPED;
        if (has_body)
            cause = zn_call_keep_reply(m, c, peer, msg->body);
        if (msg->code != 0 && zn_call_sending(m, c, peer)->maybe_ran)
            cause = ZMQNET_CAUSE_EARLIER;
        zn_delivery_answer(m, c, peer, msg->code, cause);
    }
}

void zn_recv_reply(struct zn_mesh *m, int peer, struct zn_msg *msg)
{
    struct zn_call *c = zn_dedup_find_call(m, msg->id);
    if (!c) {
        count_stray(m, peer, msg);
        return;
    }
    const struct zn_sending *t = zn_call_sending(m, c, peer);
    if (t->sends == 0 && (t->cause == ZMQNET_CAUSE_CLOSING || t->unfit)) {
        zn_count(m, ZN_COUNT_late_reply); /* a second refusal */
    } else if (t->sends == 0) {
        zn_count_bad(m, ZN_COUNT_unasked_reply, peer);
    } else if (t->incarnation != m->peers[peer].incarnation) {
        zn_count_bad(m, ZN_COUNT_stale_reply, peer);
    } else if (t->state == ZN_DELIVERY_SETTLED) {
        late(m, peer, msg);
    } else if (msg->interim) {
        receive_interim(m, c, peer, msg);
    } else {
        delivery_answered(m, c, peer, msg);
    }
}
