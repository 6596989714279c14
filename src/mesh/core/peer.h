/* SPDX-License-Identifier: MIT */
/* What the mesh knows about each peer. */
#ifndef ZN_MESH_CORE_PEER_H
#define ZN_MESH_CORE_PEER_H

#include "base/errors.h"
#include "mesh/core/coordinator.h"
#include "mesh/core/delivery.h"
#include "mesh/core/failure_detector.h"
#include "mesh/core/link.h"
#include "mesh/core/mesh.h"

struct zn_peer_counts {
    uint64_t sent, retries, late, outcomes[ZMQNET_OUTCOME_NEVER_SENT + 1];
};

/* The state of one peer. Its index is its slot, which does not change while the replica is a
 * member, or while any call has an open delivery to it. */
struct zn_peer {
    const char *name; /* NULL: no member has this slot */
    enum zmqnet_state state;
    enum zmqnet_cause cause; /* the cause of the last state change */
    enum zmqnet_cause path;  /* a problem of the network path, even if the peer is up; or NONE */
    uint64_t since_us;
    uint64_t joined_us;   /* when the replica was assigned this slot in zn_mesh.peers */
    uint64_t incarnation; /* the peer's incarnation on its last connection; 0: never connected */
    /* The incarnation that the peer has announced is, or could be, the origin of a client's ids.
     * That origin is then not reserved for the peer, so that a replica cannot take over a client's
     * ids. */
    bool claims_client;
    /* A secret number that is derived from the peer's name. The dedup table XORs it into the origin
     * of the peer's own requests, so that their ids cannot collide with the ids of any other
     * sender. */
    uint64_t own_mask;
    /* the peer has sent BYE, and has not connected again since */
    bool left;
    /* What is known of the end of `incarnation` (crashes.h): it has announced a shutdown, or has
     * closed its last connection without doing so. */
    bool is_stopping, is_cut;
    /* Client only: this replica has refused a call or failed to answer it in time, so new calls
     * prefer other coordinators until this time (ZN_AVOID_US). */
    uint64_t avoid_until_us;
    /* Client only: the latency of calls that this replica coordinates, for broadcasts (ZN_ASK_ALL)
     * and for requests to one replica (ZN_ASK_ONE). */
    struct zn_route routes[ZN_ASK_STATUS];
    /* The hash of the peer's peers file; 0: not reported since our file changed. */
    uint64_t peers_hash;
    uint32_t abilities;  /* the ZN_ABILITY_... bits of the peer's last HELLO */
    uint64_t names_hash; /* the hash of the names in the peer's peers file; 0: unknown */
    /* The peer's last message came on a connection without a key. This is possible only while the
     * mesh migrates to keys. */
    bool without_key;
    struct zn_last_notification notified; /* the last notification about the peer's HELLOs */
    uint64_t failed;                      /* failed deliveries since the peer was last up */

    struct zn_link link;
    struct zn_failure_detector detector;
    struct zn_timer timer;      /* the timer of the failure detector */
    uint64_t ping_seq, ping_us; /* the seq and the time of the last ping */
    uint64_t suspected_us;      /* when another replica last reported this peer as silent */
    /* The smoothed round-trip time, first from the TCP handshake and then from pings; 0:
     * unknown. */
    uint32_t rtt_us;

    struct zn_sending *sendings; /* indexed by the slot of the call */
    /* The open deliveries to this peer. Deliveries in flight come first, then queued deliveries. */
    struct zn_list deliveries;
    uint32_t inflight_n;
    uint32_t queries_n;       /* how many of the deliveries in flight are queries */
    uint64_t answered_us;     /* when the peer last answered a delivery */
    uint64_t polled_until_us; /* until when the peer may be holding one of our long polls */
    struct {
        /* The first queued slot (ZN_NONE if the queue is empty), and the queue's length. */
        uint32_t head, n;
        size_t bytes; /* the total length of the queued bodies */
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

/* Was the connection refused for security reasons, or by a machine that has left its cluster? Only
 * a configuration change helps, so clients do not wait for such a peer. */
static inline bool zn_peer_rejects_us(const struct zn_peer *p)
{
    return p->state == ZMQNET_STATE_DOWN &&
           (zn_cause_is_security(p->cause) || p->cause == ZMQNET_CAUSE_REMOVED);
}

/* Initializes a free slot for a replica. `name` must be interned. */
void zn_peer_open(struct zn_mesh *m, int peer, const char *name);
/* Sets the peer's state and its cause. Unlike zn_peer_change(), leaves the deliveries to the peer
 * alone. */
void zn_peer_set_state(struct zn_mesh *m, int peer, enum zmqnet_state to, enum zmqnet_cause cause);
/* Changes the state, and updates the deliveries to the peer. */
void zn_peer_change(struct zn_mesh *m, int peer, enum zmqnet_state to, enum zmqnet_cause cause);
void zn_peer_up(struct zn_mesh *m, int peer, uint64_t incarnation, bool closing);
/* Records that the path to the peer carries large packets: it is not, or is no longer, an MTU black
 * hole. */
void zn_peer_mtu_ok(struct zn_mesh *m, int peer);

#endif
