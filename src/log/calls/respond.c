/* SPDX-License-Identifier: MIT */
#include "log/calls/respond.h"

#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#define SHORT_BYTES 1024 /* most responses need no allocation */

static int handler_code(const struct zn_log_response *response)
{
    switch (response->status) {
    case 0:
    case ZMQNET_EUNCHANGED:
    case ZMQNET_ENOSPACE:
    case ZMQNET_EABORTED:
    case ZMQNET_EREPLY: return 0;
    case ZMQNET_EUNKNOWN: return response->is_expired ? ZN_LOG_REFUSED : ZMQNET_CODE_MAYBE_DONE;
    case ZMQNET_ENOLEADER:
    case ZMQNET_ECONFLICT:
    case ZMQNET_ECLUSTER:
    case ZMQNET_EDIVERGED:
    case ZMQNET_EAPPLY: return ZMQNET_CODE_TRY_ANOTHER;
    case ZMQNET_EFULL: return response->is_shed ? ZN_LOG_REFUSED : ZMQNET_CODE_TRY_ANOTHER;
    default: return ZN_LOG_REFUSED;
    }
}

static int encode_and_answer(zmqnet_node *node, uint64_t token,
                             const struct zn_log_response *response)
{
    uint8_t small[SHORT_BYTES];
    size_t bytes_max = zn_log_response_bytes_max(response);
    uint8_t *message = bytes_max <= sizeof small ? small : malloc(bytes_max);
    if (!message)
        return ZMQNET_ENOMEM;
    size_t bytes = zn_log_response_encode(response, message);
    int rc = zmqnet_answer(node, token, handler_code(response), message, bytes);
    if (message != small)
        free(message);
    return rc;
}

int zn_respond(zmqnet_node *node, uint64_t token, const struct zn_log_response *response)
{
    int rc = encode_and_answer(node, token, response);
    if (rc == ZMQNET_ETOOBIG) {
        const struct zn_log_response without_reply = {
            .operation = response->operation,
            .status = zn_error_is_abort(response->status) ? response->status : ZMQNET_EREPLY,
            .index = response->index,
        };
        rc = encode_and_answer(node, token, &without_reply);
    }
    if (rc != 0) /* an answer without a reply always fits */
        (void)!zmqnet_answer(node, token, ZMQNET_CODE_MAYBE_DONE, NULL, 0);
    return ZMQNET_LATER;
}

void zn_respond_interim(zmqnet_node *node, uint64_t token, const struct zn_log_response *response)
{
    uint8_t *message = malloc(zn_log_response_bytes_max(response));
    if (message)
        zn_node_send_interim(node, token, message, zn_log_response_encode(response, message));
    free(message);
}

int zn_respond_failure(zmqnet_node *node, uint64_t token, enum zn_log_operation operation,
                       int status, const char *why)
{
    const struct zn_log_response response = {
        .operation = operation,
        .status = status,
        .text = why,
        .text_bytes = why ? strlen(why) : 0,
    };
    return zn_respond(node, token, &response);
}

uint64_t zn_respond_hash(int code, const void *reply, size_t reply_bytes)
{
    /* The code is added, not used as the seed: for short inputs XXH3 only combines the seed with
     * their bytes, so different answers would collide. */
    uint64_t hash = XXH3_64bits(reply, reply_bytes) + (uint64_t)code;
    return hash != 0 ? hash : 1;
}

struct zn_blob *zn_respond_encode(const struct zn_log_response *response)
{
    struct zn_blob *blob;
    if (zn_blob_make(zn_log_response_bytes_max(response), &blob) != 0)
        return NULL;
    blob->bytes = zn_log_response_encode(response, blob->data);
    return blob;
}

void zn_respond_to_poller(zmqnet_node *node, struct zn_poller to, struct zn_log_response failure)
{
    failure.operation = ZN_LOG_QUERY;
    uint8_t message[SHORT_BYTES]; /* the transport copies so short a body */
    assert(zn_log_response_bytes_max(&failure) <= sizeof message);
    struct zn_blob blob = {
        .refs = 1, .data = message, .bytes = zn_log_response_encode(&failure, message)};
    zn_node_answer_poller(node, to, handler_code(&failure), &blob);
}
