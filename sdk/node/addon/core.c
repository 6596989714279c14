/* SPDX-License-Identifier: MIT */
#include "core.h"

#include <stdlib.h>

#include "base/le64.h"

/* One byte more than a name may have, so that the core refuses a longer name. */
#define NAME_BYTES (ZN_FUNCTION_NAME_MAX + 2)

struct zmqnet_function *core_to_functions(napi_env env, napi_value array, size_t *functions_n)
{
    uint32_t n = 0;
    napi_get_array_length(env, array, &n);
    struct zmqnet_function *functions = calloc((size_t)n + 1, sizeof *functions + NAME_BYTES);
    if (!functions) {
        js_check(env, ZMQNET_ENOMEM, NULL);
        return NULL;
    }
    char *name = (char *)(functions + n);
    for (uint32_t i = 0; i < n; i++, name += NAME_BYTES) {
        napi_value given = NULL;
        napi_get_element(env, array, i, &given);
        napi_get_value_string_utf8(env, js_get(env, given, "name"), name, NAME_BYTES, NULL);
        functions[i] = (struct zmqnet_function){
            .name = name,
            .kind = js_to_uint32(env, js_get(env, given, "kind")),
            .attempts = js_to_uint32(env, js_get(env, given, "attempts")),
            .interval_ms = js_to_count(env, js_get(env, given, "every")),
            .is_internal = js_to_bool(env, js_get(env, given, "isInternal")),
            .timeout_ms = js_to_uint32(env, js_get(env, given, "timeout")),
            .concurrency = js_to_uint32(env, js_get(env, given, "concurrency")),
        };
        if (js_to_bool(env, js_get(env, given, "hasCron")))
            functions[i].interval_ms = ZN_INTERVAL_OF_PACKAGE;
        napi_get_value_double(env, js_get(env, given, "rate"), &functions[i].rate);
    }
    *functions_n = n;
    return functions;
}

/* A service would decode a Buffer at once, and a string is much cheaper to make. Only the service
 * can refuse invalid UTF-8, so any body that is not ASCII stays a Buffer. */
static napi_value text_or_bytes(napi_env env, const char *body, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        if (body[i] & 0x80)
            return js_bytes(env, body, bytes);
    napi_value text = NULL;
    napi_create_string_latin1(env, body ? body : "", bytes, &text);
    return text;
}

napi_value core_request(napi_env env, const struct zmqnet_request *request)
{
    return JS_CREATE(env, JS_REQUEST, text_or_bytes(env, request->body, request->body_bytes),
                     js_count(env, request->term), js_count(env, request->index),
                     js_count(env, request->time_us), js_count(env, request->timeout_ms),
                     js_number(env, request->authority));
}

napi_value core_order(napi_env env, const struct zn_order *order)
{
    bool is_start = order->kind == ZN_ORDER_START;
    return JS_CREATE(env, JS_ORDER, js_number(env, order->kind), js_count(env, order->number),
                     js_number(env, order->function), js_number(env, order->attempt),
                     js_text(env, is_start ? order->id.at : NULL),
                     js_text(env, is_start ? order->body.at : NULL));
}

struct zn_attempt_outcome core_to_outcome(napi_env env, napi_value outcome, char error[PATH_MAX])
{
    struct zn_attempt_outcome read = {
        .error.at = error,
        .retry_delay_us = js_to_count(env, js_get(env, outcome, "delayUs")),
        .retry_at_us = js_to_count(env, js_get(env, outcome, "atUs")),
    };
    napi_get_value_string_utf8(env, js_get(env, outcome, "error"), error, PATH_MAX, &read.error.n);
    /* Checked, because 0 would mean success if the thread is being terminated. */
    uint32_t result;
    bool is_read = napi_get_value_uint32(env, js_get(env, outcome, "result"), &result) == napi_ok;
    read.result = is_read ? result : ZN_ATTEMPT_CANCELLED;
    return read;
}

napi_value core_schedule(napi_env env, const void *data)
{
    const struct core_schedule *schedule = data;
    napi_value value = js_object(env);
    js_set(env, value, "number", js_number(env, schedule->function));
    js_set(env, value, "afterUs", js_count(env, schedule->after_us));
    return value;
}

uint64_t core_take_time(struct answer *answer)
{
    uint64_t time_us = answer->reply_bytes == 8 ? zn_le64_get(answer->reply) : 0;
    free(answer->reply);
    return time_us;
}
