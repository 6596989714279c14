/* SPDX-License-Identifier: MIT */
/*
 * Appends records to the WAL, one at a time: through io_uring (wal_ring.h), or in a thread where
 * that or direct I/O is refused. After a failure, the same record is written again.
 */
#include <assert.h>
#include <errno.h>

#include "base/simulation.h"
#include "os/clock.h"
#include "storage/io.h"
#include "store/internal.h"
#include "store/wal_ring.h"

static void failed(struct zn_store *store, enum zn_store_work work, const struct zn_fault *fault)
{
    store->appender.last_error = fault->error;
    zn_jobs_failed(store, work, fault);
}

/* ---- preallocation ---- */

static int preallocate(struct zn_datadir *dir, struct zn_file_job *job)
{
    struct zn_preallocation *plan = &((struct zn_preallocation_job *)job)->plan;
    int rc = zn_wal_preallocate(dir, plan, &job->fault);
    if (rc != 0 || plan->made.fd >= 0)
        zn_datadir_measure(dir);
    return rc;
}

static void preallocated(struct zn_store *store, struct zn_file_job *job)
{
    store->appender.is_preallocating = false;
    if (job->rc != 0) {
        failed(store, ZN_WORK_PREALLOCATION, &job->fault);
        return;
    }
    zn_jobs_forget_failure(store, ZN_WORK_PREALLOCATION);
    zn_wal_preallocated(&store->wal, &store->appender.preallocation.plan);
}

static void preallocate_if_due(struct zn_store *store)
{
    struct zn_appender *appender = &store->appender;
    struct zn_preallocation_job *job = &appender->preallocation;
    if (appender->is_preallocating ||
        zn_store_backs_off(store, ZN_WORK_PREALLOCATION, store->now_us))
        return;
    if (!zn_wal_plan_segment(&store->wal, appender->record.bytes.n, &job->plan)) {
        zn_jobs_forget_failure(store, ZN_WORK_PREALLOCATION); /* that step is no longer needed */
        return;
    }
    appender->is_preallocating = true;
    zn_jobs_submit(store, &job->job, preallocate, preallocated);
}

/* ---- a write begins ---- */

int zn_store_append(struct zn_store *store, const struct zn_raft_record *record)
{
    struct zn_appender *appender = &store->appender;
    assert(store->has_wal);
    assert(appender->state == ZN_APPENDER_IDLE);
    assert(appender->record.bytes.n == 0);
    appender->record_us = zn_clock_us();
    return zn_record_encode(&appender->record, record);
}

static void write_record(void *arg)
{
    struct zn_write_job *job = arg;
    const struct zn_wal_write *write = &job->write;
    job->error = zn_io_write(write->fd, write->data, write->bytes, write->offset) == 0 ? 0 : errno;
}

static void write_in_thread(struct zn_appender *appender)
{
    zn_worker_submit(&appender->worker, &appender->write.job, write_record, &appender->write);
}

void zn_store_start_write(struct zn_store *store, uint64_t now_us)
{
    struct zn_appender *appender = &store->appender;
    struct zn_wal_write *write = &appender->write.write;
    store->now_us = now_us;
    if (appender->state != ZN_APPENDER_IDLE || appender->record.bytes.n == 0 ||
        zn_store_backs_off(store, ZN_WORK_APPEND, now_us))
        return;
    if (zn_wal_place(&store->wal, &appender->record, write)) {
        appender->state = ZN_APPENDER_WRITING;
        bool is_in_ring = write->is_direct && zn_wal_ring_write(store->ring, write, store);
        if (!is_in_ring)
            write_in_thread(appender);
    }
    preallocate_if_due(store);
}

/* ---- it ends ---- */

/* result: as of pwrite(), with a negative errno. */
static void written_by_ring(struct zn_store *store, int result)
{
    struct zn_appender *appender = &store->appender;
    struct zn_write_job *job = &appender->write;
    assert(appender->state == ZN_APPENDER_WRITING);
    if (result == -EINVAL) {
        ZN_SOMETIMES(true, "the file system refuses a direct write of the ring");
        store->wal.current.is_direct = false; /* by zn_io_write() */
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

void zn_store_poll_ring(struct zn_wal_ring *ring)
{
    struct zn_store *store;
    int result;
    while ((store = zn_wal_ring_take_completed(ring, &result)) != NULL)
        written_by_ring(store, result);
}

/* A full disk reports itself, a hanging one never does. */
static bool report_if_too_slow(struct zn_store *store)
{
    struct zn_appender *appender = &store->appender;
    if (appender->last_error == ENOENT)
        return false; /* the record has waited for a directory */
    if (appender->was_too_slow || store->now_us < appender->record_us + ZN_SLOW_WRITE_US)
        return false;
    appender->was_too_slow = true;
    zn_jobs_notice(store, ZN_STORE_SLOW, NULL);
    return true;
}

static void finish_write(struct zn_store *store)
{
    struct zn_appender *appender = &store->appender;
    bool works_again = appender->was_too_slow && appender->last_error == 0;
    appender->state = ZN_APPENDER_IDLE;
    appender->was_too_slow = false;
    if (appender->write.error != 0) {
        struct zn_fault fault;
        const struct zn_datafile file = zn_datafile_segment(store->wal.current.segment.number);
        zn_fault_io(&fault, file.name, appender->write.error);
        failed(store, ZN_WORK_APPEND, &fault);
        return;
    }
    ZN_SOMETIMES(store->backoffs[ZN_WORK_APPEND].is_failing,
                 "a record is written again after a failure");
    zn_jobs_forget_failure(store, ZN_WORK_APPEND);
    if (appender->last_error != 0 && !store->backoffs[ZN_WORK_PREALLOCATION].is_failing) {
        appender->last_error = 0;
        works_again = true;
    }
    if (works_again)
        zn_jobs_notice(store, ZN_STORE_WORKING, NULL)->work = ZN_WORK_APPEND;

    zn_jobs_notice(store, ZN_STORE_APPENDED, NULL)->appended = (struct zn_appended){
        .bytes = appender->record.bytes.n,
        .took_us = zn_clock_us() - appender->record_us,
    };
    zn_wal_written(&store->wal, &appender->record);
    appender->record.bytes.n = 0;
}

bool zn_appender_poll(struct zn_store *store)
{
    struct zn_appender *appender = &store->appender;
    if (appender->state == ZN_APPENDER_IDLE)
        return false;
    if (appender->state == ZN_APPENDER_WRITING && !zn_worker_take(&appender->worker))
        return report_if_too_slow(store);
    finish_write(store);
    return true;
}

size_t zn_store_shrink(struct zn_store *store, size_t kept_bytes)
{
    struct zn_appender *appender = &store->appender;
    size_t capacity = appender->record.bytes.max;
    if (appender->record.bytes.n > 0 || capacity <= kept_bytes)
        return 0;
    assert(appender->state == ZN_APPENDER_IDLE);
    zn_bytes_free(&appender->record.bytes);
    return capacity;
}
