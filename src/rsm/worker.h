/* SPDX-License-Identifier: MIT */
/*
 * A thread for work that may block, beside the loop of a node. Jobs run in order, and the loop
 * hears of the end of each, as with uv_queue_work() of libuv.
 */
#ifndef ZN_RSM_WORKER_H
#define ZN_RSM_WORKER_H

#include <pthread.h>
#include <stdbool.h>

#include "os/signals.h"
#include "storage/fault.h"

struct zn_job;
typedef void zn_job_fn(struct zn_job *job);

struct zn_job {
    struct zn_job *next;
    void *arg;             /* the worker's */
    zn_job_fn *work;       /* in the thread */
    zn_job_fn *done;       /* then, in the loop; may free the job, or submit it again */
    int rc;                /* the result of `work`, for `done` */
    struct zn_fault fault; /* set by `work` if storage has failed */
};

struct zn_worker {
    void (*wake)(void *arg); /* in the thread, after each job: the loop should poll */
    void *arg;

    /* The loop's. */
    bool is_started;
    pthread_t thread;
    const sigset_t *wanted_mask;
    sigset_t mask; /* its copy for the starting thread */

    pthread_mutex_t lock; /* for the rest */
    pthread_cond_t has_work;
    struct zn_job *first, *last;
    struct zn_job *next; /* runs, or is the next to run; those before it have ended */
    bool is_closing;
};

/* `mask`: the signal mask, if jobs run the program's callbacks; it is read when the thread starts.
 * NULL: the thread takes no signals. */
void zn_worker_open(struct zn_worker *worker, const sigset_t *mask, void (*wake)(void *arg),
                    void *arg);
/* From the loop. The first job starts the thread. */
void zn_worker_submit(struct zn_worker *worker, struct zn_job *job, zn_job_fn *work,
                      zn_job_fn *done);
/* From the loop: calls `done` of the jobs that have ended. */
void zn_worker_poll(struct zn_worker *worker);
/* Whether the caller is the `work` of one of its jobs. */
bool zn_worker_is_this_thread(const struct zn_worker *worker);
/* Whether every job has had its `done`. In the loop. */
bool zn_worker_is_idle(const struct zn_worker *worker);
/* After the end of the loop: waits for all jobs, and calls `done` of each. Idempotent. */
void zn_worker_close(struct zn_worker *worker);

#endif
