/* SPDX-License-Identifier: MIT */
#include "handle.h"

#include <stdlib.h>

#include "mesh/loop/module.h"
#include "service/driver.h"
#include "watchdog.h"

/* What may wait for a JavaScript thread that is busy. */
#define MESSAGES_BYTES_MAX (64u << 20)
#define NOTICES_BYTES_MAX (1u << 20)

static void drop_owner(napi_env env, void *arg, void *hint)
{
    struct handle *handle = arg;
    (void)env;
    (void)hint;
    if (--handle->owners_n > 0)
        return;
    free(handle->peers_path);
    free(handle->key_path);
    free(handle);
}

void handle_join_job(struct handle *handle)
{
    if (handle->has_job)
        pthread_join(handle->job, NULL);
    handle->has_job = false;
}

void handle_join_backup(struct handle *handle)
{
    if (handle->has_backup)
        pthread_join(handle->backup, NULL);
    handle->has_backup = false;
}

void handle_close_library(struct handle *handle)
{
    while (handle->logs) {
        struct log *log = handle->logs;
        handle->logs = log->next;
        if (log->driver)
            zn_service_driver_detach(log->driver);
        zmqnet_raft_close(&log->raft);
        zn_service_driver_close(&log->driver);
        core_rollout_close(&log->rollout);
        free(log->last.reply);
        free(log->saved.reply);
        free(log->shards);
        free(log);
    }
    if (handle->has_backup) /* its thread may not have reached the library yet */
        zmqnet_stop(handle->node, 0);
    handle_join_backup(handle);
    zmqnet_close(&handle->node);
    zmqnet_http_close(&handle->http);
}

/* Also Node.js's cleanup hook, which is all that runs after worker.terminate(). */
static void close_now(void *arg)
{
    struct handle *handle = arg;
    handle->is_closed = true;
    batches_submit_appends(&handle->batches); /* the loop frees them */
    mailbox_shut(&handle->mailbox);
    handle_join_job(handle);
    handle_close_library(handle);
    mailbox_close(&handle->mailbox);
}

/*
 * A callback has called process.exit(), or a listener has thrown. The log cannot be closed, because
 * this thread is in the middle of the log's work. So the replica ends as in a crash, and no command
 * of the unfinished round is committed. The node's loop must still stop, because it uses OpenSSL,
 * which exit() frees.
 *
 * If the main thread returns to the work nevertheless, handle.js exits again. A worker thread
 * returns, finishes the work without JavaScript, and then runs close_now() as its cleanup hook.
 */
static void stop_during_work(struct handle *handle)
{
    mailbox_keep_alive(&handle->mailbox, false);
    mailbox_shut(&handle->mailbox); /* first, because a job of the rollout may wait for an answer */
    /* Once the handle is closed, its logs belong to the job. */
    for (struct log *log = handle->is_closed ? NULL : handle->logs; log; log = log->next)
        if (log->driver)
            zn_service_driver_detach(log->driver);
    handle->is_closed = true;
    /* Even if a job is closing the library, the node exists, because that job waits for the log. */
    zn_node_abandon(handle->node); /* a snapshot would wait for this very callback */
    zmqnet_stop(handle->node, 0);
}

void handle_destroy(struct handle *handle)
{
    if (handle->mailbox.is_shut)
        return;
    watchdog_forget_flag(); /* a migration may be exiting, and its flag is about to be freed */
    if (handle->mailbox.working_n > 0) {
        stop_during_work(handle);
        return;
    }
    napi_remove_env_cleanup_hook(handle->mailbox.env, close_now, handle);
    close_now(handle);
}

napi_value handle_new(napi_env env, napi_value handlers, struct handle **result)
{
    struct handle *handle = calloc(1, sizeof *handle);
    if (!handle || !mailbox_open(&handle->mailbox, env, handlers, drop_owner, handle)) {
        free(handle);
        return js_check(env, ZMQNET_ENOMEM, NULL);
    }
    handle->owners_n = 1;
    handle->rollout_lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    handle->messages.max_bytes = MESSAGES_BYTES_MAX;
    handle->notices.max_bytes = NOTICES_BYTES_MAX;
    /* Hooks run in reverse order, so this one runs while the mailbox's queue still exists. */
    napi_add_env_cleanup_hook(env, close_now, handle);

    napi_value value = NULL;
    if (napi_create_external(env, handle, drop_owner, NULL, &value) != napi_ok) {
        handle_destroy(handle);
        return js_check(env, ZMQNET_ENOMEM, NULL);
    }
    handle->owners_n++;
    *result = handle;
    return value;
}

struct handle *handle_unwrap(napi_env env, napi_value value)
{
    void *handle = NULL;
    napi_get_value_external(env, value, &handle);
    return handle;
}

struct handle *handle_of(napi_env env, napi_value value)
{
    struct handle *handle = handle_unwrap(env, value);
    if (handle && !handle->is_closed)
        return handle;
    js_check(env, ZMQNET_ECLOSED, "this client or replica is closed");
    return NULL;
}

zmqnet_raft *handle_find_log(const struct handle *handle, napi_value number)
{
    uint64_t wanted = js_to_count(handle->mailbox.env, number);
    for (const struct log *log = handle->logs; log; log = log->next) {
        if (log->number == wanted)
            return log->raft;
        if (log->shards && log->number == wanted / SHARD_NUMBERS)
            return log->shards[wanted % SHARD_NUMBERS]->raft;
    }
    return NULL;
}

napi_value addon_destroy(napi_env env, napi_callback_info info)
{
    struct handle *handle = handle_unwrap(env, js_arguments(env, info).at[0]);
    if (handle)
        handle_destroy(handle);
    return NULL;
}

napi_value addon_work(napi_env env, napi_callback_info info)
{
    struct handle *handle = handle_unwrap(env, js_arguments(env, info).at[0]);
    if (handle)
        mailbox_work(&handle->mailbox);
    return NULL;
}

napi_value addon_keep_alive(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_unwrap(env, arguments.at[0]);
    if (handle)
        mailbox_keep_alive(&handle->mailbox, js_to_bool(env, arguments.at[1]));
    return NULL;
}
