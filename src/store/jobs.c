/* SPDX-License-Identifier: MIT */
#include <assert.h>

#include "store/internal.h"

/* ---- jobs ---- */

static void run_job(void *arg)
{
    struct zn_file_job *job = arg;
    job->rc = job->run(job->dir, job);
}

void zn_jobs_submit(struct zn_store *store, struct zn_file_job *job,
                    int (*run)(struct zn_datadir *dir, struct zn_file_job *job),
                    void (*end)(struct zn_store *store, struct zn_file_job *job))
{
    assert(store->ring); /* before, the thread that opens the store has the directory */
    *job = (struct zn_file_job){.dir = &store->dir, .run = run, .end = end};
    zn_worker_submit(&store->worker, &job->job, run_job, job);
}

/* ---- completions ---- */

struct zn_store_completion *zn_jobs_notice(struct zn_store *store,
                                           enum zn_store_completion_type type,
                                           const struct zn_fault *fault)
{
    struct zn_completions *completions = &store->completions;
    assert(completions->n < ZN_STORE_COMPLETIONS_MAX);
    struct zn_store_completion *completion = &completions->at[completions->n++];
    completion->type = type;
    completion->rc = 0;
    if (fault) /* not cleared otherwise: it is long, and each append comes by here */
        completion->fault = *fault;
    return completion;
}

struct zn_store_completion *zn_jobs_complete(struct zn_store *store,
                                             enum zn_store_completion_type type,
                                             const struct zn_file_job *job)
{
    struct zn_store_completion *completion = zn_jobs_notice(store, type, &job->fault);
    completion->rc = job->rc;
    return completion;
}

/* ---- the back-off ---- */

bool zn_store_backs_off(const struct zn_store *store, enum zn_store_work work, uint64_t now_us)
{
    return now_us < store->backoffs[work].until_us;
}

void zn_jobs_back_off(struct zn_store *store, enum zn_store_work work)
{
    store->backoffs[work].until_us = store->now_us + ZN_RAFT_RETRY_US;
}

void zn_jobs_failed(struct zn_store *store, enum zn_store_work work, const struct zn_fault *fault)
{
    struct zn_backoff *backoff = &store->backoffs[work];
    if (!backoff->is_failing || backoff->error != fault->error)
        zn_jobs_notice(store, ZN_STORE_FAILING, fault)->work = work;
    backoff->is_failing = true;
    backoff->error = fault->error;
    zn_jobs_back_off(store, work);
}

void zn_jobs_forget_failure(struct zn_store *store, enum zn_store_work work)
{
    store->backoffs[work] = (struct zn_backoff){0};
}

void zn_jobs_track(struct zn_store *store, enum zn_store_work work, const struct zn_file_job *job)
{
    if (job->rc != 0) {
        zn_jobs_failed(store, work, &job->fault);
        return;
    }
    if (store->backoffs[work].is_failing)
        zn_jobs_notice(store, ZN_STORE_WORKING, NULL)->work = work;
    zn_jobs_forget_failure(store, work);
}
