/* SPDX-License-Identifier: MIT */
/*
 * epoll, and the descriptors that exist to wake it. Each function is the system call that its
 * comment names, with that call's result and errno. New descriptors do not block, and close on
 * exec and on fork.
 */
#ifndef ZN_OS_POLLER_H
#define ZN_OS_POLLER_H

#include <stdint.h>
#include <sys/epoll.h>
#include <sys/types.h>

/* epoll_create1(), epoll_ctl(), epoll_wait(). */
int zn_poller_open(void);
int zn_poller_control(int poller, int operation, int fd, struct epoll_event *event);
int zn_poller_wait(int poller, struct epoll_event *events, int max, int timeout_ms);
/* poll() of one descriptor for POLLIN. With a negative descriptor it only waits. */
int zn_poll_readable(int fd, int timeout_ms);
/* poll() of one descriptor for POLLOUT, without a timeout. */
int zn_poll_writable(int fd);

/* timerfd_create(). */
int zn_timerfd_open(void);
/* timerfd_settime(): makes the descriptor readable at `at_us`, a time of zn_clock_us() that must
 * not be 0. */
int zn_timerfd_set(int fd, uint64_t at_us);

/* eventfd(). The new descriptor is readable at once. */
int zn_wakeup_open(void);
/* eventfd_write(): wakes whoever polls the descriptor. */
int zn_wakeup_send(int fd);

/* pipe2(), read(), write(). */
int zn_pipe_open(int fds[2]);
ssize_t zn_pipe_read(int fd, void *data, size_t bytes);
ssize_t zn_pipe_write(int fd, const void *data, size_t bytes);

/* Closes *fd unless it is -1, and sets it to -1. */
void zn_fd_close(int *fd);
/* getrlimit(): how many descriptors this process may have. */
uint64_t zn_fd_limit(void);

#endif
