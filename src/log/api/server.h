/* SPDX-License-Identifier: MIT */
/*
 * The service that a replicated log gives to programs and to the clients of the mesh. The calls
 * of zmqnet_raft.h are in this layer.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   open.c       opens and closes a log; its status
 *   local.c      appends and reads of the replica's own program
 *   client.c     appends and queries from a client of the mesh
 *   server.c     a replica's handler for the requests of clients (mesh/wire/log_protocol.h)
 *   collector.c  the results of a batch of appends, on their way to its client
 *   result.c     a call's arguments; how its result reaches a waiting thread, or zmqnet_take()
 */
#ifndef ZN_LOG_API_SERVER_H
#define ZN_LOG_API_SERVER_H

#include "mesh/loop/module.h"
#include "zmqnet_raft.h"

/* The handler of ZMQNET_CHANNEL_LOG; `logs` is the node's struct zn_logs. */
int zn_server_handle(zmqnet_node *node, const struct zmqnet_message *m, void *logs);
/* The handler of ZMQNET_CHANNEL_LOG for blocking queries. */
zn_long_poll_handler zn_server_handle_long_poll;

#endif
