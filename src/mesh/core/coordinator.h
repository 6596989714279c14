/* SPDX-License-Identifier: MIT */
/* A client's choice of coordinator. */
#ifndef ZN_MESH_CORE_COORDINATOR_H
#define ZN_MESH_CORE_COORDINATOR_H

#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

/* The latency of a client's calls through one coordinator. */
struct zn_route {
    uint64_t seq;     /* how many calls were made when one last went there; 0: none yet */
    uint64_t took_us; /* smoothed; 0: unknown */
};

/* Returns the call's preferred replica if that replica is working. Otherwise returns the one with
 * the lowest expected latency, round-robin among equals. If none is up, returns one that rejects
 * us, so that the call fails; or -1: the call waits. */
int zn_coordinator_choose(struct zn_mesh *m, const struct zn_call *c);
/* The client has the receipt of its call from this replica, with this code. */
void zn_coordinator_answered(struct zn_mesh *m, const struct zn_call *c, int peer, int code);

#endif
