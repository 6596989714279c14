/* SPDX-License-Identifier: MIT */
/* The memory of status reports. Their functions are declared in mesh.h. */
#ifndef ZN_MESH_CORE_STATUS_H
#define ZN_MESH_CORE_STATUS_H

#include "base/limits.h"
#include "mesh/core/mesh.h"
#include "mesh/wire/limits.h"

/* The last status report, with everything that it points to. */
struct zn_status_buffer {
    char unlisted[ZN_NAME_LIST_MAX + 1];
    zmqnet_status status;
    struct zmqnet_peer_status peers[ZN_REPLICAS_MAX];
    struct zmqnet_counter counters[ZN_COUNTERS_N];
    struct zmqnet_heard heard[ZN_REPLICAS_MAX];
    /* The link states that `heard` points to. */
    struct zmqnet_connection connections[ZN_REPLICAS_MAX][ZN_REPLICAS_MAX];
    struct zmqnet_step steps[ZN_STEPS_MAX];
};

#endif
