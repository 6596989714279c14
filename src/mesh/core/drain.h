/* SPDX-License-Identifier: MIT */
/* Graceful shutdown. */
#ifndef ZN_MESH_CORE_DRAIN_H
#define ZN_MESH_CORE_DRAIN_H

#include "base/heap.h"
#include "mesh/core/mesh.h"

/* Clients that answer PINGs. The drain removes each client that has confirmed our shutdown. */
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
/* Stops waiting for confirmations. */
void zn_drain_tick(struct zn_mesh *m);

#endif
