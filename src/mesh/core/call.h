/* SPDX-License-Identifier: MIT */
/* Starting calls. */
#ifndef ZN_MESH_CORE_CALL_H
#define ZN_MESH_CORE_CALL_H

#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

/* Starts a call that this node's own program has made. */
void zn_call_begin(struct zn_mesh *m, const struct zn_call_spec *spec);
/* Allocates a slot for a call and starts its timeout. Older calls may be evicted to make room. If
 * id.origin is 0, the call is assigned one of this node's own ids. Returns NULL if there is no
 * capacity. */
struct zn_call *zn_call_open(struct zn_mesh *m, const struct zn_call_spec *spec,
                             struct zmqnet_id id, uint32_t bucket);
/* Runs a call from zn_call_open(). If this replica is among the receivers, its own handler runs
 * first. */
void zn_call_run(struct zn_mesh *m, struct zn_call *c);
/* Handles the answer of this replica's own handler. A broadcast then continues to the peers, unless
 * the handler refused it. */
void zn_call_self_done(struct zn_mesh *m, struct zn_call *c, int code, struct zn_blob *reply);
/* Stores a handler's reply in the call. Returns ZMQNET_CAUSE_NONE, or ZMQNET_CAUSE_REPLY_DROPPED if
 * the reply does not fit. */
enum zmqnet_cause zn_call_keep_reply(struct zn_mesh *m, struct zn_call *c, int peer,
                                     struct zn_blob *reply);

#endif
