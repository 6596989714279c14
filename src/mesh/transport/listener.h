/* SPDX-License-Identifier: MIT */
/* Listening sockets. */
#ifndef ZN_MESH_TRANSPORT_LISTENER_H
#define ZN_MESH_TRANSPORT_LISTENER_H

#include "mesh/transport/connection.h"

#define ZN_LISTENERS_MAX 2 /* localhost has an address of each family */

struct zn_listeners {
    int fds[ZN_LISTENERS_MAX], n;
    bool open; /* other machines can reach at least one of the addresses */
};

int zn_listener_open(struct zn_transport *t, const struct zmqnet_replica *self,
                     struct zmqnet_diag *diag);
/* If zn_transport_rebind() has opened new listeners, closes the old listeners and accepts on the
 * new ones. */
void zn_listener_change(struct zn_transport *t);
/* Closes all listeners, including the local sockets. */
void zn_listener_close(struct zn_transport *t);
/* Starts or stops accepting. Returns false if epoll fails. */
bool zn_listener_watch(struct zn_transport *t, bool watch);
void zn_listener_accept(struct zn_transport *t, int i);

#endif
