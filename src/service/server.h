/* SPDX-License-Identifier: MIT */
/*
 * The service that a replicated log gives to programs and to the clients of the mesh. All functions
 * of zmqnet_raft.h are in this layer.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   open.c     opens and closes a log; its status
 *   local.c    appends and reads of the replica's own program
 *   client.c   appends and queries from a client of the mesh
 *   server.c   a replica's handler for those (wire/log_protocol.h)
 *   backup.c   a replica's handler for `zmqnet backup`
 *   result.c   how a result reaches a client, a waiting thread, or zmqnet_take()
 */
#ifndef ZN_SERVICE_SERVER_H
#define ZN_SERVICE_SERVER_H

#include "zmqnet_raft.h"

/* Opens the channel options.clients, if there is one. Returns as zmqnet_open_channel(). */
int zn_server_open(struct zmqnet_raft *group);
/* Undoes that, before the node runs. */
void zn_server_close(struct zmqnet_raft *group);

#endif
