/* SPDX-License-Identifier: MIT */
/*
 * A backup blocks, as the functions of jobs.c do. It has a thread apart from theirs, since it
 * may take hours, and is ended by one of them: `stop`.
 */
#include <stdlib.h>

#include "addon.h"
#include "calls.h"

struct backup {
    zmqnet_node *node;
    struct event *completion; /* which frees this */
    atomic_bool *is_cancelled;
    uint32_t timeout_ms;
    bool has_log;
    char log[PATH_MAX];
    char path[PATH_MAX];
    uint64_t index;
    struct zmqnet_diag diag;
};

/* The index, or the text of the error. */
static napi_value backup_to_js(napi_env env, const void *data)
{
    const struct backup *b = data;
    return b->diag.code == 0 ? js_count(env, b->index) : js_text(env, b->diag.text);
}

static bool is_set(void *flag) { return atomic_load((atomic_bool *)flag); }

static void *run_backup(void *arg)
{
    struct backup *b = arg;
    struct event *completion = b->completion;
    const char *log = b->has_log ? b->log : NULL;
    completion->status = zmqnet_raft_backup_until(b->node, log, b->path, b->timeout_ms, is_set,
                                                  b->is_cancelled, &b->index, &b->diag);
    completion->data = b;
    completion->to_js = backup_to_js;
    completion->free_data = free;
    event_post(completion);
    return NULL;
}

/* JavaScript starts a backup only after the completion of the one before. */
napi_value addon_backup(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    struct handle *handle = call.handle;
    struct backup *b = calloc(1, sizeof *b);
    if (!b)
        return call_started(&call, ZMQNET_ENOMEM);
    b->node = handle->node;
    b->completion = call.completion;
    b->timeout_ms = js_to_uint32(env, call.arguments.at[2]);
    js_to_text(env, call.arguments.at[3], b->path);
    b->has_log = js_to_text(env, call.arguments.at[4], b->log) != NULL;

    handle_join_backup(handle);
    b->is_cancelled = &handle->is_backup_cancelled;
    atomic_store(b->is_cancelled, false);
    handle->has_backup = pthread_create(&handle->backup, NULL, run_backup, b) == 0;
    if (!handle->has_backup)
        free(b);
    return call_started(&call, handle->has_backup ? 0 : ZMQNET_ESYSTEM);
}

napi_value addon_cancel_backup(napi_env env, napi_callback_info info)
{
    struct handle *handle = handle_of(env, js_arguments(env, info).at[0]);
    if (handle)
        atomic_store(&handle->is_backup_cancelled, true);
    return NULL;
}
