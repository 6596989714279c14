/* SPDX-License-Identifier: MIT */
/*
 * A node with several groups sends each peer one Bundle in a turn of the loop, instead of one
 * message for each group. So the mesh and the transport do their work once for the heartbeats,
 * acknowledgements and entries of all groups.
 *
 * No message waits for a later turn, and the messages for a peer keep their order.
 */
#ifndef ZN_LOG_ACTOR_BUNDLES_H
#define ZN_LOG_ACTOR_BUNDLES_H

#include "base/buffer.h"
#include "base/limits.h"
#include "base/set.h"
#include "mesh/loop/module.h"

/* The bundles that wait to be sent. The struct is empty when all zero. */
struct zn_bundles {
    struct zn_set waiting;
    struct zn_bundle {
        uint64_t connection; /* the messages are lost if this connection to the peer has closed */
        /* The waiting messages, encoded as the body of a Bundle (log/protocols/message.h), but of
         * any total length. */
        struct zn_bytes parts;
    } to[ZN_REPLICAS_MAX]; /* by the index of the peer in the node */
};

/* Reserves `bytes` for a message to the peer. It will leave on bundles->to[peer].connection.
 * Returns NULL if the message must be sent by itself, or cannot be sent. The earlier messages for
 * that peer have then been sent. */
uint8_t *zn_bundles_add(struct zn_bundles *bundles, zmqnet_node *node, int peer, size_t bytes);
/* Hands all messages to the node. */
void zn_bundles_send(struct zn_bundles *bundles, zmqnet_node *node);
/* Frees the buffers that contain no messages. Returns their size. */
size_t zn_bundles_shrink(struct zn_bundles *bundles);
void zn_bundles_close(struct zn_bundles *bundles);

#endif
