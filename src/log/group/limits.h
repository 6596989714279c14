/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_GROUP_LIMITS_H
#define ZN_LOG_GROUP_LIMITS_H

#include "base/scale.h"
#include "base/units.h"
#include "disk/files/limits.h"
#include "log/protocols/limits.h"
#include "raft/limits.h"

/* The total size of the received snapshot chunks that may wait for the disk, in all groups of a
 * node. Beyond this size, each group may have only one unwritten chunk. */
#define ZN_UNWRITTEN_BYTES_MAX (128u << 20)
/* While a group only replicates and applies entries, it does its housekeeping at this interval. */
#define ZN_HOUSEKEEPING_US (50 * ZN_MS)
/* The status reports a replica's clock, or the time of a log, that is off by more than this. */
#define ZN_RAFT_CLOCK_SKEW_US (5 * ZN_SECOND)
/* The maximum number of bytes that `zmqnet diff` shows of an entry, and of the entry's reply. */
#define ZN_DIFF_ENTRY_BYTES 1024
#define ZN_DIFF_REPLY_BYTES 256
/* A run of the applier is batched only if recent entries took at most this long each to apply.
 * Slower entries should overlap with replication instead. */
#define ZN_APPLIER_BATCH_ENTRY_NS_MAX 5000
/* The longest time slice of a round of transactions. The shortest is ZN_APPLIER_SLICE_US. */
#define ZN_ROUND_SLICE_MAX_US (50 * ZN_MS)
/* The maximum number of uncommitted entries that a large, staged transaction may have. */
#define ZN_STAGED_IN_FLIGHT_MAX 8
/* A command stops waiting for the leader's release this long before its deadline. */
#define ZN_RELEASE_ANSWER_US (3 * ZN_RAFT_HEARTBEAT_US)
/* For how long the publication of a migration may wait for room in the log. */
#define ZN_PUBLICATION_STALL_US (60 * ZN_SECOND)
/* The maximum size of the unapplied entries in a leaderless backup. It is more than a follower
 * keeps in memory. */
#define ZN_RAFT_BACKUP_TAIL_BYTES_MAX (768u << 20)
/* The maximum number of backup chunks that may be waiting to be read from the disk. */
#define ZN_RAFT_BACKUP_CHUNKS_MAX 16
/* A backup is abandoned if its next chunk is not requested for this long. */
#define ZN_RAFT_BACKUP_IDLE_US (30 * ZN_SECOND)
/* A shard quiesces after it has been idle for this long. This is longer than a round of checksum
 * comparisons. */
#define ZN_QUIESCE_US (2 * ZN_SECOND)
/* A quiesced shard resumes when a peer has been silent for this long plus two round trips. */
#define ZN_RESUME_US (ZN_RAFT_ELECTION_US / 2)

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_ENTRIES ZN_SCALED(ZN_RAFT_LOG_BYTES_MAX, 4)
#define ZN_SIZE_ADMISSION ZN_SCALED(ZN_ADMISSION_BYTES_MAX, 4)
#define ZN_SIZE_UNWRITTEN_CHUNKS ZN_SCALED(ZN_UNWRITTEN_BYTES_MAX, 4)
#define ZN_SIZE_WAL_RECORD ZN_SCALED(2 * ZN_WAL_BATCH_BYTES, 3)

#endif
