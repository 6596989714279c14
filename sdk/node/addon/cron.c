/* SPDX-License-Identifier: MIT */
/* Cron expressions. service/cron.js uses this. */
#include "service/core/cron.h"

#include "addon.h"

struct js_function {
    napi_env env;
    napi_value value;
};

static bool call_offset_at(int64_t time_s, int32_t *offset_s, void *arg)
{
    const struct js_function *function = arg;
    napi_env env = function->env;
    napi_value time = js_number(env, (double)time_s), offset;
    return napi_call_function(env, js_undefined(env), function->value, 1, &time, &offset) ==
               napi_ok &&
           napi_get_value_int32(env, offset, offset_s) == napi_ok;
}

static struct zn_slice to_slice(napi_env env, napi_value buffer)
{
    const struct js_span span = js_to_span(env, buffer);
    return (struct zn_slice){span.data, span.bytes};
}

/* Returns why the schedule is refused, or "". `offsetAt` is undefined if the zone is unknown. */
napi_value addon_cron_check(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct js_function offset_at = {env, arguments.at[2]};
    napi_valuetype type = napi_undefined;
    napi_typeof(env, offset_at.value, &type);
    const struct zn_cron_zone zone = {call_offset_at, &offset_at};
    struct zmqnet_diag diag;
    int status = zn_cron_check(to_slice(env, arguments.at[0]), to_slice(env, arguments.at[1]),
                               type == napi_function ? &zone : nullptr,
                               js_to_count(env, arguments.at[3]), &diag);
    return js_text(env, status == 0 ? "" : diag.text);
}

/* Returns a bigint. */
napi_value addon_cron_next_us(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct js_function offset_at = {env, arguments.at[1]};
    const struct zn_cron_zone zone = {call_offset_at, &offset_at};
    return js_bigint(env, zn_cron_next_us(to_slice(env, arguments.at[0]), &zone,
                                          js_to_count(env, arguments.at[2])));
}
