/* SPDX-License-Identifier: MIT */
/*
 * Limits how long a function of JavaScript runs. The option `timeout` of node:vm does the same, but
 * it starts a thread for each call, which costs more than a whole command. Here, one thread watches
 * all calls of a JavaScript thread.
 *
 * The thread counts its own ticks instead of reading a clock, because time also passes while the
 * whole process is stopped.
 */
#include "watchdog.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "addon.h"
#include "os/thread.h"

#define TICK_MS 50

/* Node-API cannot interrupt JavaScript, so these are methods of v8::Isolate, by their names in the
 * Itanium C++ ABI. They are the same in every version of Node.js, so one addon serves all versions.
 * They are NULL in a runtime without V8, where a call can only end its process. */
#define V8_METHOD(symbol) __asm__(symbol) __attribute__((weak, visibility("default")))
void *v8_current_isolate(void) V8_METHOD("_ZN2v87Isolate10GetCurrentEv");
void v8_terminate(void *isolate) V8_METHOD("_ZN2v87Isolate18TerminateExecutionEv");
void v8_cancel_terminate(void *isolate) V8_METHOD("_ZN2v87Isolate24CancelTerminateExecutionEv");

struct watched_call {
    uint64_t interrupt_ms;
    uint64_t fatal_ms;
    uint64_t elapsed_ms;
    const atomic_bool *is_cancelled; /* may be NULL */
    bool is_interrupted;
};

struct watchdog {
    pthread_t thread;
    void *isolate; /* NULL if calls cannot be interrupted */
    pthread_mutex_t lock;
    pthread_cond_t wake;
    /* The lock protects these, and the members of `call`. */
    struct watched_call *call; /* NULL between calls */
    bool is_idle;
    bool is_closed;
};

static thread_local struct watchdog *busy_watchdog; /* while this thread is in a watched call */

[[noreturn]] static void end_process(const char *last_words)
{
    ssize_t written = write(STDERR_FILENO, last_words, strlen(last_words));
    (void)written;
    kill(getpid(), SIGKILL);
    _exit(128 + SIGKILL); /* the first process of a container ignores its own SIGKILL */
}

napi_value addon_end_process(napi_env env, napi_callback_info info)
{
    char text[512] = "";
    napi_get_value_string_utf8(env, js_arguments(env, info).at[0], text, sizeof text, nullptr);
    end_process(text);
}

static void tick(const struct watchdog *watchdog, struct watched_call *call)
{
    if (call->elapsed_ms >= call->fatal_ms)
        end_process("zmqnet: a command or query has exceeded `runTimeout` and cannot be "
                    "interrupted, so this process is killed. Look for a blocking call, such as "
                    "execSync(), in the service\n");
    bool is_cancelled = call->is_cancelled && atomic_load(call->is_cancelled);
    if ((is_cancelled || call->elapsed_ms >= call->interrupt_ms) && watchdog->isolate) {
        call->is_interrupted = true;
        v8_terminate(watchdog->isolate);
    }
    call->elapsed_ms += TICK_MS; /* last, because the call began during the first tick */
}

static void *watch(void *arg)
{
    struct watchdog *watchdog = arg;
    zn_mutex_lock(&watchdog->lock);
    while (!watchdog->is_closed) {
        /* A tick passes before it is idle again, so that a stream of calls does not wake it. */
        zn_cond_wait_for(&watchdog->wake, &watchdog->lock, TICK_MS * 1000);
        if (watchdog->call)
            tick(watchdog, watchdog->call);
        watchdog->is_idle = !watchdog->call;
        while (watchdog->is_idle && !watchdog->is_closed)
            zn_cond_wait(&watchdog->wake, &watchdog->lock);
    }
    zn_mutex_unlock(&watchdog->lock);
    return NULL;
}

static void close_watchdog(void *arg)
{
    struct watchdog *watchdog = arg;
    zn_mutex_lock(&watchdog->lock);
    watchdog->is_closed = true;
    zn_cond_signal(&watchdog->wake);
    zn_mutex_unlock(&watchdog->lock);
    zn_thread_join(watchdog->thread);
    pthread_cond_destroy(&watchdog->wake);
    free(watchdog);
}

/* The watchdog lasts as long as the JavaScript thread. */
napi_value addon_new_watchdog(napi_env env, napi_callback_info info)
{
    (void)info;
    struct watchdog *watchdog = malloc(sizeof *watchdog);
    if (!watchdog)
        return js_check(env, ZMQNET_ENOMEM, "cannot allocate the watchdog");
    bool has_v8 = v8_current_isolate && v8_terminate && v8_cancel_terminate;
    *watchdog = (struct watchdog){
        .isolate = has_v8 ? v8_current_isolate() : NULL,
        .lock = PTHREAD_MUTEX_INITIALIZER,
    };
    zn_cond_init(&watchdog->wake);
    if (!zn_thread_start(&watchdog->thread, ZN_STACK_SMALL, watch, watchdog)) {
        pthread_cond_destroy(&watchdog->wake);
        free(watchdog);
        return js_check(env, ZMQNET_ESYSTEM, "cannot start the thread of the watchdog");
    }
    napi_add_env_cleanup_hook(env, close_watchdog, watchdog);
    napi_value external = NULL;
    napi_create_external(env, watchdog, NULL, NULL, &external);
    return external;
}

static void set_call(struct watchdog *watchdog, struct watched_call *call)
{
    busy_watchdog = call ? watchdog : NULL;
    zn_mutex_lock(&watchdog->lock);
    watchdog->call = call;
    if (call && watchdog->is_idle) {
        watchdog->is_idle = false;
        zn_cond_signal(&watchdog->wake);
    }
    zn_mutex_unlock(&watchdog->lock);
}

/* Returns or throws what `run` does. Returns undefined if `run` was interrupted. Calls must not be
 * nested. */
static napi_value run_watched(napi_env env, napi_value value, napi_value run,
                              struct watched_call call)
{
    void *external = NULL;
    if (napi_get_value_external(env, value, &external) != napi_ok)
        return NULL;
    struct watchdog *watchdog = external;
    napi_value result = NULL;
    set_call(watchdog, &call);
    napi_call_function(env, js_undefined(env), run, 0, NULL, &result);
    set_call(watchdog, NULL);
    if (!call.is_interrupted)
        return result;

    /* Node-API has stored the termination as an exception. */
    v8_cancel_terminate(watchdog->isolate);
    napi_get_and_clear_last_exception(env, &result);
    return NULL;
}

napi_value addon_run_watched(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    const struct watched_call call = {
        .interrupt_ms = js_to_uint32(env, arguments.at[2]),
        .fatal_ms = js_to_uint32(env, arguments.at[3]),
    };
    return run_watched(env, arguments.at[0], arguments.at[1], call);
}

napi_value watchdog_run_until(napi_env env, napi_value watchdog, napi_value run,
                              const atomic_bool *is_cancelled)
{
    const struct watched_call call = {
        .interrupt_ms = UINT64_MAX, .fatal_ms = UINT64_MAX, .is_cancelled = is_cancelled};
    return run_watched(env, watchdog, run, call);
}

void watchdog_forget_flag(void)
{
    if (!busy_watchdog)
        return;
    zn_mutex_lock(&busy_watchdog->lock);
    busy_watchdog->call->is_cancelled = NULL;
    zn_mutex_unlock(&busy_watchdog->lock);
}
