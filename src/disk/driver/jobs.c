/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <string.h>

#include "disk/driver/internal.h"
#include "disk/driver/limits.h"
#include "disk/files/limits.h"
#include "os/thread.h"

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

void zn_jobs_submit(struct zn_logstore *store, struct zn_file_job *job,
                    int (*run)(struct zn_logdir *files, struct zn_file_job *job),
                    void (*end)(struct zn_logstore *store, struct zn_file_job *job))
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
    struct zn_log_job *log_job = arg;
    struct zn_file_job *job = &log_job->job;
    job->rc =
        zn_logdir_read(&log_job->unopened, log_job->unopened.parent, log_job->name, &job->fault);
    job->rc = job->run(&log_job->unopened, job);
    zn_logdir_close(&log_job->unopened);
}

/* If the store has left, the loop has ended. */
static void end_log_job(struct zn_logstore *store, struct zn_file_job *job)
{
    struct zn_log_job *log_job = (struct zn_log_job *)job;
    if (store->slot)
        log_job->end(store->dir, log_job);
}

void zn_jobs_submit_for_log(struct zn_directory *dir, struct zn_log_slot *slot,
                            struct zn_log_job *log_job,
                            int (*run)(struct zn_logdir *files, struct zn_file_job *job),
                            void (*end)(struct zn_directory *dir, struct zn_log_job *log_job))
{
    assert(dir->stores);
    log_job->slot = slot;
    log_job->end = end;
    log_job->is_unopened = !slot->store;
    if (slot->store) {
        zn_jobs_submit(slot->store, &log_job->job, run, end_log_job);
        return;
    }
    memcpy(log_job->name, slot->name, sizeof log_job->name);
    log_job->unopened.parent = &dir->files;
    log_job->job = (struct zn_file_job){.run = run};
    zn_worker_submit(&dir->unopened_worker, &log_job->job.job, run_unopened, log_job);
}

bool zn_jobs_end_one(struct zn_directory *dir)
{
    struct zn_wal_job *job = (struct zn_wal_job *)zn_worker_take(&dir->worker);
    if (job) {
        job->end(dir, job);
        return true;
    }
    struct zn_log_job *log_job = (struct zn_log_job *)zn_worker_take(&dir->unopened_worker);
    if (log_job)
        log_job->end(dir, log_job);
    return log_job != NULL;
}

/* ---- completions ---- */

struct zn_logstore_completion *zn_jobs_notice(struct zn_logstore *store,
                                              enum zn_logstore_completion_type type,
                                              const struct zn_fault *fault)
{
    struct zn_completions *completions = &store->completions;
    assert(completions->n < ZN_LOGSTORE_COMPLETIONS_MAX);
    struct zn_logstore_completion *completion = &completions->at[completions->n++];
    if (store->stores && store->slot && !store->is_listed_as_due) {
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

struct zn_logstore_completion *zn_jobs_complete(struct zn_logstore *store,
                                                enum zn_logstore_completion_type type,
                                                const struct zn_file_job *job)
{
    struct zn_logstore_completion *completion = zn_jobs_notice(store, type, &job->fault);
    completion->rc = job->rc;
    return completion;
}

void zn_jobs_broadcast(struct zn_directory *dir, const struct zn_logstore_completion *notice)
{
    for (struct zn_log_slot *slot = dir->slots; slot; slot = slot->next) {
        if (!zn_log_slot_runs(slot))
            continue;
        if (notice->type == ZN_LOGSTORE_SCRUBBED && slot->store->options.pool)
            continue; /* it would only wake them all */
        struct zn_logstore_completion *copy = zn_jobs_notice(slot->store, notice->type, NULL);
        *copy = *notice;
        copy->is_shared = true;
    }
}

struct zn_fault zn_fault_located(const struct zn_fault *fault, const struct zn_log_slot *slot)
{
    struct zn_fault located = *fault;
    struct zn_datafile file;
    if (zn_datafile_parse(fault->file, ZN_IN_SUBDIRECTORY, &file))
        snprintf(located.file, sizeof located.file, "%s/%s",
                 zn_datafile_subdirectory(slot->name).name, file.name);
    return located;
}

void zn_jobs_notice_of(struct zn_directory *dir, const struct zn_log_slot *slot,
                       enum zn_logstore_completion_type type, const struct zn_fault *fault)
{
    const struct zn_log_slot *teller = dir->slots;
    while (teller && !zn_log_slot_runs(teller))
        teller = teller->next;
    if (teller)
        zn_jobs_notice(teller->store, type, NULL)->fault = zn_fault_located(fault, slot);
}

/* ---- the back-off ---- */

bool zn_logstore_backs_off(const struct zn_logstore *store, enum zn_logstore_work work,
                           uint64_t now_us)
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

void zn_jobs_failed(struct zn_logstore *store, enum zn_logstore_work work,
                    const struct zn_fault *fault)
{
    if (note_failure(&store->backoffs[work], fault, store->now_us))
        zn_jobs_notice(store, ZN_LOGSTORE_FAILING, fault)->work = work;
}

void zn_jobs_track(struct zn_logstore *store, enum zn_logstore_work work,
                   const struct zn_file_job *job)
{
    if (job->rc != 0)
        zn_jobs_failed(store, work, &job->fault);
    else if (note_success(&store->backoffs[work]))
        zn_jobs_notice(store, ZN_LOGSTORE_WORKING, NULL)->work = work;
}

void zn_jobs_track_wal(struct zn_directory *dir, enum zn_logstore_work work, int rc,
                       const struct zn_fault *fault)
{
    struct zn_backoff *backoff = &dir->backoffs[work];
    if (rc != 0 && note_failure(backoff, fault, dir->now_us))
        zn_jobs_broadcast(dir, &(struct zn_logstore_completion){ZN_LOGSTORE_FAILING,
                                                                .fault = *fault, .work = work});
    else if (rc == 0 && note_success(backoff))
        zn_jobs_broadcast(dir, &(struct zn_logstore_completion){ZN_LOGSTORE_WORKING, .work = work});
}
