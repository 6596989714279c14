/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_MESH_PEERS_LIMITS_H
#define ZN_MESH_PEERS_LIMITS_H

#include "base/limits.h"

/* The largest peers file, in bytes. */
#define ZN_PEERS_FILE_MAX (1u << 20)
/* The most clients that a peers file may list with their own keys. */
#define ZN_KEYED_CLIENTS_MAX 256
/* The number of revoked keys that a replica remembers. It is enough for all keys of one peers
 * file. */
#define ZN_REVOKED_KEYS_MAX (2 * (ZN_REPLICAS_MAX + ZN_KEYED_CLIENTS_MAX))
/* A managed cluster: the most open invitations, the most retired keys and epochs that it remembers,
 * and the highest version of its document. */
#define ZN_INVITATIONS_MAX 32
#define ZN_RETIRED_KEYS_MAX 256
#define ZN_EPOCHS_MAX 32
#define ZN_DOCUMENT_VERSION_MAX (UINT64_C(1) << 52)
/* The most Raft groups in one node. */
#define ZN_GROUPS_MAX (ZN_RAFT_LOGS_MAX + ZN_SHARDS_MAX)
/* The most members of one shard. */
#define ZN_SHARD_REPLICAS_MAX 7

#endif
