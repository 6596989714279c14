/* SPDX-License-Identifier: MIT */
/*
 * The peers file in memory; zmqnet.h calls this type zmqnet_peers. Immutable and reference-counted.
 *
 * Each file of config/ calls only files further down; `make tidy` enforces the order.
 *
 *   load.c         from a path or a text to a zmqnet_peers
 *   contact.c      one replica's name, address and keys, without a file
 *   revoked.c      the keys that reloads have taken away
 *   parse.c        parses and validates the JSON
 *   zones.c        warnings about what the zones do to the shards
 *   placement.c    shards: of a key, and where they go; the roles in a log
 *   peers.c        derived fields, lookups, reference counting
 *   diagnostics.c  collects errors and warnings
 */
#ifndef ZN_MESH_PEERS_PEERS_H
#define ZN_MESH_PEERS_PEERS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/key.h"
#include "base/limits.h"
#include "base/set.h"
#include "mesh/peers/limits.h"
#include "zmqnet.h"

/* FNV-1a 64. */
#define ZN_FNV_START UINT64_C(14695981039346656037)
#define ZN_FNV_PRIME UINT64_C(1099511628211)

/* The public keys of one owner. */
struct zn_keys {
    size_t n;
    uint8_t bytes[ZMQNET_KEYS_MAX][ZN_KEY_BYTES];
};

/* A replica or a client. */
struct zn_owner {
    char name[ZN_NAME_MAX + 1];
    enum zmqnet_right may; /* of a client */
    struct zn_keys keys;
};

struct zn_peers_replica {
    struct zmqnet_replica shown; /* the public view; its strings point to the fields below */
    struct zn_owner owner;
    char host[ZN_HOST_MAX + 1], endpoint[ZN_ENDPOINT_MAX + 1];
    char zone[ZN_NAME_MAX + 1]; /* "": none */
    bool names_role;            /* shown.role is not the default for its position */
};

/* A named log that has other members than the roles of the replicas say, or is sharded. */
struct zn_peers_log {
    char name[ZN_NAME_MAX + 1];
    struct zn_set members; /* by their indices in the file as read */
    /* Not 0: it is sharded, and each shard has replicas_n of those members, or all of them. */
    uint32_t shards_n, replicas_n;
};

/* The other side of a connection, as far as a key proves its name. */
enum zn_proof {
    ZN_PROOF_NONE,    /* the mesh has no keys */
    ZN_PROOF_MISSING, /* no key, during a migration to keys */
    ZN_PROOF_REPLICA,
    ZN_PROOF_CLIENT,
};

/* Marks an owner whose address other machines may have too. */
#define ZN_OWNER_LOCAL (1ull << 63)

struct zn_principal {
    enum zn_proof proof;
    int index;             /* of the replica or of the client, in the peers file */
    enum zmqnet_right may; /* of a client */
    uint64_t owner;        /* who the connection belongs to: its key, without keys its address */
    uint64_t key;          /* as in struct zn_caller */
    uint64_t origin;       /* of its ids, as the client's HELLO has proved; 0: no proof */
};

struct zmqnet_peers {
    atomic_uint refs;
    size_t n;         /* 1..ZN_REPLICAS_MAX; after zn_peers_place() some of these may be free */
    size_t members_n; /* replicas of the file; n for a file as read */
    struct zn_set unlisted; /* other replicas, to which connections are kept: zn_peers_place() */
    /* FNV-1a 64 (wire.md): over all that is read of the file; over the names of the replicas alone;
     * over who is admitted. */
    uint64_t hash, names_hash, keys_hash;
    uint8_t sorted[ZN_REPLICAS_MAX]; /* members_n indices, by name in byte order */
    struct zn_peers_replica
        replicas[ZN_REPLICAS_MAX]; /* in the file's order; a free one has no name */

    char mesh[ZN_NAME_MAX + 1]; /* the name of the mesh; "": none */
    uint64_t mesh_hash;         /* of that name, as in wire.md; 0: there is no name */
    enum zmqnet_security security;
    size_t clients_n;
    struct zn_owner clients[ZN_KEYED_CLIENTS_MAX];
    size_t logs_n;
    struct zn_peers_log logs[ZN_RAFT_LOGS_MAX]; /* by name in byte order */
};

/* Derives endpoints, name order and hashes from the parsed values, and sets one reference. */
void zn_peers_complete(zmqnet_peers *peers);

/* Add a reference. */
const zmqnet_peers *zn_peers_ref(const zmqnet_peers *peers);
/* Copies the file with replica i at index slots[i], since a running node keeps indices stable.
 * After the file's entries, `slots` has those of `unlisted` (may be NULL); a replica that is in
 * both lists has the same slot in both. NULL: out of memory. */
const zmqnet_peers *zn_peers_place(const zmqnet_peers *file, const zmqnet_peers *unlisted,
                                   const uint8_t *slots);
void zn_peers_drop(const zmqnet_peers **peers);

/* NULL: "logs" does not list it, or `name` is NULL. */
const struct zn_peers_log *zn_peers_find_log(const zmqnet_peers *peers, const char *name);

/* The i-th owner, replicas first and then clients; NULL: there is none. */
const struct zn_owner *zn_peers_at(const zmqnet_peers *peers, size_t i);
bool zn_keys_have(const struct zn_keys *keys, const uint8_t key[ZN_KEY_BYTES]);
/* Finds the owner of a public key; NULL: of a connection without a key. False: the peers file does
 * not have the key, or requires a key. */
bool zn_peers_owner(const zmqnet_peers *peers, const uint8_t key[ZN_KEY_BYTES],
                    struct zn_principal *owner);

#endif
