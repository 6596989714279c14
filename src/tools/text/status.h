/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_TEXT_STATUS_H
#define ZN_TOOLS_TEXT_STATUS_H

#include "tools/text/text.h"
#include "zmqnet.h"

/* Whether requests to a peer in this state are answered. */
bool zn_status_is_up(enum zmqnet_state state);
/* How many replicas a replica reaches by its own view, including itself. */
size_t zn_status_reached(const zmqnet_status *status);
/* The first of its replicated logs that is not ready; NULL: none. */
const struct zmqnet_raft_status *zn_status_unready(const zmqnet_status *status);
/* The replica in this log; with the role NONE if it is no member. */
struct zmqnet_raft_member zn_status_member(const struct zmqnet_raft_status *log, const char *name);

/* Why the last snapshot has failed. */
#define ZN_SNAPSHOT_FAILURE_MAX 100
void zn_status_snapshot_failure(const struct zmqnet_raft_status *log,
                                char text[ZN_SNAPSHOT_FAILURE_MAX]);

/* Add the view of a replica to an open object. */
void zn_status_json(const zmqnet_status *status, struct zn_text *out);

#endif
