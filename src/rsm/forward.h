/* SPDX-License-Identifier: MIT */
/*
 * A replica without a state forwards appends and queries, its own and those of its clients. It asks
 * the members one after the other, until one can answer.
 *
 * The request keeps its original id and `since`. So an entry is applied once, however many members
 * have had it.
 */
#ifndef ZN_RSM_FORWARD_H
#define ZN_RSM_FORWARD_H

#include "wire/log_protocol.h"
#include "zmqnet_raft.h"

/* Gets a member's response, or a failure that says whether any member may have acted. */
typedef void zn_forwarded_fn(struct zmqnet_raft *group, struct zmqnet_id id, uint64_t token,
                             const struct zn_log_response *response);

/* Forwards a request that has the caller's whole id, until its timeout. `token` is for `done`.
 * Returns false if no member is up, or memory is short: then `done` does not run. */
bool zn_forward(struct zmqnet_raft *group, const struct zn_log_request *request, uint64_t token,
                zn_forwarded_fn *done);

#endif
