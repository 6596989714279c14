/* SPDX-License-Identifier: MIT */
#include "ordered/ring.h"

#include <assert.h>
#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/limits.h"
#include "node/module.h"
#include "os/clock.h"

/* With DEFER_TASKRUN (Linux 6.1), the end of a write interrupts neither epoll_wait() nor callbacks. */
static int init(struct io_uring *uring)
{
    const unsigned flags =
        IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_TASKRUN_FLAG;
    int rc = io_uring_queue_init(ZN_RAFT_LOGS_MAX, uring, flags);
    return rc == -EINVAL ? io_uring_queue_init(ZN_RAFT_LOGS_MAX, uring, 0) : rc;
}

static void open_ring(struct zn_ring *r, zmqnet_node *node)
{
    r->state = ZN_RING_REFUSED;
    if (init(&r->uring) != 0)
        return;
    r->done_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    r->state = ZN_RING_OPEN;
    if (r->done_fd >= 0 && io_uring_register_eventfd(&r->uring, r->done_fd) == 0 &&
        zn_node_watch(node, r->done_fd) == 0)
        return;
    zn_ring_close(r);
    r->state = ZN_RING_REFUSED;
}

/* A write that the kernel does not take while others are on their way stays in the ring, and leaves after them. */
bool zn_ring_write(struct zn_ring *r, zmqnet_node *node, zmqnet_raft *log,
                   const struct zn_disk_write *w)
{
    if (r->state == ZN_RING_NEW)
        open_ring(r, node);
    if (r->state == ZN_RING_REFUSED)
        return false;
    struct io_uring_sqe *e = io_uring_get_sqe(&r->uring);
    assert(e); /* each log has one write at a time */
    io_uring_prep_write(e, w->fd, w->data, (unsigned)w->bytes, w->offset);
    io_uring_sqe_set_data(e, log);
    if (io_uring_submit(&r->uring) > 0 || r->writes_n > 0) {
        r->writes_n++;
        r->begun_us = zn_clock_us();
        return true;
    }
    zn_ring_close(r); /* forgets the write */
    r->state = ZN_RING_REFUSED;
    return false;
}

zmqnet_raft *zn_ring_take_ended(struct zn_ring *r, int *result)
{
    struct io_uring_cqe *e;
    if (r->writes_n == 0)
        return NULL;
    if (io_uring_sq_ready(&r->uring) > 0)
        io_uring_submit(&r->uring);
    if (io_uring_peek_cqe(&r->uring, &e) != 0)
        return NULL;
    if (io_uring_cq_ready(&r->uring) < r->writes_n)
        io_uring_get_events(&r->uring);
    if (io_uring_cq_ready(&r->uring) < r->writes_n)
        return NULL;
    zmqnet_raft *log = io_uring_cqe_get_data(e);
    *result = e->res;
    io_uring_cqe_seen(&r->uring, e);
    r->writes_n--;
    return log;
}

void zn_ring_close(struct zn_ring *r)
{
    if (r->state != ZN_RING_OPEN)
        return;
    io_uring_queue_exit(&r->uring);
    if (r->done_fd >= 0)
        close(r->done_fd);
    r->state = ZN_RING_NEW;
}
