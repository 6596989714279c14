/* SPDX-License-Identifier: MIT */
#include <assert.h>

#include "base/simulation.h"
#include "store/internal.h"

/* ---- a pass ---- */

/* The directories of a node may share a disk, and so share the rate. */
static void end_step(struct zn_directory *dir)
{
    unsigned directories_n = dir->stores ? dir->stores->directories_n : 1;
    dir->scrubber.schedule.next_step_us = dir->now_us + ZN_SCRUB_STEP_US * directories_n;
}

/* is_given_up: the file of the fault is. */
static void end_failed_step(struct zn_directory *dir, struct zn_scrub *scrub,
                            const struct zn_fault *fault, bool is_given_up)
{
    ZN_SOMETIMES(fault->error == 0, "a pass of the scrubber finds a corrupt file");
    if (!is_given_up && fault->is_unreadable)
        zn_backoff_begin(&dir->backoffs[ZN_WORK_SCRUB], dir->now_us);
    else
        zn_scrub_skip(scrub);
}

static int step_in_wal(struct zn_datadir *files, struct zn_wal_job *job)
{
    return zn_scrub_wal_step(&((struct zn_wal_scrub_job *)job)->scrub, files, &job->fault);
}

static void stepped_in_wal(struct zn_directory *dir, struct zn_wal_job *job)
{
    dir->scrubber.is_at_wal = false;
    end_step(dir);
    if (job->rc != 0)
        end_failed_step(dir, &dir->scrubber.wal.scrub, &job->fault,
                        zn_bad_files_judge_wal(dir, &job->fault));
}

static int step_in_log(struct zn_logdir *files, struct zn_file_job *file_job)
{
    struct zn_log_scrub_job *job = (struct zn_log_scrub_job *)file_job;
    struct zn_fault *fault = &file_job->fault;
    if (!job->visit.is_unopened)
        return zn_scrub_log_step(&job->scrub, files, fault);

    /* Opening it has verified both copies of its metadata. */
    if (file_job->rc == 0 && files->metadata.storage_id == 0)
        file_job->rc = zn_fault_corrupt(fault, files->file.name, "it is missing or empty");
    if (file_job->rc != 0) {
        job->scrub.kind = ZN_DATAFILE_SUBDIRECTORY;
        return file_job->rc;
    }
    if (job->scrub.kind == ZN_DATAFILE_METADATA && fault->code != 0)
        return fault->code;
    files->trusted_snapshot = job->trusted_snapshot;
    int rc = zn_scrub_log_step(&job->scrub, files, fault);
    job->trusted_snapshot = files->trusted_snapshot;
    return rc;
}

/* The copy was never loaded, so memory cannot repair it, and a restart loses nothing. */
static void report_bad_backup(struct zn_store *store, const struct zn_fault *fault)
{
    bool is_bad = fault->error == 0 || fault->is_unreadable;
    if (is_bad && !store->scrubber.has_bad_backup)
        zn_jobs_notice(store, ZN_STORE_BAD_BACKUP, fault);
    store->scrubber.has_bad_backup |= is_bad;
    if (!is_bad)
        zn_scrub_request(&store->dir->scrubber.schedule);
}

static bool is_of_backup(const struct zn_store *store, const struct zn_fault *fault)
{
    struct zn_datafile file;
    return !store->has_log && zn_datafile_parse(fault->file, ZN_IN_SUBDIRECTORY, &file) &&
           file.kind == ZN_DATAFILE_SNAPSHOT;
}

static void stepped_in_log(struct zn_directory *dir, struct zn_visit *visit)
{
    struct zn_scrub *scrub = &dir->scrubber.log.scrub;
    struct zn_store *store = visit->resident->store;
    const struct zn_fault *fault = &visit->job.fault;
    bool is_given_up = true;
    dir->scrubber.is_at_log = false;
    end_step(dir);
    if (visit->job.rc == 0)
        return;
    if (visit->is_unopened)
        zn_jobs_notice_of(dir, visit->resident, ZN_STORE_UNOPENED_IS_BAD, fault);
    else if (is_of_backup(store, fault))
        report_bad_backup(store, fault);
    else
        is_given_up = zn_store_judge_read(store, fault);
    if (scrub->kind != ZN_DATAFILE_SUBDIRECTORY)
        end_failed_step(dir, scrub, fault, is_given_up);
}

static void end_pass(struct zn_directory *dir)
{
    struct zn_scrubber *scrubber = &dir->scrubber;
    scrubber->wal.scrub = (struct zn_scrub){0};
    scrubber->schedule.next_step_us = dir->now_us + ZN_SCRUB_PAUSE_US;
    zn_jobs_broadcast(dir, &(struct zn_store_completion){
                               ZN_STORE_SCRUBBED,
                               .scrubbed.took_us = dir->now_us - scrubber->schedule.begun_us,
                               .scrubbed.is_first = !scrubber->has_scrubbed,
                           });
    scrubber->has_scrubbed = true;
}

