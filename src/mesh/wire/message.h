/* SPDX-License-Identifier: MIT */
/*
 * A message in memory: the mesh reads and writes these structs, and mesh/wire/codec.h converts them
 * to bytes and back. All pointers are borrowed: from the decoder, from the mesh's tables, or from a
 * blob.
 */
#ifndef ZN_MESH_WIRE_MESSAGE_H
#define ZN_MESH_WIRE_MESSAGE_H

#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "zmqnet.h"

#define ZN_PROTOCOL_VERSION 1

/* Capabilities beyond the first protocol version, announced in HELLO: a bit set. */
#define ZN_ABILITY_PINGED 1u /* the sender is a client that answers PINGs */
/* The sender is a replica that understands a BYE which a coordinator forwards on behalf of a
 * departed client. */
#define ZN_ABILITY_ENDED 2u
#define ZN_ABILITIES (ZN_ABILITY_PINGED | ZN_ABILITY_ENDED)
/* These two are used only on the local socket (mesh/loop/relay.h). With the first, a client asks
 * for nothing but the peers file. The second marks the answers of the relay itself to a HELLO. If
 * it refuses a HELLO for one of its peers, `code` says why that peer is down. */
#define ZN_ABILITY_ASKS_PEERS 4u
#define ZN_ABILITY_RELAYS 8u

/* Values are those of proto/zmqnet.proto. */
enum zn_type { ZN_SINGLE = 0, ZN_BOUNCE = 1, ZN_ERROR = 2 };

enum zn_kind {
    ZN_LEGACY = 0,
    ZN_HELLO,
    ZN_PING,
    ZN_PONG,
    ZN_REQUEST,
    ZN_SUBMIT,
    ZN_REPLY,
    ZN_STATUS,
    ZN_BYE,
    ZN_PART,      /* the next chunk of a long message */
    ZN_LONG_POLL, /* a blocking query (mesh/loop/long_polls.h) */
    ZN_CLUSTER,   /* for the cluster module (src/cluster); never reaches the mesh */
    ZN_KINDS,     /* how many; not a kind */
};

/* Does a STATUS request a configuration reload? Values are those of the wire. */
enum zn_reload { ZN_RELOAD_NOT = 0, ZN_RELOAD_CHECKED = 1, ZN_RELOAD_FORCED = 2 };

struct zn_msg {
    enum zn_type type;
    enum zn_kind kind;
    const char *sender; /* "" if absent */
    struct zmqnet_id id;
    /* In a decoded message, the caller of zn_wire_read() owns this reference. */
    struct zn_blob *body;
    /* The receiver runs the message only if this is its incarnation; 0: any incarnation. */
    uint64_t to_incarnation;
    uint32_t budget_ms;
    int32_t quorum;
    uint64_t low_watermark;
    bool idempotent;
    int32_t code;
    /* deliveries_n entries; writers skip those without a name. */
    struct zmqnet_delivery *deliveries;
    size_t deliveries_n;
    uint32_t need, have;
    const char *target; /* "" if absent */
    uint64_t incarnation;
    uint32_t version;
    uint64_t peers_hash;
    /* In HELLO: the sender's challenge, and the echo of the receiver's challenge. */
    uint64_t secret, secret_heard;
    const zmqnet_status *status; /* NULL if absent */
    /* The state of the sender's connection to each replica, ordered by the replicas' names.
     * names_hash identifies that list of names. */
    const struct zmqnet_connection *connections;
    size_t connections_n;
    uint64_t names_hash;
    uint32_t channel;  /* in REQUEST and SUBMIT: selects the receiver's handler */
    uint32_t attempts; /* in SUBMIT: the call's number of attempts; 0: ZMQNET_ATTEMPTS */
    /* The full length of a body that continues in PART messages; 0: the body is complete. */
    uint64_t body_bytes;
    uint64_t mesh_hash;    /* in HELLO: the hash of the mesh's name; 0: the mesh has no name */
    enum zn_reload reload; /* in STATUS: whether to reload the configuration first */
    uint32_t abilities;    /* in HELLO: ZN_ABILITY_... bits */
    /* In a REQUEST forwarded for a client: the owner of the client's connection to the
     * coordinator. */
    uint64_t owner;
    /* In a REQUEST forwarded for a client: the first eight bytes of the client's public key, as in
     * struct zn_caller. */
    uint64_t key;
    /* In SUBMIT: how often the handler has refused this call temporarily. A higher count than
     * before makes the replica run the handler again. The REPLY echoes the count, so that the
     * client can recognize a duplicate of an earlier refusal. */
    uint32_t rerun;
    /* In HELLO and PING: the sender is shutting down and accepts no new requests. A PONG echoes the
     * flag. */
    bool closing;
    /* In a REPLY to SUBMIT: the handler is still running, and the receipt follows later. */
    bool interim;
};

#endif
