/* SPDX-License-Identifier: MIT */
#include "rsm/worker.h"

#include "os/thread.h"

static void run(struct zn_worker *worker)
{
    zn_mutex_lock(&worker->lock);
    while (worker->next || !worker->is_closing) {
        struct zn_job *job = worker->next;
        if (!job) {
            zn_cond_wait(&worker->has_work, &worker->lock);
            continue;
        }
        zn_mutex_unlock(&worker->lock);
        const void *outer = zn_this_thread.worker; /* see zn_worker_close() */
        zn_this_thread.worker = worker;
        job->work(job);
        zn_this_thread.worker = outer;
        zn_mutex_lock(&worker->lock);
        worker->next = job->next;
        zn_mutex_unlock(&worker->lock); /* or the loop would wake up only to wait for it */
        worker->wake(worker->arg);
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
                    void *arg)
{
    *worker = (struct zn_worker){.wake = wake, .arg = arg, .wanted_mask = mask};
    pthread_mutex_init(&worker->lock, NULL);
    pthread_cond_init(&worker->has_work, NULL);
}

/* Without memory for a thread, the next job or poll tries again. */
static void start_thread(struct zn_worker *worker)
{
    if (worker->is_started)
        return;
    if (worker->wanted_mask)
        worker->mask = *worker->wanted_mask;
    worker->is_started = zn_thread_start(&worker->thread, thread_main, worker);
}

void zn_worker_submit(struct zn_worker *worker, struct zn_job *job, zn_job_fn *work,
                      zn_job_fn *done)
{
    *job = (struct zn_job){.arg = worker->arg, .work = work, .done = done};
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
    start_thread(worker);
}

static struct zn_job *take_ended(struct zn_worker *worker)
{
    if (zn_worker_is_idle(worker))
        return NULL;
    zn_mutex_lock(&worker->lock);
    struct zn_job *job = worker->first == worker->next ? NULL : worker->first;
    if (job)
        worker->first = job->next;
    zn_mutex_unlock(&worker->lock);
    return job;
}

static void finish_ended(struct zn_worker *worker)
{
    for (struct zn_job *job = take_ended(worker); job; job = take_ended(worker))
        job->done(job);
}

void zn_worker_poll(struct zn_worker *worker)
{
    if (!worker->is_started && worker->next)
        start_thread(worker);
    if (worker->is_started)
        finish_ended(worker);
}

bool zn_worker_is_this_thread(const struct zn_worker *worker)
{
    return zn_this_thread.worker == worker;
}

bool zn_worker_is_idle(const struct zn_worker *worker) { return worker->first == NULL; }

void zn_worker_close(struct zn_worker *worker)
{
    if (worker->is_closing)
        return;
    zn_mutex_lock(&worker->lock);
    worker->is_closing = true;
    zn_cond_signal(&worker->has_work);
    zn_mutex_unlock(&worker->lock);
    if (worker->is_started)
        zn_thread_join(worker->thread);
    else
        run(worker);
    finish_ended(worker);
    pthread_cond_destroy(&worker->has_work);
    pthread_mutex_destroy(&worker->lock);
}
