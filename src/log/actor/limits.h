/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_ACTOR_LIMITS_H
#define ZN_LOG_ACTOR_LIMITS_H

#include "base/limits.h"

/* The maximum number of a log's events that may wait for `on_event`. It allows for all shards to
 * fail, and to recover, at the same time. */
#define ZN_RAFT_EVENTS_MAX (2 * ZN_SHARDS_MAX)
/* The maximum size of a group's message that may share a bundle with the messages of other
 * groups. */
#define ZN_BUNDLED_BYTES_MAX (4u << 10)
/* The number of recent WAL sync latencies that are kept as samples. */
#define ZN_RAFT_SYNCS_KEPT 1000
/* ZN_SHARD_SNAPSHOTS_MAX limits the threads, or child processes, that save the shards of a node at
 * the same time. ZN_SHARD_LOADS_MAX limits the shards that load a snapshot at the same time. */
#define ZN_SHARD_SNAPSHOTS_MAX 4
#define ZN_SHARD_LOADS_MAX 64
/* The maximum number of a node's shards that wait for a fork(), or that a child is saving. Each
 * such shard holds a file descriptor. */
#define ZN_FORK_SHARDS_MAX 128
/* zmqnet_raft_copy_reply() reuses a buffer of up to this size for a shorter reply. */
#define ZN_COPIED_REPLY_KEPT_BYTES (64u << 10)

#endif
