/* SPDX-License-Identifier: MIT */
/*
 * One job at a time updates the manifest. What is wanted meanwhile goes with the next one. The jobs
 * that add or delete files note that in the manifest themselves, in storage's order.
 */
#include <assert.h>
#include <errno.h>

#include "store/internal.h"

/* One write for all parts, so they succeed or fail together. */
static int write_manifest(struct zn_datadir *dir, struct zn_file_job *file_job)
{
    const struct zn_manifest_job *job = (struct zn_manifest_job *)file_job;
    const struct zn_manifest_change *change = &job->change;
    struct zn_manifest next = dir->manifest;
    if (change->parts & ZN_MANIFEST_BOOTSTRAP) {
        next.knows_of_log = change->knows_of_log;
        next.pledge = change->pledge;
    }
    if (change->parts & ZN_MANIFEST_ALARM)
        next.alarm = change->alarm;
    if ((change->parts & ZN_MANIFEST_CHECKPOINT) && job->checkpoint.first != 0)
        zn_manifest_set_checkpoint(&next, &job->checkpoint);
    if (change->parts == ZN_MANIFEST_CHECKPOINT && !job->rewrites) /* it may not have moved */
        return zn_datadir_checkpoint(dir, &next.checkpoint, &file_job->fault);
    return zn_datadir_update(dir, next, &file_job->fault);
}

static void start_if_wanted(struct zn_store *store);

static void manifest_written(struct zn_store *store, struct zn_file_job *job)
{
    struct zn_manifest_writer *writer = &store->manifest;
    unsigned parts = writer->job.change.parts;
    writer->job.change.parts = 0;
    if (job->rc == 0 && writer->job.rewrites)
        zn_bad_files_manifest_written(store);
    zn_jobs_track(store, ZN_WORK_MANIFEST, job);
    if (parts & ZN_MANIFEST_CHECKPOINT) {
        writer->has_checkpoint_failed = job->rc != 0;
        writer->next_checkpoint_us = store->now_us + ZN_CHECKPOINT_US;
        if (job->rc != 0 && job->fault.error == ENOENT) /* the directory may be back any moment */
            writer->next_checkpoint_us = store->backoffs[ZN_WORK_MANIFEST].until_us;
    }
    if (parts & ZN_MANIFEST_BOOTSTRAP)
        zn_jobs_complete(store, ZN_STORE_BOOTSTRAP_SAVED, job);
    if (parts & ZN_MANIFEST_ALARM)
        zn_jobs_complete(store, ZN_STORE_ALARM_SAVED, job);
    start_if_wanted(store);
}

static void start_if_wanted(struct zn_store *store)
{
    struct zn_manifest_writer *writer = &store->manifest;
    struct zn_manifest_job *job = &writer->job;
    if (writer->wanted.parts == 0 || job->change.parts != 0)
        return;
    job->change = writer->wanted;
    writer->wanted.parts = 0;
    /* Only now, or it would undo that of a compaction which was requested meanwhile. */
    job->checkpoint = store->has_wal ? zn_wal_checkpoint(&store->wal) : (struct zn_checkpoint){0};
    job->rewrites = (job->change.parts & ZN_MANIFEST_CHECKPOINT) && store->bad.manifest;
    zn_jobs_submit(store, &job->job, write_manifest, manifest_written);
}

static void want(struct zn_store *store, enum zn_manifest_part part)
{
    struct zn_manifest_writer *writer = &store->manifest;
    assert(!((writer->wanted.parts | writer->job.change.parts) & part));
    writer->wanted.parts |= part;
    start_if_wanted(store);
}

void zn_store_save_bootstrap(struct zn_store *store, bool knows_of_log, struct zn_pledge pledge)
{
    store->manifest.wanted.knows_of_log = knows_of_log;
    store->manifest.wanted.pledge = pledge;
    want(store, ZN_MANIFEST_BOOTSTRAP);
}

void zn_store_save_alarm(struct zn_store *store, const struct zn_alarm *alarm)
{
    store->manifest.wanted.alarm = *alarm;
    want(store, ZN_MANIFEST_ALARM);
}

void zn_manifest_writer_checkpoint_if_due(struct zn_store *store)
{
    const struct zn_manifest_writer *writer = &store->manifest;
    if (zn_manifest_writer_has_checkpoint(writer))
        return;
    bool is_urgent = store->bad.manifest && !writer->has_checkpoint_failed;
    if (is_urgent || store->now_us >= writer->next_checkpoint_us)
        want(store, ZN_MANIFEST_CHECKPOINT);
}
