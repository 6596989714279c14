/* SPDX-License-Identifier: MIT */
/*
 * What a replica does for a client of its local socket that has neither a peers file nor a key.
 *
 * The client first asks for the peers file. It then connects to the socket once for each replica,
 * and names that replica in its HELLO, as on the network. If the HELLO names another replica, this
 * replica dials that peer with its own key, and passes all messages on in both directions. The
 * mesh sees neither connection. So a tool works unchanged, even in a container without a network.
 *
 * All functions run in the loop. Those that return a bool say whether they have consumed their
 * input, which the mesh must then not see.
 */
#ifndef ZN_MESH_LOOP_RELAY_H
#define ZN_MESH_LOOP_RELAY_H

#include "mesh/core/mesh.h"

struct zn_relay {
    zn_return_address client;
    int peer;
    zn_connection onward; /* the connection to the peer; 0: it is being dialled */
    struct zn_msg hello;  /* waits for `onward`; its target is set when it is sent */
};

struct zn_relays {
    struct zn_relay *at; /* NULL until the first relay, and then ZN_RELAYS_MAX entries */
    size_t n;
};

/* Takes a message that has arrived on the local socket. */
bool zn_relay_from_client(zmqnet_node *node, zn_return_address from, struct zn_msg *msg);
/* Takes any message before it is decoded, and consumes it if it came on an onward connection. */
bool zn_relay_from_peer(zmqnet_node *node, zn_connection from, const uint8_t *bytes, size_t n);
/* Takes any event of the transport. */
bool zn_relay_event(zmqnet_node *node, const struct zn_event *event);

#endif
