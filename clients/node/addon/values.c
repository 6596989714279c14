/* SPDX-License-Identifier: MIT */
#include "values.h"

#include <inttypes.h>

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

napi_value js_hex(napi_env env, uint64_t value)
{
    char text[17];
    snprintf(text, sizeof text, "%016" PRIx64, value);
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
    if (is_buffer)
        napi_get_buffer_info(env, buffer, &data, &bytes);
    return (struct js_span){data, bytes};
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

/* ---- errors ---- */

static void forget_error_factory(napi_env env, void *factory, void *hint)
{
    (void)hint;
    napi_delete_reference(env, factory);
}

napi_value js_set_error_factory(napi_env env, napi_callback_info info)
{
    napi_ref factory = NULL;
    if (napi_create_reference(env, js_arguments(env, info).at[0], 1, &factory) == napi_ok)
        napi_set_instance_data(env, factory, forget_error_factory, NULL);
    return NULL;
}

napi_value js_check(napi_env env, int status, const char *text)
{
    if (status == 0)
        return NULL;
    void *reference = NULL;
    napi_value factory = NULL;
    napi_value error = NULL;
    napi_value arguments[] = {js_number(env, status), js_text(env, text)};
    napi_get_instance_data(env, &reference);
    napi_get_reference_value(env, reference, &factory);
    if (napi_call_function(env, js_undefined(env), factory, 2, arguments, &error) == napi_ok)
        napi_throw(env, error);
    return NULL;
}
