/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_DISK_DRIVER_LIMITS_H
#define ZN_DISK_DRIVER_LIMITS_H

#include "base/units.h"

/* Writes to different WALs at a time. Meanwhile the other logs gather more entries for theirs. */
#define ZN_RING_WRITES_MAX 8
/* The same for `save`, which holds up nobody, and is only reported. */
#define ZN_SNAPSHOT_SLOW_US (20 * ZN_SECOND)
/* In place of ZN_SNAPSHOT_WAL_BYTES: its part of the first, but at least the second. */
#define ZN_SHARDS_WAL_BYTES (256u << 20)
/* Records that one job moves out of the WAL, unless one segment has more. */
#define ZN_MOVE_BYTES (64u << 20)
/* Moves, a second apart, that find the subdirectory of a log that does not run missing or corrupt,
 * before it loses its records in the WAL. */
#define ZN_ABANDON_TRIES 60
/* A record that has waited this long for the disk is reported. */
#define ZN_SLOW_WRITE_US (5 * ZN_SECOND)
/* Completions of a store that wait: those of one turn, and those that taking them causes. */
#define ZN_LOGSTORE_COMPLETIONS_MAX 16
/* Between checkpoints, which record the end of the WAL in the manifest. */
#define ZN_CHECKPOINT_US (5 * ZN_SECOND)
/* Between the steps of a node's scrubbers. */
#define ZN_SCRUB_STEP_US (200 * ZN_MS)
/* Before the first pass, and at least between two; also between two quick checks. */
#define ZN_SCRUB_PAUSE_US (10 * ZN_SECOND)
/* Failed reads, a second apart, after which a file counts as permanently unreadable. */
#define ZN_UNREADABLE_TRIES 5

#endif
