/* SPDX-License-Identifier: MIT */
/* Which hosts may be clients without a key. */
#ifndef ZN_MESH_TRANSPORT_ADMISSION_H
#define ZN_MESH_TRANSPORT_ADMISSION_H

#include "mesh/transport/connection.h"

/* Sets c->admission after the handshake, without looking up a name. */
void zn_admission_begin(struct zn_transport *t, struct zn_conn *c);
/* Decides about a connection that is not admitted, for a message that arrived at `arrived_us`. If
 * the result is ZN_ADMISSION_PENDING, the connection's timer fires when it is worth asking
 * again. */
void zn_admission_decide(struct zn_transport *t, struct zn_conn *c, uint64_t arrived_us);
/* A lookup has ended. Fires the timers of the connections that wait for a decision. */
void zn_admission_wake(struct zn_transport *t);
/* Returns whether the present peers file no longer admits this client, which was admitted. */
[[nodiscard]] bool zn_admission_is_withdrawn(const struct zn_transport *t, const struct zn_conn *c);

#endif
