/* SPDX-License-Identifier: MIT */
/* The results that callers get. Any thread may call these functions. */
#ifndef ZN_LOG_CALLS_RESULT_H
#define ZN_LOG_CALLS_RESULT_H

#include "mesh/wire/log_protocol.h"
#include "raft/entry.h"
#include "zmqnet_raft.h"

static inline struct zmqnet_retry_token zn_retry_token_of(const struct zn_raft_command *command)
{
    return (struct zmqnet_retry_token){command->id, command->since};
}

/* Maps the return value of `apply` or `query` to the caller's code: 1 if it is out of range. */
static inline int zn_application_code(int code)
{
    return code >= 0 && code <= ZMQNET_CODE_MAX ? code : 1;
}

/* Returns the result of a call that has failed without a reply. */
zmqnet_result zn_result_failure(struct zmqnet_retry_token retry_token, int status);
/* Returns the result of a call that another replica has served. */
zmqnet_result zn_result_of_response(struct zmqnet_retry_token retry_token,
                                    const struct zn_log_response *response);

#endif
