/* SPDX-License-Identifier: MIT */
/*
 * Checks that the library loses no message between replicas. The protocols retransmit, so to all
 * other checks such a loss is only a delay.
 *
 * A message is recorded before it enters the outbox, and struck off when the receiver has taken it
 * out of its chunks and its bundle. Two rules apply:
 *
 *   1. A message is lost if a later one that cannot overtake it arrives on the same connection.
 *      This needs no timeout, so it also holds during faults.
 *   2. The messages of a connection may be lost with it, so a calm cluster keeps its connections.
 */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/simulation.h"
#include "base/units.h"
#include "log/actor/replicas.h"
#include "log/group/internal.h"
#include "log/group/outbox.h"
#include "log/host/internal.h"
#include "mesh/core/limits.h"
#include "mesh/loop/node.h"
#include "mesh/transport/internal.h"
#include "mesh/wire/limits.h"
#include "raft/codec.h"
#include "sim/kernel/memory.h"
#include "sim/kernel/tcp.h"
#include "sim/verdict.h"
#include "sim/whitebox/cost_hooks.h"
#include "sim/whitebox/wrap.h"
#include "sim/world.h"

struct message {
    struct message *next;
    enum zn_protocol_message_type type;
    size_t bytes;
    uint64_t hash, sent_us;
    bool may_overtake; /* the long messages that were sent before it */
    bool may_be_lost;
};

/* One direction of the latest connection between two replicas. */
static struct stream {
    const struct sim_socket *socket; /* of the sender */
    struct message *first, **end;    /* that have not arrived, in the order of sending */
    struct {
        const struct sim_socket *socket;
        uint64_t sent_us;
    } last_arrival;
} streams[SIM_REPLICAS_MAX][SIM_REPLICAS_MAX]; /* by sender and receiver */

static bool is_long(const struct message *m) { return m->bytes > ZN_LONG_BYTES; }

static uint64_t hash_of(uint64_t name_hash, enum zn_protocol_message_type type, const uint8_t *body,
                        size_t bytes)
{
    return XXH3_64bits_withSeed(body, bytes, name_hash + type);
}

/* NULL: the connection is not open. */
static const struct sim_socket *socket_of(const zmqnet_node *node, zn_connection connection)
{
    const struct zn_conn *c = zn_conn_find(node->transport, connection);
    return c ? sim_descriptor_get(c->fd, NULL) : NULL;
}

static struct stream *stream_of(const struct sim_socket *sender)
{
    return &streams[sender->machine->number][sender->remote->number];
}

static void strike_off(struct stream *stream, struct message **at)
{
    struct message *m = *at;
    *at = m->next;
    if (!m->next)
        stream->end = at;
    sim_free(m);
}

/* ---- sending ---- */

static uint8_t *scratch(size_t bytes)
{
    static uint8_t *buffer;
    static size_t capacity;
    buffer = sim_grow(buffer, &capacity, bytes + 1, 1);
    return buffer;
}

/* Returns NULL if the mesh has no connection to that replica. */
static struct message *record(const struct zn_actor *actor, int to,
                              enum zn_protocol_message_type type, const uint8_t *body, size_t bytes)
{
    const zmqnet_node *node = actor->node;
    int peer = to == ZN_NO_SLOT ? -1 : actor->roster->replicas[to].node_index;
    zn_connection connection = peer < 0 ? 0 : zn_mesh_post_connection(node->mesh, peer);
    const struct sim_socket *socket = socket_of(node, connection);
    if (!socket || socket->remote->number >= SIM_REPLICAS_MAX) /* a thief may pose as a replica */
        return NULL;
    struct stream *stream = stream_of(socket);
    if (stream->socket != socket) {
        while (stream->first)
            strike_off(stream, &stream->first);
        stream->socket = socket;
        stream->end = &stream->first;
    }
    size_t unsent_bytes = zn_transport_unsent_bytes(node->transport, connection);
    struct message *m = sim_alloc(sizeof *m);
    m->type = type;
    m->bytes = ZN_PROTOCOL_HEADER_BYTES + bytes;
    m->hash = hash_of(actor->name_hash, type, body, bytes);
    m->sent_us = sim_now_us();
    m->may_overtake = !is_long(m) && unsent_bytes > 0;
    /* A full queue refuses messages, and it may fill up while this one waits in a bundle. */
    m->may_be_lost = unsent_bytes > zn_scaled_bytes(node->scale, ZN_SIZE_PEER_QUEUE) / 2;
    *stream->end = m;
    stream->end = &m->next;
    return m;
}

SIM_WRAP(zn_outbox_send_raft);
void __wrap_zn_outbox_send_raft(struct zn_group *group, const struct zn_raft_message *m,
                                const void *chunk)
{
    size_t bytes = zn_raft_message_bytes(m);
    uint8_t *body = scratch(bytes);
    zn_raft_message_encode(body, m, chunk);
    int to = zn_roster_find_id(&group->roster, m->to);
    struct message *recorded = record(&group->actor, to, ZN_PROTOCOL_MSG_RAFT, body, bytes);
    uint64_t dropped_n = sim_world.buggified_n[ZN_BUGGIFY_LOST_MESSAGE];
    __real_zn_outbox_send_raft(group, m, chunk);
    if (recorded && sim_world.buggified_n[ZN_BUGGIFY_LOST_MESSAGE] > dropped_n)
        recorded->may_be_lost = true;
}

