/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_DISK_FILES_LIMITS_H
#define ZN_DISK_FILES_LIMITS_H

#include "base/limits.h"
#include "base/units.h"

/* Checksums of recent entries, for finding a divergence. */
#define ZN_RAFT_CHECKSUMS_KEPT 65536
/* Checksums in a WAL record, and in memory for the check of a replay. Beyond these, entries share
 * one, and a mismatch names them together. */
#define ZN_RECORD_CHECKSUMS_MAX 256
/* A snapshot is due when it saves so many times what it costs (log/protocols/snapshot_policy.h). */
#define ZN_SNAPSHOT_FACTOR 4
/* The least that it has to save: of the WAL, or of the time of a replay. */
#define ZN_SNAPSHOT_WAL_BYTES (64u << 20)
/* The retry delay after a disk error. */
#define ZN_RAFT_RETRY_US ZN_SECOND
/* Backups that a replica sends at a time, for each log. Further ones wait. */
#define ZN_RAFT_BACKUPS_MAX 16
/* Logs that a data directory keeps, opened or not. */
#define ZN_DATADIR_LOGS_MAX 1400
/* A batch of the WAL that is this long takes the record of no further log. */
#define ZN_WAL_BATCH_BYTES (4u << 20)
/* Segments of one WAL. Without compaction for so long, appends wait as on a full disk. */
#define ZN_WAL_SEGMENTS_MAX 65536
/* Entries that are read from the WAL at a time. A segment can have millions. */
#define ZN_WAL_READ_ENTRIES_MAX 65536
/* Old snapshots that compaction has to keep: for followers, backups, `load`, and a full one. */
#define ZN_SNAPSHOTS_IN_USE_MAX (ZN_RAFT_PEERS_MAX + ZN_RAFT_BACKUPS_MAX + 2)
/* Between the beginnings of two passes over a data directory, unless there is cause for one. */
#define ZN_SCRUB_PERIOD_US (24 * 3600 * ZN_SECOND)

#endif
