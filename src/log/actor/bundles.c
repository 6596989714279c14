/* SPDX-License-Identifier: MIT */
#include "log/actor/bundles.h"

#include <assert.h>
#include <string.h>

#include "base/simulation.h"
#include "log/actor/limits.h"
#include "log/protocols/message.h"
#include "mesh/wire/limits.h"

/* A longer Bundle would be sent in chunks, and later messages could overtake it. */
#define PARTS_BYTES_MAX (ZN_LONG_BYTES - ZN_PROTOCOL_HEADER_BYTES)
static_assert(ZN_BUNDLE_LENGTH_BYTES + ZN_BUNDLED_BYTES_MAX <= PARTS_BYTES_MAX, "every part fits");

static void post(zmqnet_node *node, int peer, struct zn_reader content, bool is_bundle)
{
    size_t bytes = zn_reader_left(&content);
    uint8_t *at = zn_node_post(node, peer, bytes + (is_bundle ? ZN_PROTOCOL_HEADER_BYTES : 0));
    if (!at)
        return;
    if (is_bundle)
        at = zn_protocol_header_encode(
            at, &(struct zn_protocol_header){.type = ZN_PROTOCOL_MSG_BUNDLE});
    memcpy(at, content.at, bytes);
    zn_node_post_end(node);
}

/* Sends as many of the parts as fit into one Bundle, and advances `rest`. */
static void post_first_parts(zmqnet_node *node, int peer, struct zn_reader *rest)
{
    const uint8_t *start = rest->at;
    struct zn_reader fitting = *rest;
    if (zn_reader_left(rest) > PARTS_BYTES_MAX)
        fitting.end = start + PARTS_BYTES_MAX;
    struct zn_reader part;
    unsigned parts_n = 0;
    while (zn_protocol_bundle_take(&fitting, &part))
        parts_n++;
    assert(parts_n > 0);
    rest->at = fitting.at;
    ZN_SOMETIMES(parts_n > 1, "the messages of several groups share a bundle");
    if (parts_n == 1)
        post(node, peer, part, false);
    else
        post(node, peer, (struct zn_reader){start, rest->at}, true);
}

static void send_to(struct zn_bundles *bundles, zmqnet_node *node, int peer)
{
    struct zn_bundle *bundle = &bundles->to[peer];
    if (bundle->parts.n == 0)
        return;
    struct zn_reader rest = {bundle->parts.data, bundle->parts.data + bundle->parts.n};
    while (zn_reader_left(&rest) > 0 && zn_node_post_connection(node, peer) == bundle->connection)
        post_first_parts(node, peer, &rest);
    bundle->parts.n = 0;
    zn_set_remove(&bundles->waiting, peer);
}

uint8_t *zn_bundles_add(struct zn_bundles *bundles, zmqnet_node *node, int peer, size_t bytes)
{
    uint64_t connection = zn_node_post_connection(node, peer);
    if (connection == 0)
        return NULL;
    struct zn_bundle *bundle = &bundles->to[peer];
    if (bundle->connection != connection)
        bundle->parts.n = 0;
    bundle->connection = connection;
    uint8_t *at = NULL;
    if (bytes <= ZN_BUNDLED_BYTES_MAX)
        at = zn_bytes_add(&bundle->parts, ZN_BUNDLE_LENGTH_BYTES + bytes);
    if (!at) {
        send_to(bundles, node, peer);
        return NULL;
    }
    zn_set_add(&bundles->waiting, peer);
    return zn_protocol_bundle_put_length(at, bytes);
}

void zn_bundles_send(struct zn_bundles *bundles, zmqnet_node *node)
{
    const struct zn_set waiting = bundles->waiting;
    bundles->waiting = (struct zn_set){0};
    ZN_SET_EACH (peer, &waiting)
        send_to(bundles, node, peer);
}

size_t zn_bundles_shrink(struct zn_bundles *bundles)
{
    size_t freed_bytes = 0;
    for (int peer = 0; peer < ZN_REPLICAS_MAX; peer++) {
        struct zn_bytes *parts = &bundles->to[peer].parts;
        if (parts->n > 0 || parts->max == 0)
            continue;
        freed_bytes += parts->max;
        zn_bytes_free(parts);
    }
    return freed_bytes;
}

void zn_bundles_close(struct zn_bundles *bundles)
{
    for (int peer = 0; peer < ZN_REPLICAS_MAX; peer++)
        zn_bytes_free(&bundles->to[peer].parts);
}
