/* SPDX-License-Identifier: MIT */
/*
 * The peers file in memory; zmqnet.h calls this type zmqnet_peers. Immutable and reference-counted.
 *
 * Each file of mesh/peers/ calls only files further down; `make tidy` enforces the order.
 *
 *   load.c         from a path or a text to a zmqnet_peers
 *   keyed.c        the file of a machine or a client of a managed cluster
 *   contact.c      one replica's name, address and keys, without a file
 *   revoked.c      the keys that reloads have taken away
 *   parse.c        parses and validates the JSON
 *   syntax.c       names the cause of an error in the JSON
 *   managed.c      what the peers file of a managed cluster adds
 *   zones.c        warnings about how shards are spread over zones
 *   placement.c    the shard of a key, the replicas of a shard, and the roles in a log
 *   peers.c        derived fields, lookups, reference counting
 *   diagnostics.c  collects errors and warnings
 */
#ifndef ZN_MESH_PEERS_PEERS_H
#define ZN_MESH_PEERS_PEERS_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/key.h"
#include "base/limits.h"
#include "base/set.h"
#include "mesh/peers/limits.h"
#include "mesh/peers/managed.h"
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
    enum zmqnet_right may; /* a client's rights */
    struct zn_keys keys;
};

struct zn_peers_replica {
    struct zmqnet_replica shown; /* the public view; its strings point to the fields below */
    struct zn_owner owner;
    char host[ZN_HOST_MAX + 1], endpoint[ZN_ENDPOINT_MAX + 1];
    char zone[ZN_NAME_MAX + 1]; /* "": none */
    /* The file sets shown.role explicitly, so the default for the position does not apply. */
    bool names_role;
    /* The replica is joining a managed cluster, and takes part in no broadcast yet. */
    bool is_joining;
};

/* An entry of "logs": a named log that is sharded, or whose members differ from what the roles of
 * the replicas imply. */
struct zn_peers_log {
    char name[ZN_NAME_MAX + 1];
    /* The replicas that keep the log, by their positions in the peers file (not the slots of
     * zn_peers_place()). */
    struct zn_set members;
    /* If shards_n is not 0, the log is sharded. Each shard is then kept by replicas_n of the
     * members, or by all members. */
    uint32_t shards_n, replicas_n;
};

/* What the key of a connection proves about the remote side. */
enum zn_proof {
    ZN_PROOF_NONE,    /* the mesh has no keys */
    ZN_PROOF_MISSING, /* no key, during a migration to keys */
    ZN_PROOF_REPLICA,
    ZN_PROOF_CLIENT,
    /* No key is needed, because the other side may write to the data directory: it has connected to
     * the local socket. It is a client with the rights in `may`. */
    ZN_PROOF_LOCAL,
    /* The remaining proofs exist only in a managed cluster, and never reach the mesh. */
    ZN_PROOF_INVITED, /* the key of an invitation */
    ZN_PROOF_RETIRED, /* the former key of a machine */
    /* A listed machine or client that has dialled a former key of ours. That key may be stolen, so
     * the connection serves only to hand over the present document. */
    ZN_PROOF_OUTDATED,
};

/* A bit in an owner number. It marks an address that is not globally unique, such as a loopback
 * address. */
#define ZN_OWNER_LOCAL (1ull << 63)

struct zn_principal {
    enum zn_proof proof;
    int index;             /* the index of the replica or client in the peers file */
    enum zmqnet_right may; /* a client's rights */
    /* Identifies the connection's owner: by its key, or without keys by its address. */
    uint64_t owner;
    uint64_t key;    /* the first eight bytes of the remote public key; 0: no key */
    uint64_t origin; /* the origin of the client's ids, as proved by its HELLO; 0: no proof */
};

struct zmqnet_peers {
    atomic_uint refs;
    /* Replica slots, 1..ZN_REPLICAS_MAX; after zn_peers_place() some slots may be free. */
    size_t n;
    size_t members_n; /* the replicas that the file lists; equals n in a file as read */
    size_t joining_n; /* those of them that are joining */
    /* Replicas outside the file whose connections are kept; see zn_peers_place(). */
    struct zn_set unlisted;
    /* FNV-1a 64 hashes (docs/reference/wire.md). `hash` covers everything that is read from the
     * file, names_hash covers only the names of the replicas, and keys_hash covers who is
     * admitted. */
    uint64_t hash, names_hash, keys_hash;
    /* The indices of the members_n replicas, sorted by name in byte order. */
    uint8_t sorted[ZN_REPLICAS_MAX];
    struct zn_peers_replica
        replicas[ZN_REPLICAS_MAX]; /* in the file's order; a free slot has no name */

    char mesh[ZN_NAME_MAX + 1]; /* the name of the mesh; "": none */
    /* The hash of `mesh` (docs/reference/wire.md); 0: the mesh has no name. */
    uint64_t mesh_hash;
    enum zmqnet_security security;
    /* The file says "security": "none", so clients on any host are admitted. No hash covers this,
     * because replicas need not agree on it. */
    bool admits_all;
    size_t clients_n;
    struct zn_owner clients[ZN_KEYED_CLIENTS_MAX];
    size_t logs_n;
    struct zn_peers_log logs[ZN_RAFT_LOGS_MAX]; /* sorted by name, in byte order */
    struct zn_managed managed;
    /* The JSON that was parsed, in the same allocation. It is empty unless this is a file as
     * read, and also if the file contains a secret key. */
    const char *text;
    size_t text_bytes;
};

/* Derives endpoints, name order and hashes from the parsed values, and sets one reference. */
void zn_peers_complete(zmqnet_peers *peers);

/* Add a reference. */
const zmqnet_peers *zn_peers_ref(const zmqnet_peers *peers);
/* Returns a copy of the file in which replica i has the index slots[i], because a running node
 * keeps indices stable. `slots` holds the slots of the file's replicas, followed by the slots of
 * the replicas in `unlisted`, which may be NULL. A replica that is in both lists must have the same
 * slot in both. Returns NULL if out of memory. */
const zmqnet_peers *zn_peers_place(const zmqnet_peers *file, const zmqnet_peers *unlisted,
                                   const uint8_t *slots);
void zn_peers_drop(const zmqnet_peers **peers);

/* Returns the entry of "logs" with this name. Returns NULL if there is none, or `name` is NULL. */
const struct zn_peers_log *zn_peers_find_log(const zmqnet_peers *peers, const char *name);

/* Returns the i-th owner, counting replicas first and then clients, or NULL past the last owner. */
const struct zn_owner *zn_peers_at(const zmqnet_peers *peers, size_t i);
bool zn_keys_have(const struct zn_keys *keys, const uint8_t key[ZN_KEY_BYTES]);
/* Finds the owner of a public key. `key` is NULL for a connection without a key. Returns false if
 * the peers file does not list the key, or if it requires a key and there is none. */
bool zn_peers_owner(const zmqnet_peers *peers, const uint8_t key[ZN_KEY_BYTES],
                    struct zn_principal *owner);

#endif
