/* SPDX-License-Identifier: MIT */
/*
 * A peer that is the legacy program. It knows three fields of a message, and answers any request
 * with an "ACK" that has no kind or id. So we keep one request in flight, on a connection that we
 * dialled; its requests arrive on connections that it dialled (recv_request.c).
 *
 * It takes our HELLO for an empty message, and its ACK identifies it. It has no incarnation, so
 * each connection counts as a new one. It has no dedup table, so only idempotent requests are
 * resent; and no pings, so only a request shows whether it is alive. A body that is not text would
 * crash it.
 */
#include "mesh/core/legacy.h"

#include "base/parse.h"
#include "mesh/core/actions.h"
#include "mesh/core/call.h"
#include "mesh/core/delivery.h"
#include "mesh/core/internal.h"

void zn_legacy_answer(struct zn_mesh *m, int peer, struct zn_msg *msg)
{
    struct zn_peer *p = &m->peers[peer];
    if (!p->link.legacy || p->link.legacy_inflight == 0) {
        zn_count_bad(m, p->link.legacy ? ZN_COUNT_unasked_reply : ZN_COUNT_unknown_kind, peer);
        return;
    }
    p->link.legacy_inflight--;
    if (p->inflight_n == 0) { /* the delivery was settled before, or it was a HELLO */
        zn_count(m, ZN_COUNT_late_reply);
        p->counts.late++;
        return;
    }
    struct zn_call *c = &m->calls.at[p->deliveries.head];
    if (msg->type == ZN_ERROR) {
        enum zmqnet_cause cause = zn_call_keep_reply(m, c, peer, msg->body);
        zn_call_delivery(m, c, peer)->code = 1;
        zn_delivery_settle(m, c, peer, ZMQNET_OUTCOME_REFUSED, cause);
    } else {
        zn_call_delivery(m, c, peer)->code = 0;
        zn_delivery_settle(m, c, peer, ZMQNET_OUTCOME_ACKED, ZMQNET_CAUSE_NONE);
    }
}

bool zn_legacy_accepts(struct zn_mesh *m, struct zn_call *c, int peer)
{
    if (c->spec.channel == 0 &&
        zn_utf8_valid(zn_blob_data(c->spec.body), zn_blob_bytes(c->spec.body)))
        return true;
    zn_delivery_give_up(m, c, peer, ZMQNET_CAUSE_NOT_TEXT);
    return false;
}
