/* SPDX-License-Identifier: MIT */
/*
 * A thread for work that may block, beside an event loop. Jobs run in order, and the loop takes
 * each one back when it has ended. Like address.c and file.c, this is built on the rest of os/.
 *
 * Many workers can share the threads of a pool instead. They take turns, a job at a time. A pool
 * starts another thread for each one that a job holds up, so that one worker delays no other.
 *
 * Waking a thread costs more than most jobs do. So the jobs that one turn of the loop submits can
 * form a batch, for which the pool wakes a single thread. If jobs still wait after ZN_POOL_HELP_US,
 * the pool wakes a thread for each of them.
 */
#ifndef ZN_OS_WORKER_H
#define ZN_OS_WORKER_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "os/signals.h"

struct zn_job {
    struct zn_job *next;
    void (*work)(void *arg); /* in the thread */
    void *arg;
};

struct zn_pool {
    /* The loop's. */
    const sigset_t *wanted_mask;
    unsigned threads_max;
    uint64_t next_check_us; /* for threads that are blocked */
    uint64_t next_help_us;  /* for a batch that takes long */
    bool is_batching;
    unsigned batch_n; /* workers for which no thread was woken */

    pthread_mutex_t lock; /* for the rest */
    pthread_cond_t has_work;
    struct zn_worker *first, *last; /* that wait for a thread */
    unsigned waiting_n;
    /* They exit only with the pool: the child of a job is killed when its thread does. */
    struct zn_pool_thread *threads;
    unsigned threads_n, busy_n;
    bool must_exit;
};

struct zn_worker {
    void (*wake)(void *arg); /* in the thread, after each job: the loop should take it */
    void *wake_arg;
    struct zn_pool *pool;           /* NULL: it has a thread of its own */
    struct zn_worker *next_in_pool; /* under the pool's lock */

    /* The loop's. */
    enum { ZN_WORKER_NEW, ZN_WORKER_STARTED, ZN_WORKER_JOINED } state;
    pthread_t thread;
    const sigset_t *wanted_mask;
    sigset_t mask; /* its copy for the starting thread */

    pthread_mutex_t lock; /* for the rest */
    pthread_cond_t has_work;
    struct zn_job *first, *last;
    struct zn_job *next; /* runs, or is the next to run; those before it have ended */
    bool must_exit;      /* when no job is left */
    bool is_in_pool;     /* it waits there, or has one of its threads */
};

/* `mask`: the signal mask, if jobs run the program's callbacks; it is read when the thread starts.
 * NULL: the thread takes no signals. */
void zn_worker_open(struct zn_worker *worker, const sigset_t *mask, void (*wake)(void *arg),
                    void *wake_arg);
/* In its place. */
void zn_worker_open_in(struct zn_worker *worker, struct zn_pool *pool, void (*wake)(void *arg),
                       void *wake_arg);
/* After the end of the loop, or if it is idle: waits for all jobs, which can then be taken. A
 * later job runs within zn_worker_submit(). Idempotent. */
void zn_worker_join(struct zn_worker *worker);
/* After that, once all are taken. */
void zn_worker_close(struct zn_worker *worker);

/* From the loop, like the next two. The first job starts the thread. */
void zn_worker_submit(struct zn_worker *worker, struct zn_job *job, void (*work)(void *arg),
                      void *arg);
/* The oldest job, if it has ended; else NULL. It may be freed, or submitted again. */
struct zn_job *zn_worker_take(struct zn_worker *worker);
/* Whether every job has been taken. */
static inline bool zn_worker_is_idle(const struct zn_worker *worker) { return !worker->first; }

/* Whether the caller is the `work` of one of its jobs. */
bool zn_worker_is_this_thread(const struct zn_worker *worker);

/* `mask` as for a worker. Starts no thread. */
void zn_pool_open(struct zn_pool *pool, const sigset_t *mask, unsigned threads_max);
/* After zn_worker_join() for all its workers. */
void zn_pool_close(struct zn_pool *pool);
/* From now until zn_pool_turn(), submitting a job wakes no thread. */
void zn_pool_begin_batch(struct zn_pool *pool);
/* In each turn of the loop, after any job was submitted: starts the batch, and replaces the threads
 * that are blocked. Returns when it is due again; or UINT64_MAX. */
uint64_t zn_pool_turn(struct zn_pool *pool, uint64_t now_us);

#endif
