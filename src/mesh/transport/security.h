/* SPDX-License-Identifier: MIT */
/* Authentication of connections. */
#ifndef ZN_MESH_TRANSPORT_SECURITY_H
#define ZN_MESH_TRANSPORT_SECURITY_H

#include "mesh/transport/connection.h"

/* Sets *key to the key that a dial attempt expects of the peer. The options, counted from 0, are
 * each of the peer's keys, and then no key (NULL) if that is allowed. Returns false past the last
 * option. */
bool zn_security_dial_key(const struct zn_transport *t, int peer, int option, const uint8_t **key);
/* Begins the handshake. `their_key`: the key that a dialer expects, or NULL. */
void zn_security_begin(struct zn_transport *t, struct zn_conn *c, const uint8_t *their_key);
/* After the handshake: finds the owner of the other side's key. Returns why the connection is
 * refused, or ZN_REFUSED_NOT. */
enum zn_refusal zn_security_admit(struct zn_transport *t, struct zn_conn *c);
/* Looks up the owner again after the peers file has changed. Its rights may differ. Returns false
 * if the key is gone or has another owner. */
bool zn_security_reauthorize(const struct zn_transport *t, struct zn_conn *c);
/* Returns the likely cause of a failed handshake on a connection that we dialled. */
enum zmqnet_cause zn_security_cause(const struct zn_transport *t, const struct zn_conn *c);
/* Returns whether a refusal is to be expected while the cluster changes, and so is no bad input. */
bool zn_security_expects(const struct zn_transport *t, const struct zn_conn *c,
                         enum zn_refusal why);

#endif
