/* SPDX-License-Identifier: MIT */
#include "os/uring.h"

#include <assert.h>
#include <errno.h>
#include <liburing.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include "os/fork.h"
#include "os/poller.h"
#include "os/signals.h"

struct zn_uring {
    struct io_uring uring;
    int completed_fd;   /* an eventfd */
    unsigned in_flight; /* writes that were begun and not yet taken */
};

/* With DEFER_TASKRUN (Linux 6.1), a completion interrupts neither epoll_wait() nor callbacks. */
static int init(struct io_uring *uring, unsigned entries)
{
    const unsigned flags =
        IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_TASKRUN_FLAG;
    int rc = io_uring_queue_init(entries, uring, flags);
    return rc == -EINVAL ? io_uring_queue_init(entries, uring, 0) : rc;
}

/* Linux 5.1 to 5.5 open a ring and then fail each write with EINVAL. They fail the probe too. */
static bool can_write(struct io_uring *uring)
{
    struct io_uring_probe *probe = io_uring_get_probe_ring(uring);
    if (!probe)
        return false;
    bool is_supported = io_uring_opcode_supported(probe, IORING_OP_WRITE);
    io_uring_free_probe(probe);
    return is_supported;
}

/* A mapping would keep the ring alive in a child, like a descriptor. */
static bool open_descriptors(struct zn_uring *r, unsigned entries)
{
    zn_fork_lock();
    bool has_ring = init(&r->uring, entries) == 0;
    if (has_ring) {
        io_uring_ring_dontfork(&r->uring);
        zn_fd_set_clofork(r->uring.ring_fd, true);
        r->completed_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
        zn_fd_set_clofork(r->completed_fd, true);
    }
    zn_fork_unlock();
    return has_ring;
}

struct zn_uring *zn_uring_open(unsigned writes_max)
{
    struct zn_uring *r = calloc(1, sizeof *r);
    if (!r || !open_descriptors(r, writes_max)) {
        free(r);
        return NULL;
    }
    if (r->completed_fd < 0 || !can_write(&r->uring) ||
        io_uring_register_eventfd(&r->uring, r->completed_fd) != 0)
        zn_uring_close(&r);
    return r;
}

int zn_uring_fd(const struct zn_uring *r) { return r->completed_fd; }

bool zn_uring_write(struct zn_uring *r, int fd, const void *data, size_t bytes, uint64_t offset,
                    void *tag)
{
    assert(tag);
    assert(bytes <= INT_MAX);
    struct io_uring_sqe *sqe = io_uring_get_sqe(&r->uring);
    assert(sqe); /* at most writes_max are in flight */
    io_uring_prep_write(sqe, fd, data, (unsigned)bytes, offset);
    io_uring_sqe_set_data(sqe, tag);
    if (zn_signals_would_raise_xfsz(offset))
        io_uring_sqe_set_flags(sqe, IOSQE_ASYNC); /* fail in a thread that takes no signals */
    /* If others are in flight, their completion leads to zn_uring_take(), which submits again. */
    if (io_uring_submit(&r->uring) <= 0 && r->in_flight == 0)
        return false;
    r->in_flight++;
    return true;
}

void *zn_uring_take(struct zn_uring *r, int *result)
{
    struct io_uring_cqe *cqe;
    if (io_uring_sq_ready(&r->uring) > 0)
        io_uring_submit(&r->uring);
    if (io_uring_peek_cqe(&r->uring, &cqe) != 0)
        return NULL;
    if (io_uring_cq_ready(&r->uring) < r->in_flight)
        io_uring_get_events(&r->uring);
    if (io_uring_cq_ready(&r->uring) < r->in_flight)
        return NULL;
    void *tag = io_uring_cqe_get_data(cqe);
    *result = cqe->res;
    io_uring_cqe_seen(&r->uring, cqe);
    assert(r->in_flight > 0);
    r->in_flight--;
    return tag;
}

void zn_uring_wait(struct zn_uring *r)
{
    while (io_uring_cq_ready(&r->uring) < r->in_flight) {
        int rc = io_uring_submit_and_wait(&r->uring, r->in_flight);
        assert(rc >= 0 || rc == -EINTR || rc == -EAGAIN || rc == -ENOMEM);
    }
}

void zn_uring_close(struct zn_uring **ring)
{
    struct zn_uring *r = *ring;
    if (!r)
        return;
    *ring = NULL;
    zn_fork_delay();
    zn_fd_set_clofork(r->uring.ring_fd, false);
    io_uring_queue_exit(&r->uring);
    zn_fork_resume();
    zn_fd_close(&r->completed_fd);
    free(r);
}
