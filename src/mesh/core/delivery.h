/* SPDX-License-Identifier: MIT */
/* Deliveries: one for each call and peer. */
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
    uint16_t refusals; /* how many of these attempts were refused before the handler ran */
    uint16_t rerun;    /* client only: how often the handler refused temporarily */
    bool not_run;      /* refused before the handler ran: ask again soon */
    bool unfit;        /* client only: the replica said that it cannot coordinate the call */
    bool unfit_permanently;
    bool is_declined; /* client only: since the last send, its handler said that it did nothing */
    enum zmqnet_outcome left; /* the outcome counted at failover to another coordinator */
    bool maybe_ran;       /* idempotent calls: another incarnation or coordinator had the request */
    uint64_t incarnation; /* of the first sending, to which the delivery is pinned; 0: not sent */
    uint64_t sent_us;     /* when first sent; until then, and for ourselves, when the call began */
    struct zn_links links; /* in zn_peer.deliveries */
    struct zn_blob *reply; /* holds the reply of the delivery; NULL: there is none */
};

bool zn_delivery_fits_queue(const struct zn_mesh *m, const struct zn_call *c, int peer);
/* Queues the delivery, or settles it as NEVER_SENT: the peer is down, or its queue full. */
void zn_delivery_begin(struct zn_mesh *m, struct zn_call *c, int peer);
/* May the head of the queue be sent now? */
bool zn_delivery_is_ready(const struct zn_mesh *m, int peer);
/* The request is in an action of this step. */
void zn_delivery_sent(struct zn_mesh *m, struct zn_call *c, int peer);
/* Resets the delivery to never sent: the peer is closing, and has not run the request nor ever
 * will. */
void zn_delivery_undo(struct zn_mesh *m, struct zn_call *c, int peer);
/* Queues unanswered requests again, except for the legacy program, which would run a request
 * twice. */
void zn_delivery_retry_all(struct zn_mesh *m, struct zn_call *c, bool only_refused);
/* A client without a fixed coordinator can ask another replica. */
bool zn_delivery_is_unpinned(const struct zn_mesh *m, const struct zn_call *c);
/* Client only: may a message that the lost coordinator may have run go to another one? */
bool zn_delivery_may_fail_over(struct zn_mesh *m, const struct zn_call *c);
/* Makes `next` the coordinator; -1: the call waits for one. `outcome` is that at the current
 * coordinator: ACKED if it has answered, NEVER_SENT if it has not run the request nor ever will. */
void zn_delivery_fail_over(struct zn_mesh *m, struct zn_call *c, int next,
                           enum zmqnet_outcome outcome);
/* Records the outcome. zn_quorum_decide() sees to the rest. */
void zn_delivery_settle(struct zn_mesh *m, struct zn_call *c, int peer, enum zmqnet_outcome outcome,
                        enum zmqnet_cause cause);
/* Settles a delivery without an answer: as NEVER_SENT if certain, else as UNKNOWN. */
void zn_delivery_give_up(struct zn_mesh *m, struct zn_call *c, int peer, enum zmqnet_cause cause);
/* Gives up the open deliveries of the call. */
void zn_delivery_give_up_all(struct zn_mesh *m, struct zn_call *c, enum zmqnet_cause cause);
/* Adapts the deliveries to the new state of the peer. */
void zn_delivery_peer_changed(struct zn_mesh *m, int peer);

#endif
