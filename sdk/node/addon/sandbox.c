/* SPDX-License-Identifier: MIT */
/*
 * A world is the records and the clock of a sandbox, and a release is a core that runs in a world.
 * The garbage collector frees both. Everything runs in the JavaScript thread, so the callbacks are
 * plain calls of the `handlers` that each function receives.
 */
#include "sandbox.h"

#include <stdlib.h>

#include "addon.h"
#include "core.h"
#include "log/host/limits.h"
#include "os/entropy.h"
#include "os/memory.h"
#include "service/backup.h"
#include "service/core/sandbox.h"
#include "structs.h"

struct world {
    struct zn_sandbox sandbox;
    zmqnet_txn *txn;      /* while JavaScript runs a handler */
    unsigned owners_n;    /* the JavaScript value, and the releases */
    int64_t copied_bytes; /* of a backup, so that the garbage collector knows what it can free */
};

struct release {
    struct zn_sandbox_release joined;
    struct world *world;
    /* Valid during a function of this file. */
    napi_env env;
    napi_value handlers;
    struct answer last; /* whose reply the core may still use */
    struct core_rollout rollout;
};

static void *unwrap(napi_env env, napi_value value)
{
    void *object = NULL;
    napi_get_value_external(env, value, &object);
    return object;
}

/* Returns NULL if the thread is being terminated, and has then dropped the object. */
static napi_value wrap(napi_env env, void *object, napi_finalize drop)
{
    napi_value value = NULL;
    if (napi_create_external(env, object, drop, NULL, &value) != napi_ok)
        drop(env, object, NULL);
    return value;
}

/* ---- worlds ---- */

static void drop_world(napi_env env, void *arg, void *hint)
{
    struct world *world = arg;
    int64_t total;
    (void)hint;
    if (--world->owners_n > 0)
        return;
    napi_adjust_external_memory(env, -world->copied_bytes, &total);
    zn_sandbox_close(&world->sandbox);
    free(world);
}

/* Returns { native, program }. Only a backup has a program. */
napi_value addon_new_world(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    const char *path = JS_TO_TEXT(env, arguments.at[1]);
    struct zmqnet_diag diag;
    zmqnet_backup *backup = NULL;
    if (path && zn_backup_open_any(&backup, path, &diag) != 0)
        return js_check(env, diag.code, diag.text);
    struct world *world = calloc(1, sizeof *world);
    napi_value result = world ? js_object(env) : js_check(env, ZMQNET_ENOMEM, NULL);
    if (world) {
        int64_t total;
        world->owners_n = 1;
        world->copied_bytes = (int64_t)js_to_count(env, arguments.at[2]);
        napi_adjust_external_memory(env, world->copied_bytes, &total);
        zn_sandbox_open(&world->sandbox, js_to_count(env, arguments.at[0]),
                        backup ? backup->txn : NULL);
        js_set(env, result, "native", wrap(env, world, drop_world));
        js_set(env, result, "program", js_text(env, backup ? backup->program : NULL));
    }
    zmqnet_backup_close(&backup);
    return result;
}

napi_value addon_world_time(napi_env env, napi_callback_info info)
{
    const struct world *world = unwrap(env, js_arguments(env, info).at[0]);
    return world ? js_count(env, world->sandbox.time_us) : NULL;
}

napi_value addon_world_set_limit(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct world *world = unwrap(env, arguments.at[0]);
    if (world)
        world->sandbox.quota.bytes_max = js_to_count(env, arguments.at[1]);
    return NULL;
}

napi_value addon_world_bytes(napi_env env, napi_callback_info info)
{
    const struct world *world = unwrap(env, js_arguments(env, info).at[0]);
    return world ? js_count(env, world->sandbox.records.now.published.bytes) : NULL;
}

/* Of the only service of a replica on this machine. A sandbox itself has no limit. */
napi_value addon_default_records_limit(napi_env env, napi_callback_info info)
{
    (void)info;
    return js_count(env, zn_memory_limit_bytes() / ZN_RECORDS_MEMORY_DIVISOR);
}

zmqnet_txn *sandbox_txn(napi_env env, napi_value value)
{
    struct world *world = unwrap(env, value);
    if (!world)
        return NULL;
    return world->txn ? world->txn : &world->sandbox.records.view;
}

/* ---- the callbacks of a release ---- */

/* If the handler throws, its exception stays pending, and reaches the caller of the sandbox. */
static bool ask(const struct release *release, const char *name,
                napi_value (*to_js)(napi_env env, const void *data), const void *data,
                struct answer *answer)
{
    napi_env env = release->env;
    napi_handle_scope scope;
    *answer = (struct answer){0};
    if (napi_open_handle_scope(env, &scope) != napi_ok)
        return false;
    napi_value value = to_js(env, data);
    napi_value result = NULL;
    bool is_answered =
        napi_call_function(env, release->handlers, js_get(env, release->handlers, name), 1, &value,
                           &result) == napi_ok &&
        answer_read(env, result, answer);
    napi_close_handle_scope(env, scope);
    return is_answered;
}

static int run(struct release *release, zmqnet_txn *txn, const char *name,
               napi_value (*to_js)(napi_env env, const void *data), const void *data,
               const void **reply, size_t *reply_bytes)
{
    free(release->last.reply);
    release->world->txn = txn;
    bool is_answered = ask(release, name, to_js, data, &release->last);
    release->world->txn = NULL;
    *reply = release->last.reply;
    *reply_bytes = release->last.reply_bytes;
    return is_answered ? release->last.code : ZMQNET_CODE_FAILED;
}

static napi_value request_to_js(napi_env env, const void *data) { return core_request(env, data); }

static napi_value query_to_js(napi_env env, const void *query) { return js_query(env, query); }

