/* SPDX-License-Identifier: MIT */
/*
 * Saves to the disk, one after the other. The kernel writes (ring.c), or a worker where io_uring or direct writes are refused.
 */
#include <errno.h>

#include "rsm/group.h"
#include "os/clock.h"

#define LATE_US (5 * ZN_SECOND)

/* The first failure is reported; then the same is tried again and again. */
static void failed(struct zmqnet_raft *r, uint64_t *again_us, const struct zn_fault *fault)
{
    if (*again_us == 0 || r->writer.failed != fault->error)
        zn_ordered_fault(r, ZN_GOES_ON, fault, NULL);
    r->writer.failed = fault->error;
    *again_us = r->now_us + ZN_RAFT_RETRY_US;
}

/* ---- room for the log ---- */

static void make_room(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_making_room *m = &r->writer.making_room;
    job->rc = zn_wal_preallocate(&r->dir, &m->plan, &job->fault);
    atomic_store(&r->disk_bytes, zn_datadir_used_bytes(&r->dir));
}

static void room_made(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_making_room *m = &r->writer.making_room;
    m->goes_on = false;
    if (job->rc != 0) {
        failed(r, &r->writer.room_us, &job->fault);
    } else {
        r->writer.room_us = 0;
        zn_wal_add_segment(&r->wal, &m->plan);
    }
}

static void look_for_room(struct zmqnet_raft *r)
{
    struct zn_writer *w = &r->writer;
    struct zn_making_room *m = &w->making_room;
    if (m->goes_on || w->room_us > r->now_us ||
        !zn_wal_plan_segment(&r->wal, w->record.bytes.n, &m->plan))
        return;
    m->goes_on = true;
    zn_worker_put(&r->files, &m->job, r, make_room, room_made);
}

/* ---- records ---- */

static void write_now(struct zn_job *job)
{
    struct zn_writer *w = &job->raft->writer;
    const struct zn_wal_write *to = &w->write;
    w->error = zn_io_write(to->fd, to->data, to->bytes, to->offset) == 0 ? 0 : errno;
}

static void written(struct zn_job *job) { job->raft->writer.state = ZN_WRITE_ENDED; }

void zn_write_ended(struct zmqnet_raft *r, int result)
{
    struct zn_writer *w = &r->writer;
    w->error = result < 0 ? -result : (size_t)result < w->write.bytes ? ENOSPC : 0;
    w->state = ZN_WRITE_ENDED;
    r->next_us = 0;
}

void zn_write_begin(struct zmqnet_raft *r)
{
    struct zn_writer *w = &r->writer;
    struct zn_raft_record save;
    if (r->core && !r->stopped && zn_raft_next_record(r->core, &save)) {
        w->begun_us = zn_clock_us();
        if (zn_record_encode(&w->record, &save) != 0)
            zn_ordered_say(r, ZN_STOPS, ZMQNET_ENOMEM, "out of memory: start the replica again");
    }
    if (r->stopped || w->state != ZN_WRITE_IDLE || w->write_us > r->now_us ||
        w->record.bytes.n == 0)
        return;
    if (zn_wal_place(&r->wal, &w->record, &w->write)) {
        w->state = ZN_WRITE_RUNS;
        if (!w->write.is_direct || !zn_ring_write(&r->logs->ring, r->node, r, &w->write))
            zn_worker_put(&w->worker, &w->job, r, write_now, written);
    }
    look_for_room(r);
}

/* A full disk reports itself, a hanging one never does. */
static void report_late(struct zmqnet_raft *r)
{
    struct zn_writer *w = &r->writer;
    if (w->state == ZN_WRITE_IDLE || w->is_late || r->now_us < w->begun_us + LATE_US)
        return;
    w->is_late = true;
    zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ESYSTEM, "a write takes longer than 5 s: check the disk");
}

void zn_write_turn(struct zmqnet_raft *r)
{
    struct zn_writer *w = &r->writer;
    zn_worker_turn(&w->worker);
    if (w->state != ZN_WRITE_ENDED) {
        report_late(r);
        return;
    }
    w->state = ZN_WRITE_IDLE;
    w->is_late = false;
    if (w->error != 0) {
        struct zn_fault fault;
        zn_fault_io(&fault, zn_datafile_segment(r->wal.current.segment.number).name, w->error);
        failed(r, &w->write_us, &fault);
        return;
    }
    w->write_us = 0;
    if (w->failed != 0 && w->room_us == 0) {
        w->failed = 0;
        zn_ordered_say(r, ZN_GOES_ON, 0, "the disk works again");
    }
    zn_ordered_synced(r, zn_clock_us() - w->begun_us);
    zn_wal_written(&r->wal, &w->record);
    w->record.bytes.n = 0;
    if (!r->stopped)
        zn_raft_persisted(r->core, r->now_us);
}

void zn_write_close(struct zmqnet_raft *r)
{
    zn_worker_close(&r->writer.worker);
    zn_bytes_free(&r->writer.record.bytes);
}
