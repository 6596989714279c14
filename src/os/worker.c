/* SPDX-License-Identifier: MIT */
#include "os/worker.h"

#include <assert.h>
#include <stdlib.h>

#include "os/limits.h"
#include "os/thread.h"

/* Comes and goes with the lock. */
static void run_next_job(struct zn_worker *worker)
{
    struct zn_job *job = worker->next;
    zn_mutex_unlock(&worker->lock);
    const void *outer = zn_this_thread.worker; /* another thread may be standing in */
    zn_this_thread.worker = worker;
    job->work(job->arg);
    zn_this_thread.worker = outer;
    zn_mutex_lock(&worker->lock);
    worker->next = job->next;
    zn_mutex_unlock(&worker->lock); /* or the loop would wake up only to wait for it */
    worker->wake(worker->wake_arg);
    zn_mutex_lock(&worker->lock);
}

/* ---- a pool ---- */

struct zn_pool_thread {
    struct zn_pool_thread *next;
    struct zn_pool *pool;
    pthread_t thread;
    sigset_t mask;
    enum { THREAD_IDLE, THREAD_BUSY, THREAD_SEEN_BUSY } state; /* by zn_pool_turn() */
};

/* With the pool's lock, like the next one. */
static void enqueue(struct zn_pool *pool, struct zn_worker *worker)
{
    worker->next_in_pool = NULL;
    if (pool->first)
        pool->last->next_in_pool = worker;
    else
        pool->first = worker;
    pool->last = worker;
    pool->waiting_n++;
}

static void serve_first_worker(struct zn_pool *pool)
{
    struct zn_worker *worker = pool->first;
    pool->first = worker->next_in_pool;
    pool->waiting_n--;
    pool->busy_n++;
    zn_mutex_unlock(&pool->lock);

    zn_mutex_lock(&worker->lock);
    run_next_job(worker);
    bool has_more = worker->next != NULL;
    worker->is_in_pool = has_more;
    if (worker->must_exit)
        zn_cond_signal(&worker->has_work);
    zn_mutex_unlock(&worker->lock);

    zn_mutex_lock(&pool->lock);
    pool->busy_n--;
    if (has_more)
        enqueue(pool, worker);
}

static void *pool_thread_main(void *arg)
{
    struct zn_pool_thread *self = arg;
    struct zn_pool *pool = self->pool;
    if (pool->wanted_mask)
        zn_signals_set_mask(&self->mask);
    zn_mutex_lock(&pool->lock);
    while (!pool->must_exit) {
        self->state = pool->first ? THREAD_BUSY : THREAD_IDLE;
        if (pool->first)
            serve_first_worker(pool);
        else
            zn_cond_wait(&pool->has_work, &pool->lock);
    }
    zn_mutex_unlock(&pool->lock);
    return NULL;
}

/* Only a thread that runs the program's callbacks has a signal mask of its own. */
static enum zn_stack stack_for(const sigset_t *wanted_mask)
{
    return wanted_mask ? ZN_STACK_LARGE : ZN_STACK_SMALL;
}

/* With the lock: one for each worker that would find none. Without memory, a later turn tries. */
static void start_pool_threads(struct zn_pool *pool, unsigned threads_max)
{
    while (pool->threads_n < pool->busy_n + pool->waiting_n && pool->threads_n < threads_max &&
           pool->threads_n < pool->threads_max) {
        struct zn_pool_thread *thread = calloc(1, sizeof *thread);
        if (!thread)
            return;
        thread->pool = pool;
        if (pool->wanted_mask)
            thread->mask = *pool->wanted_mask;
        if (!zn_thread_start(&thread->thread, stack_for(pool->wanted_mask), pool_thread_main,
                             thread)) {
            free(thread);
            return;
        }
        thread->next = pool->threads;
        pool->threads = thread;
        pool->threads_n++;
    }
}

void zn_pool_open(struct zn_pool *pool, const sigset_t *mask, unsigned threads_max)
{
    *pool = (struct zn_pool){
        .wanted_mask = mask,
        .threads_max = threads_max,
        .next_check_us = UINT64_MAX,
        .next_help_us = UINT64_MAX,
    };
    pthread_mutex_init(&pool->lock, NULL);
    pthread_cond_init(&pool->has_work, NULL);
}

