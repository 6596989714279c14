/* SPDX-License-Identifier: MIT */
#include <semaphore.h>

#include "os/limits.h"
#include "os/worker.h"
#include "unit/unit.h"

struct task {
    struct zn_job job; /* first */
    sem_t *gate;       /* to wait for; may be NULL */
    int position;      /* among those that have run, from 1 */
    bool was_in_worker;
    pthread_t thread;
};

static struct zn_worker worker;
static sem_t woken;
static int run_n;

static void wake(void *arg) { sem_post(arg); }

static void work(void *arg)
{
    struct task *task = arg;
    if (task->gate)
        sem_wait(task->gate);
    task->position = ++run_n;
    task->was_in_worker = zn_worker_is_this_thread(&worker);
    task->thread = pthread_self();
}

static void submit(struct task *task) { zn_worker_submit(&worker, &task->job, work, task); }

static int open_worker(void **state)
{
    (void)state;
    run_n = 0;
    zn_worker_open(&worker, NULL, wake, &woken);
    return sem_init(&woken, 0, 0);
}

static int close_worker(void **state)
{
    (void)state;
    zn_worker_join(&worker);
    zn_worker_close(&worker);
    return sem_destroy(&woken);
}

#define CASE(name) TEST_WITH(name, open_worker, close_worker)

CASE(jobs_run_in_order_and_come_back_only_when_they_have_ended)
{
    sem_t gate;
    sem_init(&gate, 0, 0);
    struct task first = {.gate = &gate}, second = {0};
    submit(&first);
    submit(&second);
    assert_null(zn_worker_take(&worker));
    assert_false(zn_worker_is_this_thread(&worker));

    sem_post(&gate);
    sem_wait(&woken);
    sem_wait(&woken);
    assert_ptr_equal(zn_worker_take(&worker), &first);
    assert_false(zn_worker_is_idle(&worker));
    assert_ptr_equal(zn_worker_take(&worker), &second);
    assert_true(zn_worker_is_idle(&worker));
    assert_null(zn_worker_take(&worker));
    assert_true(first.position == 1 && second.position == 2);
    assert_true(first.was_in_worker && !pthread_equal(first.thread, pthread_self()));
    sem_destroy(&gate);
}

CASE(a_join_waits_for_all_jobs_and_later_ones_run_in_the_caller)
{
    struct task early = {0}, late = {0};
    submit(&early);
    zn_worker_join(&worker);
    assert_int_equal(early.position, 1);

    submit(&late);
    assert_true(late.was_in_worker && pthread_equal(late.thread, pthread_self()));
    assert_false(zn_worker_is_this_thread(&worker));
    assert_ptr_equal(zn_worker_take(&worker), &early);
    assert_ptr_equal(zn_worker_take(&worker), &late);
}

/* ---- a pool ---- */

enum { BLOCKED_N = 3 * ZN_POOL_THREADS };

static sem_t begun, released;

static void block(void *arg)
{
    (void)arg;
    sem_post(&begun);
    sem_wait(&released);
}

CASE(a_pool_replaces_the_threads_that_are_blocked)
{
    struct zn_pool pool;
    struct zn_worker workers[BLOCKED_N];
    struct zn_job jobs[BLOCKED_N][2];
    sem_init(&begun, 0, 0);
    sem_init(&released, 0, 0);
    zn_pool_open(&pool, NULL, 2 * BLOCKED_N);
    for (int i = 0; i < BLOCKED_N; i++) {
        zn_worker_open_in(&workers[i], &pool, wake, &woken);
        zn_worker_submit(&workers[i], &jobs[i][0], block, NULL);
        zn_worker_submit(&workers[i], &jobs[i][1], block, NULL);
    }
    uint64_t now_us = 0;
    for (int begun_n = 0; begun_n < BLOCKED_N; begun_n++) {
        assert_true(now_us > 0 || pool.threads_n == ZN_POOL_THREADS);
        for (int turn = 0; turn < 2 && begun_n > 0 && begun_n % ZN_POOL_THREADS == 0; turn++)
            zn_pool_turn(&pool, now_us += ZN_POOL_BLOCKED_US);
        sem_wait(&begun);
    }
    assert_int_equal(pool.threads_n, BLOCKED_N); /* a worker's second job gets none */

    for (int i = 0; i < 2 * BLOCKED_N; i++)
        sem_post(&released);
    for (int i = 0; i < BLOCKED_N; i++) {
        zn_worker_join(&workers[i]);
        assert_ptr_equal(zn_worker_take(&workers[i]), &jobs[i][0]);
        assert_ptr_equal(zn_worker_take(&workers[i]), &jobs[i][1]);
        zn_worker_close(&workers[i]);
    }
    zn_pool_close(&pool);
}

static void post_begun(void *arg)
{
    (void)arg;
    sem_post(&begun);
}

/* The batch wakes one of two idle threads. The test hangs unless the pool asks for a turn in time,
 * and wakes the other thread in that turn. */
CASE(a_job_that_blocks_holds_up_its_batch_only_until_the_other_threads_help)
{
    struct zn_pool pool;
    struct zn_worker workers[2];
    struct zn_job jobs[2];
    sem_init(&begun, 0, 0);
    sem_init(&released, 0, 0);
    zn_pool_open(&pool, NULL, ZN_POOL_THREADS);
    for (int i = 0; i < 2; i++)
        zn_worker_open_in(&workers[i], &pool, wake, &woken);

    /* In the first round the threads are new, and need not be woken. */
    for (uint64_t round = 0, now_us = 0; round < 100; round++) {
        zn_pool_begin_batch(&pool);
        zn_worker_submit(&workers[0], &jobs[0], block, NULL);
        zn_worker_submit(&workers[1], &jobs[1], post_begun, NULL);
        if (zn_pool_turn(&pool, now_us) <= now_us + ZN_POOL_HELP_US)
            zn_pool_turn(&pool, now_us += ZN_POOL_HELP_US);
        sem_wait(&begun);
        sem_wait(&begun);
        sem_post(&released);
        for (int i = 0; i < 2; i++)
            while (!zn_worker_take(&workers[i]))
                sem_wait(&woken);
    }
    for (int i = 0; i < 2; i++) {
        zn_worker_join(&workers[i]);
        zn_worker_close(&workers[i]);
    }
    zn_pool_close(&pool);
}
