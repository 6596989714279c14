/* SPDX-License-Identifier: MIT */
/* A delivery is the part of a call that concerns one peer: its request and its outcome. */
#ifndef ZN_MESH_CORE_DELIVERY_H
#define ZN_MESH_CORE_DELIVERY_H

#include "base/list.h"
#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

enum zn_delivery_state {
    ZN_DELIVERY_IDLE,    /* not begun */
    ZN_DELIVERY_QUEUED,  /* in the peer's queue, never sent */
    ZN_DELIVERY_SENT,    /* in flight: sent, not answered */
    ZN_DELIVERY_RETRY,   /* sent before, in the peer's queue to be sent again */
    ZN_DELIVERY_SETTLED, /* has an outcome */
    ZN_DELIVERY_STATES
};

/* The transmission state of a delivery. The outcome is in its struct zmqnet_delivery. */
struct zn_sending {
    enum zn_delivery_state state;
    enum zmqnet_cause cause;
    uint16_t sends;    /* how often the request was sent */
    uint16_t refusals; /* how many sends the peer refused before its handler ran */
    /* Client only: how often this replica's handler has refused the call temporarily. The count is
     * sent as zn_msg.rerun, so that the replica runs the handler again instead of repeating the
     * stored refusal. */
    uint16_t rerun;
    /* The peer refused the request before its handler ran, so it is resent soon. */
    bool not_run;
    /* Client only: the replica has refused the call, so zn_coordinator_choose() skips it. The flag
     * is cleared when all replicas are tried again after a back-off, unless unfit_permanently is
     * set. */
    bool unfit;
    bool unfit_permanently;
    /* Client only: since the last send, the replica's handler has answered that it did nothing. */
    bool is_declined;
    /* Client only: the delivery's outcome at this replica when the call left it for another
     * coordinator. It shows whether this replica may still run the call, and which outcome counter
     * to correct if the call comes back. */
    enum zmqnet_outcome left;
    /* Idempotent calls only: another incarnation or coordinator may have run the request. */
    bool maybe_ran;
    /* The peer's incarnation when the request was first sent; 0: not sent. Retries are addressed to
     * this incarnation, because a restarted peer has lost its dedup table and would run the request
     * again. */
    uint64_t incarnation;
    /* When the request was first sent. Before that, and for the delivery to this replica itself,
     * when the call started. */
    uint64_t sent_us;
    struct zn_links links; /* links in zn_peer.deliveries */
    struct zn_blob *reply; /* holds the reply of the delivery; NULL: there is none */
};

bool zn_delivery_fits_queue(const struct zn_mesh *m, const struct zn_call *c, int peer);
/* Queues the delivery. If the peer is down or its queue is full, settles the delivery as NEVER_SENT
 * instead. */
void zn_delivery_begin(struct zn_mesh *m, struct zn_call *c, int peer);
/* Returns whether the first delivery in the peer's queue may be sent now. */
bool zn_delivery_is_ready(const struct zn_mesh *m, int peer);
/* Marks the delivery as sent, because this step has emitted a SEND action for it. */
void zn_delivery_sent(struct zn_mesh *m, struct zn_call *c, int peer);
/* Resets the delivery to "never sent". Used when the peer is closing, has not run the request, and
 * never will. */
void zn_delivery_undo(struct zn_mesh *m, struct zn_call *c, int peer);
/* Queues the call's unanswered requests to be sent again. With `only_refused`, queues only the
 * requests that a peer has refused without running them. Nothing is resent to the legacy program,
 * which would run a request twice. */
void zn_delivery_retry_all(struct zn_mesh *m, struct zn_call *c, bool only_refused);
/* Returns whether the call may go to any coordinator: it is a client's call other than a status
 * query, and the client has no fixed coordinator. */
bool zn_delivery_is_unpinned(const struct zn_mesh *m, const struct zn_call *c);
/* Client only: returns whether the call's coordinator is lost, and the call may go to another
 * coordinator although it may have run already. That requires an idempotent call. */
bool zn_delivery_may_fail_over(struct zn_mesh *m, const struct zn_call *c);
/* Makes `next` the call's coordinator. If `next` is -1, the call waits for a coordinator. `outcome`
 * is the outcome at the current coordinator: ACKED if it has answered, NEVER_SENT if it has not run
 * the request and never will. */
void zn_delivery_fail_over(struct zn_mesh *m, struct zn_call *c, int next,
                           enum zmqnet_outcome outcome);
/* Records the outcome of the delivery. zn_quorum_decide() later advances or completes the call. */
void zn_delivery_settle(struct zn_mesh *m, struct zn_call *c, int peer, enum zmqnet_outcome outcome,
                        enum zmqnet_cause cause);
/* Settles a delivery with the code of its handler. An ack whose reply was dropped becomes UNKNOWN,
 * and so does not count towards the quorum. The caller could otherwise mistake the missing reply
 * for an empty one. */
void zn_delivery_answer(struct zn_mesh *m, struct zn_call *c, int peer, int code,
                        enum zmqnet_cause cause);
/* Settles a delivery that has no answer: as NEVER_SENT if the request certainly did not run, and
 * otherwise as UNKNOWN. */
void zn_delivery_give_up(struct zn_mesh *m, struct zn_call *c, int peer, enum zmqnet_cause cause);
/* Calls zn_delivery_give_up() for each unsettled delivery of the call. */
void zn_delivery_give_up_all(struct zn_mesh *m, struct zn_call *c, enum zmqnet_cause cause);
/* Updates the open deliveries to a peer after its state has changed. For example, deliveries to a
 * peer that is gone are settled, or fail over to another coordinator. */
void zn_delivery_peer_changed(struct zn_mesh *m, int peer);

#endif
