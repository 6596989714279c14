/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_PROTOCOLS_LIMITS_H
#define ZN_LOG_PROTOCOLS_LIMITS_H

#include "base/units.h"

/* The maximum number of recorded checksums that are kept in memory to check a replay. Beyond this
 * number, several entries share one checksum, and a mismatch names those entries together. */
#define ZN_REPLAY_CHECKSUMS_MAX (1u << 17)
/* The maximum number of unapplied commands that the leader remembers, and also of commands that
 * wait for room in the log. */
#define ZN_ADMISSION_ITEMS_MAX 32768
/* The maximum total size of the bodies of the commands that wait for room in the log. */
#define ZN_ADMISSION_BYTES_MAX (256u << 20)
/* The maximum number of replicas that may have proposed the same waiting command. A further replica
 * is refused, and tries again. */
#define ZN_ADMISSION_PROPOSERS_MAX 4
/* The maximum backlog that the leader admits into its log, as working time for `apply` and the
 * disk. */
#define ZN_ADMISSION_BACKLOG_US (250 * ZN_MS)
/* The number of entries of a burst that the leader admits before it has measured their pace. */
#define ZN_ADMISSION_WINDOW_MIN 64
/* The time slice of a run of the applier. After this long the run ends, so that the loop can see
 * what else has become due. */
#define ZN_APPLIER_SLICE_US (5 * ZN_MS)
/* The maximum number of requests in one round of transactions. */
#define ZN_ROUND_REQUESTS_MAX 8192
/* A snapshot is taken to shorten the replay only if it saves at least this much replay time. */
#define ZN_SNAPSHOT_REPLAY_US (10 * ZN_SECOND)
/* The longest pause after a failed snapshot is ZN_SNAPSHOT_PAUSE_FACTOR times as long as the failed
 * attempt took, and at most ZN_SNAPSHOT_PAUSE_MAX_US. */
#define ZN_SNAPSHOT_PAUSE_FACTOR 10
#define ZN_SNAPSHOT_PAUSE_MAX_US (600 * ZN_SECOND)
/* The interval between the leader's reports about the progress of all replicas. */
#define ZN_RAFT_REPORT_US (200 * ZN_MS)

#endif
