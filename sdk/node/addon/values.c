/* SPDX-License-Identifier: MIT */
#include "values.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- to JavaScript ---- */

napi_value js_undefined(napi_env env)
{
    napi_value result = NULL;
    napi_get_undefined(env, &result);
    return result;
}

napi_value js_object(napi_env env)
{
    napi_value result = NULL;
    napi_create_object(env, &result);
    return result;
}

napi_value js_array(napi_env env)
{
    napi_value result = NULL;
    napi_create_array(env, &result);
    return result;
}

napi_value js_bool(napi_env env, bool value)
{
    napi_value result = NULL;
    napi_get_boolean(env, value, &result);
    return result;
}

napi_value js_number(napi_env env, double value)
{
    napi_value result = NULL;
    napi_create_double(env, value, &result);
    return result;
}

napi_value js_count(napi_env env, uint64_t value) { return js_number(env, (double)value); }

napi_value js_bigint(napi_env env, uint64_t value)
{
    napi_value result = NULL;
    napi_create_bigint_uint64(env, value, &result);
    return result;
}

void js_write_hex(char text[JS_HEX_DIGITS], uint64_t value)
{
    for (int i = JS_HEX_DIGITS - 1; i >= 0; i--) {
        text[i] = "0123456789abcdef"[value % 16];
        value /= 16;
    }
}

napi_value js_hex(napi_env env, uint64_t value)
{
    char text[JS_HEX_DIGITS + 1] = "";
    js_write_hex(text, value);
    return js_text(env, text);
}

napi_value js_text(napi_env env, const char *text)
{
    napi_value result = NULL;
    napi_create_string_utf8(env, text ? text : "", NAPI_AUTO_LENGTH, &result);
    return result;
}

napi_value js_bytes(napi_env env, const void *data, size_t bytes)
{
    napi_value result = NULL;
    napi_create_buffer_copy(env, bytes, data ? data : "", NULL, &result);
    return result;
}

void js_set(napi_env env, napi_value object, const char *name, napi_value value)
{
    napi_set_named_property(env, object, name, value);
}

void js_set_at(napi_env env, napi_value array, size_t i, napi_value value)
{
    napi_set_element(env, array, (uint32_t)i, value);
}

/* ---- from JavaScript ---- */

napi_value js_get(napi_env env, napi_value object, const char *name)
{
    napi_value result = NULL;
    napi_get_named_property(env, object, name, &result);
    return result;
}

bool js_to_bool(napi_env env, napi_value value)
{
    bool result = false;
    napi_get_value_bool(env, value, &result);
    return result;
}

int js_to_int(napi_env env, napi_value value)
{
    int32_t result = 0;
    napi_get_value_int32(env, value, &result);
    return result;
}

uint32_t js_to_uint32(napi_env env, napi_value value)
{
    uint32_t result = 0;
    napi_get_value_uint32(env, value, &result);
    return result;
}

uint64_t js_to_count(napi_env env, napi_value value)
{
    int64_t result = 0;
    napi_get_value_int64(env, value, &result);
    return (uint64_t)result;
}

uint64_t js_to_uint64(napi_env env, napi_value bigint)
{
    uint64_t result = 0;
    bool is_lossless;
    napi_get_value_bigint_uint64(env, bigint, &result, &is_lossless);
    return result;
}

struct js_span js_to_span(napi_env env, napi_value buffer)
{
    bool is_buffer = false;
    void *data = NULL;
    size_t bytes = 0;
    napi_is_buffer(env, buffer, &is_buffer);
    if (!is_buffer)
        return (struct js_span){0};
    napi_get_buffer_info(env, buffer, &data, &bytes);
    return (struct js_span){data ? data : "", bytes}; /* an empty Buffer has no address */
}

bool js_copy_bytes(napi_env env, napi_value value, void **data, size_t *bytes)
{
    struct js_span span = js_to_span(env, value);
    if (!span.data)
        napi_get_value_string_utf8(env, value, NULL, 0, &span.bytes);
    *data = NULL;
    *bytes = 0;
    if (span.bytes == 0)
        return true;
    *data = malloc(span.bytes + 1); /* Node-API ends a string with NUL */
    if (!*data)
        return false;
    if (span.data)
        memcpy(*data, span.data, span.bytes);
    else
        napi_get_value_string_utf8(env, value, *data, span.bytes + 1, &span.bytes);
    *bytes = span.bytes;
    return true;
}

const char *js_to_text(napi_env env, napi_value value, char text[PATH_MAX])
{
    return napi_get_value_string_utf8(env, value, text, PATH_MAX, NULL) == napi_ok ? text : NULL;
}

struct js_arguments js_arguments(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = {0};
    size_t n = sizeof arguments.at / sizeof arguments.at[0];
    napi_get_cb_info(env, info, &n, arguments.at, NULL, NULL);
    return arguments;
}

/* ---- factories and errors ---- */

#define FACTORY_NAME(name, js_name) #js_name,
static const char *const factory_names[] = {JS_FACTORIES(FACTORY_NAME)};
#define FACTORIES_N (sizeof factory_names / sizeof factory_names[0])

static void forget_factories(napi_env env, void *data, void *hint)
{
    napi_ref *factories = data;
    (void)hint;
    for (size_t i = 0; i < FACTORIES_N; i++)
        napi_delete_reference(env, factories[i]);
    free(factories);
}

static napi_ref *factories_of(napi_env env)
{
    void *factories = NULL;
    napi_get_instance_data(env, &factories);
    return factories;
}

napi_value js_set_factories(napi_env env, napi_callback_info info)
{
    napi_ref *factories = factories_of(env);
    if (!factories) {
        factories = calloc(FACTORIES_N, sizeof(napi_ref));
        if (!factories) {
            napi_throw_error(env, NULL, zmqnet_error_text(ZMQNET_ENOMEM));
            return NULL;
        }
        napi_set_instance_data(env, factories, forget_factories, NULL);
    }
    napi_value given = js_arguments(env, info).at[0];
    for (size_t i = 0; i < FACTORIES_N; i++) {
        napi_value factory = js_get(env, given, factory_names[i]);
        napi_valuetype type = napi_undefined;
        napi_typeof(env, factory, &type);
        if (type != napi_function)
            continue;
        napi_delete_reference(env, factories[i]);
        factories[i] = NULL;
        napi_create_reference(env, factory, 1, &factories[i]);
    }
    return NULL;
}

napi_value js_create(napi_env env, enum js_factory factory, const napi_value *arguments, size_t n)
{
    napi_value function = NULL;
    napi_value result = NULL;
    napi_get_reference_value(env, factories_of(env)[factory], &function);
    napi_call_function(env, js_undefined(env), function, n, arguments, &result);
    return result;
}

napi_value js_check(napi_env env, int status, const char *text)
{
    if (status == 0)
        return NULL;
    napi_value error = JS_CREATE(env, JS_ERROR, js_number(env, status), js_text(env, text));
    if (error)
        napi_throw(env, error);
    return NULL;
}

napi_value js_checkf(napi_env env, int status, const char *format, ...)
{
    if (status == 0)
        return NULL;
    char text[256];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    return js_check(env, status, text);
}
