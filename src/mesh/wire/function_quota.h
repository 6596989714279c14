/* SPDX-License-Identifier: MIT */
/*
 * Chooses the rows about functions that a status carries, if its logs have more than
 * ZN_STATUS_FUNCTIONS_MAX rows together.
 *
 * The more important rows come first, so that the limit does not hide a problem. Rows of the same
 * rank are shared equally among the logs, so that a large service does not displace a small one.
 */
#ifndef ZN_MESH_WIRE_FUNCTION_QUOTA_H
#define ZN_MESH_WIRE_FUNCTION_QUOTA_H

#include "zmqnet.h"

/* From the most important to the least important. */
enum zn_function_rank {
    ZN_FUNCTION_NEEDS_PERSON,
    ZN_FUNCTION_OVERDUE,
    ZN_FUNCTION_FAILING,
    ZN_FUNCTION_WAITING,
    ZN_FUNCTION_HAS_WORK,
    ZN_FUNCTION_HAS_RUN,
    ZN_FUNCTION_IDLE,
    ZN_FUNCTION_RANKS
};

/* How many more rows of each rank one log may add to the status. */
struct zn_function_quota {
    uint32_t left[ZN_FUNCTION_RANKS];
};

/* Writes a quota for each of the n logs. */
void zn_function_quota_share(const struct zmqnet_raft_status *logs, size_t n,
                             struct zn_function_quota *quotas);
/* Returns whether the status carries this row. If so, charges the row to the quota of its log. */
bool zn_function_quota_take(struct zn_function_quota *quota,
                            const struct zmqnet_function_status *function);

#endif
