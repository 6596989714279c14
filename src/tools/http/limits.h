/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_TOOLS_HTTP_LIMITS_H
#define ZN_TOOLS_HTTP_LIMITS_H

#include "base/scale.h"
#include "base/units.h"

/* Open connections. */
#define ZN_HTTP_CONNECTIONS_MAX 256
/* The head of a request, and what is buffered of its response. */
#define ZN_HTTP_HEAD_BYTES (32u << 10)
/* Query arguments of a request. */
#define ZN_HTTP_ARGUMENTS_MAX 16
/* The bodies of all open requests. */
#define ZN_HTTP_BODIES_MAX (64u << 20)
/* For the arrival of a request and its head. */
#define ZN_HTTP_HEAD_US (10 * ZN_SECOND)
/* For the body of a request, and again for its response. */
#define ZN_HTTP_STEP_US (60 * ZN_SECOND)
/* Past events that a new reader of /events gets. */
#define ZN_HTTP_EVENTS_MAX 100
/* Metrics that the program adds. */
#define ZN_HTTP_NUMBERS_MAX 64
#define ZN_HTTP_METRICS_BYTES_MAX (16u << 20)

/* Sizes that shrink on a machine with little memory (base/scale.h). */
#define ZN_SIZE_HTTP_BODIES ZN_SCALED(ZN_HTTP_BODIES_MAX, 2)

#endif
