/* SPDX-License-Identifier: MIT */
/*
 * One job at a time updates the metadata. What is wanted meanwhile goes with the next one. The jobs
 * that add or delete files note that in the metadata themselves, in storage's order.
 */
#include <assert.h>

#include "disk/driver/internal.h"

/* One write for all parts, so they succeed or fail together. */
static int write_metadata(struct zn_logdir *files, struct zn_file_job *job)
{
    struct zn_metadata_change *change = &((struct zn_metadata_job *)job)->change;
    struct zn_metadata next = files->metadata;
    if (change->parts & ZN_METADATA_BOOTSTRAP) {
        next.bootstrap = change->bootstrap;
        next.shards_n = change->shards_n;
        next.generations = change->generations;
    }
    if (change->parts & ZN_METADATA_ALARM)
        next.alarm = change->alarm;
    int rc = zn_logdir_update(files, next, &job->fault);
    zn_blob_drop(&change->generations);
    return rc;
}

static void start_if_wanted(struct zn_logstore *store);

static void metadata_written(struct zn_logstore *store, struct zn_file_job *job)
{
    struct zn_metadata_writer *writer = &store->metadata;
    unsigned parts = writer->job.change.parts;
    writer->job.change.parts = 0;
    if (job->rc == 0 && (parts & ZN_METADATA_REWRITE))
        zn_damaged_files_metadata_written(store);
    zn_jobs_track(store, ZN_WORK_METADATA, job);
    if (parts & ZN_METADATA_BOOTSTRAP)
        zn_jobs_complete(store, ZN_LOGSTORE_BOOTSTRAP_SAVED, job);
    if (parts & ZN_METADATA_ALARM)
        zn_jobs_complete(store, ZN_LOGSTORE_ALARM_SAVED, job);
    start_if_wanted(store);
}

static void start_if_wanted(struct zn_logstore *store)
{
    struct zn_metadata_writer *writer = &store->metadata;
    struct zn_metadata_job *job = &writer->job;
    if (writer->wanted.parts == 0 || job->change.parts != 0)
        return;
    job->change = writer->wanted;
    writer->wanted.parts = 0;
    writer->wanted.generations = NULL;
    zn_jobs_submit(store, &job->job, write_metadata, metadata_written);
}

static bool is_under_way(const struct zn_logstore *store, enum zn_metadata_part part)
{
    return (store->metadata.wanted.parts | store->metadata.job.change.parts) & part;
}

static void want(struct zn_logstore *store, enum zn_metadata_part part)
{
    assert(!is_under_way(store, part));
    store->metadata.wanted.parts |= part;
    start_if_wanted(store);
}

void zn_logstore_save_bootstrap(struct zn_logstore *store, const struct zn_bootstrap_record *record,
                                uint32_t shards_n, struct zn_blob *generations)
{
    store->metadata.wanted.bootstrap = *record;
    store->metadata.wanted.shards_n = shards_n;
    store->metadata.wanted.generations = generations;
    want(store, ZN_METADATA_BOOTSTRAP);
}

void zn_logstore_save_alarm(struct zn_logstore *store, const struct zn_alarm *alarm)
{
    store->metadata.wanted.alarm = *alarm;
    want(store, ZN_METADATA_ALARM);
}

void zn_metadata_writer_rewrite(struct zn_logstore *store)
{
    if (!is_under_way(store, ZN_METADATA_REWRITE) &&
        !zn_logstore_backs_off(store, ZN_WORK_METADATA, store->now_us))
        want(store, ZN_METADATA_REWRITE);
}
