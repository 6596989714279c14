/* SPDX-License-Identifier: MIT */
/* Messages of the replicated log, which have no answer. */
#include "mesh/core/limits.h"
#include "mesh/loop/node.h"
#include "mesh/wire/limits.h"

static struct zn_msg message(const zmqnet_node *node, struct zn_blob *body)
{
    return (struct zn_msg){.type = ZN_BOUNCE,
                           .kind = ZN_REQUEST,
                           .id.origin = node->incarnation,
                           .body = body,
                           .channel = ZMQNET_CHANNEL_MAX};
}

uint64_t zn_node_post_connection(const zmqnet_node *node, int peer)
{
    zn_connection to = peer < 0 ? 0 : zn_mesh_post_connection(node->mesh, peer);
    return to != 0 && zn_transport_can_post(node->transport, to) ? to : 0;
}

/* A short message is written into the buffer of its connection. */
uint8_t *zn_node_post(zmqnet_node *node, int peer, size_t n)
{
    struct zn_post *post = &node->post;
    zn_connection to = peer < 0 ? 0 : zn_mesh_post_to(node->mesh, peer);
    uint8_t *out;
    if (to == 0 || !zn_transport_can_post(node->transport, to) || node->is_abandoned)
        return NULL;
    assert(!post->body); /* the previous message was ended */
    post->to = to;
    if (n > ZN_LONG_BYTES)
        return zn_blob_make(n, &post->body) == 0 ? post->body->data : NULL;
    if (!zn_transport_reserve(node->transport, to, n + ZN_MESSAGE_HEAD_MAX, &out))
        return NULL;
    const struct zn_msg head = message(node, NULL);
    uint8_t *body = out + zn_wire_write(&head, out);
    body += zn_wire_begin_body(n, body);
    post->bytes = (size_t)(body - out) + n;
    return body;
}

uint64_t zn_node_post_end(zmqnet_node *node)
{
    struct zn_post *post = &node->post;
    if (!post->body) {
        zn_transport_commit(node->transport, post->bytes);
        return post->to;
    }
    const struct zn_msg whole = message(node, post->body);
    (void)!zn_transport_send(node->transport, post->to, &whole);
    zn_blob_drop(&post->body);
    return post->to;
}

size_t zn_node_message_max(const zmqnet_node *node) { return node->message_max; }

uint64_t zn_node_stop_snapshot_us(const zmqnet_node *node) { return node->stop_snapshot_us; }

void zn_node_abandon(zmqnet_node *node)
{
    node->stop_snapshot_us = 0;
    node->is_abandoned = true;
}

uint32_t zn_node_rtt_us(const zmqnet_node *node, int peer)
{
    return peer < 0 ? 0 : zn_mesh_rtt_us(node->mesh, peer);
}

bool zn_node_has_backlog(const zmqnet_node *node, uint64_t connection)
{
    return zn_transport_is_backlogged(node->transport, connection);
}
