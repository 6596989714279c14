/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_ACTOR_LIMITS_H
#define ZN_LOG_ACTOR_LIMITS_H

#include "base/limits.h"

/* Events of a log that wait for `on_event`. All shards may fail, and recover, at the same time. */
#define ZN_RAFT_EVENTS_MAX (2 * ZN_SHARDS_MAX)
/* The longest message of a group that shares a bundle with the messages of other groups. */
#define ZN_BUNDLED_BYTES_MAX (4u << 10)
/* Samples of sync latency. */
#define ZN_RAFT_SYNCS_KEPT 1000
/* Threads, or child processes, that save shards of a node at a time; and shards that load a
 * snapshot at a time. */
#define ZN_SHARD_SNAPSHOTS_MAX 4
#define ZN_SHARD_LOADS_MAX 64
/* Shards of a node that wait for a fork(), or are saved by a child. Each holds a descriptor. */
#define ZN_FORK_SHARDS_MAX 128

#endif
