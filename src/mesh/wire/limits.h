/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_MESH_WIRE_LIMITS_H
#define ZN_MESH_WIRE_LIMITS_H

#include <assert.h>

#include "base/limits.h"
#include "base/scale.h"

/* Counters in a status. */
#define ZN_STATUS_COUNTERS_MAX 256
/* Trace steps in a status. */
#define ZN_STEPS_MAX 512
/* Fields decoded of one message, nested messages included. */
#define ZN_MESSAGE_FIELDS_MAX 98304
/* A delivery without its reply. */
#define ZN_DELIVERY_HEAD_MAX 128
/* Between replicas, longer bodies travel in chunks, to avoid head-of-line blocking. */
#define ZN_LONG_BYTES (16u << 10)
/* Blocking queries that a log holds, and that a node has open; and their bodies. Each is charged
 * at least its part of the bytes. */
#define ZN_HELD_QUERIES_MAX 32768
#define ZN_HELD_BYTES_MAX (128u << 20)
/* Appends of a client that share a message: a set of them is one word. */
#define ZN_BATCH_APPENDS_MAX 64

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_HELD_QUERY_CHARGE ZN_SCALED(ZN_HELD_BYTES_MAX / ZN_HELD_QUERIES_MAX, 3)

static_assert(ZN_DELIVERY_HEAD_MAX > ZN_NAME_MAX + 32, "delivery");
static_assert(ZN_STEPS_MAX > ZN_REPLICAS_MAX, "an outcome at each replica, and the receipt");

#endif
