/* SPDX-License-Identifier: MIT */
/* The completion of a call. It is allocated before the call starts, so posting it cannot fail. */
#ifndef ZN_ADDON_CALLS_H
#define ZN_ADDON_CALLS_H

#include "handle.h"

struct call {
    struct js_arguments arguments; /* handle, call, ... */
    struct handle *handle;
    struct event *completion;
};

/* Throws and returns false if the handle is closed, or memory is short. */
bool call_begin(napi_env env, napi_callback_info info, struct call *call);

/* `rc` is the result of starting the call; it is thrown unless it is 0. */
napi_value call_started(const struct call *call, int rc);

/* Stores a copy of the result of an append or a query, without posting the completion. */
void call_set_result(struct event *completion, const zmqnet_result *result);

/* Completes a call with `status`, which it takes over, or after an error with the reason. */
void call_complete_status(struct event *completion, int rc, zmqnet_status *status,
                          enum zmqnet_cause cause, const char *text);

#endif
