/* SPDX-License-Identifier: MIT */
/* The logs of a node, as one module of its loop. It passes each event of the node to the actors. */
#ifndef ZN_LOG_HOST_LOGS_H
#define ZN_LOG_HOST_LOGS_H

#include "log/host/log.h"

struct zn_logs;

/* NULL: the node has never had a log. */
struct zn_logs *zn_logs_of(zmqnet_node *node);
/* The open log or shard with this name; NULL: there is none. In the loop, or before it runs. */
zmqnet_raft *zn_logs_find(const struct zn_logs *logs, const char *name);

/* Before the node runs: the log gets its turns from now on. The first log opens the channel of
 * clients. Returns 0, ZMQNET_ESTATE (the node runs, or has a log of this name, or that channel),
 * ZMQNET_EFULL, ZMQNET_ENOMEM. */
int zn_logs_add(struct zn_log *log, struct zn_log_server server);

/* Stops the handle's actor and ends its calls, because no turn follows. */
void zn_logs_end_actor(zmqnet_raft *handle);

#endif