static void record_cluster_message(const struct zn_actor *actor, int to,
                                   const struct zn_protocol_message *m)
{
    size_t bytes = zn_protocol_message_bytes(m);
    uint8_t *body = scratch(bytes);
    zn_protocol_message_encode(body, m);
    record(actor, to, m->type, body, bytes);
}

static const struct zn_protocol_message *in_outbox; /* and therefore recorded already */

SIM_WRAP(zn_outbox_send);
bool __wrap_zn_outbox_send(struct zn_group *group, int to, const struct zn_protocol_message *m)
{
    record_cluster_message(&group->actor, to, m);
    in_outbox = m;
    bool is_sent = __real_zn_outbox_send(group, to, m);
    in_outbox = NULL;
    if (is_sent)
        sim_costs_sent(m);
    return is_sent;
}

SIM_WRAP(zn_replicas_send);
bool __wrap_zn_replicas_send(struct zn_actor *actor, int to, uint64_t group_id,
                             const struct zn_protocol_message *m)
{
    if (m != in_outbox)
        record_cluster_message(actor, to, m);
    return __real_zn_replicas_send(actor, to, group_id, m);
}

/* ---- receiving ---- */

/* During a recovery, a machine ignores the messages of all logs. It continues if the recovery
 * fails. */
SIM_WRAP(zn_logs_suspend);
void __wrap_zn_logs_suspend(struct zn_logs *logs, enum zn_suspension suspension)
{
    for (int from = 0; logs->suspension == ZN_SUSPEND_VOTING && from < SIM_REPLICAS_MAX; from++)
        for (struct message *m = streams[from][sim_this_machine()->number].first; m; m = m->next)
            m->may_be_lost = true;
    __real_zn_logs_suspend(logs, suspension);
}

static bool may_be_lost(const struct stream *stream, const struct message *m)
{
    const struct sim_host *sender = &sim_world.hosts[stream->socket->machine->number];
    const struct sim_host *receiver = &sim_world.hosts[stream->socket->remote->number];
    return m->may_be_lost || sim_is_excused(SIM_CLAUSE_MESSAGES, sender, m->sent_us) ||
           sim_is_excused(SIM_CLAUSE_MESSAGES, receiver, m->sent_us);
}

static struct message *find(struct message *from, uint64_t hash)
{
    while (from && from->hash != hash)
        from = from->next;
    return from;
}

/* Rule 1. Strikes off the message that has arrived, and those that were allowed to be lost. */
static void check_earlier_messages(struct stream *stream, const struct message *arrived)
{
    struct message **at = &stream->first;
    while (*at != arrived) {
        struct message *m = *at;
        if (is_long(m) && arrived->may_overtake) {
            ZN_SOMETIMES(true, "a short message overtakes a long one");
            at = &m->next;
        } else if (may_be_lost(stream, m)) {
            strike_off(stream, at);
        } else {
            SIM_FAIL(DELIVERY, sim_this_host(),
                     "lacks the message of type %d and %zu bytes that %s sent at %.6f, but has "
                     "received a later one on the same connection",
                     (int)m->type, m->bytes, stream->socket->machine->name,
                     (double)m->sent_us / ZN_SECOND);
        }
    }
    strike_off(stream, at);
}

/* Rule 2. A connection may still fail long after a partition, because TCP backs off. So only one
 * that has worked in both directions during the calm must last. */
static void check_same_connection(const struct stream *stream)
{
    const struct sim_socket *former = stream->last_arrival.socket;
    if (!former || former == stream->socket)
        return;
    const struct stream *reverse = stream_of(former->peer);
    const struct sim_host *sender = &sim_world.hosts[former->machine->number];
    uint64_t worked_us = sim_min(stream->last_arrival.sent_us, reverse->last_arrival.sent_us);
    if (reverse->last_arrival.socket == former->peer &&
        !sim_is_excused(SIM_CLAUSE_CONNECTIONS, nullptr, worked_us) && sender->listing.listed &&
        sim_this_host()->listing.listed)
        SIM_FAIL(DELIVERY, sim_this_host(), "has lost its connection to %s without a fault",
                 sender->name);
}

static void arrive(const struct sim_socket *sender, uint64_t hash)
{
    if (sender->machine->number >= SIM_REPLICAS_MAX || stream_of(sender)->socket != sender)
        return;
    struct stream *stream = stream_of(sender);
    const struct message *m = find(stream->first, hash);
    if (!m)
        return;
    /* If this message may be lost, then what has arrived may be an identical later one. */
    if (may_be_lost(stream, m))
        for (struct message *twin = find(m->next, hash); twin; twin = find(twin->next, hash))
            twin->may_be_lost = true;
    check_same_connection(stream);
    stream->last_arrival.socket = sender;
    stream->last_arrival.sent_us = m->sent_us;
    sim_costs_arrived(m->bytes, m->sent_us);
    check_earlier_messages(stream, m);
}

/* The node handles each message before it reads from another connection. */
SIM_WRAP(zn_protocol_header_decode);
bool __wrap_zn_protocol_header_decode(struct zn_reader *in, struct zn_protocol_header *header)
{
    if (!__real_zn_protocol_header_decode(in, header))
        return false;
    const zmqnet_node *node = zn_this_thread.node;
    const struct sim_socket *socket = socket_of(node, node->transport->last_read);
    if (socket && header->type != ZN_PROTOCOL_MSG_BUNDLE)
        arrive(socket->peer, hash_of(header->name_hash, header->type, in->at, zn_reader_left(in)));
    return true;
}
