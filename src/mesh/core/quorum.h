/* SPDX-License-Identifier: MIT */
/* The completion of calls: failover, quorum, receipt. */
#ifndef ZN_MESH_CORE_QUORUM_H
#define ZN_MESH_CORE_QUORUM_H

#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

/* Advances or completes the calls that have changed in this step. */
void zn_quorum_decide(struct zn_mesh *m);
/* Moves a client's call to another coordinator, after the current coordinator refused it because
 * the replicas' peers files differ. Returns false if there is no other coordinator to ask. */
bool zn_quorum_redirect(struct zn_mesh *m, struct zn_call *c);
/* Moves a client's request for any replica to another coordinator. `code` is the answer of the
 * current coordinator, or 0 if it did not answer in time. Returns false if the call may not move,
 * or there is no other coordinator. */
bool zn_quorum_try_another(struct zn_mesh *m, struct zn_call *c, int code);
/* Returns whether a replica that could coordinate the client's call is still connecting, so that a
 * refused call should wait for it. Just after a client starts, the replica that refused the call
 * may be the only one that is up. */
bool zn_quorum_may_find_another(struct zn_mesh *m, const struct zn_call *c);
/* Returns a replica that was sent the client's call and has not answered that it did nothing, or -1
 * if there is none. */
int zn_quorum_find_holder(struct zn_mesh *m, const struct zn_call *c);
/* For a call with spec.is_declined: returns whether the call had no effect at any of the replicas
 * that it was sent to. */
bool zn_quorum_is_declined(struct zn_mesh *m, const struct zn_call *c);
/* Completes a call; every call completes through this function. `receipt` is the coordinator's
 * answer to a client, or NULL. */
void zn_quorum_complete(struct zn_mesh *m, struct zn_call *c, int status,
                        const struct zn_msg *receipt);
/* Returns the deliveries that the call's receipt lists, and their number in *deliveries_n. */
struct zmqnet_delivery *zn_quorum_receipt(struct zn_mesh *m, const struct zn_call *c,
                                          size_t *deliveries_n);

#endif
