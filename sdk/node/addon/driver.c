/* SPDX-License-Identifier: MIT */
#include "driver.h"

#include <stdlib.h>

#include "addon.h"
#include "core.h"
#include "log/host/log.h"
#include "service/driver.h"

/* The loop calls this in each turn while there are orders, so one event must stand for all. */
static void wake(void *arg)
{
    struct log *log = arg;
    if (atomic_exchange(&log->is_woken, true))
        return;
    struct event *event = event_new(log->mailbox, "wake", log->number, NULL, 0);
    if (event)
        event_post(event);
    else
        atomic_store(&log->is_woken, false);
}

static uint64_t next_time(uint32_t function, uint64_t after_us, void *arg)
{
    struct log *log = arg;
    const struct core_schedule schedule = {function, after_us};
    struct answer answer = {0};
    mailbox_ask(log->mailbox, "nextTime", log->number, core_schedule, &schedule, &answer);
    return core_take_time(&answer);
}

struct asked_job {
    struct log *log;
    const struct core_job *job;
};

static napi_value job_to_js(napi_env env, const void *data)
{
    const struct asked_job *asked = data;
    asked->log->rollout_txn = asked->job->txn;
    return core_job(env, asked->job);
}

/* A job of the rollout stays in the driver's thread, and sends only its callbacks to JavaScript. So
 * the event loop gets a turn between two of them, and a migration that calls process.exit() need
 * not wait for its own job. The jobs of several services take turns, because a job that waited for
 * JavaScript after its start would seem to make no progress. */
static void run_job(void (*work)(void *), void *work_arg, void *lock)
{
    pthread_mutex_lock(lock);
    work(work_arg);
    pthread_mutex_unlock(lock);
}

static bool ask_rollout(const struct core_job *job, struct answer *answer, void *arg)
{
    struct log *log = arg;
    const struct asked_job asked = {log, job};
    return mailbox_ask(log->mailbox, "rollout", log->number, job_to_js, &asked, answer);
}

/* A migration occupies the JavaScript thread. If the log's callbacks waited for that thread, they
 * would count as stuck, and the migrating replica would lose its leadership. The core refuses the
 * program's calls meanwhile, so these callbacks do not need JavaScript. */
static void run_callbacks(void (*work)(void *), void *work_arg, void *arg)
{
    struct log *log = arg;
    struct zn_rollout_report report;
    zn_service_driver_report(log->driver, &report);
    log->avoids_javascript =
        report.standing == ZN_STANDING_WAITING || report.standing == ZN_STANDING_MIGRATING;
    if (log->avoids_javascript)
        work(work_arg);
    else
        mailbox_run(work, work_arg, log->mailbox);
    log->avoids_javascript = false;
}

void driver_attach(napi_env env, struct handle *handle, struct log *log, napi_value options)
{
    size_t n;
    struct zmqnet_diag diag;
    struct zmqnet_function *functions =
        core_to_functions(env, js_get(env, options, "functions"), &n);
    if (!functions)
        return;
    int rc = zn_service_driver_open(&log->driver, functions, n, &diag);
    free(functions);
    if (rc == 0) {
        struct zn_release *release = zn_service_driver_release(log->driver);
        release->is_of_package = true;
        release->next_time = next_time;
        log->rollout = (struct core_rollout){.ask = ask_rollout, .arg = log};
        rc = core_describe(env, js_get(env, options, "release"), release, &log->rollout, &diag);
    }
    if (rc == 0) {
        const struct log *other = log->next;
        while (other && !other->driver)
            other = other->next;
        const struct zn_service_owner owner = {
            .wake = wake,
            .arg = log,
            .is_paused = js_to_bool(env, js_get(env, options, "isPaused")),
            .runner = {run_job, &handle->rollout_lock},
            .sibling = other ? other->driver : NULL,
        };
        rc = zn_service_driver_attach(log->driver, log->raft, owner, &diag);
    }
    if (rc == 0)
        zn_log_set_runner(log->raft, run_callbacks, log);
    else
        js_check(env, rc, diag.text);
}

/* The first two arguments name the log. Returns NULL if the replica is closed. That is no error,
 * because an attempt may outlive its replica. */
static struct log *log_of(napi_env env, const struct js_arguments *arguments)
{
    const struct handle *handle = handle_unwrap(env, arguments->at[0]);
    if (!handle || handle->is_closed)
        return NULL;
    uint64_t number = js_to_count(env, arguments->at[1]);
    for (struct log *log = handle->logs; log; log = log->next)
        if (log->number == number && log->driver)
            return log;
    return NULL;
}

napi_value addon_start_work(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct log *log = log_of(env, &arguments);
    if (log)
        zn_service_driver_start_work(log->driver);
    return NULL;
}

napi_value addon_rollout_report(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct log *log = log_of(env, &arguments);
    struct zn_rollout_report report;
    if (!log)
        return NULL;
    zn_service_driver_report(log->driver, &report);
    return core_report(env, &report);
}

napi_value addon_take_order(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct log *log = log_of(env, &arguments);
    struct zn_order order;
    if (!log)
        return NULL;
    if (zn_service_driver_take_order(log->driver, false, &order))
        return core_order(env, &order);
    /* An order that came just before the flag was cleared has caused no event. */
    atomic_store(&log->is_woken, false);
    return zn_service_driver_take_order(log->driver, false, &order) ? core_order(env, &order)
                                                                    : NULL;
}

napi_value addon_finish_attempt(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct log *log = log_of(env, &arguments);
    char error[PATH_MAX];
    const struct zn_attempt_outcome outcome = core_to_outcome(env, arguments.at[3], error);
    if (log)
        zn_service_driver_finish(log->driver, js_to_count(env, arguments.at[2]), &outcome);
    return NULL;
}

napi_value addon_begin_stop(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct log *log = log_of(env, &arguments);
    if (log)
        zn_service_driver_begin_stop(log->driver);
    return NULL;
}

napi_value addon_has_stopped(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct log *log = log_of(env, &arguments);
    return js_bool(env, !log || zn_service_driver_await_stop(log->driver, false));
}
