/* SPDX-License-Identifier: MIT */
#include "rsm/respond.h"

#include <stdlib.h>
#include <string.h>

#include "node/module.h"

#define SHORT_BYTES 1024 /* most responses need no allocation */

static int handler_code(const struct zn_log_response *response)
{
    switch (response->status) {
    case 0:
    case ZMQNET_EREPLY: return 0;
    case ZMQNET_EUNKNOWN: return response->is_expired ? ZN_LOG_REFUSED : ZMQNET_CODE_MAYBE_DONE;
    case ZMQNET_ENOLEADER:
    case ZMQNET_EDIFFERS:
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
            .status = ZMQNET_EREPLY,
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
