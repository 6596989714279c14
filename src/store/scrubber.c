/* SPDX-License-Identifier: MIT */
#include <assert.h>

#include "base/simulation.h"
#include "store/internal.h"
#include "store/wal_ring.h"

static void start(struct zn_store *store,
                  int (*run)(struct zn_datadir *dir, struct zn_file_job *job),
                  void (*end)(struct zn_store *store, struct zn_file_job *job))
{
    store->scrubber.is_busy = true;
    zn_jobs_submit(store, &store->scrubber.job.job, run, end);
}

/* ---- a pass ---- */

static int step(struct zn_datadir *dir, struct zn_file_job *job)
{
    return zn_scrub_step(&((struct zn_scrub_job *)job)->scrub, dir, &job->fault);
}

static void stepped(struct zn_store *store, struct zn_file_job *job)
{
    struct zn_scrubber *scrubber = &store->scrubber;
    scrubber->is_busy = false;
    if (job->rc != 0) {
        ZN_SOMETIMES(job->fault.error == 0, "a pass of the scrubber finds a corrupt file");
        bool is_given_up = zn_store_judge_read(store, &job->fault);
        if (!is_given_up && job->fault.is_unreadable) {
            zn_jobs_back_off(store, ZN_WORK_SCRUB);
            return;
        }
        zn_scrub_skip(&scrubber->job.scrub);
    }
    /* The stores of a node share a disk, and so the rate. */
    scrubber->schedule.next_step_us = store->now_us + ZN_SCRUB_STEP_US * store->ring->stores_n;
}

static void end_pass(struct zn_store *store)
{
    struct zn_scrubber *scrubber = &store->scrubber;
    scrubber->schedule.next_step_us = store->now_us + ZN_SCRUB_PAUSE_US;
    struct zn_store_completion *notice = zn_jobs_notice(store, ZN_STORE_SCRUBBED, NULL);
    notice->scrubbed.took_us = store->now_us - scrubber->schedule.begun_us;
    notice->scrubbed.is_first = !scrubber->has_scrubbed;
    scrubber->has_scrubbed = true;
}

/* Without a WAL, only the manifest knows whether there is the copy of a backup. */
static int step_without_log(struct zn_datadir *dir, struct zn_file_job *job)
{
    struct zn_scrub *scrub = &((struct zn_scrub_job *)job)->scrub;
    return zn_scrub_plan(scrub, &ZN_WAL_CLOSED, dir->manifest.snapshot_index) ? step(dir, job) : 0;
}

static void stepped_without_log(struct zn_store *store, struct zn_file_job *job)
{
    struct zn_scrubber *scrubber = &store->scrubber;
    struct zn_scrub *scrub = &scrubber->job.scrub;
    /* The copy was never loaded, so memory cannot repair it, and a restart loses nothing. */
    if (job->rc != 0 && scrub->kind == ZN_DATAFILE_SNAPSHOT) {
        bool is_bad = job->fault.error == 0 || job->fault.is_unreadable;
        if (is_bad && !store->has_wal && !scrubber->has_bad_backup)
            zn_jobs_notice(store, ZN_STORE_BAD_BACKUP, &job->fault);
        scrubber->has_bad_backup |= is_bad;
        if (!is_bad)
            zn_scrub_request(&scrubber->schedule);
        zn_scrub_skip(scrub);
        job->rc = 0;
    }
    stepped(store, job);
    if (job->rc == 0 && scrub->kind == ZN_DATAFILE_MANIFEST)
        end_pass(store);
}

/* ---- the light scrub ---- */

static int scrub_lightly(struct zn_datadir *dir, struct zn_file_job *job)
{
    return zn_light_scrub_run(&((struct zn_scrub_job *)job)->light, dir, &job->fault);
}

static void scrubbed_lightly(struct zn_store *store, struct zn_file_job *job)
{
    struct zn_scrubber *scrubber = &store->scrubber;
    scrubber->is_busy = false;
    scrubber->next_light_us = store->now_us + ZN_SCRUB_PAUSE_US;
    if (scrubber->job.light.is_lock_touched)
        zn_scrub_request(&scrubber->schedule);
    ZN_SOMETIMES(job->rc != 0, "a light scrub finds a bad file");
    if (job->rc != 0)
        zn_store_judge_read(store, &job->fault);
}

void zn_scrubber_tick(struct zn_store *store)
{
    struct zn_scrubber *scrubber = &store->scrubber;
    struct zn_scrub_job *job = &scrubber->job;
    uint64_t snapshot_index = store->snapshots.latest_index;
    assert(!scrubber->is_busy);
    if (store->now_us >= scrubber->next_light_us) {
        zn_light_scrub_plan(&job->light, &store->wal, snapshot_index);
        start(store, scrub_lightly, scrubbed_lightly);
        return;
    }
    if (zn_store_backs_off(store, ZN_WORK_SCRUB, store->now_us) ||
        !zn_scrub_take_turn(&scrubber->schedule, &job->scrub, store->now_us))
        return;
    if (!store->has_wal)
        start(store, step_without_log, stepped_without_log);
    else if (zn_scrub_plan(&job->scrub, &store->wal, snapshot_index))
        start(store, step, stepped);
    else
        end_pass(store);
}
