/* SPDX-License-Identifier: MIT */
#include "service/pool.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/errors.h"
#include "log/host/log.h"
#include "os/clock.h"
#include "os/signals.h"
#include "os/thread.h"

/* A thread, and the attempt that it runs. The pool's lock protects it. */
struct runner {
    zmqnet_task task; /* must be the first member */
    struct zn_task_pool *pool;
    struct runner *next;
    pthread_t thread;
    pthread_cond_t changed;
    uint64_t number; /* of its attempt, or 0 while it is idle */
    zn_task_function *run;
    bool is_cancelled;
};

struct zn_task_pool {
    struct zmqnet_migration *migrations;
    struct zmqnet_diag migration_diag;
    void (*fail)(const char *why, void *arg);
    void *fail_arg;
    struct zn_service_driver *driver;
    struct zn_service_driver *sibling; /* may be NULL */
    zn_task_function **functions;      /* by number */
    zn_task_caller *caller;            /* may be NULL */
    zmqnet_raft *raft;

    pthread_mutex_t lock;
    struct runner *runners;
    bool is_stopping;
};

/* ---- in a runner's thread ---- */

bool zmqnet_task_wait(zmqnet_task *task, uint32_t timeout_ms)
{
    struct runner *runner = (struct runner *)task;
    uint64_t end_us = zn_clock_us() + timeout_ms * ZN_MS;
    zn_mutex_lock(&runner->pool->lock);
    for (uint64_t now_us; !runner->is_cancelled && (now_us = zn_clock_us()) < end_us;)
        zn_cond_wait_for(&runner->changed, &runner->pool->lock, end_us - now_us);
    bool is_cancelled = runner->is_cancelled;
    zn_mutex_unlock(&runner->pool->lock);
    return is_cancelled;
}

static struct zn_attempt_outcome outcome_of(zmqnet_task *task, int code)
{
    if (code == 0)
        return (struct zn_attempt_outcome){.result = ZN_ATTEMPT_DONE};
    task->error[sizeof task->error - 1] = '\0';
    if (task->error[0] == '\0')
        snprintf(task->error, sizeof task->error, "its function returned %d", code);
    struct zn_attempt_outcome outcome = {
        .result = task->is_permanent ? ZN_ATTEMPT_FAILED_FOR_GOOD : ZN_ATTEMPT_FAILED,
        .error = zn_slice_of(task->error),
        .retry_delay_us = task->retry_ms < UINT64_MAX / ZN_MS ? task->retry_ms * ZN_MS : UINT64_MAX,
    };
    if (code == ZMQNET_CODE_NOT_YET)
        outcome.result = ZN_ATTEMPT_POSTPONED;
    return outcome;
}

static void *run_attempts(void *arg)
{
    struct runner *runner = arg;
    struct zn_task_pool *pool = runner->pool;
    const struct zn_actor *actor = pool->raft->actor;
    zn_signals_set_mask(zn_node_signal_mask(actor->node));
    zn_mutex_lock(&pool->lock);
    while (runner->number != 0 || !pool->is_stopping) {
        if (runner->number == 0) {
            zn_cond_wait(&runner->changed, &pool->lock);
            continue;
        }
        zn_mutex_unlock(&pool->lock);
        void *log_arg = actor->options->arg;
        int code = pool->caller ? pool->caller(runner->run, &runner->task, log_arg)
                                : runner->run(&runner->task, log_arg);
        const struct zn_attempt_outcome outcome = outcome_of(&runner->task, code);
        /* Under the lock, so that this thread is idle by the time its slot is used again. */
        zn_mutex_lock(&pool->lock);
        if (!pool->is_stopping)
            zn_service_driver_finish(pool->driver, runner->number, &outcome);
        runner->number = 0;
    }
    zn_mutex_unlock(&pool->lock);
    return NULL;
}

/* ---- in the loop, with the lock ---- */

static struct runner *find_runner(const struct zn_task_pool *pool, uint64_t number)
{
    struct runner *runner = pool->runners;
    while (runner && runner->number != number)
        runner = runner->next;
    return runner;
}

