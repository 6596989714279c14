/* SPDX-License-Identifier: MIT */
/* Writes and validates HELLOs. */
#ifndef ZN_MESH_CORE_HANDSHAKE_H
#define ZN_MESH_CORE_HANDSHAKE_H

#include "mesh/core/mesh.h"

/* Sends our HELLO on the connection that we dialled. */
void zn_handshake_begin(struct zn_mesh *m, int peer);
/* Sends the answer that accepts the HELLO of a replica. */
void zn_handshake_accept(struct zn_mesh *m, zn_return_address to, int peer);
/* The same for a client. `is_local` means that the client has connected to the local socket. */
void zn_handshake_accept_client(struct zn_mesh *m, zn_return_address to, bool is_local);
void zn_handshake_refuse(struct zn_mesh *m, zn_return_address to, const char *name, int peer,
                         enum zmqnet_cause cause);
/* Validates a HELLO, or the answer to our HELLO. Returns the cause for refusing it, or
 * ZMQNET_CAUSE_NONE. */
enum zmqnet_cause zn_handshake_check(const struct zn_mesh *m, int peer, const struct zn_msg *msg,
                                     bool is_answer);
/* Records what a HELLO, PING or PONG reports about the peer's configuration and links. */
void zn_handshake_record(struct zn_mesh *m, int peer, const struct zn_msg *msg, bool proven);

#endif
