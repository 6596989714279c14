/* SPDX-License-Identifier: MIT */
/*
 * Appends batches to the WAL, one at a time: through io_uring (wal_ring.h), or in a thread where
 * that or direct I/O is refused. A batch has the next record of each log that has one, so a single
 * write serves them all (group commit). After a failure, the same batch is written again.
 */
#include <assert.h>
#include <errno.h>

#include "base/simulation.h"
#include "disk/driver/internal.h"
#include "disk/driver/limits.h"
#include "disk/files/io.h"
#include "os/clock.h"

static void failed(struct zn_directory *dir, enum zn_logstore_work work,
                   const struct zn_fault *fault)
{
    dir->appender.last_error = fault->error;
    dir->appender.was_error_reported = fault->error != 0;
    zn_jobs_track_wal(dir, work, fault->code, fault);
}

/* ---- preallocation ---- */

static int preallocate(struct zn_datadir *files, struct zn_wal_job *job)
{
    struct zn_preallocation *plan = &((struct zn_preallocation_job *)job)->plan;
    int rc = zn_wal_preallocate(files, plan, &job->fault);
    if (rc != 0 || plan->made.fd >= 0)
        zn_datadir_measure(files);
    return rc;
}

/* A follower that catches up can write faster than it compacts, so its WAL reaches the reserve.
 * The wait is reported only if it lasts, because compaction usually makes room within a moment. */
static bool waits_for_compaction(const struct zn_directory *dir)
{
    return dir->appender.preallocation.plan.is_at_reserve &&
           dir->now_us < dir->appender.full_since_us + ZN_SHORTAGE_US;
}

static void preallocated(struct zn_directory *dir, struct zn_wal_job *job)
{
    struct zn_appender *appender = &dir->appender;
    struct zn_backoff *backoff = &dir->backoffs[ZN_WORK_PREALLOCATION];
    appender->is_preallocating = false;
    if (!dir->wal.is_full)
        appender->full_since_us = dir->now_us;
    dir->wal.is_full = job->rc != 0 && zn_fault_is_full_disk(&job->fault);
    dir->compactor.is_due |= dir->wal.is_full;
    if (job->rc == 0) {
        *backoff = (struct zn_backoff){0};
        zn_wal_preallocated(&dir->wal, &appender->preallocation.plan);
    } else if (waits_for_compaction(dir)) {
        appender->last_error = job->fault.error;
        zn_backoff_begin(backoff, dir->now_us);
    } else {
        failed(dir, ZN_WORK_PREALLOCATION, &job->fault);
    }
}

static void preallocate_if_due(struct zn_directory *dir)
{
    struct zn_appender *appender = &dir->appender;
    struct zn_preallocation_job *job = &appender->preallocation;
    if (appender->is_preallocating || zn_directory_backs_off(dir, ZN_WORK_PREALLOCATION))
        return;
    if (!zn_wal_plan_segment(&dir->wal, appender->batch.bytes.n, &job->plan)) {
        dir->backoffs[ZN_WORK_PREALLOCATION] = (struct zn_backoff){0}; /* no longer needed */
        dir->wal.is_full = false;
        return;
    }
    appender->is_preallocating = true;
    zn_jobs_submit_wal(dir, &job->job, preallocate, preallocated);
}

/* ---- a batch ---- */

int zn_logstore_append(struct zn_logstore *store, const struct zn_raft_record *record)
{
    struct zn_log_slot *slot = store->slot;
    struct zn_appender *appender = &store->dir->appender;
    assert(store->has_log && !slot->is_in_batch);
    assert(appender->state == ZN_APPENDER_GATHERING);
    if (!zn_history_reserve(&slot->history) ||
        zn_batch_add(&appender->batch, slot->storage_id, record) != 0)
        return ZMQNET_ENOMEM;
    slot->is_in_batch = true;
    slot->next_in_batch = NULL;
    if (appender->first) {
        appender->last->next_in_batch = slot;
    } else {
        appender->first = slot;
        appender->batch_us = zn_clock_us();
    }
    appender->last = slot;
    return 0;
}

uint64_t zn_logstore_record_bytes_max(const struct zn_logstore *store)
{
    return zn_wal_record_bytes_max(&store->dir->wal);
}

