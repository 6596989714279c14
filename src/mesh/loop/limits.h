/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_MESH_LOOP_LIMITS_H
#define ZN_MESH_LOOP_LIMITS_H

#include "base/limits.h"
#include "base/scale.h"
#include "base/units.h"
#include "mesh/core/limits.h"
#include "mesh/peers/limits.h"
#include "mesh/wire/limits.h"

/* The largest `message_max` of a replica. */
#define ZN_MESSAGE_MAX_MAX (1u << 30)
/* The most bytes that the wire encoding adds to the body and the replies in one message. */
#define ZN_BODY_OVERHEAD (ZN_MESSAGE_HEAD_MAX + ZN_REPLICAS_MAX * ZN_DELIVERY_HEAD_MAX)
/* The most log lines that may wait for zmqnet_take(). */
#define ZN_QUEUED_LOG_LINES_MAX 1000
/* The total bytes of the messages that may wait for zmqnet_take(). */
#define ZN_QUEUED_BYTES_MAX (256u << 20)
/* The bytes that each message waiting for zmqnet_take() counts against ZN_QUEUED_BYTES_MAX, in
 * addition to its body. */
#define ZN_QUEUED_MESSAGE_BYTES 1024
/* The most open channels, not counting channel 0. */
#define ZN_CHANNELS_MAX 64
/* At shutdown, connections stay open this long, so that the peers read the last message. */
#define ZN_LINGER_US (50 * ZN_MS)
/* The number and the total bytes of the calls from other threads that may wait for the loop. */
#define ZN_COMMANDS_MAX 8192
#define ZN_COMMAND_BYTES_MAX (256u << 20)
/* The time that the loop may spend on commands in one turn. */
#define ZN_TURN_COMMANDS_US (5 * ZN_MS)
/* A node counts as idle in a period of ZN_IDLE_PERIOD_US if it handles fewer than ZN_IDLE_BYTES. */
#define ZN_IDLE_PERIOD_US (3 * ZN_SECOND)
#define ZN_IDLE_BYTES (6u << 20)
/* The bytes that a node must handle in busy periods before the heap is worth trimming. */
#define ZN_BURST_BYTES (32u << 20)
/* How many of the newest queued commands an append searches for a batch to join. */
#define ZN_JOIN_SEARCH_MAX 16
/* The delay of zn_node_run_later(). It is also the longest that one result of a batch waits for
 * further results. */
#define ZN_TASK_DELAY_US (2 * ZN_MS)
/* The number of logs for which a client remembers a committed index, which saves a round trip
 * before an append. */
#define ZN_LOG_HINTS_MAX (2 * ZN_GROUPS_MAX)
/* How long a client uses a remembered committed index. The time is short, because an append whose
 * index is older than all client sessions ends with an unknown outcome. */
#define ZN_HEARD_INDEX_US (2 * ZN_SECOND)
/* The most connections that a replica relays from its local socket to other replicas. A tool needs
 * one for each other replica. */
#define ZN_RELAYS_MAX 256

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_HELD_QUERIES ZN_SCALED(ZN_HELD_BYTES_MAX, 3)
#define ZN_SIZE_COMMANDS ZN_SCALED(ZN_COMMAND_BYTES_MAX, 3)
#define ZN_SIZE_QUEUED_MESSAGES ZN_SCALED(ZN_QUEUED_BYTES_MAX, 4)

#endif
