/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_MESH_CORE_LIMITS_H
#define ZN_MESH_CORE_LIMITS_H

#include <assert.h>

#include "base/limits.h"
#include "base/scale.h"
#include "base/units.h"

/* A body from or to a client. */
#define ZN_CLIENT_MESSAGE_MAX_MAX (64u << 20)
/* A message without its bodies: numbers, two names, the connections of a replica, a text. */
#define ZN_MESSAGE_HEAD_MAX 1024
/* Open calls, and receipts kept for retries. */
#define ZN_CALLS_MAX 8192
/* Their bodies and replies; or twice the longest message, if that is more. */
#define ZN_CALL_BYTES_MAX (256u << 20)
/* The dedup table: requests being served, and cached replies. */
#define ZN_SERVED_MAX 16384
#define ZN_SERVED_BYTES_MAX (64u << 20)
/* Callers that the dedup table remembers. */
#define ZN_ORIGINS_MAX 65536
/* Steps kept for `zmqnet trace`: 2.5 MiB. */
#define ZN_TRACE_MAX 65536
/* Slots scanned, oldest first, for one to reuse. */
#define ZN_SEARCH_MAX 64
/* The send queue of a peer. It always admits the longest message. */
#define ZN_QUEUE_MESSAGES_MAX 2048
#define ZN_QUEUE_BYTES_MAX (64u << 20)
/* A call that needs a peer waits beyond these limits, unless the peer has answered nothing for so
 * long. */
#define ZN_STALLED_US ZN_SECOND
/* The in-flight limit per peer. Near peers get a quarter. */
#define ZN_INFLIGHT_MESSAGES_MAX 6000
/* Each ZN_FAR_US of round trip allows ZN_FAR_MESSAGES more in flight. */
#define ZN_FAR_US (10 * ZN_MS)
#define ZN_FAR_MESSAGES 1000
/* Sent to one peer before the next one's turn. */
#define ZN_FLUSH_BYTES_MAX (256u << 10)
/* The ping interval. */
#define ZN_PING_US (500 * ZN_MS)
/* Of all replicas of an idle mesh together. */
#define ZN_IDLE_PINGS_PER_SECOND 200
/* In a large mesh, each replica pings ZN_WATCHED peers every ZN_WATCH_US. */
#define ZN_WATCHED 2
#define ZN_WATCH_US ZN_SECOND
/* From the first unanswered ping until a peer is suspect, and until it is down. */
#define ZN_SUSPECT_US (1 * ZN_SECOND)
#define ZN_DOWN_US (2 * ZN_SECOND)
/* For this long, a client tries a replica that has failed it only after all others. */
#define ZN_AVOID_US ZN_SECOND
/* A reachability report expires this long after two more were due. */
#define ZN_REACH_US (4 * ZN_SECOND)
/* How long a replica waits for peers and clients to acknowledge its shutdown. */
#define ZN_SHUTDOWN_ACK_US ZN_SECOND
/* How long the dedup table remembers an idle caller. */
#define ZN_ORIGIN_KEEP_US (330 * ZN_SECOND)
/* Log lines per second about deliveries that were not acked. */
#define ZN_FAILED_NOTIFICATIONS 10
/* A failed broadcast waits this long, plus a round trip, for replies in flight. */
#define ZN_STRAGGLER_WAIT_US (20 * ZN_MS)
/* The longest back-off between the attempts of a call. */
#define ZN_RETRY_BACKOFF_MAX_US (ZN_SECOND)
/* A call with a long body takes at most this multiple of its timeout. */
#define ZN_TIMEOUTS_MAX 10
/* The least that one of them is charged. */
#define ZN_RAFT_CLIENT_APPEND_BYTES (8u << 10)
/* Unanswered queries of clients, each charged as an append. They may wait for an append, so they
 * get only half of what they share with appends: the limit above, and the table of calls. */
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