void zn_logstore_ask_to_append(struct zn_logstore *store)
{
    struct zn_log_slot *slot = store->slot;
    if (!slot || slot->is_asking || !store->has_log)
        return;
    struct zn_appender *appender = &store->dir->appender;
    slot->is_asking = true;
    slot->next_asking = NULL;
    if (appender->first_asking)
        appender->last_asking->next_asking = slot;
    else
        appender->first_asking = slot;
    appender->last_asking = slot;
}

static void gather_batch(struct zn_directory *dir, void (*gather)(void *arg))
{
    struct zn_appender *appender = &dir->appender;
    appender->state = ZN_APPENDER_GATHERING;
    while (appender->first_asking && appender->batch.bytes.n < zn_wal_batch_bytes_max(&dir->wal) &&
           !(appender->first && ZN_BUGGIFY(SMALLEST_BATCH))) {
        struct zn_log_slot *slot = appender->first_asking;
        appender->first_asking = slot->next_asking;
        slot->is_asking = false;
        if (zn_log_slot_runs(slot) && slot->store->has_log)
            gather(slot->store->options.arg);
    }
    ZN_SOMETIMES(appender->batch.records_n > 1, "a batch has the records of several logs");
    appender->state = ZN_APPENDER_IDLE;
}

/* ---- a write begins ---- */

static void write_batch(void *arg)
{
    struct zn_write_job *job = arg;
    const struct zn_wal_write *write = &job->write;
    job->error = zn_io_write(write->fd, write->data, write->bytes, write->offset) == 0 ? 0 : errno;
}

static void write_in_thread(struct zn_appender *appender)
{
    zn_worker_submit(&appender->worker, &appender->write.job, write_batch, &appender->write);
}

static bool has_running_log(const struct zn_directory *dir)
{
    const struct zn_log_slot *slot = dir->slots;
    while (slot && !zn_log_slot_runs(slot))
        slot = slot->next;
    return slot != NULL;
}

static void start_write(struct zn_directory *dir, void (*gather)(void *arg))
{
    struct zn_appender *appender = &dir->appender;
    struct zn_wal_write *write = &appender->write.write;
    if (appender->state != ZN_APPENDER_IDLE || zn_directory_backs_off(dir, ZN_WORK_APPEND))
        return;
    if (!appender->first)
        gather_batch(dir, gather);
    if (!appender->first || !has_running_log(dir))
        return;
    if (zn_wal_place(&dir->wal, &appender->batch, write)) {
        appender->state = ZN_APPENDER_WRITING;
        bool is_in_ring = write->is_direct && zn_wal_ring_write(&dir->stores->ring, write, dir);
        if (!is_in_ring)
            write_in_thread(appender);
    }
    preallocate_if_due(dir);
}

/* A directory that misses this round is not forgotten: the end of its writes wakes the loop. */
void zn_logstores_write(struct zn_logstores *stores, void (*gather)(void *arg))
{
    struct zn_wal_ring *ring = &stores->ring;
    struct zn_directory *dir = stores->next_writer;
    if (ring->writes_n > 0)
        return;
    for (unsigned i = 0; i < stores->directories_n && ring->writes_n < ZN_RING_WRITES_MAX; i++) {
        unsigned writes_n = ring->writes_n;
        if (!dir)
            dir = stores->directories;
        start_write(dir, gather);
        dir = dir->next;
        if (ring->writes_n > writes_n)
            stores->next_writer = dir;
    }
    zn_wal_ring_end_round(ring);
}

/* ---- it ends ---- */

/* result: as of pwrite(), with a negative errno. */
static void written_by_ring(struct zn_directory *dir, int result)
{
    struct zn_appender *appender = &dir->appender;
    struct zn_write_job *job = &appender->write;
    assert(appender->state == ZN_APPENDER_WRITING);
    if (result == -EINVAL) {
        ZN_SOMETIMES(true, "the file system refuses a direct write of the ring");
        dir->wal.current.is_direct = false; /* by zn_io_write() */
        write_in_thread(appender);
        return;
    }
    if (result < 0)
        job->error = -result;
    else if ((size_t)result < job->write.bytes)
        job->error = ENOSPC;
    else
        job->error = 0;
    appender->state = ZN_APPENDER_COMPLETED;
}