static void submit_to_pool(struct zn_pool *pool, struct zn_worker *worker)
{
    zn_mutex_lock(&pool->lock);
    enqueue(pool, worker);
    start_pool_threads(pool, ZN_POOL_THREADS);
    bool must_wait = pool->threads_n < pool->busy_n + pool->waiting_n;
    zn_mutex_unlock(&pool->lock);
    if (pool->is_batching)
        pool->batch_n++;
    else
        zn_cond_signal(&pool->has_work);
    if (must_wait && pool->next_check_us == UINT64_MAX)
        pool->next_check_us = 0;
}

void zn_pool_begin_batch(struct zn_pool *pool) { pool->is_batching = true; }

static void end_batch(struct zn_pool *pool, uint64_t now_us)
{
    if (pool->batch_n > 0)
        zn_cond_signal(&pool->has_work);
    if (pool->batch_n > 1 && pool->next_help_us == UINT64_MAX)
        pool->next_help_us = now_us + ZN_POOL_HELP_US;
    /* A check finds only threads that have begun a job, so it waits until the helpers have. */
    if (pool->batch_n > 0 && pool->next_check_us == 0)
        pool->next_check_us = now_us + 2 * ZN_POOL_HELP_US;
    pool->is_batching = false;
    pool->batch_n = 0;
}

/* Wakes an idle thread for each worker that waits. */
static void wake_helpers(struct zn_pool *pool)
{
    zn_mutex_lock(&pool->lock);
    unsigned idle_n = pool->threads_n - pool->busy_n;
    unsigned wanted_n = pool->waiting_n;
    zn_mutex_unlock(&pool->lock);
    for (unsigned i = 0; i < idle_n && i < wanted_n; i++)
        zn_cond_signal(&pool->has_work);
}

/* No thread reads a clock: one is blocked if two checks find it at the same job. Returns whether a
 * worker waits. */
static bool replace_blocked(struct zn_pool *pool)
{
    unsigned blocked_n = 0;
    zn_mutex_lock(&pool->lock);
    for (struct zn_pool_thread *thread = pool->threads; thread; thread = thread->next) {
        blocked_n += thread->state == THREAD_SEEN_BUSY;
        if (thread->state == THREAD_BUSY)
            thread->state = THREAD_SEEN_BUSY;
    }
    start_pool_threads(pool, blocked_n + ZN_POOL_THREADS);
    bool is_any_waiting = pool->first != NULL;
    zn_mutex_unlock(&pool->lock);
    return is_any_waiting;
}

uint64_t zn_pool_turn(struct zn_pool *pool, uint64_t now_us)
{
    if (now_us >= pool->next_help_us) {
        pool->next_help_us = UINT64_MAX;
        wake_helpers(pool);
    }
    end_batch(pool, now_us);
    if (now_us >= pool->next_check_us)
        pool->next_check_us = replace_blocked(pool) ? now_us + ZN_POOL_BLOCKED_US : UINT64_MAX;
    return pool->next_help_us < pool->next_check_us ? pool->next_help_us : pool->next_check_us;
}

static void leave_pool(struct zn_worker *worker)
{
    struct zn_pool *pool = worker->pool;
    zn_mutex_lock(&pool->lock);
    while (pool->threads_n == 0 && pool->first)
        serve_first_worker(pool);
    zn_mutex_unlock(&pool->lock);
    zn_mutex_lock(&worker->lock);
    while (worker->is_in_pool) {
        zn_cond_wait_for(&worker->has_work, &worker->lock, ZN_POOL_BLOCKED_US);
        if (!worker->is_in_pool)
            break;
        zn_mutex_unlock(&worker->lock);
        wake_helpers(pool); /* no loop calls these two any more */
        (void)replace_blocked(pool);
        zn_mutex_lock(&worker->lock);
    }
    zn_mutex_unlock(&worker->lock);
}

void zn_pool_close(struct zn_pool *pool)
{
    zn_mutex_lock(&pool->lock);
    assert(!pool->first);
    pool->must_exit = true;
    zn_cond_broadcast(&pool->has_work);
    zn_mutex_unlock(&pool->lock);
    while (pool->threads) {
        struct zn_pool_thread *thread = pool->threads;
        pool->threads = thread->next;
        zn_thread_join(thread->thread);
        free(thread);
    }
    pthread_cond_destroy(&pool->has_work);
    pthread_mutex_destroy(&pool->lock);
}

