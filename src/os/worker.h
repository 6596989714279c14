/* SPDX-License-Identifier: MIT */
/*
 * A thread for work that may block, beside an event loop. Jobs run in order, and the loop takes
 * each one back when it has ended. Like address.c and file.c, this is built on the rest of os/.
 */
#ifndef ZN_OS_WORKER_H
#define ZN_OS_WORKER_H

#include <pthread.h>
#include <stdbool.h>

#include "os/signals.h"

struct zn_job {
    struct zn_job *next;
    void (*work)(void *arg); /* in the thread */
    void *arg;
};

struct zn_worker {
    void (*wake)(void *arg); /* in the thread, after each job: the loop should take it */
    void *wake_arg;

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
};

/* `mask`: the signal mask, if jobs run the program's callbacks; it is read when the thread starts.
 * NULL: the thread takes no signals. */
void zn_worker_open(struct zn_worker *worker, const sigset_t *mask, void (*wake)(void *arg),
                    void *wake_arg);
/* After the end of the loop: waits for all jobs, which can then be taken. A later job runs within
 * zn_worker_submit(). Idempotent. */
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

#endif
