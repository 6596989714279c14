/* SPDX-License-Identifier: MIT */
/* Answers a client's request (wire/log_protocol.h). Any thread. Each returns ZMQNET_LATER, which is
 * what the handler has to return. */
#ifndef ZN_RSM_RESPOND_H
#define ZN_RSM_RESPOND_H

#include "wire/log_protocol.h"

/* The status decides whether the client asks another replica. If the response cannot be sent, the
 * client hears that the reply was too long, or that the outcome is unknown. */
int zn_respond(zmqnet_node *node, uint64_t token, const struct zn_log_response *response);
/* `why` may be NULL. */
int zn_respond_failure(zmqnet_node *node, uint64_t token, enum zn_log_operation operation,
                       int status, const char *why);

/* Ahead of those, with some results of a batch. It may be lost. */
void zn_respond_interim(zmqnet_node *node, uint64_t token, const struct zn_log_response *response);

#endif
