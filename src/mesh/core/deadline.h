/* SPDX-License-Identifier: MIT */
/* Retries and expiry of calls. */
#ifndef ZN_MESH_CORE_DEADLINE_H
#define ZN_MESH_CORE_DEADLINE_H

#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

/* The timer of the call is due. */
void zn_deadline_tick(struct zn_mesh *m, struct zn_call *c);
/* Restarts the timeout: a chunk of the request or of its reply was transferred on this link. */
void zn_deadline_extend(struct zn_mesh *m, struct zmqnet_id id, zn_connection link);
/* Settles all open calls. */
void zn_deadline_expire_all(struct zn_mesh *m);
/* Settles those that this replica coordinates for one of these keys. */
void zn_deadline_expire_revoked(struct zn_mesh *m, const struct zn_revoked *revoked);

#endif
