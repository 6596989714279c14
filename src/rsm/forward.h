/* SPDX-License-Identifier: MIT */
/*
 * A replica without a state forwards appends and queries, its own and those of its clients. It asks
 * the members one after the other, until one can answer.
 *
 * The request keeps its original id. So an entry is applied once, however many members have had it.
 */
#ifndef ZN_RSM_FORWARD_H
#define ZN_RSM_FORWARD_H

#include "zmqnet_raft.h"

#define ZN_FORWARD_ATTEMPT_MS 1000 /* then the next member is asked */

/* Gets a member's answer with its code; or NULL with ZMQNET_RAFT_NO_LEADER or ZMQNET_RAFT_UNKNOWN.
 * The original has no body any more. */
typedef void zn_forwarded_fn(struct zmqnet_raft *group, const struct zmqnet_message *original,
                             int code, const struct zmqnet_delivery *answer);

/* Forwards the message, with `head` in front of its body. Returns false if no member is up, or
 * memory is short: then `done` does not run. */
bool zn_forward(struct zmqnet_raft *group, const struct zmqnet_message *m, const char *head,
                zn_forwarded_fn *done);

/* Finds the original in a message that a replica has forwarded. False: it is none. */
bool zn_forward_unwrap(const struct zmqnet_message *m, struct zmqnet_message *original);

#endif
