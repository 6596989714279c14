/* SPDX-License-Identifier: MIT */
/*
 * What becomes of a client's calls when a process that has them crashes. crashes.h has the rules
 * that stop a call.
 *
 * All calls that were in a crashed process are *suspects*, although at most one of them is guilty.
 * If they were sent again together, they would all be in the second crash too, and all would fail.
 * So a client sends its suspects one at a time, and returns a batch to its caller to be split.
 *
 * Most crashes have other causes, and must not cost much time. So the isolation ends after
 * ZN_ISOLATED_CALLS_MAX suspects, and no call waits for more than half of its timeout.
 */
#ifndef ZN_MESH_CORE_ISOLATION_H
#define ZN_MESH_CORE_ISOLATION_H

#include "mesh/core/call_table.h"

struct zn_isolation {
    const struct zn_call *call; /* the suspect whose turn it is, or nullptr */
    uint64_t crashes_n;         /* zn_crashes.n when `turns_n` began to count */
    uint32_t turns_n;
    bool has_turn_ended; /* the waiting suspects must be examined again */
};

/* These three are for a call with spec.counts_crashes. */

/* The call begins with the exposure of its earlier tries. */
void zn_isolation_begin(struct zn_mesh *m, struct zn_call *c);
/* Returns whether an open call must not be sent further for now. It may settle the call. */
[[nodiscard]] bool zn_isolation_holds_back(struct zn_mesh *m, struct zn_call *c);
/* The call is complete, and has its status. */
void zn_isolation_end(struct zn_mesh *m, struct zn_call *c);

#endif
