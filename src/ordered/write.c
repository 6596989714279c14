/* SPDX-License-Identifier: MIT */
/*
 * Saves to the disk, one after the other. The kernel writes (ring.c), or a worker where io_uring or direct writes are refused.
 */
#include <errno.h>

#include "ordered/folder.h"
#include "ordered/replica.h"
#include "os/clock.h"

#define LATE_US (5 * ZN_SECOND)

/* The first failure is reported; then the same is tried again and again. */
static void failed(struct zmqnet_raft *r, uint64_t *again_us, int error,
                   const struct zmqnet_diag *diag)
{
    r->writer.failed = error;
    if (*again_us == 0)
        zn_ordered_trouble(r, diag, false);
    *again_us = r->now_us + ZN_RAFT_RETRY_US;
}

/* ---- room for the log ---- */

static void make_room(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_making_room *m = &r->writer.making_room;
    job->rc = zn_room_make(r->disk, &m->room, &job->diag) == 0 ? 0 : errno;
    atomic_store(&r->disk_bytes, zn_disk_bytes(r->disk));
}

static void room_made(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_making_room *m = &r->writer.making_room;
    m->goes_on = false;
    if (job->rc != 0) {
        failed(r, &r->writer.room_us, job->rc, &job->diag);
    } else {
        r->writer.room_us = 0;
        zn_disk_add_room(r->disk, &m->room);
    }
}

static void look_for_room(struct zmqnet_raft *r)
{
    struct zn_writer *w = &r->writer;
    struct zn_making_room *m = &w->making_room;
    if (m->goes_on || w->room_us > r->now_us ||
        !zn_disk_wants_room(r->disk, w->batch.bytes.n, &m->room))
        return;
    m->goes_on = true;
    zn_worker_put(&r->files, &m->job, r, make_room, room_made);
}

/* ---- batches ---- */

static void write_now(struct zn_job *job)
{
    struct zn_writer *w = &job->raft->writer;
    const struct zn_disk_write *to = &w->write;
    w->error = zn_write_all(to->fd, to->data, to->bytes, to->offset) == 0 ? 0 : errno;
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
    struct zn_raft_save save;
    if (r->core && !r->stopped && zn_raft_next_save(r->core, &save)) {
        w->begun_us = zn_clock_us();
        if (zn_batch_make(&w->batch, &save) != 0)
            zn_ordered_say(r, ZN_STOPS, ZMQNET_ENOMEM, "out of memory: start the replica again");
    }
    if (r->stopped || w->state != ZN_WRITE_IDLE || w->write_us > r->now_us || w->batch.bytes.n == 0)
        return;
    if (zn_disk_place(r->disk, &w->batch, &w->write)) {
        w->state = ZN_WRITE_RUNS;
        if (!w->write.direct || !zn_ring_write(&r->logs->ring, r->node, r, &w->write))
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
        struct zmqnet_diag diag;
        errno = w->error;
        zn_disk_fail_errno(r->disk, &diag, "log");
        failed(r, &w->write_us, w->error, &diag);
        return;
    }
    w->write_us = 0;
    if (w->failed != 0 && w->room_us == 0) {
        w->failed = 0;
        zn_ordered_say(r, ZN_GOES_ON, 0, "the disk works again");
    }
    zn_ordered_synced(r, zn_clock_us() - w->begun_us);
    zn_disk_written(r->disk, &w->batch);
    w->batch.bytes.n = 0;
    if (!r->stopped)
        zn_raft_saved(r->core, r->now_us);
}

void zn_write_close(struct zmqnet_raft *r)
{
    zn_worker_close(&r->writer.worker);
    zn_bytes_free(&r->writer.batch.bytes);
}
