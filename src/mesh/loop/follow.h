/* SPDX-License-Identifier: MIT */
/*
 * How a client follows the changes of a managed cluster. Its peers file also contains its key.
 *
 * A client beside a machine uses that machine's own file, and rereads the file when it has changed.
 * Any other client has a file of its own. That client asks a machine for the present peers file,
 * and accepts the answer only if it is a later version or a descendant of its own.
 */
#ifndef ZN_MESH_LOOP_FOLLOW_H
#define ZN_MESH_LOOP_FOLLOW_H

#include "mesh/core/mesh.h"
#include "mesh/curve/pair.h"
#include "os/fs.h"

/* The request of a client for the present peers file. */
#define ZN_FOLLOW_REQUEST "{\"op\":\"peers\"}"

struct zn_follow {
    bool is_on;
    uint64_t checked_us;   /* when the client last examined the file, or asked a machine */
    struct stat stamp;     /* of the machine's file, when the client last read it */
    zmqnet_peers *offered; /* an answer that the next turn installs, or NULL */
    bool is_unsaved;       /* the client's own file lacks the last answer that was installed */
    struct zn_follow_saver *saver; /* NULL until the file is first written */
};

/* Reads the key pair in the peers file at `path`. Returns 0, or the code of `diag`. Blocks. */
int zn_follow_read_key(const char *path, struct zn_key_pair **keys, struct zmqnet_diag *diag);
/* Notes a message from a machine. The caller must not pass the kind CLUSTER to the mesh. */
void zn_follow_receive(zmqnet_node *node, zn_return_address from, const struct zn_msg *msg);
/* Installs a changed peers file. Call it in the loop, outside of a step. */
void zn_follow_turn(zmqnet_node *node);
/* Returns when the client needs a turn even if it is idle, or UINT64_MAX. */
uint64_t zn_follow_next_us(const zmqnet_node *node);
/* Waits for a write of the client's file. Call it after the loop has ended. */
void zn_follow_close(zmqnet_node *node);

#endif
