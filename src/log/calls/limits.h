/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_CALLS_LIMITS_H
#define ZN_LOG_CALLS_LIMITS_H

#include <assert.h>

#include "base/scale.h"
#include "base/units.h"
#include "mesh/core/limits.h"

/* Pending appends, of the program and of clients. */
#define ZN_RAFT_APPENDS_MAX (8192 + ZN_SERVED_MAX)
/* Pending appends of clients. */
#define ZN_RAFT_CLIENT_BYTES_MAX (64u << 20)
/* After this long, a run of the applier leaves further blocking queries to the next one. */
#define ZN_WATCH_SLICE_US ZN_MS
/* Their reruns get one part in so many of its time, and can save up for a burst. */
#define ZN_RERUN_SHARE 8
#define ZN_RERUN_BURST_US (25 * ZN_MS)
/* The entries of such an interval share a rerun. */
#define ZN_RERUN_INTERVAL_US (10 * ZN_MS)
/* The calls of clients also fit beside a program that has taken all of ZN_RAFT_APPENDS_MAX. */
#define ZN_RAFT_CALLS_MAX                                                                          \
    (ZN_RAFT_APPENDS_MAX + ZN_RAFT_CLIENT_BYTES_MAX / ZN_RAFT_CLIENT_APPEND_BYTES)
/* Calls that a replica without a state has open at the members, and their bodies: so many queries,
 * and so many others. */
#define ZN_FORWARDED_MAX 1400
#define ZN_FORWARDED_BYTES_MAX (32u << 20)
/* A scan of all waiting calls takes time, so what falls due this close together shares one. */
#define ZN_CALLS_SCAN_US (2 * ZN_MS)
/* The bodies of a node's pending appends; and the least that an append or a read is charged. */
#define ZN_RAFT_APPEND_BYTES_MAX (256u << 20)
#define ZN_RAFT_CALL_BYTES_MIN 256u
/* Silence before proposals go to the leader again; it doubles up to the second. */
#define ZN_PROPOSE_SILENCE_US ZN_SECOND
#define ZN_PROPOSE_SILENCE_MAX_US (8 * ZN_SECOND)
/* A callback that has run this long is stuck, and its replica impaired. `execute` must also have
 * outlasted its caller. */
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
