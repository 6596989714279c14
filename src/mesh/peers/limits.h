/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_MESH_PEERS_LIMITS_H
#define ZN_MESH_PEERS_LIMITS_H

#include "base/limits.h"

/* The peers file. */
#define ZN_PEERS_FILE_MAX (1u << 20)
/* Clients with a key of their own in the peers file. */
#define ZN_KEYED_CLIENTS_MAX 256
/* Revoked keys that a replica remembers: all those of one peers file. */
#define ZN_REVOKED_KEYS_MAX (2 * (ZN_REPLICAS_MAX + ZN_KEYED_CLIENTS_MAX))
/* Raft groups of one node. */
#define ZN_GROUPS_MAX (ZN_RAFT_LOGS_MAX + ZN_SHARDS_MAX)
/* Members of a shard. */
#define ZN_SHARD_REPLICAS_MAX 7

#endif
