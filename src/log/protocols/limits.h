/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_PROTOCOLS_LIMITS_H
#define ZN_LOG_PROTOCOLS_LIMITS_H

#include "base/units.h"

/* Checksums in a WAL record, and in memory for the check of a replay. Beyond these, entries share
 * one, and a mismatch names them together. */
#define ZN_REPLAY_CHECKSUMS_MAX (1u << 17)
/* Commands that the leader remembers until they are applied; and those that wait for room. */
#define ZN_ADMISSION_ITEMS_MAX 32768
/* The bodies of those that wait. */
#define ZN_ADMISSION_BYTES_MAX (256u << 20)
/* Replicas through which one of them waits. A further one is refused, and tries again. */
#define ZN_ADMISSION_PROPOSERS_MAX 4
/* How much work for `apply` and the disk the leader lets into its log. */
#define ZN_ADMISSION_BACKLOG_US (250 * ZN_MS)
/* The entries of a burst that it lets in before it has seen their pace. */
#define ZN_ADMISSION_WINDOW_MIN 64
/* After this long, the applier lets the loop see what else has become due. */
#define ZN_APPLIER_SLICE_US (5 * ZN_MS)
/* The requests of one round of transactions. */
#define ZN_ROUND_REQUESTS_MAX 8192
/* The least that it has to save: of the WAL, or of the time of a replay. */
#define ZN_SNAPSHOT_REPLAY_US (10 * ZN_SECOND)
/* The pause after a failed snapshot: so many times as long as the try, up to the maximum. */
#define ZN_SNAPSHOT_PAUSE_FACTOR 10
#define ZN_SNAPSHOT_PAUSE_MAX_US (600 * ZN_SECOND)
/* Between the leader's reports about all replicas. */
#define ZN_RAFT_REPORT_US (200 * ZN_MS)

#endif
