/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_HOST_LIMITS_H
#define ZN_LOG_HOST_LIMITS_H

/* What the logs of an idle node keep in memory together: applied entries; buffers for the WAL. */
#define ZN_IDLE_LOG_BYTES (16u << 20)
#define ZN_IDLE_WAL_BUFFER_BYTES (1u << 20)
/* Threads for the files of shards, blocked or not. */
#define ZN_FILE_THREADS_MAX 16
/* Replies that client sessions cache for retries. */
#define ZN_RAFT_ANSWER_BYTES_MAX (64u << 20)
/* By default, records may take this fraction of the memory. A transaction that rewrites all of
 * them needs four times that at the leader. The rest is for the log and for the program. */
#define ZN_RECORDS_MEMORY_DIVISOR 5
/* Shards of one log that a replica receives at a time. */
#define ZN_SHARD_JOINS_MAX 16
/* Machines that the peers file has dropped, and that a sharded log still needs. */
#define ZN_SHARD_UNLISTED_MAX 32
/* The most that one shard has in place of ZN_RAFT_ANSWERS_MAX, ZN_RAFT_ANSWER_BYTES_MAX and
 * ZN_HELD_QUERIES_MAX. */
#define ZN_SHARD_ANSWERS_MAX 4096
#define ZN_SHARD_ANSWER_BYTES_MAX (4u << 20)
#define ZN_SHARD_HELD_QUERIES_MAX 4096
/* The same for all shards of a log together. A shard gets an equal part of these, if that is less.
 * The client sessions are replicated, so the part depends on the log's number of shards, and not on
 * how many of them a replica holds. */
#define ZN_SHARDS_ANSWERS_MAX (1u << 20)
#define ZN_SHARDS_ANSWER_BYTES_MAX (128u << 20)
#define ZN_SHARDS_HELD_QUERIES_MAX (1u << 20)
/* What a shard has in place of ZN_RAFT_CHECKSUMS_KEPT; and the entries that its replay keeps. */
#define ZN_SHARD_CHECKSUMS_KEPT 8192
#define ZN_SHARD_REPLAY_ENTRIES 1024
/* In place of ZN_SNAPSHOT_WAL_BYTES: its part of the first, but at least the second. */
#define ZN_SHARD_WAL_BYTES_MIN (1u << 20)

#endif
