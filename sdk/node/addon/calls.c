/* SPDX-License-Identifier: MIT */
/* The library's asynchronous calls. */
#include "calls.h"

#include <stdlib.h>
#include <string.h>

#include "addon.h"
#include "structs.h"

bool call_begin(napi_env env, napi_callback_info info, struct call *call)
{
    call->arguments = js_arguments(env, info);
    call->handle = handle_of(env, call->arguments.at[0]);
    if (!call->handle)
        return false;
    uint64_t number = js_to_count(env, call->arguments.at[1]);
    call->completion = event_new(&call->handle->mailbox, "completed", number, NULL, 0);
    if (!call->completion)
        js_check(env, ZMQNET_ENOMEM, NULL);
    return call->completion != NULL;
}

napi_value call_started(const struct call *call, int rc)
{
    if (rc != 0)
        free(call->completion);
    return js_check(call->handle->mailbox.env, rc, NULL);
}

/* `data` is NULL if memory was short. Whatever the call has done is then unknown to its caller. */
static void set_outcome(struct event *completion, int status, const void *data,
                        napi_value (*to_js)(napi_env, const void *), void (*free_data)(void *))
{
    completion->status = data ? status : ZMQNET_EUNKNOWN;
    completion->data = data;
    completion->to_js = to_js;
    completion->free_data = free_data;
}

/* ---- broadcasts and requests ---- */

static napi_value receipt_to_js(napi_env env, const void *data) { return js_receipt(env, data); }

static void free_receipt(void *data)
{
    zmqnet_receipt *receipt = data;
    zmqnet_receipt_free(&receipt);
}

static void on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *completion)
{
    (void)node;
    if (receipt->follows)
        return;
    set_outcome(completion, receipt->status, zmqnet_receipt_copy(receipt), receipt_to_js,
                free_receipt);
    event_post(completion);
}

static napi_value delivery_to_js(napi_env env, const void *data) { return js_delivery(env, data); }

static void on_progress(zmqnet_node *node, struct zmqnet_id id,
                        const struct zmqnet_delivery *delivery, void *arg)
{
    const struct event *completion = arg;
    size_t name_bytes = strlen(delivery->name) + 1;
    struct event *event = event_new(completion->mailbox, "progress", completion->subject, NULL,
                                    sizeof *delivery + name_bytes + delivery->reply_bytes);
    (void)node;
    (void)id;
    if (!event)
        return;
    struct zmqnet_delivery *copy = memcpy(event->extra, delivery, sizeof *delivery);
    char *name = event->extra + sizeof *delivery;
    copy->name = memcpy(name, delivery->name, name_bytes);
    if (delivery->reply_bytes > 0)
        copy->reply = memcpy(name + name_bytes, delivery->reply, delivery->reply_bytes);
    event->to_js = delivery_to_js;
    event->data = copy;
    event_post(event);
}

napi_value addon_send(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    napi_value given = call.arguments.at[2];
    const struct zmqnet_call options = {
        .timeout_ms = js_to_uint32(env, js_get(env, given, "timeout")),
        .attempts = js_to_uint32(env, js_get(env, given, "attempts")),
        .quorum = js_to_int(env, js_get(env, given, "quorum")),
        .idempotent = js_to_bool(env, js_get(env, given, "idempotent")),
        .channel = js_to_uint32(env, js_get(env, given, "channel")),
        .progress = js_to_bool(env, js_get(env, given, "hasProgress")) ? on_progress : NULL,
        .progress_arg = call.completion,
        .follow_up = js_to_bool(env, js_get(env, given, "waitAll")),
    };
    struct js_span body = js_to_span(env, call.arguments.at[3]);
    const char *peer = JS_TO_TEXT(env, call.arguments.at[4]);
    zmqnet_node *node = call.handle->node;
    int rc;
    if (js_to_bool(env, js_get(env, given, "isBroadcast")))
        rc = zmqnet_broadcast_async(node, body.data, body.bytes, &options, on_receipt,
                                    call.completion);
    else
        rc = zmqnet_request_async(node, peer, body.data, body.bytes, &options, on_receipt,
                                  call.completion);
    return call_started(&call, rc);
}

/* ---- appends, queries and reads ---- */

static napi_value result_to_js(napi_env env, const void *data) { return js_result(env, data); }

static void free_result(void *data)
{
    zmqnet_result *result = data;
    zmqnet_result_free(&result);
}

void call_set_result(struct event *completion, const zmqnet_result *result)
{
    set_outcome(completion, result->status, zmqnet_result_copy(result), result_to_js, free_result);
}

/* In the thread of a log. */
static void on_own_result(const zmqnet_result *result, void *completion)
{
    call_set_result(completion, result);
    event_post(completion);
}

