/* SPDX-License-Identifier: MIT */
/* os/uring.h: each write is a thread of the kernel. So the driver takes the path that it takes in
 * production; io_uring itself is left to the tests with real processes. */
#include "os/uring.h"

#include <assert.h>
#include <errno.h>

#include "os/fs.h"
#include "os/poller.h"
#include "sim/kernel/memory.h"
#include "sim/kernel/process.h"

struct write {
    struct zn_uring *ring;
    int fd;
    const void *data;
    size_t bytes;
    uint64_t offset;
    void *tag;
    int result;
};

struct zn_uring {
    int fd;
    unsigned running, n, max;
    struct write writes[];
};

struct zn_uring *zn_uring_open(unsigned writes_max)
{
    int fd = sim_this_machine()->hardware.uring ? zn_wakeup_open() : -1;
    if (fd < 0)
        return NULL;
    struct zn_uring *ring = sim_alloc(sizeof *ring + writes_max * sizeof *ring->writes);
    ring->fd = fd;
    ring->max = writes_max;
    return ring;
}

int zn_uring_fd(const struct zn_uring *ring) { return ring->fd; }

static void *write_main(void *arg)
{
    struct write *write = arg;
    ssize_t n = zn_fs_pwrite(write->fd, write->data, write->bytes, write->offset);
    write->result = n < 0 ? -errno : (int)n;
    write->ring->running--;
    zn_wakeup_send(write->ring->fd);
    sim_wake(sim_this_process(), write->ring);
    return NULL;
}

bool zn_uring_write(struct zn_uring *ring, int fd, const void *data, size_t bytes, uint64_t offset,
                    void *tag)
{
    assert(ring->n < ring->max);
    struct write *write = &ring->writes[ring->n++];
    *write = (struct write){ring, fd, data, bytes, offset, tag, 0};
    ring->running++;
    sim_thread_start(write_main, write);
    return true;
}

void *zn_uring_take(struct zn_uring *ring, int *result)
{
    if (ring->running > 0 || ring->n == 0)
        return NULL;
    const struct write *write = &ring->writes[--ring->n];
    *result = write->result;
    return write->tag;
}

void zn_uring_wait(struct zn_uring *ring)
{
    while (ring->running > 0)
        sim_wait(ring, SIM_NEVER);
}

void zn_uring_close(struct zn_uring **ring)
{
    if (!*ring)
        return;
    assert((*ring)->running == 0); /* Linux would not wait, and write from freed memory */
    zn_fd_close(&(*ring)->fd);
    sim_free(*ring);
    *ring = NULL;
}
