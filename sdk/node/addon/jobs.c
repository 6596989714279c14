/* SPDX-License-Identifier: MIT */
/*
 * The few functions of the library that only exist in a blocking form. They run in a thread, one at
 * a time for each handle. The pool of libuv will not do: Node.js waits for it before any cleanup,
 * while these may be waiting for JavaScript.
 */
#include <stdlib.h>

#include "addon.h"
#include "calls.h"
#include "node.h"
#include "structs.h"

struct job {
    void (*run)(const struct job *job); /* posts the completion */
    struct handle *handle;
    struct event *completion;
    uint32_t ms; /* a timeout, or the grace */
    bool force;
    zmqnet_raft *raft;
    struct opening *opening;
    char peer[PATH_MAX]; /* "": this node */
    bool has_log;
    char log[PATH_MAX];
};

static void *run_job(void *arg)
{
    struct job *job = arg;
    job->run(job);
    free(job);
    return NULL;
}

/* JavaScript starts a job only after the completion of the one before. */
static int start(const struct call *call, const struct job *prepared)
{
    struct handle *handle = call->handle;
    struct job *job = malloc(sizeof *job);
    if (!job)
        return ZMQNET_ENOMEM;
    *job = *prepared;
    job->handle = handle;
    job->completion = call->completion;
    handle_join_job(handle);
    if (pthread_create(&handle->job, NULL, run_job, job) != 0) {
        free(job);
        return ZMQNET_ESYSTEM;
    }
    handle->has_job = true;
    return 0;
}

static napi_value failure_to_js(napi_env env, const void *data)
{
    const struct opening *opening = data;
    return js_text(env, opening->diag.text);
}

static void open_node(const struct job *job)
{
    struct event *completion = job->completion;
    completion->status = opening_run(job->opening, NULL);
    completion->data = job->opening;
    completion->to_js = failure_to_js;
    completion->free_data = opening_free;
    event_post(completion);
}

/* The handle has no node until the completion, so JavaScript must not use it meanwhile. */
napi_value addon_open_later(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    const struct job job = {
        .run = open_node,
        .opening = opening_new(call.handle, call.arguments.at[2]),
    };
    if (!job.opening)
        return call_started(&call, ZMQNET_ENOMEM);
    int rc = start(&call, &job);
    if (rc != 0)
        opening_free(job.opening);
    return call_started(&call, rc);
}

static void reload(const struct job *job)
{
    const char *peer = job->peer[0] != '\0' ? job->peer : NULL;
    zmqnet_status *status = NULL;
    enum zmqnet_cause cause = ZMQNET_CAUSE_NONE;
    struct zmqnet_diag diag = {0};
    int rc = zmqnet_reload(job->handle->node, peer, job->force, job->ms, &status, &cause, &diag);
    call_complete_status(job->completion, rc, status, cause, diag.text);
}

napi_value addon_reload(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    struct job job = {
        .run = reload,
        .ms = js_to_uint32(env, js_get(env, call.arguments.at[2], "timeout")),
        .force = js_to_bool(env, js_get(env, call.arguments.at[2], "force")),
    };
    js_to_text(env, call.arguments.at[3], job.peer);
    return call_started(&call, start(&call, &job));
}

static napi_value health_to_js(napi_env env, const void *health) { return js_health(env, health); }

static void free_health(void *data)
{
    zmqnet_health *health = data;
    zmqnet_health_free(&health);
}

static void get_health(const struct job *job)
{
    struct event *completion = job->completion;
    zmqnet_health *health = NULL;
    completion->status =
        zmqnet_health_get(job->handle->node, job->has_log ? job->log : NULL, job->ms, &health);
    if (health) {
        completion->data = health;
        completion->to_js = health_to_js;
        completion->free_data = free_health;
    }
    event_post(completion);
}

napi_value addon_health(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    struct job job = {.run = get_health, .ms = js_to_uint32(env, call.arguments.at[2])};
    job.has_log = js_to_text(env, call.arguments.at[3], job.log) != NULL;
    return call_started(&call, start(&call, &job));
}

static void transfer_leadership(const struct job *job)
{
    zmqnet_raft_transfer_leadership(job->raft);
    event_post(job->completion);
}

napi_value addon_transfer_leadership(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    const struct job job = {
        .run = transfer_leadership,
        .raft = handle_find_log(call.handle, call.arguments.at[2]),
    };
    return call_started(&call, start(&call, &job));
}

/* Meanwhile JavaScript still answers messages and queries. */
static void stop(const struct job *job)
{
    batches_wait_for_appends(&job->handle->batches);
    for (const struct log *log = job->handle->logs; log; log = log->next)
        zmqnet_raft_transfer_leadership(log->raft);
    job->completion->status = zmqnet_stop(job->handle->node, job->ms);
    event_post(job->completion);
}

napi_value addon_stop(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    const struct job job = {.run = stop, .ms = js_to_uint32(env, call.arguments.at[2])};
    return call_started(&call, start(&call, &job));
}

/* Its completion is the last event: all other calls have posted theirs. */
static void close_library(const struct job *job)
{
    handle_close_library(job->handle);
    event_post(job->completion);
}

napi_value addon_close(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    call.handle->is_closed = true;
    return call_started(&call, start(&call, &(struct job){.run = close_library}));
}
