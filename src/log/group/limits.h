/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_GROUP_LIMITS_H
#define ZN_LOG_GROUP_LIMITS_H

#include "base/scale.h"
#include "base/units.h"
#include "disk/files/limits.h"
#include "log/protocols/limits.h"
#include "raft/limits.h"

/* Those of all groups of a node. Beyond this, each group may have only one such chunk. */
#define ZN_UNWRITTEN_BYTES_MAX (128u << 20)
/* While a group only replicates and applies entries, it does its housekeeping at this interval. */
#define ZN_HOUSEKEEPING_US (50 * ZN_MS)
/* The status names a clock, or the time of a log, that is further off than this. */
#define ZN_RAFT_CLOCK_SKEW_US (5 * ZN_SECOND)
/* What `zmqnet diff` shows of an entry, and of its reply. */
#define ZN_DIFF_ENTRY_BYTES 1024
#define ZN_DIFF_REPLY_BYTES 256
/* A run of the applier is batched if it has so many entries, and recent ones took at most so long
 * each. With fewer its timer would not pay; slower ones should overlap with replication. */
#define ZN_APPLIER_BATCH_ENTRY_NS_MAX 5000
/* The longest time slice of a round of transactions. The shortest is ZN_APPLIER_SLICE_US. */
#define ZN_ROUND_SLICE_MAX_US (50 * ZN_MS)
/* The writes in one entry of a large transaction, and how many such entries may be uncommitted. */
#define ZN_STAGED_IN_FLIGHT_MAX 8
/* The unapplied entries in a backup without a leader: more than a follower has in memory. */
#define ZN_RAFT_BACKUP_TAIL_BYTES_MAX (768u << 20)
/* Chunks of backups that wait for the disk. */
#define ZN_RAFT_BACKUP_CHUNKS_MAX 16
/* A backup is abandoned if its next chunk is not requested for this long. */
#define ZN_RAFT_BACKUP_IDLE_US (30 * ZN_SECOND)
/* A shard quiesces when it has been idle for so long: longer than a round of checksums. */
#define ZN_QUIESCE_US (2 * ZN_SECOND)
/* It resumes when a peer has been silent for so long, and two round trips. */
#define ZN_RESUME_US (ZN_RAFT_ELECTION_US / 2)

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_ENTRIES ZN_SCALED(ZN_RAFT_LOG_BYTES_MAX, 4)
#define ZN_SIZE_ADMISSION ZN_SCALED(ZN_ADMISSION_BYTES_MAX, 4)
#define ZN_SIZE_UNWRITTEN_CHUNKS ZN_SCALED(ZN_UNWRITTEN_BYTES_MAX, 4)
#define ZN_SIZE_WAL_RECORD ZN_SCALED(2 * ZN_WAL_BATCH_BYTES, 3)

#endif
