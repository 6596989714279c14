/* SPDX-License-Identifier: MIT */
/* The link states that peers report. */
#ifndef ZN_MESH_CORE_REACHABILITY_H
#define ZN_MESH_CORE_REACHABILITY_H

#include "base/limits.h"
#include "mesh/core/mesh.h"

/* The state of a peer's connection to each replica, as that peer last reported it. `connections` is
 * indexed by the replica's slot. */
struct zn_reachability {
    uint64_t at_us; /* when the report arrived; 0: no report */
    struct zmqnet_connection connections[ZN_REPLICAS_MAX];
};

/* Attaches our own link states to a message for a replica. */
void zn_reachability_attach(struct zn_mesh *m, struct zn_msg *msg);
/* Records the link states that a peer reports. */
void zn_reachability_record(struct zn_mesh *m, int peer, const struct zn_msg *msg);
/* Copies the link states that each peer has reported into m->view.heard. Returns the number of
 * reports. */
size_t zn_reachability_view(struct zn_mesh *m, uint64_t now_us);

#endif
