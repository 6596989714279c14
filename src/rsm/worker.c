/* SPDX-License-Identifier: MIT */
#include "rsm/group.h"
#include "os/thread.h"

static void *run(void *arg)
{
    struct zn_worker *w = arg;
    zn_mutex_lock(&w->lock);
    while (w->next || !w->ending) {
        struct zn_job *job = w->next;
        if (!job) {
            zn_cond_wait(&w->due, &w->lock);
            continue;
        }
        zn_mutex_unlock(&w->lock);
        job->work(job);
        zn_mutex_lock(&w->lock);
        w->next = job->next;
        if (!atomic_exchange(&job->raft->jobs_ended, true))
            zn_node_wake(job->raft->node);
    }
    zn_mutex_unlock(&w->lock);
    return NULL;
}

void zn_worker_open(struct zn_worker *w)
{
    pthread_mutex_init(&w->lock, NULL);
    pthread_cond_init(&w->due, NULL);
}

/* Without memory for a thread, the next job or turn tries again. */
static void start(struct zn_worker *w)
{
    if (!w->started)
        w->started = zn_thread_start(&w->thread, run, w);
}

void zn_worker_put(struct zn_worker *w, struct zn_job *job, zmqnet_raft *raft,
                   void (*work)(struct zn_job *job), void (*done)(struct zn_job *job))
{
    *job = (struct zn_job){.raft = raft, .work = work, .done = done};
    zn_mutex_lock(&w->lock);
    if (w->first)
        w->last->next = job;
    else
        w->first = job;
    w->last = job;
    w->next = w->next ? w->next : job;
    zn_cond_signal(&w->due);
    zn_mutex_unlock(&w->lock);
    start(w);
}

static struct zn_job *take_ended(struct zn_worker *w)
{
    zn_mutex_lock(&w->lock);
    struct zn_job *job = w->first == w->next ? NULL : w->first;
    if (job)
        w->first = job->next;
    zn_mutex_unlock(&w->lock);
    return job;
}

static void end_jobs(struct zn_worker *w)
{
    for (struct zn_job *job; (job = take_ended(w)) != NULL;)
        job->done(job);
}

void zn_worker_turn(struct zn_worker *w)
{
    if (!w->started && w->next)
        start(w);
    if (w->started)
        end_jobs(w);
}

void zn_worker_close(struct zn_worker *w)
{
    zn_mutex_lock(&w->lock);
    w->ending = true;
    zn_cond_signal(&w->due);
    zn_mutex_unlock(&w->lock);
    if (w->started)
        zn_thread_join(w->thread);
    else
        (void)run(w);
    end_jobs(w);
    pthread_cond_destroy(&w->due);
    pthread_mutex_destroy(&w->lock);
}
