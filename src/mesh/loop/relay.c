/* SPDX-License-Identifier: MIT */
/*
 * The transport has one dialer for each peer. A relay uses the dialer only while the mesh has a
 * connection to the peer, because the mesh does not dial then. At other times the client is told
 * why the peer is down.
 */
#include "mesh/loop/relay.h"

#include <stdlib.h>
#include <string.h>

#include "mesh/loop/node.h"

static bool is_linked(const zmqnet_node *node, int peer)
{
    return zn_mesh_peer_connection(node->mesh, peer) != 0;
}

/* Finds the relay to which either connection belongs. */
static struct zn_relay *find(const struct zn_relays *relays, zn_connection connection)
{
    for (size_t i = 0; i < relays->n; i++)
        if (zn_return_connection(relays->at[i].client) == connection ||
            relays->at[i].onward == connection)
            return &relays->at[i];
    return NULL;
}

static struct zn_relay *find_waiting(const struct zn_relays *relays, int peer)
{
    for (size_t i = 0; i < relays->n; i++)
        if (relays->at[i].peer == peer && relays->at[i].onward == 0)
            return &relays->at[i];
    return NULL;
}

static void end(zmqnet_node *node, struct zn_relay *relay)
{
    zn_transport_drop(node->transport, zn_return_connection(relay->client));
    zn_transport_drop(node->transport, relay->onward);
    *relay = node->relays.at[--node->relays.n];
}

/* ---- answers of this replica ---- */

static void answer_hello(zmqnet_node *node, zn_return_address to, struct zn_msg answer)
{
    answer.kind = ZN_HELLO;
    answer.sender = node->name;
    answer.target = "";
    answer.incarnation = node->incarnation;
    answer.version = ZN_PROTOCOL_VERSION;
    (void)!zn_transport_send(node->transport, to, &answer);
}

static void send_peers_file(zmqnet_node *node, zn_return_address to)
{
    struct zn_blob text = {
        .refs = 1, .data = (uint8_t *)(uintptr_t)node->file->text, .bytes = node->file->text_bytes};
    answer_hello(node, to, (struct zn_msg){.type = ZN_SINGLE, .body = &text});
}

static void refuse(zmqnet_node *node, zn_return_address to, enum zmqnet_cause cause)
{
    int code = (int)(cause != ZMQNET_CAUSE_NONE ? cause : ZMQNET_CAUSE_CONNECTING);
    answer_hello(node, to,
                 (struct zn_msg){.type = ZN_ERROR, .code = code, .abilities = ZN_ABILITY_RELAYS});
}

/* ---- opening a relay ---- */

static void begin(zmqnet_node *node, zn_return_address from, int peer, const struct zn_msg *hello)
{
    struct zn_relays *relays = &node->relays;
    if (!is_linked(node, peer)) {
        refuse(node, from, zn_mesh_peer_cause(node->mesh, peer));
        return;
    }
    if (!relays->at)
        relays->at = malloc(ZN_RELAYS_MAX * sizeof *relays->at);
    if (!relays->at || relays->n == ZN_RELAYS_MAX) {
        refuse(node, from, ZMQNET_CAUSE_QUEUE_FULL);
        return;
    }
    relays->at[relays->n++] = (struct zn_relay){
        .client = from,
        .peer = peer,
        .hello = {.type = hello->type,
                  .kind = ZN_HELLO,
                  .sender = "",
                  .id = hello->id,
                  .incarnation = hello->incarnation,
                  .version = hello->version,
                  .peers_hash = hello->peers_hash,
                  .mesh_hash = hello->mesh_hash,
                  .abilities = hello->abilities,
                  .secret = hello->secret},
    };
    zn_transport_dial_another(node->transport, peer);
}

static void refuse_waiting(zmqnet_node *node, int peer, enum zmqnet_cause cause)
{
    for (struct zn_relay *relay; (relay = find_waiting(&node->relays, peer));) {
        refuse(node, relay->client, cause);
        end(node, relay);
    }
}

static bool dialled(zmqnet_node *node, int peer, zn_connection connection)
{
    struct zn_relay *relay = find_waiting(&node->relays, peer);
    if (!relay)
        return false;
    if (!is_linked(node, peer)) { /* the mesh needs this connection for itself */
        refuse_waiting(node, peer, ZMQNET_CAUSE_CONNECTING);
        return false;
    }
    relay->onward = connection;
    relay->hello.target = node->peers->replicas[peer].owner.name;
    (void)!zn_transport_send(node->transport, connection, &relay->hello);
    if (find_waiting(&node->relays, peer))
        zn_transport_dial_another(node->transport, peer);
    return true;
}

bool zn_relay_event(zmqnet_node *node, const struct zn_event *event)
{
    if (!node->relays.at)
        return false;
    if (event->type == ZN_EV_DIALLED)
        return dialled(node, event->peer, event->connection);
    if (event->type == ZN_EV_DIAL_FAILED) {
        refuse_waiting(node, event->peer, event->cause);
        if (is_linked(node, event->peer))
            zn_transport_undial(node->transport, event->peer);
    }
    struct zn_relay *relay =
        event->type == ZN_EV_CLOSED ? find(&node->relays, event->connection) : NULL;
    if (relay)
        end(node, relay);
    return false;
}

/* ---- messages ---- */

/* A peer grants a replica's key only the right `send`, unless a message bears the replica's name.
 * All other kinds go without the name, so that a client can never open a link. */
static void pass_on(zmqnet_node *node, const struct zn_relay *relay, struct zn_msg *msg)
{
    bool needs_rights = msg->kind == ZN_SUBMIT || msg->kind == ZN_STATUS;
    msg->sender = needs_rights ? node->name : "";
    if (relay->onward != 0)
        (void)!zn_transport_send(node->transport, relay->onward, msg);
}

bool zn_relay_from_client(zmqnet_node *node, zn_return_address from, struct zn_msg *msg)
{
    struct zn_relay *relay = find(&node->relays, zn_return_connection(from));
    if (relay) {
        relay->client = from;
        pass_on(node, relay, msg);
        return true;
    }
    if (node->self < 0 || msg->kind != ZN_HELLO || *msg->sender)
        return false;
    if (msg->abilities & ZN_ABILITY_ASKS_PEERS) {
        send_peers_file(node, from);
        return true;
    }
    if (!*msg->target || strcmp(msg->target, node->name) == 0)
        return false;
    int peer = zmqnet_peers_find(node->peers, msg->target);
    if (peer < 0)
        refuse(node, from, ZMQNET_CAUSE_UNLISTED);
    else
        begin(node, from, peer, msg);
    return true;
}

bool zn_relay_from_peer(zmqnet_node *node, zn_connection from, const uint8_t *bytes, size_t n)
{
    const struct zn_relay *relay = find(&node->relays, from);
    uint8_t *out;
    if (!relay || relay->onward != from)
        return false;
    if (zn_transport_reserve(node->transport, relay->client, n, &out)) {
        memcpy(out, bytes, n);
        zn_transport_commit(node->transport, n);
    }
    return true;
}
