/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_WIRE_CALLER_H
#define ZN_MESH_WIRE_CALLER_H

#include <stdint.h>

/* Identifies on whose behalf a call is made. It travels with the call from replica to replica. All
 * zero means this replica's own program or, in a message, the program of the sending replica. */
struct zn_caller {
    /* For quotas and fairness; a replica's program uses the replica's incarnation. */
    uint64_t owner;
    /* For revocation: the first eight bytes of the caller's public key; 0: no key. */
    uint64_t key;
};

#endif