/* ---- a worker ---- */

static void run(struct zn_worker *worker)
{
    zn_mutex_lock(&worker->lock);
    while (worker->next || !worker->must_exit) {
        if (worker->next)
            run_next_job(worker);
        else
            zn_cond_wait(&worker->has_work, &worker->lock);
    }
    zn_mutex_unlock(&worker->lock);
}

static void *thread_main(void *arg)
{
    struct zn_worker *worker = arg;
    if (worker->wanted_mask)
        zn_signals_set_mask(&worker->mask);
    run(worker);
    return NULL;
}

void zn_worker_open(struct zn_worker *worker, const sigset_t *mask, void (*wake)(void *arg),
                    void *wake_arg)
{
    *worker = (struct zn_worker){.wake = wake, .wake_arg = wake_arg, .wanted_mask = mask};
    pthread_mutex_init(&worker->lock, NULL);
    zn_cond_init(&worker->has_work);
}

void zn_worker_open_in(struct zn_worker *worker, struct zn_pool *pool, void (*wake)(void *arg),
                       void *wake_arg)
{
    zn_worker_open(worker, NULL, wake, wake_arg);
    worker->pool = pool;
    worker->state = ZN_WORKER_STARTED;
}

/* Without memory for a thread, the next submit or take tries again. */
static void start_thread(struct zn_worker *worker)
{
    if (worker->wanted_mask)
        worker->mask = *worker->wanted_mask;
    if (zn_thread_start(&worker->thread, stack_for(worker->wanted_mask), thread_main, worker))
        worker->state = ZN_WORKER_STARTED;
}

void zn_worker_submit(struct zn_worker *worker, struct zn_job *job, void (*work)(void *arg),
                      void *arg)
{
    *job = (struct zn_job){.work = work, .arg = arg};
    zn_mutex_lock(&worker->lock);
    if (worker->first)
        worker->last->next = job;
    else
        worker->first = job;
    worker->last = job;
    if (!worker->next)
        worker->next = job;
    bool enters_pool = worker->pool && worker->state != ZN_WORKER_JOINED && !worker->is_in_pool;
    worker->is_in_pool |= enters_pool;
    zn_mutex_unlock(&worker->lock);
    if (enters_pool)
        submit_to_pool(worker->pool, worker);
    else if (worker->state == ZN_WORKER_NEW)
        start_thread(worker);
    else if (worker->state == ZN_WORKER_JOINED)
        run(worker);
    else
        zn_cond_signal(&worker->has_work);
}

struct zn_job *zn_worker_take(struct zn_worker *worker)
{
    if (zn_worker_is_idle(worker))
        return NULL;
    if (worker->state == ZN_WORKER_NEW)
        start_thread(worker);
    if (worker->state == ZN_WORKER_NEW)
        return NULL;
    zn_mutex_lock(&worker->lock);
    struct zn_job *job = worker->first == worker->next ? NULL : worker->first;
    if (job)
        worker->first = job->next;
    zn_mutex_unlock(&worker->lock);
    return job;
}

bool zn_worker_is_this_thread(const struct zn_worker *worker)
{
    return zn_this_thread.worker == worker;
}

void zn_worker_join(struct zn_worker *worker)
{
    if (worker->state == ZN_WORKER_JOINED)
        return;
    zn_mutex_lock(&worker->lock);
    worker->must_exit = true;
    zn_cond_signal(&worker->has_work);
    zn_mutex_unlock(&worker->lock);
    if (worker->pool)
        leave_pool(worker);
    else if (worker->state == ZN_WORKER_STARTED)
        zn_thread_join(worker->thread);
    else
        run(worker);
    worker->state = ZN_WORKER_JOINED;
}

void zn_worker_close(struct zn_worker *worker)
{
    assert(worker->state == ZN_WORKER_JOINED);
    assert(zn_worker_is_idle(worker));
    pthread_cond_destroy(&worker->has_work);
    pthread_mutex_destroy(&worker->lock);
}
