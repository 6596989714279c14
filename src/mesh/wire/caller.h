/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_WIRE_CALLER_H
#define ZN_MESH_WIRE_CALLER_H

#include <stdint.h>

/* On whose behalf a call waits. It goes with the call from replica to replica. All zero: the
 * program of this replica; in a message, that of the sender. */
struct zn_caller {
    uint64_t owner; /* for quotas and fairness; of a replica's program, its incarnation */
    uint64_t key;   /* for revocation: the first eight bytes of the key that it used; 0: none */
};

#endif
