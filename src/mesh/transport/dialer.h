/* SPDX-License-Identifier: MIT */
/* Connects to peers, with back-off. */
#ifndef ZN_MESH_TRANSPORT_DIALER_H
#define ZN_MESH_TRANSPORT_DIALER_H

#include "base/limits.h"
#include "mesh/transport/connection.h"
#include "mesh/transport/mtu_probe.h"

/* Dialling one peer. */
enum zn_dialer_state {
    ZN_DIALER_IDLE,
    ZN_DIALER_BACKOFF, /* the timer begins a round */
    ZN_DIALER_LOOKUP,
    ZN_DIALER_TRYING, /* the timer tries the next address */
};

struct zn_dialer {
    enum zn_dialer_state state;
    struct zn_timer timer; /* tag: slots_max + peer */
    uint64_t round_us;     /* when the round began */
    uint64_t backoff_us;   /* before the next round; 0: at once */
    uint64_t good_us;      /* when the peer was last authenticated; 0: never */
    union zn_address addresses[ZN_ADDRESSES_MAX]; /* kept until a lookup finds others */
    union zn_address worked; /* of the last dial that succeeded; AF_UNSPEC: none */
    bool is_stale;           /* this round goes without an answer of the name service */
    int addresses_n, next;   /* all addresses with the first key, then with the next */
    int attempts;            /* pending connections, some perhaps of an earlier round */
    bool silent;             /* no address has answered in this round */
    enum zmqnet_cause cause; /* of the last failed address */
    int lookup_fd;           /* may outlast a round; -1: none */
    char address[ZN_HOST_MAX + 8];
    struct zn_mtu_probe probe;
};

void zn_dialer_timer(struct zn_transport *t, int peer);
void zn_dialer_resolved(struct zn_transport *t, int peer);
/* Looks up a peer that need not be dialled now, in case the name service fails before it does. */
void zn_dialer_prefetch(struct zn_transport *t, int peer);
void zn_dialer_end_lookup(struct zn_transport *t, struct zn_dialer *d);
/* The peers file has another address for this peer, another peer, or none. */
void zn_dialer_relocated(struct zn_transport *t, int peer, const struct zmqnet_replica *before);
/* A dialled connection is open. Cancels the other attempts for the same peer. */
void zn_dialer_opened(struct zn_transport *t, struct zn_conn *c);
/* TCP is connected. False: not yet, or the connection has failed and is gone. */
bool zn_dialer_connected(struct zn_transport *t, struct zn_conn *c);
/* Closes a dial attempt that has timed out or failed its handshake, and tries the next. */
void zn_dialer_abort(struct zn_transport *t, struct zn_conn *c);

#endif
