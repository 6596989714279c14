/* SPDX-License-Identifier: MIT */
/* The limits of the HTTP server. */
#ifndef ZN_TOOLS_HTTP_LIMITS_H
#define ZN_TOOLS_HTTP_LIMITS_H

#include "base/scale.h"
#include "base/units.h"

/* The maximum number of open connections. */
#define ZN_HTTP_CONNECTIONS_MAX 256
/* The size of the buffer for a request's line and headers, and for the buffered part of its
 * response. */
#define ZN_HTTP_HEAD_BYTES (32u << 10)
/* The length of a token. */
#define ZN_HTTP_TOKEN_MIN 16
#define ZN_HTTP_TOKEN_MAX 256
/* The maximum number of query arguments in a request. */
#define ZN_HTTP_ARGUMENTS_MAX 16
/* The maximum total size of the bodies of all open requests. */
#define ZN_HTTP_BODIES_MAX (64u << 20)
/* The time that a connection has to send the line and the headers of its next request. */
#define ZN_HTTP_HEAD_US (10 * ZN_SECOND)
/* The time allowed for receiving the body of a request, and again for sending the response. */
#define ZN_HTTP_STEP_US (60 * ZN_SECOND)
/* How long a health report is used for further requests. */
#define ZN_HTTP_HEALTH_US (500 * ZN_MS)
/* The maximum number of past events that a new reader of /events receives. */
#define ZN_HTTP_EVENTS_MAX 100
/* The limits on the metrics that the program adds: the count of numeric metrics, and the length of
 * its own metrics text. */
#define ZN_HTTP_NUMBERS_MAX 64
#define ZN_HTTP_METRICS_BYTES_MAX (16u << 20)

/* The limit on request bodies, which is reduced on a machine with little memory (base/scale.h). */
#define ZN_SIZE_HTTP_BODIES ZN_SCALED(ZN_HTTP_BODIES_MAX, 2)

#endif
