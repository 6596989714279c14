/* SPDX-License-Identifier: MIT */
/* The send path. Its other functions are declared in transport.h. */
#ifndef ZN_MESH_TRANSPORT_SEND_H
#define ZN_MESH_TRANSPORT_SEND_H

#include "mesh/transport/connection.h"

/* Sends as much as the kernel and pacing allow. */
void zn_send_flush(struct zn_transport *t, struct zn_conn *c);

#endif
