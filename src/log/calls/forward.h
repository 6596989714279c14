/* SPDX-License-Identifier: MIT */
/*
 * A replica without a state forwards appends and queries, its own and those of its clients.
 *
 *   1. A request keeps its id and `since`, so its entry is applied once, however many members have
 *      received the request. It also keeps its caller, and all of its remaining time.
 *   2. A request goes to the leader, or to the member that last served a request. The next member
 *      is asked if the first one refuses, is not up, or has served nothing for a while. The earlier
 *      try stays open, and the first result counts (hedged requests, Dean and Barroso 2013).
 *   3. The mesh's queue for a member is FIFO, and does not distinguish owners. So the number of
 *      requests in flight is kept low enough that none waits in that queue, and each owner has a
 *      quota of that number. The other requests wait in the forwarder.
 *   4. A query may wait for an append. So queries have quotas of their own, and are hedged only
 *      while their tries leave room in the mesh's table of calls.
 *   5. A request carries the id of this replica's log, and the generation of its shard. A member
 *      with another log or an older generation refuses it. The rules of log/protocols/identity.h
 *      would act too late, because a call can be sent before the replicas have exchanged their
 *      reports.
 *   6. A request follows mesh/core/crashes.h, because it may be what ends the members' processes.
 */
#ifndef ZN_LOG_CALLS_FORWARD_H
#define ZN_LOG_CALLS_FORWARD_H

#include "log/calls/calls.h"

/* Receives a member's response, or a failure that says whether any member may have acted. After a
 * failure, the callback must not call zn_forward(). */
typedef void zn_forwarded_fn(struct zn_calls *calls, struct zmqnet_id id, uint64_t token,
                             const struct zn_log_response *response);

/* Returns whether the caller's quota admits a request. */
bool zn_forward_has_room(const struct zn_calls *calls, const struct zn_log_request *request);

/* Forwards a request until its timeout. The request must contain the caller's complete id. Returns
 * 0, in which case `done` runs later and receives `token`. If it returns ZMQNET_ENOLEADER or
 * ZMQNET_ENOMEM, `done` never runs. */
int zn_forward(struct zn_calls *calls, const struct zn_log_request *request, uint64_t token,
               zn_forwarded_fn *done);

/* Returns the replicas that may serve a blocking query for the group of this name, by their indexes
 * in the node. */
struct zn_set zn_forward_candidates(const struct zn_calls *calls, const char *name);

/* Starts, retries or fails the calls that are due. Runs before the turns of the actors. */
void zn_forwarder_turn(struct zn_forwarder *forwarder, uint64_t now_us);
/* After a reload of the peers file: fails the calls whose key is revoked. */
void zn_forwarder_drop_revoked(struct zn_forwarder *forwarder);
/* Fails all calls, when the loop ends. */
void zn_forwarder_end(struct zn_forwarder *forwarder);

#endif
