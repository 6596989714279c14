/* SPDX-License-Identifier: MIT */
/* Connects to peers, with back-off. */
#ifndef ZN_MESH_TRANSPORT_DIALER_H
#define ZN_MESH_TRANSPORT_DIALER_H

#include "base/limits.h"
#include "mesh/transport/connection.h"
#include "mesh/transport/mtu_probe.h"

/* The state of dialling one peer. A round tries each of the peer's addresses. */
enum zn_dialer_state {
    ZN_DIALER_IDLE,
    ZN_DIALER_BACKOFF, /* waiting for the timer, which begins the next round */
    ZN_DIALER_LOOKUP,
    ZN_DIALER_TRYING, /* connecting; when the timer fires, the next address is tried too */
};

/* The lookups of a peer's host name. */
struct zn_lookups {
    uint64_t began_us;    /* when the latest lookup began; 0: there was none */
    uint64_t answered_us; /* the began_us of the latest lookup that has ended */
    bool has_succeeded;   /* that lookup has found an address */
};

struct zn_dialer {
    enum zn_dialer_state state;
    /* Begins the next round, or tries the next address. Its tag is zn_token_dial(). */
    struct zn_timer timer;
    uint64_t round_us;   /* when the round began */
    uint64_t backoff_us; /* the delay before the next round; 0: no delay */
    /* When the peer was authenticated on its current connection; 0: it was not. A connection that
     * has lasted long enough resets the back-off. */
    uint64_t good_us;
    /* The addresses that the peer's host name resolved to. They are kept until a lookup returns new
     * addresses. */
    union zn_address addresses[ZN_ADDRESSES_MAX];
    bool is_numeric; /* the host needs no lookup, so `addresses` never changes */
    struct zn_lookups lookups;
    union zn_address worked; /* the address of the last successful dial; AF_UNSPEC: none */
    /* The peer has been reached through the local socket, so it will probably be back there. */
    bool was_local;
    /* The name service did not answer, so this round uses the previous addresses. */
    bool is_stale;
    /* addresses_n is the length of `addresses`. `next` numbers the next attempt of the round: it
     * counts through all addresses with the peer's first key, and then again with each further
     * key. */
    int addresses_n, next;
    /* The number of connection attempts in progress, some of which may belong to an earlier
     * round. */
    int attempts;
    bool silent;             /* no address has answered in this round */
    enum zmqnet_cause cause; /* why the last address failed */
    int lookup_fd;           /* the pending name lookup, which may outlast a round; -1: none */
    char address[ZN_HOST_MAX + 8];
    struct zn_mtu_probe probe;
};

/* Sets `is_numeric`, and `addresses` if the peer's host needs no lookup. */
void zn_dialer_read_host(struct zn_transport *t, int peer);
/* Looks the peer's name up, unless a lookup is running or began less than ZN_REFRESH_US ago. */
void zn_dialer_refresh(struct zn_transport *t, int peer);
void zn_dialer_timer(struct zn_transport *t, int peer);
void zn_dialer_resolved(struct zn_transport *t, int peer);
/* Resolves the name of a peer that need not be dialled now, so that its addresses are known if the
 * name service fails later. */
void zn_dialer_prefetch(struct zn_transport *t, int peer);
void zn_dialer_end_lookup(struct zn_transport *t, struct zn_dialer *d);
/* Handles a new peers file in which this index has a different address, a different peer, or no
 * peer. */
void zn_dialer_relocated(struct zn_transport *t, int peer, const struct zmqnet_replica *before);
/* A dialled connection is open. Cancels the other attempts for the same peer. */
void zn_dialer_opened(struct zn_transport *t, struct zn_conn *c);
/* Checks a dial attempt, and returns true if TCP has connected. Returns false if it is still
 * connecting, or if it has failed and was closed. */
bool zn_dialer_connected(struct zn_transport *t, struct zn_conn *c);
/* Closes a dial attempt that has timed out or failed its handshake, and tries the next. */
void zn_dialer_abort(struct zn_transport *t, struct zn_conn *c);

#endif
