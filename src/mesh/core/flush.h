/* SPDX-License-Identifier: MIT */
/* Sending at the end of a turn. */
#ifndef ZN_MESH_CORE_FLUSH_H
#define ZN_MESH_CORE_FLUSH_H

#include "mesh/core/mesh.h"

/* Sends due answers and queued requests, as many as fit into a step. */
void zn_flush(struct zn_mesh *m);
/* Returns whether zn_flush() has more to send right now. */
bool zn_flush_is_due(const struct zn_mesh *m);

#endif
