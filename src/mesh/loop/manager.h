/* SPDX-License-Identifier: MIT */
/*
 * The node's interface to the cluster module (src/cluster), which manages the node's peers file and
 * its key. Everything here runs in the loop, unless its comment says otherwise.
 */
#ifndef ZN_MESH_LOOP_MANAGER_H
#define ZN_MESH_LOOP_MANAGER_H

#include "base/log_past.h"
#include "mesh/transport/transport.h"

struct zmqnet_raft_options;

/* A message of the kind CLUSTER, or any message from a connection that may not reach the mesh. */
struct zn_manager_message {
    zn_return_address from;
    enum zn_proof proof;
    struct zn_remote remote;
    const struct zn_blob *body; /* NULL if the message has another kind, or was not parsed */
};

struct zn_manager {
    void *arg;
    void (*message)(void *arg, const struct zn_manager_message *message);
    /* A peer has changed its state, or has announced another peers file. */
    void (*peers_changed)(void *arg);
    void (*describe)(void *arg, zmqnet_status *status); /* sets the members `cluster_...` */
    bool (*is_fenced)(void *arg);
    /* Whether the others may already dial the machine with a key that its node does not have. */
    bool (*awaits_key)(void *arg);
    /* Completes and checks the options of a log that the program is opening. Runs in that thread.
     * *past is ZN_PAST_UNKNOWN unless the function changes it. Returns 0, or the code of `diag`. */
    int (*prepare_log)(void *arg, struct zmqnet_raft_options *options, enum zn_log_past *past,
                       struct zmqnet_diag *diag);
    /* Called by the thread that is starting the node, while logs can still be opened as before a
     * start. Returns 0, or the error of the start. */
    int (*prepare_start)(void *arg);
    void (*begin)(void *arg); /* called before the first turn, in the process that runs the node */
    /* zmqnet_close() calls `stop` after the loop has ended, and `free` last. Both may block. */
    void (*stop)(void *arg);
    void (*free)(void *arg);
};

/* Like zmqnet_open(), with a copy of `keys` instead of options.key. Any thread. */
int zn_node_open_with_keys(zmqnet_node **node, const zmqnet_peers *peers,
                           const struct zn_key_pair *keys, const struct zmqnet_options *options,
                           struct zmqnet_diag *diag);
/* Call it before the node runs. */
void zn_node_set_manager(zmqnet_node *node, const struct zn_manager *manager);
/* Returns NULL unless the node is a machine of a managed cluster. Any thread. */
const struct zn_manager *zn_node_manager(const zmqnet_node *node);

/* Switches to this peers file, and to a copy of these keys. Call it from a task. Returns the same
 * codes as zmqnet_peers_update(). */
int zn_node_install(zmqnet_node *node, const zmqnet_peers *file, const struct zn_key_pair *keys,
                    struct zmqnet_diag *diag);
/* While a node is suspended, it passes no message to the program's handlers. */
void zn_node_suspend(zmqnet_node *node, bool is_suspended);
/* Answers a message with this text. If `closes` is set, the connection is then closed. */
void zn_node_answer_manager(zmqnet_node *node, zn_return_address to, const char *text, bool closes);
/* Returns the node's own status, which is valid until the next turn. */
const zmqnet_status *zn_node_own_status(zmqnet_node *node);

#endif
