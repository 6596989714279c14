/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_DISK_DRIVER_LIMITS_H
#define ZN_DISK_DRIVER_LIMITS_H

#include "base/units.h"

/* The maximum number of concurrent writes to different WALs. The other WALs wait, and meanwhile
 * gather more entries for their next write. */
#define ZN_RING_WRITES_MAX 8
/* A snapshot that takes longer than this counts as slow. It is reported but not aborted, and other
 * snapshots no longer wait for it. */
#define ZN_SNAPSHOT_SLOW_US (20 * ZN_SECOND)
/* The number of WAL bytes at which snapshots become due, for all shards of a log together. Each
 * shard uses its share instead of ZN_SNAPSHOT_WAL_BYTES. A share is at least
 * ZN_SHARD_WAL_BYTES_MIN. */
#define ZN_SHARDS_WAL_BYTES (256u << 20)
/* The maximum size of the records that one job moves out of the WAL, unless a single segment
 * contains more. */
#define ZN_MOVE_BYTES (64u << 20)
/* The records of a log that is not running are moved from the WAL to its subdirectory. If this many
 * attempts, a second apart, find the subdirectory missing or corrupt, the log loses those
 * records. */
#define ZN_ABANDON_TRIES 60
/* A record that has waited this long for the disk is reported. */
#define ZN_SLOW_WRITE_US (5 * ZN_SECOND)
/* A lack of room is reported only if compaction has not ended it within this time. */
#define ZN_SHORTAGE_US (3 * ZN_SECOND)
/* The capacity of a log store's completion queue. The queue must hold the completions of one turn,
 * plus the completions that handling them causes. */
#define ZN_LOGSTORE_COMPLETIONS_MAX 16
/* The interval between checkpoints, which record the end of the WAL in the manifest. */
#define ZN_CHECKPOINT_US (5 * ZN_SECOND)
/* The interval between the steps of a node's scrubbers. */
#define ZN_SCRUB_STEP_US (200 * ZN_MS)
/* The delay before the first scrub pass, and the minimum pause between two passes. It is also the
 * interval between quick checks. */
#define ZN_SCRUB_PAUSE_US (10 * ZN_SECOND)
/* A file counts as permanently unreadable after this many failed reads, a second apart. */
#define ZN_UNREADABLE_TRIES 5

#endif
