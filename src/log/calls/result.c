/* SPDX-License-Identifier: MIT */
#include "log/calls/result.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

zmqnet_result zn_result_failure(struct zmqnet_retry_token retry_token, int status)
{
    assert(!zn_log_is_done(status));
    zmqnet_result result = {.status = status, .id = retry_token.id};
    if (status == ZMQNET_EUNKNOWN)
        result.retry_token = retry_token;
    return result;
}

zmqnet_result zn_result_of_response(struct zmqnet_retry_token retry_token,
                                    const struct zn_log_response *response)
{
    if (!zn_log_is_done(response->status)) {
        zmqnet_result failure = zn_result_failure(retry_token, response->status);
        failure.cause = response->is_expired ? ZMQNET_CAUSE_TOO_OLD : ZMQNET_CAUSE_NONE;
        if (response->is_fenced && response->status == ZMQNET_ECLUSTER)
            failure.cause = ZMQNET_CAUSE_REMOVED;
        if (zn_exposure_count(&response->crashed) >= ZN_CRASHES_MAX)
            failure.cause = ZMQNET_CAUSE_CRASHED;
        return failure;
    }
    return (zmqnet_result){
        .status = response->status,
        .id = retry_token.id,
        .index = response->index,
        .code = response->code,
        .reply = response->reply,
        .reply_bytes = response->reply_bytes,
        .hash = response->hash,
    };
}

/* The copy and its reply share one allocation. */
zmqnet_result *zmqnet_result_copy(const zmqnet_result *result)
{
    zmqnet_result *copy = malloc(sizeof *copy + result->reply_bytes);
    if (!copy)
        return NULL;
    *copy = *result;
    if (result->reply_bytes > 0) {
        memcpy(copy + 1, result->reply, result->reply_bytes);
        copy->reply = copy + 1;
    }
    return copy;
}

void zmqnet_result_free(zmqnet_result **result)
{
    free(*result);
    *result = NULL;
}
