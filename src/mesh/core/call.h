/* SPDX-License-Identifier: MIT */
/* Starting calls. */
#ifndef ZN_MESH_CORE_CALL_H
#define ZN_MESH_CORE_CALL_H

#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

/* Starts a call of our own user. */
void zn_call_begin(struct zn_mesh *m, const struct zn_call_spec *spec);
/* Takes a slot for a call and starts the clock; older calls may be evicted. `id` as in
 * zn_call_table_alloc(). NULL: there is no capacity. */
struct zn_call *zn_call_open(struct zn_mesh *m, const struct zn_call_spec *spec,
                             struct zmqnet_id id, uint32_t bucket);
/* Begins an open call. If this replica is among the receivers, its own handler runs first. */
void zn_call_run(struct zn_mesh *m, struct zn_call *c);
/* Our own handler has answered. A broadcast continues to the peers unless the handler refused. */
void zn_call_self_done(struct zn_mesh *m, struct zn_call *c, int code, struct zn_blob *reply);
/* Keeps a handler's reply, if it fits; returns NONE, or REPLY_DROPPED. */
enum zmqnet_cause zn_call_keep_reply(struct zn_mesh *m, struct zn_call *c, int peer,
                                     struct zn_blob *reply);

#endif
