/* SPDX-License-Identifier: MIT */
/*
 * Sharded logs: which shard has a key, and which replicas are to keep a shard. Both are functions
 * of the peers file alone, and docs/reference/wire.md specifies them.
 *
 * Placement is rendezvous hashing (Thaler and Ravishankar 1998): a machine that comes or goes takes
 * or leaves its share, and no other shard moves.
 */
#ifndef ZN_MESH_PEERS_PLACEMENT_H
#define ZN_MESH_PEERS_PLACEMENT_H

#include "base/limits.h"
#include "base/shard_name.h"
#include "mesh/peers/bitmap.h"
#include "mesh/peers/limits.h"
#include "zmqnet.h"

/* The shard that has this key. `log` NULL: the only one that the file lists. False: the file gives
 * it no shards. */
bool zn_shard_name_of_key(char name[ZN_NAME_MAX + 1], const zmqnet_peers *file, const char *log,
                          const void *key, size_t key_bytes);

/* Of the replica for this log. The highest ones keep a shard, and the very highest should lead. */
uint64_t zn_placement_score(const char *log, const char *replica);

/* The name of the i-th entry of the file's "logs"; NULL behind the last. */
const char *zn_placement_log(const zmqnet_peers *file, size_t i);

struct zn_placement {
    int n;
    int replicas[ZN_SHARD_REPLICAS_MAX]; /* indices in the file as read; first the highest score */
};

/* Empty unless `name` is that of a shard of one of the file's logs. */
struct zn_placement zn_placement_of(const zmqnet_peers *file, const char *name);
/* The numbers of the shards of that log which the replica is to keep. */
struct zn_bitmap zn_placement_shards_at(const zmqnet_peers *file, const char *log,
                                        const char *replica);

#endif
