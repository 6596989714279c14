/* SPDX-License-Identifier: MIT */
/* The limits of the `zmqnet` command. */
#ifndef ZN_TOOLS_CLI_LIMITS_H
#define ZN_TOOLS_CLI_LIMITS_H

#include <assert.h>

#include "mesh/core/limits.h"
#include "mesh/transport/limits.h"

/* The limit on open files that `serve` requests. Half of the descriptors are for clients. */
#define ZN_FILES_MAX 65536
/* The maximum number of bytes of log lines that are buffered for a slow reader. */
#define ZN_SPOOL_MAX (1u << 20)
/* `serve` refuses messages while those that wait to be printed hold this many bytes. */
#define ZN_UNPRINTED_MAX (64u << 20)
/* The maximum size of a query and its values on the standard input of `zmqnet sql`. */
#define ZN_SQL_INPUT_MAX (256u << 20)
/* The maximum number of concurrent clients in `zmqnet bench`. */
#define ZN_BENCH_CLIENTS_MAX 1000
/* The maximum number of messages in flight per client in `zmqnet bench`. */
#define ZN_BENCH_INFLIGHT_MAX 1024
/* The maximum total size of the message bodies in flight in `zmqnet bench`. */
#define ZN_BENCH_BYTES_MAX (256u << 20)
/* The maximum rate of `zmqnet bench`, in messages per second. */
#define ZN_BENCH_RATE_MAX 10000000

static_assert(ZN_FILES_MAX > 2 * ZN_CLIENTS_MAX, "half of them are for clients");
static_assert(ZN_BENCH_INFLIGHT_MAX <= ZN_INFLIGHT_MESSAGES_MAX, "an open message has been sent");

#endif
