/* SPDX-License-Identifier: MIT */
/* One Heartbeat message for each peer covers all quiesced shards. This module implements rules 2 to
 * 4 of log/group/quiescence.h. */
#ifndef ZN_LOG_HOST_SHARDS_HEARTBEATS_H
#define ZN_LOG_HOST_SHARDS_HEARTBEATS_H

#include "log/protocols/message.h"

struct zn_shards;

/* Sends a Heartbeat to each follower of the quiesced shards that this replica leads, and resumes
 * the shards whose peer has been silent for too long. Call it every ZN_RAFT_HEARTBEAT_US. */
void zn_heartbeats_tick(struct zn_shards *shards);
void zn_heartbeats_receive(struct zn_shards *shards, int from,
                           const struct zn_heartbeat *heartbeat);
void zn_heartbeats_receive_response(struct zn_shards *shards, int from,
                                    const struct zn_heartbeat_response *response);

#endif
