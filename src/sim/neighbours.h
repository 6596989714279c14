/* SPDX-License-Identifier: MIT */
/* Clients at the console that have every right to use the first log, and must not harm the others
 * by it. */
#ifndef ZN_SIM_NEIGHBOURS_H
#define ZN_SIM_NEIGHBOURS_H

#include "sim/world.h"

/* Two plain ZeroMQ clients append without ids, through this coordinator. One of them claims the id
 * that the other will be lent next. */
void sim_neighbours_claim_id(const struct sim_host *via);

/* The others need a time without faults, and callbacks that run outside the loop. */

/* The client "batch" sends an idempotent request that must never run. Returns it, to be closed. */
zmqnet_node *sim_neighbours_doomed_request(const struct sim_host *via, const struct sim_host *to);
/* A query of more than a second succeeds through this replica. */
void sim_neighbours_slow_query(const struct sim_host *via);
/* The client "batch" opens many slow calls with a long timeout. Returns when calls of every kind
 * have succeeded at every host, which has to be well before the end of the flood. */
void sim_neighbours_begin_flood(const struct sim_host *via, bool has_queries);
/* If there are keys, that of "batch" has been revoked: none of its calls that wait may run. */
void sim_neighbours_end_flood(void);
/* Clients of one owner append more than can be applied in time. What is not applied must not end
 * as unknown. */
void sim_neighbours_overload(const struct sim_host *via);
/* A client's append to the second log does not wait for its flood of the first. */
void sim_neighbours_overload_one_log(const struct sim_host *via);
/* A client's append does not wait for its unanswered queries, which are more than any hop takes. */
void sim_neighbours_long_polls(const struct sim_host *via);

/* One transaction takes half a minute, within its timeout. It must commit after one execution,
 * while its leader stays ready and other replicas answer queries. */
void sim_neighbours_slow_transaction(const struct sim_host *via);

#endif
