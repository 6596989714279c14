/* SPDX-License-Identifier: MIT */
/* A peer that is the legacy program, whose messages have no kind and no ids, and which does not
 * answer pings. */
#ifndef ZN_MESH_CORE_LEGACY_H
#define ZN_MESH_CORE_LEGACY_H

#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

/* Handles a message without a kind, which only the legacy program sends, on a connection that we
 * dialled. */
void zn_legacy_answer(struct zn_mesh *m, int peer, struct zn_msg *msg);
/* Returns whether the call may be sent to the legacy program. If not, settles the delivery. */
bool zn_legacy_accepts(struct zn_mesh *m, struct zn_call *c, int peer);

#endif
