/* SPDX-License-Identifier: MIT */
/* Retries and expiry of calls. */
#ifndef ZN_MESH_CORE_DEADLINE_H
#define ZN_MESH_CORE_DEADLINE_H

#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

/* Handles the expiry of the call's timer. */
void zn_deadline_tick(struct zn_mesh *m, struct zn_call *c);
/* Restarts the timeout of the call `id`, because a chunk of its request or reply was transferred on
 * `link`. */
void zn_deadline_extend(struct zn_mesh *m, struct zmqnet_id id, zn_connection link);
/* Gives up on all unsettled deliveries, as if the deadline of every call had passed. */
void zn_deadline_expire_all(struct zn_mesh *m);
/* Settles the open calls that this replica coordinates for clients whose keys were revoked. */
void zn_deadline_expire_revoked(struct zn_mesh *m, const struct zn_revoked *revoked);

#endif
