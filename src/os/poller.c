/* SPDX-License-Identifier: MIT */
#include "os/poller.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "os/clock.h"
#include "os/fork.h"

int zn_poller_open(void)
{
    zn_fork_lock();
    int fd = epoll_create1(EPOLL_CLOEXEC);
    zn_fd_set_clofork(fd, true);
    zn_fork_unlock();
    return fd;
}

int zn_poller_control(int poller, int operation, int fd, struct epoll_event *event)
{
    return epoll_ctl(poller, operation, fd, event);
}

int zn_poller_wait(int poller, struct epoll_event *events, int max, int timeout_ms)
{
    return epoll_wait(poller, events, max, timeout_ms);
}

int zn_poll_readable(int fd, int timeout_ms)
{
    struct pollfd watched = {.fd = fd, .events = POLLIN};
    return poll(&watched, 1, timeout_ms);
}

int zn_poll_writable(int fd)
{
    struct pollfd watched = {.fd = fd, .events = POLLOUT};
    return poll(&watched, 1, -1);
}

int zn_timerfd_open(void)
{
    zn_fork_lock();
    int fd = timerfd_create(ZN_CLOCK, TFD_NONBLOCK | TFD_CLOEXEC);
    zn_fd_set_clofork(fd, true);
    zn_fork_unlock();
    return fd;
}

int zn_timerfd_set(int fd, uint64_t at_us)
{
    const struct itimerspec at = {.it_value = zn_timespec(at_us)};
    return timerfd_settime(fd, TFD_TIMER_ABSTIME, &at, NULL);
}

int zn_wakeup_open(void)
{
    zn_fork_lock();
    int fd = eventfd(1, EFD_NONBLOCK | EFD_CLOEXEC);
    zn_fd_set_clofork(fd, true);
    zn_fork_unlock();
    return fd;
}

int zn_wakeup_send(int fd) { return eventfd_write(fd, 1); }

int zn_pipe_open(int fds[2])
{
    zn_fork_lock();
    int rc = pipe2(fds, O_NONBLOCK | O_CLOEXEC);
    if (rc == 0) {
        zn_fd_set_clofork(fds[0], true);
        zn_fd_set_clofork(fds[1], true);
    }
    zn_fork_unlock();
    return rc;
}

ssize_t zn_pipe_read(int fd, void *data, size_t bytes) { return read(fd, data, bytes); }

ssize_t zn_pipe_write(int fd, const void *data, size_t bytes) { return write(fd, data, bytes); }

void zn_fd_close(int *fd)
{
    if (*fd < 0)
        return;
    zn_fork_lock();
    zn_fd_set_clofork(*fd, false);
    close(*fd);
    zn_fork_unlock();
    *fd = -1;
}

uint64_t zn_fd_limit(void)
{
    struct rlimit files = {0};
    getrlimit(RLIMIT_NOFILE, &files);
    return files.rlim_cur;
}
