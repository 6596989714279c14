/* SPDX-License-Identifier: MIT */
/* The completion of calls: failover, quorum, receipt. */
#ifndef ZN_MESH_CORE_QUORUM_H
#define ZN_MESH_CORE_QUORUM_H

#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

/* Advances or completes the calls that have changed in this step. */
void zn_quorum_decide(struct zn_mesh *m);
/* The coordinator of a client's call refused the message, because the peers files of the replicas
 * differ. Returns false if there is no other coordinator to ask. */
bool zn_quorum_redirect(struct zn_mesh *m, struct zn_call *c);
/* A client's request for any replica goes to another coordinator: the current one has answered with
 * this code, or not in time (0). Returns false if the call may not leave, or there is no other
 * coordinator. */
bool zn_quorum_try_another(struct zn_mesh *m, struct zn_call *c, int code);
/* Is a replica still connecting? Just after a client starts, the one that refused may be the only
 * one up so far. */
bool zn_quorum_may_find_another(struct zn_mesh *m, const struct zn_call *c);
/* A replica that was sent a client's call, and has not said that it did nothing; -1: none. */
int zn_quorum_find_holder(struct zn_mesh *m, const struct zn_call *c);
/* Of a call with `is_declined`: it has had no effect, at however many replicas it has been. */
bool zn_quorum_is_declined(struct zn_mesh *m, const struct zn_call *c);
/* The one completion of every call. `receipt`: the coordinator's answer to a client, or NULL. */
void zn_quorum_complete(struct zn_mesh *m, struct zn_call *c, int status,
                        const struct zn_msg *receipt);
/* The deliveries that the receipt shows. */
struct zmqnet_delivery *zn_quorum_receipt(struct zn_mesh *m, const struct zn_call *c,
                                          size_t *deliveries_n);

#endif
