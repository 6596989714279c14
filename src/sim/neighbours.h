/* SPDX-License-Identifier: MIT */
/* Clients at the console that are allowed to use the first log, and whose load must not harm other
 * callers. */
#ifndef ZN_SIM_NEIGHBOURS_H
#define ZN_SIM_NEIGHBOURS_H

#include "sim/world.h"

/* Two plain ZeroMQ clients append without ids, through the coordinator `via`. One client claims the
 * id that the other client will be lent next. */
void sim_neighbours_claim_id(const struct sim_host *via);

/* The functions below need a period without faults, and callbacks that run outside the loop. */

/* The client "batch" sends an idempotent request that must never run. Returns that client, which
 * the caller must close. */
zmqnet_node *sim_neighbours_doomed_request(const struct sim_host *via, const struct sim_host *to);
/* Checks that a query which takes more than a second succeeds through this replica. */
void sim_neighbours_slow_query(const struct sim_host *via);
/* The client "batch" opens many slow calls with a long timeout. Returns when calls of every kind
 * have succeeded at every host, which must happen well before the flood ends. */
void sim_neighbours_begin_flood(const struct sim_host *via, bool has_queries);
/* Ends the flood. In a mesh with keys, the key of "batch" must have been revoked, and none of that
 * client's waiting calls may run. */
void sim_neighbours_end_flood(void);
/* Clients of one owner append more than can be applied in time. An append that is not applied must
 * not end as unknown. */
void sim_neighbours_overload(const struct sim_host *via);
/* Checks that a client's append to the second log does not wait behind the same client's flood of
 * the first log. */
void sim_neighbours_overload_one_log(const struct sim_host *via);
/* Checks that a client's append does not wait behind the client's unanswered queries, even if there
 * are more queries than any hop accepts. */
void sim_neighbours_long_polls(const struct sim_host *via);

/* One transaction takes half a minute, within its timeout. It must commit after one execution,
 * while its leader stays ready and other replicas answer queries. */
void sim_neighbours_slow_transaction(const struct sim_host *via);

#endif
