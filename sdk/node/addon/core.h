/* SPDX-License-Identifier: MIT */
/* The values that a replica and a sandbox both exchange with the service core. */
#ifndef ZN_ADDON_CORE_H
#define ZN_ADDON_CORE_H

#include "mailbox.h"
#include "service/core/scheduler.h"

/* Converts the `functions` of a Definition. The caller frees the result, which includes the names.
 * Throws and returns NULL if memory is short. */
struct zmqnet_function *core_to_functions(napi_env env, napi_value array, size_t *n);

napi_value core_request(napi_env env, const struct zmqnet_request *request);
napi_value core_order(napi_env env, const struct zn_order *order);
/* The outcome's text is stored in `error`. */
struct zn_attempt_outcome core_to_outcome(napi_env env, napi_value outcome, char error[PATH_MAX]);

/* The handler `nextTime` gets this question, and replies with the time in 8 bytes. */
struct core_schedule {
    uint32_t function;
    uint64_t after_us;
};
napi_value core_schedule(napi_env env, const void *schedule);
/* Frees the reply. Returns 0 if the handler has failed. */
uint64_t core_take_time(struct answer *answer);

#endif
