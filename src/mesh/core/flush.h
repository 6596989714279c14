/* SPDX-License-Identifier: MIT */
/* Sending at the end of a turn. */
#ifndef ZN_MESH_CORE_FLUSH_H
#define ZN_MESH_CORE_FLUSH_H

#include "mesh/core/mesh.h"

/* Emits SEND actions for due answers and queued requests, as many as the action array of one step
 * can hold. */
void zn_flush(struct zn_mesh *m);
/* Returns whether zn_flush() has more to send right now. */
bool zn_flush_is_due(const struct zn_mesh *m);

#endif
