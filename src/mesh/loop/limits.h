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
/* What the encoding may add to the bodies of a message. */
#define ZN_BODY_OVERHEAD (ZN_MESSAGE_HEAD_MAX + ZN_REPLICAS_MAX * ZN_DELIVERY_HEAD_MAX)
/* Queued log lines. */
#define ZN_QUEUED_LOG_LINES_MAX 1000
/* Queued messages. */
#define ZN_QUEUED_BYTES_MAX (256u << 20)
/* What each is charged beside its body. */
#define ZN_QUEUED_MESSAGE_BYTES 1024
/* Open channels, beside channel 0. */
#define ZN_CHANNELS_MAX 64
/* At shutdown, connections stay open this long, so that the peers read the last message. */
#define ZN_LINGER_US (50 * ZN_MS)
/* Calls of other threads that wait for the loop. */
#define ZN_COMMANDS_MAX 8192
#define ZN_COMMAND_BYTES_MAX (256u << 20)
/* Spent on commands in one turn. */
#define ZN_TURN_COMMANDS_US (5 * ZN_MS)
/* A node is idle during such a period if it handles fewer bytes than these. */
#define ZN_IDLE_PERIOD_US (3 * ZN_SECOND)
#define ZN_IDLE_BYTES (6u << 20)
/* Handled while it was not idle: enough to trim the heap for. */
#define ZN_BURST_BYTES (32u << 20)
/* The newest commands for the loop, among which an append looks for a batch to join. */
#define ZN_JOIN_SEARCH_MAX 16
/* How long zn_node_run_later() waits. So long may a result of a batch wait for the next ones. */
#define ZN_TASK_DELAY_US (2 * ZN_MS)
/* Logs of which a client remembers a committed index, to save a round trip before an append. */
#define ZN_LOG_HINTS_MAX (2 * ZN_GROUPS_MAX)
/* And for how long. An append with an index older than all client sessions ends as unknown. */
#define ZN_HEARD_INDEX_US (2 * ZN_SECOND)

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_HELD_QUERIES ZN_SCALED(ZN_HELD_BYTES_MAX, 3)
#define ZN_SIZE_COMMANDS ZN_SCALED(ZN_COMMAND_BYTES_MAX, 3)
#define ZN_SIZE_QUEUED_MESSAGES ZN_SCALED(ZN_QUEUED_BYTES_MAX, 4)

#endif
