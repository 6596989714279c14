/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_MESH_CORE_LIMITS_H
#define ZN_MESH_CORE_LIMITS_H

#include <assert.h>

#include "base/limits.h"
#include "base/scale.h"
#include "base/units.h"

/* The longest body that a client may send or receive, whatever `message_max` is. */
#define ZN_CLIENT_MESSAGE_MAX_MAX (64u << 20)
/* The longest encoding of a message without its bodies. It covers the numbers, two names, the link
 * states of a replica, and a text. */
#define ZN_MESSAGE_HEAD_MAX 1024
/* The capacity of the call table, which holds open calls and the receipts kept for retries. */
#define ZN_CALLS_MAX 8192
/* The total bytes of the bodies and replies in the call table. The limit is raised to twice the
 * longest message if that is more. */
#define ZN_CALL_BYTES_MAX (256u << 20)
/* The most entries and the most bytes in the dedup table, which holds running requests and cached
 * replies. */
#define ZN_SERVED_MAX 16384
#define ZN_SERVED_BYTES_MAX (64u << 20)
/* The number of callers (origins) that the dedup table remembers. */
#define ZN_ORIGINS_MAX 65536
/* The number of steps kept for `zmqnet trace`. They take 2.5 MiB. */
#define ZN_TRACE_MAX 65536
/* The most table slots that one search examines, for example when it looks for an old slot to
 * reuse. */
#define ZN_SEARCH_MAX 64
/* The most messages and the most bytes in the send queue of one peer. The queue always admits a
 * message of the maximum length. */
#define ZN_QUEUE_MESSAGES_MAX 2048
#define ZN_QUEUE_BYTES_MAX (64u << 20)
/* A call that needs a peer may wait even though the peer's send queue is full, unless the peer has
 * answered nothing for this long. */
#define ZN_STALLED_US ZN_SECOND
/* The most requests that may be in flight to one peer. A peer with a short round trip is allowed a
 * quarter of this number. */
#define ZN_INFLIGHT_MESSAGES_MAX 6000
/* For each ZN_FAR_US of a peer's round-trip time, ZN_FAR_MESSAGES more requests may be in
 * flight. */
#define ZN_FAR_US (10 * ZN_MS)
#define ZN_FAR_MESSAGES 1000
/* The bytes that a flush sends to one peer before it serves the next peer. */
#define ZN_FLUSH_BYTES_MAX (256u << 10)
/* The interval between pings to a silent peer from which an answer is due. It is also the shortest
 * interval between pings to an idle peer. */
#define ZN_PING_US (500 * ZN_MS)
/* The total rate of pings of all replicas in an idle mesh. */
#define ZN_IDLE_PINGS_PER_SECOND 200
/* In a large mesh idle peers are pinged rarely. To detect failures quickly nevertheless, each
 * replica pings ZN_WATCHED chosen peers every ZN_WATCH_US. */
#define ZN_WATCHED 2
#define ZN_WATCH_US ZN_SECOND
/* The time from the first unanswered ping until a peer is suspect, and until it is down. */
#define ZN_SUSPECT_US (1 * ZN_SECOND)
#define ZN_DOWN_US (2 * ZN_SECOND)
/* After a coordinator has failed a client, the client prefers all other replicas for this long. */
#define ZN_AVOID_US ZN_SECOND
/* A peer's report of its link states expires after two idle ping intervals plus this time. */
#define ZN_REACH_US (4 * ZN_SECOND)
/* How long a replica waits for peers and clients to acknowledge its shutdown. */
#define ZN_SHUTDOWN_ACK_US ZN_SECOND
/* How long the dedup table remembers an idle caller. */
#define ZN_ORIGIN_KEEP_US (330 * ZN_SECOND)
/* The most log lines per second about deliveries that were not acked. */
#define ZN_FAILED_NOTIFICATIONS 10
/* A failed broadcast waits this long, plus a round trip, for replies in flight. */
#define ZN_STRAGGLER_WAIT_US (20 * ZN_MS)
/* The longest back-off between the attempts of a call. */
#define ZN_RETRY_BACKOFF_MAX_US (ZN_SECOND)
/* The transfer of a long body extends a call's deadline, up to this multiple of its timeout. */
#define ZN_TIMEOUTS_MAX 10
/* crashes.h: the crashed processes that a node knows, and the failed calls whose exposure it keeps
 * for a repeat. */
constexpr uint32_t ZN_CRASHED_PROCESSES_MAX = 32;
constexpr uint32_t ZN_REMEMBERED_EXPOSURES_MAX = 256;
constexpr uint64_t ZN_EXPOSURE_KEEP_US = 60 * ZN_SECOND;
/* After a crash, so many calls of a client are sent one at a time (isolation.h). */
constexpr uint32_t ZN_ISOLATED_CALLS_MAX = 128;
/* The bytes that each pending append or query of a client counts against the client's quota, in
 * addition to its body. */
#define ZN_RAFT_CLIENT_APPEND_BYTES (8u << 10)
/* The total bytes charged for the unanswered queries of clients. A query is charged like an append.
 * Queries may wait for an append, so they must leave room for appends: they get only half of
 * ZN_RAFT_CLIENT_BYTES_MAX, and half of the call table. */
#define ZN_QUERY_BYTES_MAX (32u << 20)

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_CLIENT_QUERIES ZN_SCALED(ZN_QUERY_BYTES_MAX, 2)
#define ZN_SIZE_CLIENT_CALL_CHARGE ZN_SCALED(ZN_RAFT_CLIENT_APPEND_BYTES, 2)
#define ZN_SIZE_REQUEST_TABLE ZN_SCALED(ZN_CALL_BYTES_MAX, 4)
#define ZN_SIZE_DEDUP_TABLE ZN_SCALED(ZN_SERVED_BYTES_MAX, 3)
#define ZN_SIZE_PEER_QUEUE ZN_SCALED(ZN_QUEUE_BYTES_MAX, 2)

static_assert(ZN_SERVED_MAX >= 2 * ZN_CALLS_MAX, "every open call may serve a request");
static_assert(ZN_ORIGINS_MAX >= ZN_SERVED_MAX, "each served request has an origin");
static_assert(ZN_ORIGIN_KEEP_US > 300 * ZN_SECOND, "longer than the longest request");
static_assert(ZN_QUEUE_MESSAGES_MAX + ZN_INFLIGHT_MESSAGES_MAX < ZN_CALLS_MAX,
              "one stuck peer does not fill the request table");
static_assert(ZN_MESSAGE_HEAD_MAX > 2 * ZN_REPLICAS_MAX + 3 * ZN_NAME_MAX + 192, "head");

#endif
