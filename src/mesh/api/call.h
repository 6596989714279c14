/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_API_CALL_H
#define ZN_MESH_API_CALL_H

#include "zmqnet.h"

struct zn_any_request {
    int preferred;    /* the index of the replica to ask, as long as it is working; or -1 */
    uint32_t batch_n; /* as in struct zn_call_spec; the replies go to the call's `progress` */
    /* Not 0 only in a task of the loop: when the user has asked. The call then begins at once, even
     * if the node is stopping, and may be done before the function returns. */
    uint64_t asked_us;
};

/* As zmqnet_request_async() from a log's client to any replica. It is not retried at another
 * replica while its own answers other calls: under overload, that would only add to the load. */
int zn_request_any_async(zmqnet_node *client, struct zn_any_request how, const void *body,
                         size_t body_bytes, const struct zmqnet_call *call, zmqnet_done done,
                         void *arg);

#endif
