/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_MESH_WIRE_LIMITS_H
#define ZN_MESH_WIRE_LIMITS_H

#include <assert.h>

#include "base/limits.h"
#include "base/scale.h"

/* The most counters in a status. */
#define ZN_STATUS_COUNTERS_MAX 256
/* The most rows about functions in a status, of all its logs together. */
#define ZN_STATUS_FUNCTIONS_MAX 2048
/* The most trace steps in a status. */
#define ZN_STEPS_MAX 512
/* The most fields that are decoded from one message, including its nested messages. */
#define ZN_MESSAGE_FIELDS_MAX 163840
/* The longest encoding of a delivery in a receipt, without its reply. */
#define ZN_DELIVERY_HEAD_MAX 128
/* Between replicas, a body longer than this travels in chunks, to avoid head-of-line blocking. */
#define ZN_LONG_BYTES (16u << 10)
/* The number of blocking queries, and the total bytes of their bodies. The limits apply both to the
 * queries that a log holds and to the queries that a node has open. Each query is charged at least
 * ZN_HELD_BYTES_MAX / ZN_HELD_QUERIES_MAX bytes. */
#define ZN_HELD_QUERIES_MAX 32768
#define ZN_HELD_BYTES_MAX (128u << 20)
/* The most appends that a client batches in one message. zn_log_response.maybe_applied has one bit
 * for each append, and is a 64-bit word. */
#define ZN_BATCH_APPENDS_MAX 64

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_HELD_QUERY_CHARGE ZN_SCALED(ZN_HELD_BYTES_MAX / ZN_HELD_QUERIES_MAX, 3)

static_assert(ZN_DELIVERY_HEAD_MAX > ZN_NAME_MAX + 32, "delivery");
static_assert(ZN_STEPS_MAX > ZN_REPLICAS_MAX, "an outcome at each replica, and the receipt");

#endif
