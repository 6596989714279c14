/* SPDX-License-Identifier: MIT */
/* What the mesh knows about each peer. */
#ifndef ZN_MESH_CORE_PEER_H
#define ZN_MESH_CORE_PEER_H

#include "mesh/core/coordinator.h"
#include "mesh/core/delivery.h"
#include "mesh/core/failure_detector.h"
#include "mesh/core/link.h"
#include "mesh/core/mesh.h"

struct zn_peer_counts {
    uint64_t sent, retries, late, outcomes[ZMQNET_OUTCOME_NEVER_SENT + 1];
};

/* The index of a peer is its slot, which stays the same while the replica is a member, and until no
 * call has an open delivery there. */
struct zn_peer {
    const char *name; /* NULL: no member has this slot */
    enum zmqnet_state state;
    enum zmqnet_cause cause; /* of the last state change */
    enum zmqnet_cause path;  /* a problem of the network path, even if the peer is up; or NONE */
    uint64_t since_us;
    uint64_t joined_us;   /* since when the replica has this slot */
    uint64_t incarnation; /* of its last connection; 0: never connected */
    bool claims_client;   /* the incarnation may be a client's origin, which stays the client's */
    uint64_t own_mask;    /* for the origin of the peer's own requests in the dedup table */
    bool left;            /* the incarnation has sent BYE */
    uint64_t avoid_until_us;               /* client only: prefer other coordinators until then */
    struct zn_route routes[ZN_ASK_STATUS]; /* client only; by enum zn_ask */
    uint64_t peers_hash; /* of its peers file; 0: not reported since ours changed */
    uint32_t abilities;  /* from its last HELLO */
    uint64_t names_hash; /* of the names there; 0: unknown */
    bool without_key;    /* the last message had no key, during a migration to keys */
    struct zn_last_notification notified; /* of its HELLOs */
    uint64_t failed;                      /* failed deliveries since the peer was last up */

    struct zn_link link;
    struct zn_failure_detector detector;
    struct zn_timer timer;      /* of the detector */
    uint64_t ping_seq, ping_us; /* of the last ping */
    uint64_t suspected_us;      /* when another replica last reported this peer as silent */
    uint32_t rtt_us;            /* of TCP's handshake, then of pings, smoothed; 0: unknown */

    struct zn_sending *sendings; /* by the slot of the call */
    /* The deliveries that are open: first those in flight, then those in the queue. */
    struct zn_list deliveries;
    uint32_t inflight_n;
    uint32_t queries_n;       /* of those in flight */
    uint64_t answered_us;     /* when it last answered a delivery */
    uint64_t polled_until_us; /* it may have a long poll of ours */
    struct {
        uint32_t head, n; /* ZN_NONE: the queue is empty */
        size_t bytes;     /* of the bodies */
    } queue;
    struct zn_peer_counts counts;
};

/* Can requests be sent to the peer? */
static inline bool zn_peer_is_up(const struct zn_peer *p)
{
    return p->state == ZMQNET_STATE_UP || p->state == ZMQNET_STATE_SUSPECT;
}

/* Does the peer still answer requests? */
static inline bool zn_peer_answers(const struct zn_peer *p)
{
    return zn_peer_is_up(p) || p->state == ZMQNET_STATE_CLOSING;
}

/* Was the connection refused because of a key or the mesh name? Only a configuration change helps,
 * so clients do not wait for such a peer. */
static inline bool zn_peer_rejects_us(const struct zn_peer *p)
{
    return p->state == ZMQNET_STATE_DOWN &&
           (p->cause == ZMQNET_CAUSE_MESH || p->cause == ZMQNET_CAUSE_SECURITY ||
            p->cause == ZMQNET_CAUSE_ITS_KEY || p->cause == ZMQNET_CAUSE_OUR_KEY);
}

/* Initializes a free slot for a replica. `name` must be interned. */
void zn_peer_open(struct zn_mesh *m, int peer, const char *name);
/* Changes only the state and the cause. */
void zn_peer_set_state(struct zn_mesh *m, int peer, enum zmqnet_state to, enum zmqnet_cause cause);
/* Changes the state, and updates the deliveries to the peer. */
void zn_peer_change(struct zn_mesh *m, int peer, enum zmqnet_state to, enum zmqnet_cause cause);
void zn_peer_up(struct zn_mesh *m, int peer, uint64_t incarnation, bool closing);
/* The path to the peer does not lose large packets, or no longer. */
void zn_peer_mtu_ok(struct zn_mesh *m, int peer);

#endif
