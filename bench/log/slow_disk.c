/* SPDX-License-Identifier: MIT */
/*
 * For LD_PRELOAD: a disk that writes $DISK_BYTES_PER_S, for all threads of the process together.
 * Each of its syncs takes $DISK_SYNC_US longer. Both variables are optional. Unlike a throttled
 * block device, it needs no root.
 */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/units.h"
#include "os/clock.h"

#define INTERPOSED __attribute__((visibility("default")))

static void delay_sync(void)
{
    const char *delay_us = getenv("DISK_SYNC_US");
    if (!delay_us)
        return;
    const struct timespec delay = zn_timespec(strtoull(delay_us, NULL, 10));
    nanosleep(&delay, NULL);
}

INTERPOSED int fsync(int fd)
{
    delay_sync();
    return (int)syscall(SYS_fsync, fd);
}

INTERPOSED int fdatasync(int fd)
{
    delay_sync();
    return (int)syscall(SYS_fdatasync, fd);
}

/* With 64-bit offsets, the headers of glibc rename this to pwrite64(), as in the library. */
INTERPOSED ssize_t pwrite(int fd, const void *data, size_t bytes, off_t offset)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static uint64_t busy_until_us;
    const char *speed = getenv("DISK_BYTES_PER_S");
    uint64_t takes_us = speed ? bytes * ZN_SECOND / strtoull(speed, NULL, 10) : 0;
    uint64_t now_us = zn_clock_us();

    pthread_mutex_lock(&lock);
    busy_until_us = (busy_until_us > now_us ? busy_until_us : now_us) + takes_us;
    const struct timespec done = zn_timespec(busy_until_us);
    pthread_mutex_unlock(&lock);

    if (fcntl(fd, F_GETFL) & O_DSYNC)
        delay_sync();
    ssize_t written = pwritev(fd, &(struct iovec){(void *)data, bytes}, 1, offset);
    int error = errno;
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &done, NULL);
    errno = error;
    return written;
}

/* Writes through io_uring would bypass pwrite(). */
struct io_uring;
INTERPOSED int io_uring_queue_init(unsigned entries, struct io_uring *ring, unsigned flags);

int io_uring_queue_init(unsigned entries, struct io_uring *ring, unsigned flags)
{
    (void)entries, (void)ring, (void)flags;
    return -ENOSYS;
}
