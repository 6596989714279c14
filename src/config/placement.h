/* SPDX-License-Identifier: MIT */
/*
 * Sharded logs: which shard has a key, and which replicas are to keep a shard. Both are functions
 * of the peers file alone, and docs/reference/wire.md specifies them.
 *
 * A shard is a log named like "users.17-of-256". With the number of shards in its name, no client,
 * replica, subdirectory or backup that goes by another number can be mistaken for it.
 *
 * Placement is rendezvous hashing (Thaler and Ravishankar 1998): a machine that comes or goes takes
 * or leaves its share, and no other shard moves.
 */
#ifndef ZN_CONFIG_PLACEMENT_H
#define ZN_CONFIG_PLACEMENT_H

#include "base/bitmap.h"
#include "zmqnet.h"

struct zn_shard_name {
    char log[ZN_NAME_MAX + 1];
    uint32_t number, count; /* number < count <= ZN_SHARDS_MAX */
};

/* `log` has ZN_SHARDED_NAME_MAX bytes at most. */
void zn_shard_name_write(char name[ZN_NAME_MAX + 1], const char *log, uint32_t number,
                         uint32_t count);
/* The shard that has this key. `log` NULL: the only one that the file lists. False: the file gives
 * it no shards. */
bool zn_shard_name_of_key(char name[ZN_NAME_MAX + 1], const zmqnet_peers *file, const char *log,
                          const void *key, size_t key_bytes);
/* False: it is not the name of a shard. */
bool zn_shard_name_parse(const char *name, struct zn_shard_name *shard);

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
