/* SPDX-License-Identifier: MIT */
/* Responds to a client's request (mesh/wire/log_protocol.h). Any thread may call these functions,
 * unless noted. The functions with an int result return ZMQNET_LATER, which is what the handler
 * must return. */
#ifndef ZN_LOG_CALLS_RESPOND_H
#define ZN_LOG_CALLS_RESPOND_H

#include "mesh/loop/module.h"
#include "mesh/wire/log_protocol.h"

/* Sends the response. Its status decides whether the client asks another replica. If the response
 * cannot be sent, the client is told that the reply was too long, or that the outcome is
 * unknown. */
int zn_respond(zmqnet_node *node, uint64_t token, const struct zn_log_response *response);
/* Responds with the error `status`. The explanation `why` may be NULL. */
int zn_respond_failure(zmqnet_node *node, uint64_t token, enum zn_log_operation operation,
                       int status, const char *why);

/* Sends some results of a batch ahead of the final response. The message may be lost. */
void zn_respond_interim(zmqnet_node *node, uint64_t token, const struct zn_log_response *response);

/* Returns the hash of the answer to a query (docs/reference/log-protocol.md); never 0. */
uint64_t zn_respond_hash(int code, const void *reply, size_t reply_bytes);
/* Encodes a response. Returns NULL if memory is short. */
struct zn_blob *zn_respond_encode(const struct zn_log_response *response);
/* In the loop: ends a long poll without an answer. `why` may be NULL. */
void zn_respond_to_poller(zmqnet_node *node, struct zn_poller to, struct zn_log_response failure);

#endif
