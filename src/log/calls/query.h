/* SPDX-License-Identifier: MIT */
/*
 * Runs the program's `query`, and keeps track of which query that is. A replica that is stuck in a
 * query refuses all calls, and tells the callers of that query not to take it to further replicas
 * (mesh/core/crashes.h).
 */
#ifndef ZN_LOG_CALLS_QUERY_H
#define ZN_LOG_CALLS_QUERY_H

#include "log/calls/calls.h"

/* Returns the key by which a caller recognizes a repeat of a query. Any thread. */
uint64_t zn_query_key(const struct zn_log_request *request);

/* In a run of the applier. Returns what `query` returns. */
int zn_query_run(struct zn_calls *calls, const struct zmqnet_query *query, const void **reply,
                 size_t *reply_bytes);
/* Returns whether a query with this body is running. Any thread. */
bool zn_query_is_running(const struct zn_calls *calls, const void *body, size_t body_bytes);

#endif