static void turn_to(struct zn_scrubber *scrubber, struct zn_resident *resident)
{
    scrubber->resident = resident;
    scrubber->log.scrub = ZN_SCRUB_OF_LOG;
}

/* A store that has stopped has nothing to say, and one that waits for a file reads it anyway. */
static bool is_left_out(const struct zn_resident *resident)
{
    const struct zn_store *store = resident->store;
    if (resident->is_deleting || resident->storage_id == 0)
        return true;
    return store && (store->is_stopped || zn_store_is_waiting(store));
}

static void step(struct zn_directory *dir)
{
    struct zn_scrubber *scrubber = &dir->scrubber;
    if (!scrubber->resident) {
        if (zn_scrub_plan_wal(&scrubber->wal.scrub, &dir->wal)) {
            scrubber->is_at_wal = true;
            zn_jobs_submit_wal(dir, &scrubber->wal.job, step_in_wal, stepped_in_wal);
            return;
        }
        turn_to(scrubber, dir->residents);
    }
    while (scrubber->resident && (scrubber->log.scrub.kind == ZN_DATAFILE_SUBDIRECTORY ||
                                  is_left_out(scrubber->resident)))
        turn_to(scrubber, scrubber->resident->next);
    if (!scrubber->resident) {
        end_pass(dir);
        return;
    }
    scrubber->is_at_log = true;
    zn_jobs_visit(dir, scrubber->resident, &scrubber->log.visit, step_in_log, stepped_in_log);
}

/* ---- the light scrub of the WAL ---- */

static int scrub_wal_lightly(struct zn_datadir *files, struct zn_wal_job *job)
{
    return zn_light_scrub_wal(&((struct zn_wal_scrub_job *)job)->light, files, &job->fault);
}

static void scrubbed_wal_lightly(struct zn_directory *dir, struct zn_wal_job *job)
{
    struct zn_scrubber *scrubber = &dir->scrubber;
    scrubber->is_at_wal = false;
    scrubber->next_light_us = dir->now_us + ZN_SCRUB_PAUSE_US;
    if (scrubber->wal.light.is_lock_touched)
        zn_scrub_request(&scrubber->schedule);
    ZN_SOMETIMES(job->rc != 0, "a light scrub finds a bad file");
    if (job->rc != 0)
        zn_bad_files_judge_wal(dir, &job->fault);
}

void zn_scrubber_tick(struct zn_directory *dir)
{
    struct zn_scrubber *scrubber = &dir->scrubber;
    assert(!scrubber->is_at_wal);
    if (dir->now_us >= scrubber->next_light_us) {
        zn_light_scrub_plan(&scrubber->wal.light, &dir->wal);
        scrubber->is_at_wal = true;
        zn_jobs_submit_wal(dir, &scrubber->wal.job, scrub_wal_lightly, scrubbed_wal_lightly);
    } else if (!scrubber->is_at_log && !zn_directory_backs_off(dir, ZN_WORK_SCRUB) &&
               zn_scrub_take_turn(&scrubber->schedule, &scrubber->wal.scrub, dir->now_us)) {
        step(dir);
    }
}

/* ---- that of a log ---- */

/* Those of all logs together come no oftener than the steps of a pass; and not all at once. */
static uint64_t light_pause_us(const struct zn_store *store)
{
    uint64_t pause_us = store->resident ? ZN_SCRUB_STEP_US * store->dir->residents_n : 0;
    if (pause_us <= ZN_SCRUB_PAUSE_US)
        return ZN_SCRUB_PAUSE_US;
    return pause_us / 2 + store->resident->storage_id % pause_us;
}

static int scrub_log_lightly(struct zn_logdir *files, struct zn_file_job *file_job)
{
    struct zn_light_scrub_job *job = (struct zn_light_scrub_job *)file_job;
    job->is_unsure = files->mirror.is_unsure;
    return zn_light_scrub_log(files, job->bad_moved, &file_job->fault);
}

static void scrubbed_log_lightly(struct zn_store *store, struct zn_file_job *job)
{
    store->scrubber.next_us = store->now_us + light_pause_us(store);
    if (store->is_stopped)
        return;
    if (store->scrubber.job.is_unsure) /* one of its copies may be torn */
        zn_metadata_writer_rewrite(store);
    if (job->rc != 0 && is_of_backup(store, &job->fault))
        report_bad_backup(store, &job->fault);
    else if (job->rc != 0)
        zn_store_judge_read(store, &job->fault);
}

void zn_scrubber_tick_log(struct zn_store *store)
{
    struct zn_light_scrubber *scrubber = &store->scrubber;
    if (scrubber->next_us == 0) /* recovery has just read everything */
        scrubber->next_us = store->now_us + light_pause_us(store);
    if (store->now_us < scrubber->next_us)
        return;
    scrubber->next_us = UINT64_MAX;
    scrubber->job.bad_moved = store->bad.moved;
    zn_jobs_submit(store, &scrubber->job.job, scrub_log_lightly, scrubbed_log_lightly);
}
