/* SPDX-License-Identifier: MIT */
#include "disk/driver/wal_ring.h"

#include <assert.h>
#include <errno.h>

#include "base/simulation.h"
#include "disk/files/io.h"
#include "os/clock.h"

static bool submit(struct zn_wal_ring *ring, const struct zn_wal_write *write, void *tag)
{
    if (ring->uring &&
        !zn_uring_write(ring->uring, write->fd, write->data, write->bytes, write->offset, tag))
        zn_uring_close(&ring->uring);
    return ring->uring != NULL;
}

/* ---- in the worker ---- */

static int write_without_ring(const struct zn_wal_write *write)
{
    int rc = zn_io_write(write->fd, write->data, write->bytes, write->offset);
    return rc == 0 ? (int)write->bytes : -errno;
}

static void write_round(void *arg)
{
    struct zn_wal_ring *ring = arg;
    if (!ring->uring)
        ring->uring = zn_uring_open(ZN_RING_WRITES_MAX);
    for (unsigned i = 0; i < ring->writes_n; i++)
        if (!submit(ring, ring->round[i].write, &ring->round[i]))
            ring->round[i].result = write_without_ring(ring->round[i].write);
    if (!ring->uring)
        return;
    zn_uring_wait(ring->uring);
    struct zn_pending_write *completed;
    int result;
    while ((completed = zn_uring_take(ring->uring, &result)) != NULL)
        completed->result = result;
}

/* ---- in the loop ---- */

static void begin(struct zn_wal_ring *ring)
{
    const struct zn_ring_loop *loop = &ring->loop;
    if (!loop->has_thread(loop->arg)) {
        ring->mode = ZN_RING_IN_WORKER;
        zn_worker_open(&ring->worker, NULL, loop->wake, loop->arg);
        return;
    }
    ring->mode = ZN_RING_IN_LOOP;
    ring->uring = zn_uring_open(ZN_RING_WRITES_MAX);
    if (ring->uring && loop->watch(loop->arg, zn_uring_fd(ring->uring)) != 0)
        zn_uring_close(&ring->uring);
}

bool zn_wal_ring_write(struct zn_wal_ring *ring, const struct zn_wal_write *write, void *tag)
{
    assert(write->is_direct);
    assert(ring->writes_n < ZN_RING_WRITES_MAX);
    if (ring->mode == ZN_RING_UNUSED)
        begin(ring);
    if (ring->mode == ZN_RING_IN_LOOP)
        ring->is_refused = !submit(ring, write, tag);
    else
        ring->round[ring->writes_n] = (struct zn_pending_write){.write = write, .tag = tag};
    if (ring->is_refused)
        return false;
    ring->writes_n++;
    ring->last_write_us = zn_clock_us();
    return true;
}

void zn_wal_ring_end_round(struct zn_wal_ring *ring)
{
    if (ring->mode == ZN_RING_IN_WORKER && ring->writes_n > 0)
        zn_worker_submit(&ring->worker, &ring->job, write_round, ring);
}

static void *take_from_worker(struct zn_wal_ring *ring, int *result)
{
    if (zn_worker_take(&ring->worker))
        ring->is_refused = !ring->uring;
    if (!zn_worker_is_idle(&ring->worker))
        return NULL;
    *result = ring->round[ring->writes_n - 1].result;
    return ring->round[ring->writes_n - 1].tag;
}

void *zn_wal_ring_take_completed(struct zn_wal_ring *ring, int *result)
{
    if (ring->writes_n == 0)
        return NULL;
    void *tag = ring->mode == ZN_RING_IN_LOOP ? zn_uring_take(ring->uring, result)
                                              : take_from_worker(ring, result);
    if (tag)
        ring->writes_n--;
    return tag;
}

void zn_wal_ring_drain(struct zn_wal_ring *ring)
{
    ZN_SOMETIMES(ring->writes_n > 0, "the loop ends during a write of the ring");
    if (ring->mode == ZN_RING_IN_WORKER) {
        zn_worker_join(&ring->worker);
        (void)zn_worker_take(&ring->worker);
        zn_worker_close(&ring->worker);
    } else if (ring->uring) {
        zn_uring_wait(ring->uring);
    }
    ring->mode = ZN_RING_UNUSED;
    ring->writes_n = 0;
    zn_uring_close(&ring->uring);
}
