/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_CALLS_LIMITS_H
#define ZN_LOG_CALLS_LIMITS_H

#include <assert.h>

#include "base/scale.h"
#include "base/units.h"
#include "mesh/core/limits.h"

/* The maximum number of pending appends, of the program and of clients together. */
#define ZN_RAFT_APPENDS_MAX (8192 + ZN_SERVED_MAX)
/* The maximum total size of the pending appends of clients. */
#define ZN_RAFT_CLIENT_BYTES_MAX (64u << 20)
/* After this long, a run of the applier leaves the remaining blocking queries to the next run. */
#define ZN_WATCH_SLICE_US ZN_MS
/* Reruns of blocking queries get 1/ZN_RERUN_SHARE of the applier's time. They can save up as much
 * as ZN_RERUN_BURST_US of unused time for a burst. */
#define ZN_RERUN_SHARE 8
#define ZN_RERUN_BURST_US (25 * ZN_MS)
/* All entries that are applied within this interval share one rerun of a blocking query. */
#define ZN_RERUN_INTERVAL_US (10 * ZN_MS)
/* The maximum number of calls in flight. It leaves room for the calls of clients even if the
 * program has used up ZN_RAFT_APPENDS_MAX. */
#define ZN_RAFT_CALLS_MAX                                                                          \
    (ZN_RAFT_APPENDS_MAX + ZN_RAFT_CLIENT_BYTES_MAX / ZN_RAFT_CLIENT_APPEND_BYTES)
/* The maximum number of calls that a replica without a state may have open at the members, and the
 * maximum total size of their bodies. Each limit applies once to queries, and once to all other
 * calls. */
#define ZN_FORWARDED_MAX 1400
#define ZN_FORWARDED_BYTES_MAX (32u << 20)
/* Scanning all waiting calls takes time, so calls that become due within this interval share one
 * scan. */
#define ZN_CALLS_SCAN_US (2 * ZN_MS)
/* ZN_RAFT_APPEND_BYTES_MAX limits the total size of the bodies of a node's pending appends. Each
 * append or read is charged at least ZN_RAFT_CALL_BYTES_MIN. */
#define ZN_RAFT_APPEND_BYTES_MAX (256u << 20)
#define ZN_RAFT_CALL_BYTES_MIN 256u
/* Proposals are sent to the leader again after ZN_PROPOSE_SILENCE_US without progress. The interval
 * then doubles, up to ZN_PROPOSE_SILENCE_MAX_US. */
#define ZN_PROPOSE_SILENCE_US ZN_SECOND
#define ZN_PROPOSE_SILENCE_MAX_US (8 * ZN_SECOND)
/* A callback that has run this long is stuck, which makes its replica impaired. `execute` is stuck
 * only if its caller has also stopped waiting. */
#define ZN_CALLBACK_STUCK_US (2 * ZN_SECOND)

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_APPENDS ZN_SCALED(ZN_RAFT_APPEND_BYTES_MAX, 4)
#define ZN_SIZE_CLIENT_CALLS ZN_SCALED(ZN_RAFT_CLIENT_BYTES_MAX, 2)
#define ZN_SIZE_FORWARDED ZN_SCALED(ZN_FORWARDED_BYTES_MAX, 2)

static_assert(2 * ZN_QUERY_BYTES_MAX <= ZN_RAFT_CLIENT_BYTES_MAX &&
                  2 * ZN_QUERY_BYTES_MAX / ZN_RAFT_CLIENT_APPEND_BYTES <= ZN_CALLS_MAX,
              "queries never use up the quota of their owner");
static_assert(ZN_FORWARDED_MAX < ZN_INFLIGHT_MESSAGES_MAX / 4, "none waits in a peer's FIFO queue");

#endif
