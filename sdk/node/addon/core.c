/* SPDX-License-Identifier: MIT */
#include "core.h"

#include <stdlib.h>

#include "base/le64.h"
#include "records/txn.h"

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
            .since = js_to_uint32(env, js_get(env, given, "since")),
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
                     js_hex(env, request->log_id), js_count(env, request->time_us),
                     js_count(env, request->timeout_ms), js_number(env, request->authority));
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

/* ---- the rollout ---- */

napi_value core_job(napi_env env, const struct core_job *job)
{
    napi_value value = js_object(env);
    js_set(env, value, "name", js_text(env, job->name));
    js_set(env, value, "number", js_number(env, job->number));
    js_set(env, value, "declaration", js_bytes(env, job->declaration.at, job->declaration.n));
    js_set(env, value, "cursor", js_bytes(env, job->cursor.at, job->cursor.n));
    return value;
}

static int run_job(struct core_rollout *rollout, struct answer *answer, const struct core_job *job,
                   struct zn_slice *out)
{
    free(answer->reply);
    *answer = (struct answer){0};
    if (!rollout->ask(job, answer, rollout->arg)) {
        *out = zn_slice_of("the JavaScript thread has ended or is out of memory");
        return ZMQNET_CODE_NOT_YET;
    }
    *out = (struct zn_slice){answer->reply ? answer->reply : "", answer->reply_bytes};
    return answer->code;
}

static int on_migrate(zmqnet_txn *txn, uint32_t version, struct zn_slice *out, void *arg)
{
    struct core_rollout *rollout = arg;
    const struct core_job job = {.name = "migrate", .txn = txn, .number = version};
    return run_job(rollout, &rollout->of_job, &job, out);
}

static int on_validate(zmqnet_txn *txn, struct zn_slice *out, void *arg)
{
    struct core_rollout *rollout = arg;
    const struct core_job job = {.name = "validate", .txn = txn};
    return run_job(rollout, &rollout->of_job, &job, out);
}

static int on_compare(zmqnet_txn *txn, struct zn_slice *out, void *arg)
{
    struct core_rollout *rollout = arg;
    const struct core_job job = {.name = "compare", .txn = txn};
    return run_job(rollout, &rollout->of_job, &job, out);
}

static int on_build_index(zmqnet_txn *txn, uint32_t id, struct zn_slice declaration,
                          struct zn_slice cursor, struct zn_slice *out, void *arg)
{
    struct core_rollout *rollout = arg;
    struct answer *answer = txn->draft ? &rollout->of_job : &rollout->of_step;
    /* The cursor may be the previous reply, so that reply must outlive the question. */
    void *previous = answer->reply;
    answer->reply = NULL;
    const struct core_job job = {"buildIndex", txn, id, declaration, cursor};
    int code = run_job(rollout, answer, &job, out);
    free(previous);
    return code;
}

static struct zn_slice to_slice(napi_env env, napi_value buffer)
{
    const struct js_span span = js_to_span(env, buffer);
    return (struct zn_slice){span.data, span.bytes};
}

int core_describe(napi_env env, napi_value options, struct zn_release *release,
                  struct core_rollout *rollout, struct zmqnet_diag *diag)
{
    napi_value array = js_get(env, options, "indexes");
    uint32_t n = 0;
    napi_get_array_length(env, array, &n);
    struct zn_slice *indexes = calloc((size_t)n + 1, sizeof *indexes);
    if (!indexes) {
        *diag = (struct zmqnet_diag){.code = ZMQNET_ENOMEM};
        return ZMQNET_ENOMEM;
    }
    for (uint32_t i = 0; i < n; i++) {
        napi_value declaration = NULL;
        napi_get_element(env, array, i, &declaration);
        indexes[i] = to_slice(env, declaration);
    }
    const struct zn_release_options described = {
        .version = js_to_uint32(env, js_get(env, options, "version")),
        .oldest_version = js_to_uint32(env, js_get(env, options, "oldestVersion")),
        .id = to_slice(env, js_get(env, options, "id")),
        .info = to_slice(env, js_get(env, options, "info")),
        .indexes = indexes,
        .indexes_n = n,
        .skips_backup = js_to_bool(env, js_get(env, options, "skipsBackup")),
        .key_lifetime_ms = js_to_count(env, js_get(env, options, "keyLifetime")),
        .migrate = on_migrate,
        .validate = on_validate,
        .compare = on_compare,
        .build_index = on_build_index,
        .arg = rollout,
    };
    int rc = zn_release_describe(release, &described, diag);
    free(indexes);
    return rc;
}

void core_rollout_close(struct core_rollout *rollout)
{
    free(rollout->of_step.reply);
    free(rollout->of_job.reply);
}

napi_value core_report(napi_env env, const struct zn_rollout_report *report)
{
    napi_value value = js_object(env);
    js_set(env, value, "standing", js_number(env, report->standing));
    js_set(env, value, "executes", js_bool(env, report->standing == ZN_STANDING_EXECUTING));
    js_set(env, value, "hasFailed", js_bool(env, report->standing == ZN_STANDING_FAILED));
    js_set(env, value, "isMisfit", js_bool(env, zn_standing_is_misfit(report->standing)));
    js_set(env, value, "dataVersion", js_number(env, report->data_version));
    js_set(env, value, "isReady", js_bool(env, report->is_ready));
    js_set(env, value, "isFatal", js_bool(env, report->is_fatal));
    js_set(env, value, "why", js_text(env, report->why));
    return value;
}

/* ---- cron expressions ---- */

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
