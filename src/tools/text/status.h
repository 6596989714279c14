/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_TEXT_STATUS_H
#define ZN_TOOLS_TEXT_STATUS_H

#include "tools/text/text.h"
#include "zmqnet.h"

/* Whether requests to a peer in this state are answered. */
bool zn_status_is_up(enum zmqnet_state state);
/* Returns how many replicas the reporting replica can reach, including itself. */
size_t zn_status_reached(const zmqnet_status *status);
/* Returns the replica's first replicated log that is not ready, or NULL if all are ready. */
const struct zmqnet_raft_status *zn_status_unready(const zmqnet_status *status);
/* Returns the log's member with this name. The role is NONE if the replica is not a member. */
struct zmqnet_raft_member zn_status_member(const struct zmqnet_raft_status *log, const char *name);

/* zn_status_snapshot_failure() describes why the last snapshot failed. */
#define ZN_SNAPSHOT_FAILURE_MAX 100
void zn_status_snapshot_failure(const struct zmqnet_raft_status *log,
                                char text[ZN_SNAPSHOT_FAILURE_MAX]);

/* Adds a replica's status to an open JSON object. */
void zn_status_json(const zmqnet_status *status, struct zn_text *out);

#endif
