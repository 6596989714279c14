/* SPDX-License-Identifier: MIT */
/*
 * Message ids: their text form, "8f3c21d09ab4e671-1", and how their origins are derived
 * (docs/reference/wire.md, section 4).
 */
#ifndef ZN_BASE_ID_H
#define ZN_BASE_ID_H

#include <stdbool.h>
#include <stddef.h>

#include "zmqnet.h"

#define ZN_ID_TEXT_MAX 38 /* 16 hex digits, '-', 20 digits, NUL */

/* Returns `out`. */
const char *zn_id_format(struct zmqnet_id id, char out[ZN_ID_TEXT_MAX]);
/* False: `text`, n bytes, is not what zn_id_format() writes for an id. */
bool zn_id_parse(const void *text, size_t n, struct zmqnet_id *id);

/* The origin of a client's ids. The client proves that the ids belong to it by the secret, which
 * only HELLO carries. */
uint64_t zn_id_proved(uint64_t secret);
/* Whether zn_id_proved() made the origin. A connection without proof may not use such an origin:
 * libzmq reconnects silently, and the client's ids would change. */
bool zn_id_needs_proof(uint64_t origin);
/* The origin by which replicas know the ids of a client without proof. Another owner that uses the
 * same `origin` has other ids, and none of a client with proof. */
uint64_t zn_id_unproved(uint64_t owner, uint64_t origin);
/* The origin of the ids that a coordinator lends to messages without one. Many clients share it. */
uint64_t zn_id_lent(uint64_t secret, uint64_t incarnation);
/* Of a client's origin, as replicas know it: whether zn_id_lent() made it, at any replica. */
bool zn_id_is_lent(uint64_t origin);

#endif
