/* SPDX-License-Identifier: MIT */
/* Graceful shutdown. */
#ifndef ZN_MESH_CORE_DRAIN_H
#define ZN_MESH_CORE_DRAIN_H

#include "base/heap.h"
#include "mesh/core/mesh.h"

/* The connected clients that answer PINGs. A replica announces its shutdown to them in a PING, and
 * removes each client whose PONG confirms the shutdown. */
struct zn_drain {
    zn_connection *at; /* indexed by the connection's slot; 0: no client */
    uint32_t n;
    struct zn_timer timer; /* when to stop waiting for confirmations */
};

/* Registers a client that answers PINGs. */
void zn_drain_add_client(struct zn_mesh *m, zn_connection connection);
/* Removes a client that has answered our PING or has disconnected. */
void zn_drain_remove_client(struct zn_mesh *m, zn_connection connection);
void zn_drain_begin(struct zn_mesh *m);
/* Handles the expiry of the drain's timer: stops waiting for peers and clients to confirm our
 * shutdown. */
void zn_drain_tick(struct zn_mesh *m);

#endif
