/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <string.h>

#include "os/thread.h"
#include "store/internal.h"

/* ---- jobs ---- */

static void run_job(void *arg)
{
    struct zn_file_job *job = arg;
    if (job->is_suspended)
        zn_logdir_resume(job->files);
    job->rc = job->run(job->files, job);
    if (job->is_suspended)
        zn_logdir_suspend(job->files, job->rc != 0 ? &job->fault : NULL);
}

void zn_jobs_submit(struct zn_store *store, struct zn_file_job *job,
                    int (*run)(struct zn_logdir *files, struct zn_file_job *job),
                    void (*end)(struct zn_store *store, struct zn_file_job *job))
{
    assert(store->stores); /* before, the thread that opens the store has the files */
    *job = (struct zn_file_job){.files = &store->files, .run = run, .end = end};
    job->is_suspended = store->options.pool != NULL;
    zn_worker_submit(&store->worker, &job->job, run_job, job);
}

static void run_wal_job(void *arg)
{
    struct zn_wal_job *job = arg;
    zn_mutex_lock(&job->files->mutex);
    job->rc = job->run(job->files, job);
    zn_mutex_unlock(&job->files->mutex);
}

void zn_jobs_submit_wal(struct zn_directory *dir, struct zn_wal_job *job,
                        int (*run)(struct zn_datadir *files, struct zn_wal_job *job),
                        void (*end)(struct zn_directory *dir, struct zn_wal_job *job))
{
    assert(dir->stores);
    *job = (struct zn_wal_job){.files = &dir->files, .run = run, .end = end};
    zn_worker_submit(&dir->worker, &job->job, run_wal_job, job);
}

static void run_unopened(void *arg)
{
    struct zn_visit *visit = arg;
    struct zn_file_job *job = &visit->job;
    job->rc = zn_logdir_read(&visit->unopened, visit->unopened.parent, visit->name, &job->fault);
    job->rc = job->run(&visit->unopened, job);
    zn_logdir_close(&visit->unopened);
}

/* If the store has left, the loop has ended. */
static void end_visit(struct zn_store *store, struct zn_file_job *job)
{
    struct zn_visit *visit = (struct zn_visit *)job;
    if (store->resident)
        visit->end(store->dir, visit);
}

void zn_jobs_visit(struct zn_directory *dir, struct zn_resident *resident, struct zn_visit *visit,
                   int (*run)(struct zn_logdir *files, struct zn_file_job *job),
                   void (*end)(struct zn_directory *dir, struct zn_visit *visit))
{
    assert(dir->stores);
    visit->resident = resident;
    visit->end = end;
    visit->is_unopened = !resident->store;
    if (resident->store) {
        zn_jobs_submit(resident->store, &visit->job, run, end_visit);
        return;
    }
    memcpy(visit->name, resident->name, sizeof visit->name);
    visit->unopened.parent = &dir->files;
    visit->job = (struct zn_file_job){.run = run};
    zn_worker_submit(&dir->unopened_worker, &visit->job.job, run_unopened, visit);
}

bool zn_jobs_end_one(struct zn_directory *dir)
{
    struct zn_wal_job *job = (struct zn_wal_job *)zn_worker_take(&dir->worker);
    if (job) {
        job->end(dir, job);
        return true;
    }
    struct zn_visit *visit = (struct zn_visit *)zn_worker_take(&dir->unopened_worker);
    if (visit)
        visit->end(dir, visit);
    return visit != NULL;
}

/* ---- completions ---- */

struct zn_store_completion *zn_jobs_notice(struct zn_store *store,
                                           enum zn_store_completion_type type,
                                           const struct zn_fault *fault)
{
    struct zn_completions *completions = &store->completions;
    assert(completions->n < ZN_STORE_COMPLETIONS_MAX);
    struct zn_store_completion *completion = &completions->at[completions->n++];
    if (store->stores && store->resident && !store->is_listed_as_due) {
        store->is_listed_as_due = true;
        store->next_due = store->stores->due;
        store->stores->due = store;
    }
    completion->type = type;
    completion->is_shared = false;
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

void zn_jobs_broadcast(struct zn_directory *dir, const struct zn_store_completion *notice)
{
    for (struct zn_resident *resident = dir->residents; resident; resident = resident->next) {
        if (!zn_resident_runs(resident))
            continue;
        if (notice->type == ZN_STORE_SCRUBBED && resident->store->options.pool)
            continue; /* it would only wake them all */
        struct zn_store_completion *copy = zn_jobs_notice(resident->store, notice->type, NULL);
        *copy = *notice;
        copy->is_shared = true;
    }
}

struct zn_fault zn_fault_located(const struct zn_fault *fault, const struct zn_resident *resident)
{
    struct zn_fault located = *fault;
    struct zn_datafile file;
    if (zn_datafile_parse(fault->file, ZN_IN_SUBDIRECTORY, &file))
        snprintf(located.file, sizeof located.file, "%s/%s",
                 zn_datafile_subdirectory(resident->name).name, file.name);
    return located;
}

void zn_jobs_notice_of(struct zn_directory *dir, const struct zn_resident *resident,
                       enum zn_store_completion_type type, const struct zn_fault *fault)
{
    const struct zn_resident *teller = dir->residents;
    while (teller && !zn_resident_runs(teller))
        teller = teller->next;
    if (teller)
        zn_jobs_notice(teller->store, type, NULL)->fault = zn_fault_located(fault, resident);
}

/* ---- the back-off ---- */

bool zn_store_backs_off(const struct zn_store *store, enum zn_store_work work, uint64_t now_us)
{
    return now_us < store->backoffs[work].until_us;
}

void zn_backoff_begin(struct zn_backoff *backoff, uint64_t now_us)
{
    backoff->until_us = now_us + ZN_RAFT_RETRY_US;
}

/* Returns whether that is news. */
static bool note_failure(struct zn_backoff *backoff, const struct zn_fault *fault, uint64_t now_us)
{
    bool is_news = !backoff->is_failing || backoff->error != fault->error;
    backoff->is_failing = true;
    backoff->error = fault->error;
    zn_backoff_begin(backoff, now_us);
    return is_news;
}

static bool note_success(struct zn_backoff *backoff)
{
    bool is_news = backoff->is_failing;
    *backoff = (struct zn_backoff){0};
    return is_news;
}

void zn_jobs_failed(struct zn_store *store, enum zn_store_work work, const struct zn_fault *fault)
{
    if (note_failure(&store->backoffs[work], fault, store->now_us))
        zn_jobs_notice(store, ZN_STORE_FAILING, fault)->work = work;
}

void zn_jobs_track(struct zn_store *store, enum zn_store_work work, const struct zn_file_job *job)
{
    if (job->rc != 0)
        zn_jobs_failed(store, work, &job->fault);
    else if (note_success(&store->backoffs[work]))
        zn_jobs_notice(store, ZN_STORE_WORKING, NULL)->work = work;
}

void zn_jobs_track_wal(struct zn_directory *dir, enum zn_store_work work, int rc,
                       const struct zn_fault *fault)
{
    struct zn_backoff *backoff = &dir->backoffs[work];
    if (rc != 0 && note_failure(backoff, fault, dir->now_us))
        zn_jobs_broadcast(
            dir, &(struct zn_store_completion){ZN_STORE_FAILING, .fault = *fault, .work = work});
    else if (rc == 0 && note_success(backoff))
        zn_jobs_broadcast(dir, &(struct zn_store_completion){ZN_STORE_WORKING, .work = work});
}
