/* SPDX-License-Identifier: MIT */
/*
 * A message in memory: the mesh reads and writes these, and mesh/wire/codec.h converts them to bytes and
 * back. All pointers are borrowed: from the decoder, from the mesh's tables, or from a blob.
 */
#ifndef ZN_MESH_WIRE_MESSAGE_H
#define ZN_MESH_WIRE_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "zmqnet.h"

#define ZN_PROTOCOL_VERSION 1

/* Capabilities beyond the first protocol version, announced in HELLO: a bit set. */
#define ZN_ABILITY_PINGED 1u /* a client that answers PINGs */
#define ZN_ABILITY_ENDED 2u  /* a replica that reads the BYE of another replica's client */
#define ZN_ABILITIES (ZN_ABILITY_PINGED | ZN_ABILITY_ENDED)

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
    ZN_KINDS,     /* how many; not a kind */
};

/* Does a STATUS request a configuration reload? Values are those of the wire. */
enum zn_reload { ZN_RELOAD_NOT = 0, ZN_RELOAD_CHECKED = 1, ZN_RELOAD_FORCED = 2 };

struct zn_msg {
    enum zn_type type;
    enum zn_kind kind;
    const char *sender; /* "" if absent */
    struct zmqnet_id id;
    struct zn_blob *body;    /* decoded: owned by the caller of zn_wire_read() */
    uint64_t to_incarnation; /* the receiver runs the message only in this one; 0: any */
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
    uint64_t secret, secret_heard;               /* of HELLO */
    const zmqnet_status *status;                 /* NULL if absent */
    const struct zmqnet_connection *connections; /* in the order of the names in names_hash */
    size_t connections_n;
    uint64_t names_hash;
    uint32_t channel;      /* of REQUEST and SUBMIT */
    uint32_t attempts;     /* of SUBMIT; 0: ZMQNET_ATTEMPTS */
    uint64_t body_bytes;   /* length of a body that PARTs complete; 0: the body is whole */
    uint64_t mesh_hash;    /* of HELLO; 0: the mesh has no name */
    enum zn_reload reload; /* of STATUS */
    uint32_t abilities;    /* of HELLO: ZN_ABILITY_... */
    uint64_t owner;        /* of a client's REQUEST: of the connection to the coordinator */
    uint64_t key;          /* beside it, as in struct zn_caller */
    uint32_t rerun; /* of SUBMIT and its REPLY: temporary refusals that the client has seen */
    /* Of HELLO and PING: the sender is shutting down and takes no new requests. PONG repeats it. */
    bool closing;
    bool interim; /* of a REPLY to SUBMIT: the handler still runs, and the receipt follows */
};

#endif
