/* SPDX-License-Identifier: MIT */
/*
 * Collects the results of a batch of appends at a replica (docs/reference/log-protocol.md).
 *
 * The answer leaves as soon as the last result is there. An earlier result waits for it, but at
 * most ZN_TASK_DELAY_US, and then leaves in an interim reply. So a slow `apply` hardly delays the
 * results before it. Without that wait, an `apply` in Python or Node.js would cause a message for
 * each result, and the client's next appends would no longer form batches.
 */
#ifndef ZN_LOG_API_COLLECTOR_H
#define ZN_LOG_API_COLLECTOR_H

#include "mesh/wire/log_protocol.h"
#include "zmqnet_raft.h"

struct zn_collector;

/* For the request with this token, which has its whole id. NULL: out of memory. */
struct zn_collector *zn_collector_new(zmqnet_raft *raft, uint64_t token,
                                      const struct zn_log_request *request);

/* Memory for the proposal of an append, until that has been added. */
struct zn_proposal *zn_collector_proposal(struct zn_collector *collector, uint64_t seq);

/* Once for each append, with the response that it would get alone. After the last one the collector
 * frees itself. Any thread. */
void zn_collector_add(struct zn_collector *collector, uint64_t seq,
                      const struct zn_log_response *response);

#endif
