/* SPDX-License-Identifier: MIT */
/* A client's choice of coordinator. */
#ifndef ZN_MESH_CORE_COORDINATOR_H
#define ZN_MESH_CORE_COORDINATOR_H

#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

/* The latency of a client's calls through one coordinator. */
struct zn_route {
    /* How many calls the client had made when it last chose this coordinator, which tells how old
     * took_us is; 0: never chosen. */
    uint64_t seq;
    uint64_t took_us; /* the smoothed latency; 0: unknown */
};

/* Chooses the coordinator for a client's call. Returns the call's preferred replica if that replica
 * is working. Otherwise returns the replica with the lowest expected latency, round-robin among
 * equals. If no replica is up, returns a replica that rejects this client, so that the call fails,
 * or else -1, and the call waits. */
int zn_coordinator_choose(struct zn_mesh *m, const struct zn_call *c);
/* Records that `peer` has sent the receipt for a client's call, with this code. */
void zn_coordinator_answered(struct zn_mesh *m, const struct zn_call *c, int peer, int code);

#endif