static int on_execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                      size_t *reply_bytes, void *release)
{
    return run(release, txn, "execute", request_to_js, request, reply, reply_bytes);
}

static int on_query(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                    void *release)
{
    return run(release, query->txn, "query", query_to_js, query, reply, reply_bytes);
}

static uint64_t next_time(uint32_t function, uint64_t after_us, void *release)
{
    const struct core_schedule schedule = {function, after_us};
    struct answer answer;
    ask(release, "nextTime", core_schedule, &schedule, &answer);
    return core_take_time(&answer);
}

static napi_value job_to_js(napi_env env, const void *job) { return core_job(env, job); }

static bool ask_rollout(const struct core_job *job, struct answer *answer, void *arg)
{
    struct release *release = arg;
    release->world->txn = job->txn;
    if (!ask(release, "rollout", job_to_js, job, answer))
        answer->code =
            ZMQNET_CODE_FAILED; /* with a pending exception, another try would fail too */
    release->world->txn = NULL;
    return true;
}

/* ---- releases ---- */

static void drop_release(napi_env env, void *arg, void *hint)
{
    struct release *release = arg;
    zn_sandbox_leave(&release->joined);
    drop_world(env, release->world, hint);
    core_rollout_close(&release->rollout);
    free(release->last.reply);
    free(release);
}

napi_value addon_join_world(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct world *world = unwrap(env, arguments.at[0]);
    size_t n;
    struct zmqnet_function *functions = world ? core_to_functions(env, arguments.at[1], &n) : NULL;
    if (!functions)
        return NULL;
    struct release *release = calloc(1, sizeof *release);
    struct zmqnet_diag diag = {0};
    int rc = release ? zn_core_open(&release->joined.core, functions, n, &diag) : ZMQNET_ENOMEM;
    free(functions);
    napi_valuetype type = napi_undefined;
    napi_typeof(env, arguments.at[2], &type);
    if (rc == 0)
        release->joined.core.release.is_of_package = true;
    if (rc == 0 && type == napi_object) {
        release->rollout = (struct core_rollout){.ask = ask_rollout, .arg = release};
        rc = core_describe(env, arguments.at[2], &release->joined.core.release, &release->rollout,
                           &diag);
    }
    if (rc != 0) {
        if (release)
            zn_core_close(&release->joined.core);
        free(release);
        return js_check(env, rc, diag.text);
    }
    struct zn_core *core = &release->joined.core;
    core->execute = on_execute;
    core->query = on_query;
    core->release.next_time = next_time;
    core->release.arg = release;
    zn_entropy(core->secret, sizeof core->secret);
    release->world = world;
    world->owners_n++;
    rc = zn_sandbox_join(&release->joined, &world->sandbox);
    napi_value value = wrap(env, release, drop_release);
    return rc == 0 ? value : js_check(env, rc, NULL);
}

/* The first two arguments are the release and its handlers. Throws and returns NULL during a call,
 * whose handlers and whose step are still in use. */
static struct release *enter(napi_env env, const struct js_arguments *arguments)
{
    struct release *release = unwrap(env, arguments->at[0]);
    if (release && (release->world->sandbox.is_in_call || release->world->txn)) {
        js_check(env, ZMQNET_EDEADLK, "a command or a query cannot call its own sandbox");
        return NULL;
    }
    if (release) {
        release->env = env;
        release->handlers = arguments->at[1];
    }
    return release;
}

napi_value addon_sandbox_deploy(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct release *release = enter(env, &arguments);
    struct zn_rollout_report report;
    if (!release)
        return NULL;
    zn_sandbox_deploy(&release->joined, &report);
    return core_report(env, &report);
}

/* Returns { status, code, reply }. */
napi_value addon_sandbox_call(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct release *release = enter(env, &arguments);
    if (!release)
        return NULL;
    const struct js_span span = js_to_span(env, arguments.at[2]);
    const struct zn_slice body = {span.data, span.bytes};
    enum zmqnet_authority authority = js_to_uint32(env, arguments.at[3]);
    const zmqnet_result result = js_to_bool(env, arguments.at[4])
                                     ? zn_sandbox_execute(&release->joined, body, authority)
                                     : zn_sandbox_query(&release->joined, body, authority);
    napi_value reply = NULL;
    napi_create_string_utf8(env, result.reply ? result.reply : "", result.reply_bytes, &reply);
    napi_value value = js_object(env);
    js_set(env, value, "status", js_number(env, result.status));
    js_set(env, value, "code", js_number(env, result.code));
    js_set(env, value, "reply", reply);
    return value;
}

/* Returns undefined at the end, { order } for a task, and otherwise { text, isOfTimer }. */
napi_value addon_sandbox_advance(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct release *release = enter(env, &arguments);
    struct zn_sandbox_event event;
    if (!release)
        return NULL;
    zn_sandbox_advance(&release->joined, js_to_count(env, arguments.at[2]), &event);
    if (event.kind == ZN_SANDBOX_ARRIVED)
        return NULL;
    napi_value value = js_object(env);
    if (event.kind == ZN_SANDBOX_TASK) {
        js_set(env, value, "order", core_order(env, &event.order));
    } else {
        js_set(env, value, "text", js_text(env, event.text));
        js_set(env, value, "isOfTimer", js_bool(env, event.kind == ZN_SANDBOX_TIMER_FAILED));
    }
    return value;
}

napi_value addon_sandbox_finish(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct release *release = enter(env, &arguments);
    char error[PATH_MAX];
    if (!release)
        return NULL;
    const struct zn_attempt_outcome outcome = core_to_outcome(env, arguments.at[3], error);
    zn_sandbox_finish(&release->joined, js_to_count(env, arguments.at[2]), &outcome);
    return NULL;
}
