/* SPDX-License-Identifier: MIT */
/* Reads connections, fairly among the owners of clients. */
#ifndef ZN_MESH_TRANSPORT_RECEIVE_H
#define ZN_MESH_TRANSPORT_RECEIVE_H

#include "mesh/transport/connection.h"

/* The connections of an owner that have something to read. */
struct zn_receiver {
    struct zn_list conns;
    struct zn_links links; /* links in zn_transport.reading, while `conns` is not empty */
    size_t quantum_bytes;  /* bytes per read, sized to take about ZN_QUANTUM_US */
    uint64_t turn;         /* the last turn in which one of these connections was read */
    uint64_t busy_until_us;
};

/* Reads at most *left bytes from the connection, passes complete messages to the sink, and
 * subtracts the bytes read from *left. */
void zn_receive(struct zn_transport *t, struct zn_conn *c, size_t *left);
/* Queues a readable connection that is not a replica's, to be read by zn_receive_clients(). */
void zn_receive_later(struct zn_transport *t, struct zn_conn *c);
/* Reads the queued connections round-robin, one quantum per owner, for about ZN_TURN_CLIENTS_US.
 * The remaining connections wait for the next turn. `since_us` is the current time. */
void zn_receive_clients(struct zn_transport *t, uint64_t since_us);
/* Passes the deferred messages to the sink, unless the connection's admission is still pending. */
void zn_receive_deferred(struct zn_transport *t, struct zn_conn *c);

#endif