/* Returns NULL if no thread can be started. */
static struct runner *add_runner(struct zn_task_pool *pool)
{
    struct runner *runner = calloc(1, sizeof *runner);
    if (!runner)
        return NULL;
    runner->pool = pool;
    zn_cond_init(&runner->changed);
    if (!zn_thread_start(&runner->thread, ZN_STACK_LARGE, run_attempts, runner)) {
        pthread_cond_destroy(&runner->changed);
        free(runner);
        return NULL;
    }
    runner->next = pool->runners;
    pool->runners = runner;
    return runner;
}

static void start(struct zn_task_pool *pool, const struct zn_order *order)
{
    struct runner *runner = find_runner(pool, 0);
    if (!runner)
        runner = add_runner(pool);
    if (!runner) {
        const struct zn_attempt_outcome failure = {
            .result = ZN_ATTEMPT_FAILED, .error = zn_slice_of("the leader cannot start a thread")};
        zn_service_driver_finish(pool->driver, order->number, &failure);
        return;
    }
    runner->task = (zmqnet_task){
        .id = order->id.at,
        .attempt = order->attempt,
        .body = order->body.at,
        .body_bytes = order->body.n,
        .raft = pool->raft,
    };
    runner->number = order->number;
    runner->run = pool->functions[order->function];
    runner->is_cancelled = false;
    zn_cond_broadcast(&runner->changed);
}

static void cancel(struct runner *runner)
{
    runner->is_cancelled = true;
    zn_cond_broadcast(&runner->changed);
}

static void take_orders(void *arg)
{
    struct zn_task_pool *pool = arg;
    struct zn_order order;
    zn_mutex_lock(&pool->lock);
    while (zn_service_driver_take_order(pool->driver, false, &order)) {
        if (order.kind == ZN_ORDER_START)
            start(pool, &order);
        else
            cancel(find_runner(pool, order.number));
    }
    zn_mutex_unlock(&pool->lock);
}

/* ---- migrations ---- */

static int migrate(zmqnet_txn *txn, uint32_t version, struct zn_slice *out, void *arg)
{
    struct zn_task_pool *pool = arg;
    const struct zn_release *release = zn_service_driver_release(pool->driver);
    struct zmqnet_diag *diag = &pool->migration_diag;
    *diag = (struct zmqnet_diag){0};
    int code = pool->migrations[version - pool->migrations[0].version].run(txn, diag, release->arg);
    diag->text[sizeof diag->text - 1] = '\0';
    if (code != 0 && !diag->text[0])
        snprintf(diag->text, sizeof diag->text, "it returned %d", code);
    *out = zn_slice_of(diag->text);
    return code;
}

static int describe_release(struct zn_task_pool *pool, const struct zmqnet_core_options *options,
                            struct zmqnet_diag *diag)
{
    const struct zmqnet_migration *given = options->migrations;
    size_t n = options->migrations_n;
    for (size_t i = 0; i < n; i++)
        if (!given || !given[i].run || given[i].version < 2 ||
            given[i].version != given[0].version + i)
            return zn_error_set(diag, ZMQNET_EINVAL,
                                "each migration needs `run`, and their versions must be at least "
                                "2, and must ascend without gaps");
    pool->migrations = calloc(n + 1, sizeof *given);
    if (!pool->migrations)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    if (n > 0)
        memcpy(pool->migrations, given, n * sizeof *given);
    const struct zn_release_options release = {
        .version = n > 0 ? given[n - 1].version : 1,
        .oldest_version = n > 0 ? given[0].version - 1 : 1,
        .id = zn_slice_of(options->release ? options->release : ""),
        .skips_backup = options->skips_upgrade_backup,
        .key_lifetime_ms = options->key_lifetime_ms,
        .migrate = migrate,
        .arg = pool,
    };
    return zn_release_describe(zn_service_driver_release(pool->driver), &release, diag);
}

static void fail(const char *why, void *arg)
{
    struct zn_task_pool *pool = arg;
    if (pool->fail)
        pool->fail(why, pool->fail_arg);
}

