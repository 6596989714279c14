/* SPDX-License-Identifier: MIT */
/* Clients at the console that are allowed to use the first log, and whose load must not harm other
 * callers. */
#ifndef ZN_SIM_NEIGHBOURS_H
#define ZN_SIM_NEIGHBOURS_H

#include "sim/world.h"

/* Checks that a client cannot take the id of another client's append. Plain ZeroMQ clients append
 * without ids, so their coordinator `via` assigns the ids. One client predicts the id that another
 * client will be assigned, and sends its own append with that id. */
void sim_neighbours_claim_id(const struct sim_host *via);

/* The functions below need a period without faults, and callbacks that run outside the loop. */

/* The client "batch" sends an idempotent request to the replica `to`, through `via`. The run fails
 * if the request is ever handled, because the caller is about to revoke the client's key. Returns
 * the client, which the caller must close. */
zmqnet_node *sim_neighbours_doomed_request(const struct sim_host *via, const struct sim_host *to);
/* Checks that a query which takes more than a second succeeds through this replica. */
void sim_neighbours_slow_query(const struct sim_host *via);
/* Starts a flood: the client "batch" opens many slow appends, or slow queries if `has_queries` is
 * set, through the replica `via`. Then waits until each listed host has made a successful call of
 * each kind in its own workload (workload.h). Fails the run if more than half of the flood's calls
 * run before that, because the flood has then starved the other callers. */
void sim_neighbours_begin_flood(const struct sim_host *via, bool has_queries);
/* Ends the flood. In a mesh with keys, "batch" must have lost the right for its calls, and none of
 * its waiting calls may run. */
void sim_neighbours_end_flood(void);
/* Clients that share one key send more appends than the log can apply before they time out. Checks
 * that an append which is not applied ends with a definite refusal, and not with an unknown
 * outcome. */
void sim_neighbours_overload(const struct sim_host *via);
/* Checks that a client's append to the second log does not wait behind the same client's flood of
 * the first log. */
void sim_neighbours_overload_one_log(const struct sim_host *via);
/* Checks that a client's append does not wait behind the client's unanswered queries, even if there
 * are more queries than any hop accepts. */
void sim_neighbours_long_polls(const struct sim_host *via);

/* Sends a transaction that takes 30 seconds to execute, which is within its timeout. Checks that it
 * commits after one execution, that the leader stays ready, and that other replicas answer queries
 * meanwhile. */
void sim_neighbours_slow_transaction(const struct sim_host *via);

/* Sends a steady stream of cheap transactions with a short timeout, behind one that takes longer
 * than that timeout. Checks that the leader recovers from the backlog while the stream goes on. */
void sim_neighbours_stream_after_stall(const struct sim_host *via);

#endif
