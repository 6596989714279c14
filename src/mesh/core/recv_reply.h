/* SPDX-License-Identifier: MIT */
/* Incoming replies. */
#ifndef ZN_MESH_CORE_RECV_REPLY_H
#define ZN_MESH_CORE_RECV_REPLY_H

#include "mesh/core/mesh.h"

/* Handles a REPLY that arrived on the peer's link. */
void zn_recv_reply(struct zn_mesh *m, int peer, struct zn_msg *msg);

#endif
