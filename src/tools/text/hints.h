/* SPDX-License-Identifier: MIT */
/* Why a replica is unreachable. The macro returns a temporary, as in text.h. */
#ifndef ZN_TOOLS_TEXT_HINTS_H
#define ZN_TOOLS_TEXT_HINTS_H

#include "base/remedy.h"
#include "zmqnet.h"

#define ZN_CAUSE_MAX 384

/* Returns the "tcp://HOST:PORT" of a replica, or "" if the replica is not in the peers file. */
const char *zn_hint_endpoint(const zmqnet_peers *peers, const char *name);
/* Returns the text of a cause, with the replica's address if that helps: "connection refused,
 * localhost:3266". `endpoint` may come from another replica's peers file, and is "" if unknown. */
#define ZN_CAUSE(endpoint, cause) zn_hint_cause(endpoint, cause, (char[ZN_CAUSE_MAX]){0})
const char *zn_hint_cause(const char *endpoint, enum zmqnet_cause cause, char out[ZN_CAUSE_MAX]);

#endif
