/* SPDX-License-Identifier: MIT */
#include "os/worker.h"

#include <assert.h>

#include "os/thread.h"

static void run(struct zn_worker *worker)
{
    zn_mutex_lock(&worker->lock);
    while (worker->next || !worker->must_exit) {
        struct zn_job *job = worker->next;
        if (!job) {
            zn_cond_wait(&worker->has_work, &worker->lock);
            continue;
        }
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
    pthread_cond_init(&worker->has_work, NULL);
}

/* Without memory for a thread, the next submit or take tries again. */
static void start_thread(struct zn_worker *worker)
{
    if (worker->wanted_mask)
        worker->mask = *worker->wanted_mask;
    if (zn_thread_start(&worker->thread, thread_main, worker))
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
    zn_mutex_unlock(&worker->lock);
    zn_cond_signal(&worker->has_work);
    if (worker->state == ZN_WORKER_NEW)
        start_thread(worker);
    else if (worker->state == ZN_WORKER_JOINED)
        run(worker);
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
    if (worker->state == ZN_WORKER_STARTED)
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