static struct zmqnet_raft_call log_options(napi_env env, const struct call *call)
{
    struct js_span key = js_to_span(env, call->arguments.at[6]);
    return (struct zmqnet_raft_call){
        .key = key.data,
        .key_bytes = key.bytes,
        .timeout_ms = js_to_uint32(env, call->arguments.at[2]),
        .authority = js_to_uint32(env, call->arguments.at[3]),
    };
}

napi_value addon_append(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    struct zmqnet_raft_call options = log_options(env, &call);
    options.retry = js_to_retry_token(env, call.arguments.at[7]);
    struct js_span body = js_to_span(env, call.arguments.at[4]);
    const char *name = JS_TO_TEXT(env, call.arguments.at[5]);
    zmqnet_raft *raft = handle_find_log(call.handle, call.arguments.at[8]);
    int rc;
    if (raft)
        rc = zmqnet_raft_append_async(raft, body.data, body.bytes, &options, on_own_result,
                                      call.completion);
    else
        rc = zmqnet_raft_submit_async(call.handle->node, name, body.data, body.bytes, &options,
                                      batches_add_result, call.completion);
    return call_started(&call, rc);
}

napi_value addon_gather_append(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    const struct zmqnet_raft_call options = log_options(env, &call);
    struct js_span body = js_to_span(env, call.arguments.at[4]);
    const char *name = JS_TO_TEXT(env, call.arguments.at[5]);
    return call_started(
        &call, batches_add_append(&call.handle->batches, name, body, &options, call.completion));
}

napi_value addon_query(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    struct zmqnet_raft_call options = log_options(env, &call);
    options.known_hash = js_to_uint64(env, call.arguments.at[7]);
    options.cancel_id = call.completion->subject;
    struct js_span body = js_to_span(env, call.arguments.at[4]);
    const char *name = JS_TO_TEXT(env, call.arguments.at[5]);
    int rc = zmqnet_raft_query_async(call.handle->node, name, body.data, body.bytes, &options,
                                     batches_add_result, call.completion);
    return call_started(&call, rc);
}

/* If the cancellation fails, the query simply continues until its timeout. */
napi_value addon_cancel_query(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (handle)
        zmqnet_raft_cancel_query(handle->node, js_to_count(env, arguments.at[1]));
    return NULL;
}

/* The state changes only in the JavaScript thread, and only forwards. So that thread may read it
 * after this callback has returned. */
static void on_readable(int status, void *arg)
{
    struct event *completion = arg;
    completion->status = status;
    event_post(completion);
}

napi_value addon_barrier(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    const struct zmqnet_raft_call options = {.timeout_ms = js_to_uint32(env, call.arguments.at[2])};
    zmqnet_raft *raft = handle_find_log(call.handle, call.arguments.at[3]);
    int rc = zmqnet_raft_read_async(raft, &options, on_readable, call.completion);
    return call_started(&call, rc);
}

/* ---- status ---- */

struct failure {
    enum zmqnet_cause cause;
    char text[];
};

static napi_value failure_to_js(napi_env env, const void *data)
{
    const struct failure *failure = data;
    napi_value value = js_object(env);
    js_set_cause(env, value, failure->cause);
    js_set(env, value, "text", js_text(env, failure->text));
    return value;
}

static napi_value status_to_js(napi_env env, const void *data) { return js_status(env, data); }

static void free_status(void *data)
{
    zmqnet_status *status = data;
    zmqnet_status_free(&status);
}

void call_complete_status(struct event *completion, int rc, zmqnet_status *status,
                          enum zmqnet_cause cause, const char *text)
{
    if (rc == 0) {
        set_outcome(completion, 0, status, status_to_js, free_status);
        event_post(completion);
        return;
    }
    size_t text_bytes = strlen(text) + 1;
    struct failure *failure = malloc(sizeof *failure + text_bytes);
    if (failure) {
        failure->cause = cause;
        memcpy(failure->text, text, text_bytes);
    }
    set_outcome(completion, rc, failure, failure_to_js, free);
    event_post(completion);
}

static void on_status(zmqnet_node *node, int rc, zmqnet_status *status, enum zmqnet_cause cause,
                      void *completion)
{
    (void)node;
    call_complete_status(completion, rc, status, cause, "");
}

napi_value addon_status(napi_env env, napi_callback_info info)
{
    struct call call;
    if (!call_begin(env, info, &call))
        return NULL;
    uint32_t timeout_ms = js_to_uint32(env, js_get(env, call.arguments.at[2], "timeout"));
    const char *peer = JS_TO_TEXT(env, call.arguments.at[3]);
    struct zmqnet_id id = js_to_id(env, call.arguments.at[4]);
    zmqnet_node *node = call.handle->node;
    int rc;
    if (id.origin != 0)
        rc = zmqnet_trace_async(node, peer, id, timeout_ms, on_status, call.completion);
    else
        rc = zmqnet_status_async(node, peer, timeout_ms, on_status, call.completion);
    return call_started(&call, rc);
}
