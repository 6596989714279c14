/* SPDX-License-Identifier: MIT */
/*
 * A thread for work that may block, beside the loop of a node: jobs run one after the other, and the loop hears of the
 * end of each (as with uv_queue_work() of libuv).
 */
#ifndef ZN_ORDERED_WORKER_H
#define ZN_ORDERED_WORKER_H

#include <pthread.h>
#include <stdbool.h>

#include "storage/fault.h"
#include "zmqnet_raft.h"

struct zn_job {
    struct zn_job *next;
    zmqnet_raft *raft;
    void (*work)(struct zn_job *job); /* in the thread */
    void (*done)(struct zn_job *job); /* then, in the loop; may free the job */
    int rc;                           /* the result of `work`, for `done` */
    struct zn_fault fault;            /* set by `work` if storage has failed */
};

struct zn_worker {
    pthread_mutex_t lock;
    pthread_cond_t due;
    struct zn_job *first, *last; /* in order; the loop takes those that have ended */
    struct zn_job *next;         /* runs, or is the next one to run; those before have ended */
    bool ending;
    bool started; /* of the loop, as is `thread` */
    pthread_t thread;
};

void zn_worker_open(struct zn_worker *w);
/* From the loop. The first job starts the thread. When the job has ended, its log gets a turn. */
void zn_worker_put(struct zn_worker *w, struct zn_job *job, zmqnet_raft *raft,
                   void (*work)(struct zn_job *job), void (*done)(struct zn_job *job));
/* From the loop: calls done() of the jobs that have ended. */
void zn_worker_turn(struct zn_worker *w);
/* After the end of the loop: waits for all jobs, and calls done() of each. */
void zn_worker_close(struct zn_worker *w);

#endif
