/* SPDX-License-Identifier: MIT */
/* The logs of a node, as one module of its loop. It passes each event of the node to the actors. */
#ifndef ZN_LOG_HOST_LOGS_H
#define ZN_LOG_HOST_LOGS_H

#include "log/host/log.h"

struct zn_logs;

/* Returns the logs of the node, or NULL if the node has never had a log. */
struct zn_logs *zn_logs_of(zmqnet_node *node);
/* Returns the open log or shard with this name, or NULL if there is none. Call it in the loop, or
 * before the loop runs. */
zmqnet_raft *zn_logs_find(const struct zn_logs *logs, const char *name);

/* Adds a log to its node, so that the log gets turns. Call it before the node runs. The first log
 * opens the channel for clients. Returns 0, ZMQNET_EFULL or ZMQNET_ENOMEM. Returns ZMQNET_ESTATE if
 * the node is running, or already has a log of this name or that channel. */
int zn_logs_add(struct zn_log *log, struct zn_log_server server);

/* Stops the handle's actor and ends its calls, because no turn follows. */
void zn_logs_end_actor(zmqnet_raft *handle);

#endif
