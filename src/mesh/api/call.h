/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_API_CALL_H
#define ZN_MESH_API_CALL_H

#include "zmqnet.h"

struct zn_any_request {
    int preferred; /* the index of the replica to ask, as long as it is working; or -1 */
    /* The number of the program's calls that are batched in this request; 0: not a batch. The
     * replies to a batch go to the call's `progress` callback. */
    uint32_t batch_n;
    /* When the program made the call. It is non-zero only if the caller is a task of the loop. The
     * call then starts at once, even if the node is stopping, and may complete before the function
     * returns. */
    uint64_t asked_us;
    uint64_t repeat_key; /* as in struct zn_call_spec */
    bool is_suspect;     /* as in struct zn_call_spec */
};

/* Like zmqnet_request_async(), for a request from a log's client to any replica. The request is not
 * retried at another replica while its current replica answers other calls, because under overload
 * a retry would only add to the load. */
int zn_request_any_async(zmqnet_node *client, struct zn_any_request how, const void *body,
                         size_t body_bytes, const struct zmqnet_call *call, zmqnet_done done,
                         void *arg);

#endif
