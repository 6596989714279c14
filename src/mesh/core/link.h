/* SPDX-License-Identifier: MIT */
/* The single connection to each peer. link.c has the rules. */
#ifndef ZN_MESH_CORE_LINK_H
#define ZN_MESH_CORE_LINK_H

#include "mesh/core/actions.h"
#include "mesh/core/mesh.h"

enum zn_link_state {
    ZN_LINK_IDLE,       /* disabled: ourselves, or a replica that a client does not use */
    ZN_LINK_DIALLING,   /* the driver dials */
    ZN_LINK_HELLO_SENT, /* we have dialled, and wait for the answer to our HELLO */
    ZN_LINK_OPEN,       /* the connection carries requests and answers of both sides */
    ZN_LINK_STATES
};

/* An unanswered HELLO of the peer. */
struct zn_hello {
    zn_return_address from; /* 0: none */
    uint64_t incarnation, number, secret;
    bool proven;           /* by a key, or because the HELLO echoes our secret */
    bool closing;          /* the peer is shutting down */
    uint64_t ping_seq;     /* the first ping after the HELLO */
    uint32_t failed_dials; /* of ours, after the HELLO */
};

/* The single connection to a peer. Its number is in zn_mesh.link_connections. */
struct zn_link {
    enum zn_link_state state;
    uint64_t secret;        /* our challenge to the peer, sent only to its configured address */
    uint64_t echoed_secret; /* the peer's challenge, which our HELLO echoes */
    uint64_t number;        /* of the last HELLO of zn_peer.incarnation */
    struct zn_hello waiting;
    uint64_t drain_ping_seq; /* of the ping that announces our shutdown; 0: none, or answered */
    struct zn_rate_limit dial_backs; /* dials and HELLOs caused by a HELLO without our secret */
    struct zn_rate_limit accepted;   /* HELLOs that came while we had no connection */
    /* The return address of the legacy program's first answer. Requests go there, since the program
     * reads nothing without this envelope. 0: not the legacy program. */
    zn_return_address legacy;
    uint32_t legacy_inflight; /* unanswered requests to the legacy program */
};

/* The peer whose link has this connection, -1: none. */
int zn_link_find(const struct zn_mesh *m, zn_connection connection);
void zn_link_enable(struct zn_mesh *m, int peer);
/* Closes the connection, and dials no more. */
void zn_link_disable(struct zn_mesh *m, int peer);
/* The peer has another address: dials there, if there is no connection. */
void zn_link_relocated(struct zn_mesh *m, int peer);
/* Tells every connected peer that our peers file has changed. */
void zn_link_announce_config(struct zn_mesh *m);
void zn_link_dialled(struct zn_mesh *m, int peer, zn_connection connection);
void zn_link_dial_failed(struct zn_mesh *m, int peer, enum zmqnet_cause cause);
void zn_link_closed(struct zn_mesh *m, zn_connection connection);
void zn_link_progress(struct zn_mesh *m, zn_connection connection);
/* `proven`: a key proves that the peer has sent the HELLO. */
void zn_link_hello(struct zn_mesh *m, int peer, zn_return_address from, const struct zn_msg *msg,
                   bool proven);
void zn_link_answered(struct zn_mesh *m, int peer, const struct zn_msg *msg);
void zn_link_legacy(struct zn_mesh *m, int peer, zn_return_address from);
void zn_link_heard(struct zn_mesh *m, int peer);
/* Announces our shutdown to the peer. */
void zn_link_announce_drain(struct zn_mesh *m, int peer);
void zn_link_pinged(struct zn_mesh *m, int peer);
void zn_link_pong(struct zn_mesh *m, int peer, const struct zn_msg *msg);
/* Peer `from` reports `silent` as silent, and perhaps others as down. Pings them: only our own
 * pings change a peer's state. */
void zn_link_probe_suspects(struct zn_mesh *m, int from, const char *silent);
void zn_link_bye(struct zn_mesh *m, int peer);
void zn_link_send_byes(struct zn_mesh *m);
void zn_link_tick(struct zn_mesh *m, int peer);
/* Called when the in-flight count rises from zero. */
void zn_link_expect_answer(struct zn_mesh *m, int peer);

#endif
