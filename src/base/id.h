/* SPDX-License-Identifier: MIT */
/*
 * Message ids: their text form, "8f3c21d09ab4e671-1", and how their origins are derived
 * (docs/reference/wire.md, section 4).
 */
#ifndef ZN_BASE_ID_H
#define ZN_BASE_ID_H

#include <stddef.h>

#include "zmqnet.h"

#define ZN_ID_TEXT_MAX 38 /* 16 hex digits, '-', 20 digits, NUL */

/* Returns `out`. */
const char *zn_id_format(struct zmqnet_id id, char out[ZN_ID_TEXT_MAX]);
/* Parses the n bytes of `text` as an id. Returns false unless they are in the form that
 * zn_id_format() writes. */
bool zn_id_parse(const void *text, size_t n, struct zmqnet_id *id);

/* Returns the origin of a client's ids, derived from the client's secret. The client proves that it
 * owns the ids by presenting the secret, which is sent only in HELLO. */
uint64_t zn_id_proved(uint64_t secret);
/* Whether zn_id_proved() made the origin. A connection without proof may not use such an origin:
 * libzmq reconnects silently, and the client's ids would change. */
bool zn_id_needs_proof(uint64_t origin);
/* Returns the origin under which replicas know the ids of a client without proof. The result
 * depends on `owner`, so these ids collide neither with the ids of another owner that uses the same
 * `origin`, nor with the ids of a client with proof. */
uint64_t zn_id_unproved(uint64_t owner, uint64_t origin);
/* Returns the origin of the ids that a coordinator assigns ("lends") to messages that arrive
 * without an id. Many clients share this origin. */
uint64_t zn_id_lent(uint64_t secret, uint64_t incarnation);
/* Returns whether zn_id_lent(), at any replica, produced this origin. `origin` must be a client's
 * origin as replicas know it. */
bool zn_id_is_lent(uint64_t origin);

#endif
