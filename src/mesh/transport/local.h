/* SPDX-License-Identifier: MIT */
/*
 * The client's side of the local socket, which a replica keeps in its data directory.
 *
 * `data_dir` may also be the directory of a service in Python or Node.js, which has the data
 * directory in its subdirectory "log". Any thread.
 */
#ifndef ZN_MESH_TRANSPORT_LOCAL_H
#define ZN_MESH_TRANSPORT_LOCAL_H

#include "base/limits.h"
#include "zmqnet.h"

/* Describes the errno of a failed exchange. Returns one of the errors of zn_local_ask(). */
int zn_local_explain(const char *data_dir, int error, struct zmqnet_diag *diag);

/* What the replica in a data directory says about itself. */
struct zn_local_replica {
    char name[ZN_NAME_MAX + 1];
    zmqnet_peers *peers; /* the peers file that the replica is using; the caller frees it */
};

/* Asks the replica once, and blocks for at most ZN_LOCAL_ASK_US. Returns 0, ZMQNET_ENOMEM, or:
 * ZMQNET_ECONFIG     there is no such directory
 * ZMQNET_ESECURITY   this user may not connect
 * ZMQNET_ENEVERSENT  no replica is running there, or it does not answer */
int zn_local_ask(const char *data_dir, struct zn_local_replica *replica, struct zmqnet_diag *diag);

#endif
