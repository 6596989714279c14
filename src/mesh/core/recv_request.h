/* SPDX-License-Identifier: MIT */
/* Incoming requests. */
#ifndef ZN_MESH_CORE_RECV_REQUEST_H
#define ZN_MESH_CORE_RECV_REQUEST_H

#include "mesh/core/mesh.h"

/* Handles a message on a connection that belongs to no link. */
void zn_recv_request_unlinked(struct zn_mesh *m, zn_return_address from, struct zn_msg *msg,
                              const struct zn_principal *who);
void zn_recv_request(struct zn_mesh *m, int peer, zn_return_address from, struct zn_msg *msg);
void zn_recv_request_ping(struct zn_mesh *m, int peer, zn_return_address from,
                          const struct zn_msg *msg);
void zn_recv_request_answer(struct zn_mesh *m, uint64_t token, int code, struct zn_blob *reply);
void zn_recv_request_refuse(struct zn_mesh *m, zn_return_address from, const struct zn_msg *msg,
                            int code);
/* Sends an interim reply, like a 1xx response of HTTP. It is sent once, is not stored, and goes
 * only to a client that is connected to this replica. */
void zn_recv_request_interim(struct zn_mesh *m, uint64_t token, struct zn_blob *reply);
/* Authorizes a LONG_POLL and passes it to the driver. `peer` is -1 for a client. The mesh keeps no
 * state for the message. */
void zn_recv_request_long_poll(struct zn_mesh *m, int peer, zn_return_address from,
                               const struct zn_msg *msg, const struct zn_principal *who);

#endif
