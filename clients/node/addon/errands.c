/* SPDX-License-Identifier: MIT */
/*
 * The few functions of the library that only exist in a blocking form. They run in a thread, one at
 * a time for each handle. The pool of libuv will not do: Node.js waits for it before any cleanup,
 * while these may be waiting for JavaScript.
 */
#include <stdlib.h>

#include "addon.h"
#include "calls.h"

struct errand {
    void (*run)(const struct errand *errand); /* posts the completion */
    struct handle *handle;
    struct event *completion;
    uint32_t ms; /* a timeout, or the grace */
    bool force;
    zmqnet_raft *raft;
    char peer[PATH_MAX]; /* "": this node */
};

static void *run_errand(void *arg)
{
    struct errand *errand = arg;
    errand->run(errand);
    free(errand);
    return NULL;
}

/* JavaScript starts an errand only after the completion of the one before. */
static int start(const struct call *call, const struct errand *prepared)
{
    struct handle *handle = call->handle;
    struct errand *errand = malloc(sizeof *errand);
    if (!errand)
        return ZMQNET_ENOMEM;
    *errand = *prepared;
    errand->handle = handle;
    errand->completion = call->completion;
    handle_join_errand(handle);
    if (pthread_create(&handle->errand, NULL, run_errand, errand) != 0) {
        free(errand);
        return ZMQNET_ESYSTEM;
    }
    handle->has_errand = true;
    return 0;
}

static void reload(const struct errand *errand)
{
    const char *peer = errand->peer[0] != '\0' ? errand->peer : NULL;
    zmqnet_status *status = NULL;
    enum zmqnet_cause cause = ZMQNET_CAUSE_NONE;
    struct zmqnet_diag diag = {0};
    int rc = zmqnet_reload(errand->handle->node, peer, errand->force, errand->ms, &status, &cause,
                           &diag);
    call_complete_status(errand->completion, rc, status, cause, diag.text);
}

napi_value addon_reload(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    struct errand errand = {
        .run = reload,
        .ms = js_to_uint32(env, js_get(env, call.arguments.at[2], "timeout")),
        .force = js_to_bool(env, js_get(env, call.arguments.at[2], "force")),
    };
    js_to_text(env, call.arguments.at[3], errand.peer);
    return call_started(&call, start(&call, &errand));
}

static void transfer_leadership(const struct errand *errand)
{
    zmqnet_raft_transfer_leadership(errand->raft);
    event_post(errand->completion);
}

napi_value addon_transfer_leadership(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    const struct errand errand = {
        .run = transfer_leadership,
        .raft = handle_find_log(call.handle, call.arguments.at[2]),
    };
    return call_started(&call, start(&call, &errand));
}

/* Meanwhile JavaScript still answers messages and queries. */
static void stop(const struct errand *errand)
{
    for (const struct log *log = errand->handle->logs; log; log = log->next)
        zmqnet_raft_transfer_leadership(log->raft);
    errand->completion->status = zmqnet_stop(errand->handle->node, errand->ms);
    event_post(errand->completion);
}

napi_value addon_stop(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    const struct errand errand = {.run = stop, .ms = js_to_uint32(env, call.arguments.at[2])};
    return call_started(&call, start(&call, &errand));
}

/* Its completion is the last event: all other calls have posted theirs. */
static void close_library(const struct errand *errand)
{
    handle_close_library(errand->handle);
    event_post(errand->completion);
}

napi_value addon_close(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    call.handle->is_closed = true;
    return call_started(&call, start(&call, &(struct errand){.run = close_library}));
}