void zn_appender_poll_ring(struct zn_wal_ring *ring)
{
    struct zn_directory *dir;
    int result;
    while ((dir = zn_wal_ring_take_completed(ring, &result)) != NULL)
        written_by_ring(dir, result);
}

/* A full disk reports itself, a hanging one never does. */
static void report_if_too_slow(struct zn_directory *dir)
{
    struct zn_appender *appender = &dir->appender;
    if (appender->last_error == ENOENT)
        return; /* the batch has waited for a directory */
    if (appender->was_too_slow || dir->now_us < appender->batch_us + ZN_SLOW_WRITE_US)
        return;
    appender->was_too_slow = true;
    zn_jobs_broadcast(dir, &(struct zn_logstore_completion){.type = ZN_LOGSTORE_SLOW});
}

struct durable_batch {
    struct zn_directory *dir;
    struct zn_appended appended;
};

static int record_written(const struct zn_record *record, void *arg)
{
    struct durable_batch *batch = arg;
    struct zn_directory *dir = batch->dir;
    struct zn_log_slot *slot = dir->appender.first;
    assert(slot->storage_id == record->storage_id);
    dir->appender.first = slot->next_in_batch;
    slot->is_in_batch = false;
    zn_history_add(&slot->history, ZN_DATAFILE_SEGMENT, dir->wal.current.segment.number, record);
    batch->appended.bytes = record->extent.bytes;
    if (slot->store)
        zn_jobs_notice(slot->store, ZN_LOGSTORE_APPENDED, NULL)->appended = batch->appended;
    return 0;
}

static void finish_write(struct zn_directory *dir)
{
    struct zn_appender *appender = &dir->appender;
    bool works_again = appender->was_too_slow && !appender->was_error_reported;
    appender->state = ZN_APPENDER_IDLE;
    appender->was_too_slow = false;
    if (appender->write.error != 0) {
        struct zn_fault fault;
        const struct zn_datafile file = zn_datafile_segment(dir->wal.current.segment.number);
        zn_fault_io(&fault, file.name, appender->write.error);
        failed(dir, ZN_WORK_APPEND, &fault);
        return;
    }
    ZN_SOMETIMES(dir->backoffs[ZN_WORK_APPEND].is_failing,
                 "a record is written again after a failure");
    dir->backoffs[ZN_WORK_APPEND] = (struct zn_backoff){0};
    /* A write to the current segment does not prove that the next segment can be created. */
    if (!dir->backoffs[ZN_WORK_PREALLOCATION].is_failing && !dir->wal.is_full) {
        works_again |= appender->was_error_reported;
        appender->was_error_reported = false;
        appender->last_error = 0;
    }
    if (works_again)
        zn_jobs_broadcast(
            dir, &(struct zn_logstore_completion){ZN_LOGSTORE_WORKING, .work = ZN_WORK_APPEND});

    struct durable_batch batch = {dir, .appended = {.batch_bytes = appender->batch.bytes.n,
                                                    .took_us = zn_clock_us() - appender->batch_us}};
    atomic_store_explicit(&dir->files.wal_end, dir->wal.current.segment.number + 1,
                          memory_order_relaxed);
    zn_wal_written(&dir->wal, &appender->batch,
                   &(struct zn_record_visitor){record_written, &batch});
    zn_space_appended(dir, appender->write.write.bytes);
}

void zn_appender_poll(struct zn_directory *dir)
{
    struct zn_appender *appender = &dir->appender;
    if (appender->state == ZN_APPENDER_WRITING && !zn_worker_take(&appender->worker))
        report_if_too_slow(dir);
    else if (appender->state != ZN_APPENDER_IDLE)
        finish_write(dir);
}

size_t zn_logstores_shrink(struct zn_logstores *stores, size_t kept_bytes)
{
    size_t freed_bytes = 0;
    for (struct zn_directory *dir = stores->directories; dir; dir = dir->next) {
        struct zn_bytes *buffer = &dir->appender.batch.bytes;
        if (buffer->n > 0 || buffer->max <= kept_bytes / stores->directories_n)
            continue;
        assert(dir->appender.state == ZN_APPENDER_IDLE);
        freed_bytes += buffer->max;
        zn_bytes_free(buffer);
    }
    return freed_bytes;
}
