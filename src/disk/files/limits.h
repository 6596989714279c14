/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_DISK_FILES_LIMITS_H
#define ZN_DISK_FILES_LIMITS_H

#include "base/limits.h"
#include "base/units.h"

/* The number of recent entries whose checksums are kept to locate a divergence. */
#define ZN_RAFT_CHECKSUMS_KEPT 65536
/* The maximum number of checksums in one WAL record. If there are more entries, several entries
 * share one checksum, and a mismatch is reported for their whole range. */
#define ZN_RECORD_CHECKSUMS_MAX 256
/* A snapshot is due when it saves this many times its cost (log/protocols/snapshot_policy.h). */
#define ZN_SNAPSHOT_FACTOR 4
/* The minimum number of WAL bytes that a snapshot must free to be due because of the WAL's size. */
#define ZN_SNAPSHOT_WAL_BYTES (64u << 20)
/* The retry delay after a disk error. */
#define ZN_RAFT_RETRY_US ZN_SECOND
/* The maximum number of backups of one log that a replica sends at a time. Further backups wait. */
#define ZN_RAFT_BACKUPS_MAX 16
/* The maximum number of logs in a data directory, whether they are open or not. */
#define ZN_DATADIR_LOGS_MAX 1400
/* Once a WAL batch has reached this length, no record of another log is added to it. */
#define ZN_WAL_BATCH_BYTES (4u << 20)
/* The maximum number of segments in one WAL. At this limit, appends wait for compaction as they do
 * on a full disk. */
#define ZN_WAL_SEGMENTS_MAX 65536
/* The maximum number of entries in one read from the WAL. A segment can contain millions. */
#define ZN_WAL_READ_ENTRIES_MAX 65536
/* The maximum number of old snapshots that compaction must keep: the snapshots being sent to
 * followers or as backups, one for `load`, and one full snapshot. */
#define ZN_SNAPSHOTS_IN_USE_MAX (ZN_RAFT_PEERS_MAX + ZN_RAFT_BACKUPS_MAX + 2)
/* The time between the starts of two scrub passes over a data directory, unless a pass is requested
 * earlier. */
#define ZN_SCRUB_PERIOD_US (24 * 3600 * ZN_SECOND)

#endif
