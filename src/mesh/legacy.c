/* SPDX-License-Identifier: MIT */
/*
 * A peer that is the legacy program. The program knows three fields of a message and answers any
 * request with an "ACK" without a kind or an id. So we ask one thing at a time, on a connection of
 * our own; the program's requests come on connections dialled there (recv_request.c).
 *
 * The program takes our HELLO for an empty message, and the ACK gives the program away. The
 * incarnation is unknown, so each connection counts as a new incarnation. Without dedup, requests
 * are sent twice only if the caller allows; without pings, only a request shows whether the program
 * answers. Bytes other than text would end the program.
 */
#include "base/parse.h"
#include "mesh/internal.h"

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
    bool refused = msg->type == ZN_ERROR;
    enum zmqnet_cause cause =
        refused ? zn_call_keep_reply(m, c, peer, msg->body) : ZMQNET_CAUSE_NONE;
    zn_call_delivery(m, c, peer)->code = refused ? 1 : 0;
    zn_delivery_settle(m, c, peer, refused ? ZMQNET_OUTCOME_REFUSED : ZMQNET_OUTCOME_ACKED, cause);
}

bool zn_legacy_accepts(struct zn_mesh *m, struct zn_call *c, int peer)
{
    if (c->spec.channel == 0 &&
        zn_utf8_valid(zn_blob_data(c->spec.body), zn_blob_bytes(c->spec.body)))
        return true;
    zn_delivery_give_up(m, c, peer, ZMQNET_CAUSE_NOT_TEXT);
    return false;
}
