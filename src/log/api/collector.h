/* SPDX-License-Identifier: MIT */
/*
 * Collects the results of a batch of appends at a replica (docs/reference/log-protocol.md).
 *
 * The response is sent as soon as the last result is available. An earlier result waits for the
 * last one for at most ZN_TASK_DELAY_US, and is then sent in an interim reply. So a slow `apply`
 * hardly delays the results before it. Without that wait, an `apply` in Python or Node.js would
 * cause one message for each result, and the client's next appends would no longer form batches.
 */
#ifndef ZN_LOG_API_COLLECTOR_H
#define ZN_LOG_API_COLLECTOR_H

#include "mesh/wire/log_protocol.h"
#include "zmqnet_raft.h"

struct zn_collector;

/* Creates a collector for the request with this token. The request must contain its complete id.
 * Returns NULL if memory is short. */
struct zn_collector *zn_collector_new(zmqnet_raft *raft, uint64_t token,
                                      const struct zn_log_request *request);

/* Returns memory for the proposal of the append `seq`. The memory is valid until zn_collector_add()
 * is called for that append. */
struct zn_proposal *zn_collector_proposal(struct zn_collector *collector, uint64_t seq);

/* Adds the result of one append. Call it once for each append, with the response that the append
 * would get outside a batch. After the last result, the collector frees itself. Any thread may call
 * it. */
void zn_collector_add(struct zn_collector *collector, uint64_t seq,
                      const struct zn_log_response *response);

#endif
