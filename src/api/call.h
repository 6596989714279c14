/* SPDX-License-Identifier: MIT */
#ifndef ZN_API_CALL_H
#define ZN_API_CALL_H

#include "zmqnet.h"

/* As zmqnet_request_async() from a log's client to any replica. It goes to the one with the index
 * `preferred`, unless another answers sooner; -1: none is preferred. It is not retried at another
 * replica while that one answers other calls: under overload, that would only add to the load. */
int zn_request_any_async(zmqnet_node *client, int preferred, const void *body, size_t body_bytes,
                         const struct zmqnet_call *call, zmqnet_done done, void *arg);

#endif