void zn_task_pool_on_failure(struct zn_task_pool *pool, void (*on_failure)(const char *, void *),
                             void *arg)
{
    pool->fail = on_failure;
    pool->fail_arg = arg;
}

/* ---- opening and closing ---- */

int zn_task_pool_open_undescribed(struct zn_task_pool **opened,
                                  const struct zmqnet_core_options *options,
                                  struct zmqnet_diag *diag)
{
    struct zn_task_pool *pool = *opened = calloc(1, sizeof *pool);
    if (!pool)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    pthread_mutex_init(&pool->lock, NULL);
    int rc = zn_service_driver_open(&pool->driver, options->functions, options->functions_n, diag);
    if (rc != 0)
        return rc;
    pool->functions = calloc(options->functions_n + 1, sizeof *pool->functions);
    if (!pool->functions)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    for (size_t i = 0; i < options->functions_n; i++) {
        const struct zmqnet_function *function = &options->functions[i];
        pool->functions[i] = function->run;
        if (function->kind == ZMQNET_FUNCTION_TASK && !function->run)
            return zn_error_set(diag, ZMQNET_EINVAL, "the task \"%.80s\" needs `run`",
                                function->name);
        if (function->interval_ms == ZN_INTERVAL_OF_PACKAGE)
            return zn_error_set(diag, ZMQNET_EINVAL,
                                "the interval of \"%.80s\" must be from 10 ms to 10 years",
                                function->name);
    }
    return 0;
}

int zn_task_pool_open(struct zn_task_pool **opened, const struct zmqnet_core_options *options,
                      struct zmqnet_diag *diag)
{
    int rc = zn_task_pool_open_undescribed(opened, options, diag);
    return rc != 0 ? rc : describe_release(*opened, options, diag);
}

struct zn_service_driver *zn_task_pool_driver(struct zn_task_pool *pool) { return pool->driver; }

void zn_task_pool_set_caller(struct zn_task_pool *pool, zn_task_caller *caller)
{
    pool->caller = caller;
}

void zn_task_pool_set_sibling(struct zn_task_pool *pool, struct zn_task_pool *sibling)
{
    pool->sibling = sibling->driver;
}

int zn_task_pool_attach(struct zn_task_pool *pool, zmqnet_raft *raft, bool is_paused,
                        struct zmqnet_diag *diag)
{
    pool->raft = raft;
    const struct zn_service_owner owner = {.wake = take_orders,
                                           .arg = pool,
                                           .is_paused = is_paused,
                                           .fail = fail,
                                           .sibling = pool->sibling};
    int rc = zn_service_driver_attach(pool->driver, raft, owner, diag);
    if (rc == 0)
        zn_service_driver_start_work(pool->driver);
    return rc;
}

void zn_task_pool_stop(struct zn_task_pool *pool)
{
    if (!pool->driver)
        return;
    zn_service_driver_begin_stop(pool->driver);
    (void)zn_service_driver_await_stop(pool->driver, true);
    zn_service_driver_detach(pool->driver);

    bool is_busy = false;
    zn_mutex_lock(&pool->lock);
    pool->is_stopping = true;
    for (struct runner *runner = pool->runners; runner; runner = runner->next) {
        is_busy |= runner->number != 0;
        cancel(runner);
    }
    zn_mutex_unlock(&pool->lock);
    if (is_busy) /* another replica can run the work while this one waits */
        zmqnet_raft_transfer_leadership(pool->raft);
    for (struct runner *runner = pool->runners; runner; runner = runner->next)
        zn_thread_join(runner->thread);
}

void zn_task_pool_close(struct zn_task_pool **opened)
{
    struct zn_task_pool *pool = *opened;
    if (!pool)
        return;
    while (pool->runners) {
        struct runner *runner = pool->runners;
        pool->runners = runner->next;
        pthread_cond_destroy(&runner->changed);
        free(runner);
    }
    zn_service_driver_close(&pool->driver);
    pthread_mutex_destroy(&pool->lock);
    free(pool->migrations);
    free(pool->functions);
    free(pool);
    *opened = NULL;
}
