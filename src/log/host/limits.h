/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_HOST_LIMITS_H
#define ZN_LOG_HOST_LIMITS_H

/* The memory that all logs of an idle node keep together, for applied entries and for WAL
 * buffers. */
#define ZN_IDLE_LOG_BYTES (16u << 20)
#define ZN_IDLE_WAL_BUFFER_BYTES (1u << 20)
/* The maximum number of threads for the file I/O of shards, including threads that are blocked. */
#define ZN_FILE_THREADS_MAX 16
/* The maximum total size of the replies that the client sessions cache for retries. */
#define ZN_RAFT_ANSWER_BYTES_MAX (64u << 20)
/* By default, the record store may use the memory divided by this number. A transaction that
 * rewrites all records needs four times that amount at the leader. The remaining memory is for the
 * log and for the program. */
#define ZN_RECORDS_MEMORY_DIVISOR 5
/* The maximum number of shards of one log that a replica receives at the same time. */
#define ZN_SHARD_JOINS_MAX 16
/* The maximum number of machines that the peers file has dropped, but that a sharded log still
 * needs. */
#define ZN_SHARD_UNLISTED_MAX 32
/* The limits for one shard. They replace ZN_RAFT_ANSWERS_MAX, ZN_RAFT_ANSWER_BYTES_MAX and
 * ZN_HELD_QUERIES_MAX, which apply to a plain log. */
#define ZN_SHARD_ANSWERS_MAX 4096
#define ZN_SHARD_ANSWER_BYTES_MAX (4u << 20)
#define ZN_SHARD_HELD_QUERIES_MAX 4096
/* The limits on cached results, on their size, and on blocking queries, for all shards of a log
 * together. A shard gets an equal part of each limit, if that is less than the limit for one shard.
 * The client sessions are replicated, so the part depends on the log's number of shards, and not on
 * how many shards a replica holds. */
#define ZN_SHARDS_ANSWERS_MAX (1u << 20)
#define ZN_SHARDS_ANSWER_BYTES_MAX (128u << 20)
#define ZN_SHARDS_HELD_QUERIES_MAX (1u << 20)
/* The number of checksums that a shard keeps, in place of ZN_RAFT_CHECKSUMS_KEPT, and the number of
 * entries that the replay of a shard keeps in memory. */
#define ZN_SHARD_CHECKSUMS_KEPT 8192
#define ZN_SHARD_REPLAY_ENTRIES 1024
/* The WAL size at which a shard takes a snapshot is its part of ZN_SHARDS_WAL_BYTES, but at least
 * this much. For shards, this size replaces ZN_SNAPSHOT_WAL_BYTES. */
#define ZN_SHARD_WAL_BYTES_MIN (1u << 20)

#endif
