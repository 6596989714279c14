/* SPDX-License-Identifier: MIT */
/*
 * Sharded logs: which shard stores a key, and which replicas should keep a shard. Both are
 * functions of the peers file alone, and docs/reference/wire.md specifies them.
 *
 * Placement is rendezvous hashing (Thaler and Ravishankar 1998): when a machine is added or
 * removed, only its share of the shards moves.
 */
#ifndef ZN_MESH_PEERS_PLACEMENT_H
#define ZN_MESH_PEERS_PLACEMENT_H

#include "base/limits.h"
#include "base/shard_name.h"
#include "mesh/peers/bitmap.h"
#include "mesh/peers/limits.h"
#include "zmqnet.h"

/* Writes the name of the shard that stores this key. If `log` is NULL, uses the only log that the
 * file lists. Returns false if the file does not shard that log. */
bool zn_shard_name_of_key(char name[ZN_NAME_MAX + 1], const zmqnet_peers *file, const char *log,
                          const void *key, size_t key_bytes);

/* Returns the rendezvous score of a replica for this log. The replicas with the highest scores keep
 * a shard, and the replica with the very highest score should lead it. */
uint64_t zn_placement_score(const char *log, const char *replica);

/* Returns the name of the i-th entry of the file's "logs", or NULL past the last entry. */
const char *zn_placement_log(const zmqnet_peers *file, size_t i);

struct zn_placement {
    int n;
    int replicas[ZN_SHARD_REPLICAS_MAX]; /* indices in the file as read, highest score first */
};

/* Returns the replicas that should keep the shard `name`. The result is empty unless `name` is a
 * shard of one of the file's logs. */
struct zn_placement zn_placement_of(const zmqnet_peers *file, const char *name);
/* Returns the numbers of the shards of `log` that the replica should keep. */
struct zn_bitmap zn_placement_shards_at(const zmqnet_peers *file, const char *log,
                                        const char *replica);

#endif
