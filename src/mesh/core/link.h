/* SPDX-License-Identifier: MIT */
/* The single connection to each peer. link.c has the rules. */
#ifndef ZN_MESH_CORE_LINK_H
#define ZN_MESH_CORE_LINK_H

#include "mesh/core/actions.h"
#include "mesh/core/mesh.h"

enum zn_link_state {
    ZN_LINK_IDLE,       /* disabled: ourselves, or a replica that a client does not use */
    ZN_LINK_DIALLING,   /* the driver is dialling the peer */
    ZN_LINK_HELLO_SENT, /* we have dialled, and wait for the answer to our HELLO */
    ZN_LINK_OPEN,       /* the connection carries requests and answers of both sides */
    ZN_LINK_STATES
};

/* A HELLO from the peer that we have not answered yet. */
struct zn_hello {
    zn_return_address from; /* where to send the answer; 0: no HELLO is waiting */
    uint64_t incarnation, number, secret;
    uint32_t abilities;
    /* The sender is authenticated, by a key or because the HELLO echoes our secret. */
    bool proven;
    bool closing; /* the peer is shutting down */
    /* The seq of our first ping after the HELLO arrived. If the existing connection answers that
     * ping, the connected peer is alive, and the HELLO is refused as a name clash (rule 5 in
     * link.c). */
    uint64_t ping_seq;
    uint32_t failed_dials; /* how many of our dials have failed since the HELLO arrived */
};

/* The single connection to a peer. Its number is in zn_mesh.link_connections. */
struct zn_link {
    enum zn_link_state state;
    uint64_t secret;        /* our challenge to the peer, sent only to its configured address */
    uint64_t echoed_secret; /* the peer's challenge, which our HELLO echoes */
    /* The number of the last accepted HELLO from the peer's current incarnation. A HELLO whose
     * number is not higher is stale, and is ignored. */
    uint64_t number;
    struct zn_hello waiting;
    /* The seq of the ping that announces our shutdown; 0: not sent, or already answered. */
    uint64_t drain_ping_seq;
    /* Limits the dials and HELLOs that we send in response to HELLOs without our secret. */
    struct zn_rate_limit dial_backs;
    /* Limits the HELLOs accepted at once while we have no connection (rule 8 in link.c). */
    struct zn_rate_limit accepted;
    /* The return address of the legacy program's first answer. Requests go there, since the program
     * reads nothing without this envelope. 0: not the legacy program. */
    zn_return_address legacy;
    uint32_t legacy_inflight; /* unanswered requests to the legacy program */
};

/* Returns the peer whose link uses this connection, or -1 if there is none. */
int zn_link_find(const struct zn_mesh *m, zn_connection connection);
void zn_link_enable(struct zn_mesh *m, int peer);
/* Closes the connection to the peer, and stops dialling it. */
void zn_link_disable(struct zn_mesh *m, int peer);
/* Handles a change of the peer's address: dials the new address, unless there is a connection. */
void zn_link_relocated(struct zn_mesh *m, int peer);
/* Tells every connected peer that our peers file has changed. */
void zn_link_announce_config(struct zn_mesh *m);
void zn_link_dialled(struct zn_mesh *m, int peer, zn_connection connection);
void zn_link_dial_failed(struct zn_mesh *m, int peer, enum zmqnet_cause cause);
void zn_link_closed(struct zn_mesh *m, zn_connection connection);
void zn_link_progress(struct zn_mesh *m, zn_connection connection);
/* Handles a HELLO from the peer. `proven` means that a key authenticates the sender. */
void zn_link_hello(struct zn_mesh *m, int peer, zn_return_address from, const struct zn_msg *msg,
                   bool proven);
void zn_link_answered(struct zn_mesh *m, int peer, const struct zn_msg *msg);
void zn_link_legacy(struct zn_mesh *m, int peer, zn_return_address from);
void zn_link_heard(struct zn_mesh *m, int peer);
/* Announces our shutdown to the peer. */
void zn_link_announce_drain(struct zn_mesh *m, int peer);
void zn_link_pinged(struct zn_mesh *m, int peer);
void zn_link_pong(struct zn_mesh *m, int peer, const struct zn_msg *msg);
/* Handles a report from the peer `from` that the replica `silent` is silent, and perhaps that other
 * replicas are down. Pings the reported replicas, because only our own pings may change a peer's
 * state. */
void zn_link_probe_suspects(struct zn_mesh *m, int from, const char *silent);
void zn_link_bye(struct zn_mesh *m, int peer);
void zn_link_send_byes(struct zn_mesh *m);
void zn_link_tick(struct zn_mesh *m, int peer);
/* Tells the failure detector that an answer is due. Called when the number of requests in flight to
 * the peer rises from zero. */
void zn_link_expect_answer(struct zn_mesh *m, int peer);

#endif
