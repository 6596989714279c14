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

/* ---- for the cluster module, in the loop ---- */

enum zn_suspension {
    ZN_SUSPEND_NOTHING,
    ZN_SUSPEND_CALLS,  /* the program's logs refuse calls with ZMQNET_ECLUSTER */
    ZN_SUSPEND_VOTING, /* in addition, all logs ignore the other replicas */
};

/* Applies to the logs that are open now. Sharded logs are not supported. */
void zn_logs_suspend(struct zn_logs *logs, enum zn_suspension suspension);
/* Writes the handles of the program's open logs, and returns their number. */
size_t zn_logs_list(const struct zn_logs *logs, zmqnet_raft *handles[ZN_RAFT_LOGS_MAX]);
/* Fills in the complete status of an open log, which may be the system log. */
void zn_log_describe(zmqnet_raft *raft, struct zmqnet_raft_status *status,
                     const struct zmqnet_peer_status *peers, size_t peers_n);

/* Stops the handle's actor and ends its calls, because no turn follows. */
void zn_logs_end_actor(zmqnet_raft *handle);

#endif
