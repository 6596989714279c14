/* SPDX-License-Identifier: MIT */
/*
 * A thread for work that may block, beside an event loop. Jobs run in order, and the loop takes
 * each one back when it has ended. Like address.c and file.c, this is built on the rest of os/.
 *
 * Many workers can share the threads of a pool instead. The workers take turns, one job at a time.
 * A pool starts another thread for each thread that is blocked in a job, so that no worker delays
 * another.
 *
 * Waking a thread costs more than most jobs do. So the jobs that one turn of the loop submits can
 * form a batch, for which the pool wakes a single thread. If jobs still wait after ZN_POOL_HELP_US,
 * the pool wakes a thread for each of them.
 */
#ifndef ZN_OS_WORKER_H
#define ZN_OS_WORKER_H

#include <pthread.h>
#include <stdint.h>

#include "os/signals.h"

struct zn_job {
    struct zn_job *next;
    void (*work)(void *arg); /* runs in the worker's thread */
    void *arg;
};

struct zn_pool {
    /* Used only by the loop. */
    const sigset_t *wanted_mask;
    unsigned threads_max;
    uint64_t next_check_us; /* when to check for blocked threads */
    uint64_t next_help_us;  /* when to wake more threads for a batch that is taking long */
    bool is_batching;
    /* The number of workers that have joined the pool's queue during the current batch. No thread
     * has been woken for them yet. */
    unsigned batch_n;

    pthread_mutex_t lock; /* protects the remaining members */
    pthread_cond_t has_work;
    struct zn_worker *first, *last; /* the workers that wait for a thread */
    unsigned waiting_n;
    /* The threads exit only when the pool is closed, because a child process that a job has forked
     * is killed when the forking thread exits. */
    struct zn_pool_thread *threads;
    unsigned threads_n, busy_n;
    bool must_exit;
};

struct zn_worker {
    /* Called in the worker's thread after each job, to tell the loop to take the job. */
    void (*wake)(void *arg);
    void *wake_arg;
    struct zn_pool *pool; /* NULL: the worker has its own thread */
    /* The next worker that waits for one of the pool's threads. Protected by the pool's lock. */
    struct zn_worker *next_in_pool;

    /* Used only by the loop. */
    enum { ZN_WORKER_NEW, ZN_WORKER_STARTED, ZN_WORKER_JOINED } state;
    pthread_t thread;
    const sigset_t *wanted_mask;
    sigset_t mask; /* a copy of *wanted_mask for the thread that is starting */

    pthread_mutex_t lock; /* protects the remaining members */
    pthread_cond_t has_work;
    struct zn_job *first, *last;
    struct zn_job *next; /* the job that is running, or runs next; the jobs before it have ended */
    bool must_exit;      /* the thread must exit when no job is left */
    /* The worker is waiting in the pool, or is using one of the pool's threads. */
    bool is_in_pool;
};

/* Initializes a worker with its own thread. If its jobs run the program's callbacks, `mask` is the
 * thread's signal mask, which is read when the thread starts. If `mask` is NULL, the thread
 * receives no signals. */
void zn_worker_open(struct zn_worker *worker, const sigset_t *mask, void (*wake)(void *arg),
                    void *wake_arg);
/* Like zn_worker_open(), for a worker that shares the threads of `pool`. */
void zn_worker_open_in(struct zn_worker *worker, struct zn_pool *pool, void (*wake)(void *arg),
                       void *wake_arg);
/* Waits for all jobs, which can then be taken. Call it only after the loop has ended, or while the
 * worker is idle. A job that is submitted later runs inside zn_worker_submit(). Idempotent. */
void zn_worker_join(struct zn_worker *worker);
/* Closes the worker. Call it after zn_worker_join(), once all jobs have been taken. */
void zn_worker_close(struct zn_worker *worker);

/* Queues a job. The first job starts the thread. Only the loop may call this function,
 * zn_worker_take() and zn_worker_is_idle(). */
void zn_worker_submit(struct zn_worker *worker, struct zn_job *job, void (*work)(void *arg),
                      void *arg);
/* Removes and returns the oldest job if it has ended, and otherwise returns NULL. The job may then
 * be freed, or submitted again. */
struct zn_job *zn_worker_take(struct zn_worker *worker);
/* Whether every job has been taken. */
static inline bool zn_worker_is_idle(const struct zn_worker *worker) { return !worker->first; }

/* Returns whether the caller is running inside the `work` function of one of this worker's jobs. */
bool zn_worker_is_this_thread(const struct zn_worker *worker);

/* Initializes a pool, without starting a thread. See zn_worker_open() for `mask`. */
void zn_pool_open(struct zn_pool *pool, const sigset_t *mask, unsigned threads_max);
/* Closes the pool. Call it after zn_worker_join() has been called for all of the pool's workers. */
void zn_pool_close(struct zn_pool *pool);
/* Begins a batch of jobs: until the next zn_pool_turn(), submitting a job wakes no thread. */
void zn_pool_begin_batch(struct zn_pool *pool);
/* Wakes a thread for the jobs submitted since zn_pool_begin_batch(), and starts new threads in
 * place of blocked ones. Call it in each turn of the loop, after all jobs were submitted. Returns
 * the time at which it must be called again, or UINT64_MAX. */
uint64_t zn_pool_turn(struct zn_pool *pool, uint64_t now_us);

#endif
