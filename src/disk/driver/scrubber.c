/* SPDX-License-Identifier: MIT */
#include <assert.h>

#include "base/simulation.h"
#include "disk/driver/internal.h"
#include "disk/driver/limits.h"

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
                        zn_damaged_files_judge_wal(dir, &job->fault));
}

static int step_in_log(struct zn_logdir *files, struct zn_file_job *file_job)
{
    struct zn_log_scrub_job *job = (struct zn_log_scrub_job *)file_job;
    struct zn_fault *fault = &file_job->fault;
    if (!job->log_job.is_unopened)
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
static void report_damaged_backup(struct zn_logstore *store, const struct zn_fault *fault)
{
    bool is_damaged = fault->error == 0 || fault->is_unreadable;
    if (is_damaged && !store->scrubber.has_damaged_backup)
        zn_jobs_notice(store, ZN_LOGSTORE_DAMAGED_BACKUP, fault);
    store->scrubber.has_damaged_backup |= is_damaged;
    if (!is_damaged)
        zn_scrub_request(&store->dir->scrubber.schedule);
}

static bool is_of_backup(const struct zn_logstore *store, const struct zn_fault *fault)
{
    struct zn_datafile file;
    return !store->has_log && zn_datafile_parse(fault->file, ZN_IN_SUBDIRECTORY, &file) &&
           file.kind == ZN_DATAFILE_SNAPSHOT;
}

static void stepped_in_log(struct zn_directory *dir, struct zn_log_job *log_job)
{
    struct zn_scrub *scrub = &dir->scrubber.log.scrub;
    struct zn_logstore *store = log_job->slot->store;
    const struct zn_fault *fault = &log_job->job.fault;
    bool is_given_up = true;
    dir->scrubber.is_at_log = false;
    end_step(dir);
    if (log_job->job.rc == 0)
        return;
    if (log_job->is_unopened)
        zn_jobs_notice_of(dir, log_job->slot, ZN_LOGSTORE_UNOPENED_IS_DAMAGED, fault);
    else if (is_of_backup(store, fault))
        report_damaged_backup(store, fault);
    else
        is_given_up = zn_logstore_judge_read(store, fault);
    if (scrub->kind != ZN_DATAFILE_SUBDIRECTORY)
        end_failed_step(dir, scrub, fault, is_given_up);
}

static void end_pass(struct zn_directory *dir)
{
    struct zn_scrubber *scrubber = &dir->scrubber;
    scrubber->wal.scrub = (struct zn_scrub){0};
    scrubber->schedule.next_step_us = dir->now_us + ZN_SCRUB_PAUSE_US;
    zn_jobs_broadcast(dir, &(struct zn_logstore_completion){
                               ZN_LOGSTORE_SCRUBBED,
                               .scrubbed.took_us = dir->now_us - scrubber->schedule.begun_us,
                               .scrubbed.is_first = !scrubber->has_scrubbed,
                           });
    scrubber->has_scrubbed = true;
}

static void turn_to(struct zn_scrubber *scrubber, struct zn_log_slot *slot)
{
    scrubber->slot = slot;
    scrubber->log.scrub = ZN_SCRUB_OF_LOG;
}

/* A store that has stopped has nothing to say, and one that waits for a file reads it anyway. */
static bool is_left_out(const struct zn_log_slot *slot)
{
    const struct zn_logstore *store = slot->store;
    if (slot->is_deleting || slot->storage_id == 0)
        return true;
    return store && (store->is_stopped || zn_logstore_is_waiting(store));
}

static void step(struct zn_directory *dir)
{
    struct zn_scrubber *scrubber = &dir->scrubber;
    if (!scrubber->slot) {
        if (zn_scrub_plan_wal(&scrubber->wal.scrub, &dir->wal)) {
            scrubber->is_at_wal = true;
            zn_jobs_submit_wal(dir, &scrubber->wal.job, step_in_wal, stepped_in_wal);
            return;
        }
        turn_to(scrubber, dir->slots);
    }
    while (scrubber->slot &&
           (scrubber->log.scrub.kind == ZN_DATAFILE_SUBDIRECTORY || is_left_out(scrubber->slot)))
        turn_to(scrubber, scrubber->slot->next);
    if (!scrubber->slot) {
        end_pass(dir);
        return;
    }
    scrubber->is_at_log = true;
    zn_jobs_submit_for_log(dir, scrubber->slot, &scrubber->log.log_job, step_in_log,
                           stepped_in_log);
}

/* ---- the quick check of the WAL ---- */

static int check_wal(struct zn_datadir *files, struct zn_wal_job *job)
{
    return zn_quick_check_wal(&((struct zn_wal_scrub_job *)job)->check, files, &job->fault);
}

static void wal_checked(struct zn_directory *dir, struct zn_wal_job *job)
{
    struct zn_scrubber *scrubber = &dir->scrubber;
    scrubber->is_at_wal = false;
    scrubber->next_check_us = dir->now_us + ZN_SCRUB_PAUSE_US;
    if (scrubber->wal.check.is_lock_touched)
        zn_scrub_request(&scrubber->schedule);
    ZN_SOMETIMES(job->rc != 0, "a light scrub finds a bad file");
    if (job->rc != 0)
        zn_damaged_files_judge_wal(dir, &job->fault);
}

void zn_scrubber_tick(struct zn_directory *dir)
{
    struct zn_scrubber *scrubber = &dir->scrubber;
    assert(!scrubber->is_at_wal);
    if (dir->now_us >= scrubber->next_check_us) {
        zn_quick_check_plan(&scrubber->wal.check, &dir->wal);
        scrubber->is_at_wal = true;
        zn_jobs_submit_wal(dir, &scrubber->wal.job, check_wal, wal_checked);
    } else if (!scrubber->is_at_log && !zn_directory_backs_off(dir, ZN_WORK_SCRUB) &&
               zn_scrub_take_turn(&scrubber->schedule, &scrubber->wal.scrub, dir->now_us)) {
        step(dir);
    }
}

/* ---- that of a log ---- */

/* Those of all logs together come no oftener than the steps of a pass; and not all at once. */
static uint64_t check_pause_us(const struct zn_logstore *store)
{
    uint64_t pause_us = store->slot ? ZN_SCRUB_STEP_US * store->dir->slots_n : 0;
    if (pause_us <= ZN_SCRUB_PAUSE_US)
        return ZN_SCRUB_PAUSE_US;
    return pause_us / 2 + store->slot->storage_id % pause_us;
}

static int check_log(struct zn_logdir *files, struct zn_file_job *file_job)
{
    struct zn_quick_check_job *job = (struct zn_quick_check_job *)file_job;
    job->is_unsure = files->mirror.is_unsure;
    return zn_quick_check_log(files, job->damaged_moved, &file_job->fault);
}

static void log_checked(struct zn_logstore *store, struct zn_file_job *job)
{
    store->scrubber.next_us = store->now_us + check_pause_us(store);
    if (store->is_stopped)
        return;
    if (store->scrubber.job.is_unsure) /* one of its copies may be torn */
        zn_metadata_writer_rewrite(store);
    if (job->rc != 0 && is_of_backup(store, &job->fault))
        report_damaged_backup(store, &job->fault);
    else if (job->rc != 0)
        zn_logstore_judge_read(store, &job->fault);
}

void zn_scrubber_tick_log(struct zn_logstore *store)
{
    struct zn_quick_checker *scrubber = &store->scrubber;
    if (scrubber->next_us == 0) /* recovery has just read everything */
        scrubber->next_us = store->now_us + check_pause_us(store);
    if (store->now_us < scrubber->next_us)
        return;
    scrubber->next_us = UINT64_MAX;
    scrubber->job.damaged_moved = store->damaged.moved;
    zn_jobs_submit(store, &scrubber->job.job, check_log, log_checked);
}
