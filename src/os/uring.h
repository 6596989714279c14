/* SPDX-License-Identifier: MIT */
/*
 * Asynchronous writes through io_uring. Only zn_uring_wait() blocks, even on a frozen file system,
 * where write() and io_submit() do. A ring belongs to the thread that opened it.
 */
#ifndef ZN_OS_URING_H
#define ZN_OS_URING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct zn_uring;

/* A ring for at most `writes_max` writes in flight. NULL if io_uring cannot write here: built
 * without liburing, Linux before 5.6, a seccomp filter such as Docker's, or too few resources. */
struct zn_uring *zn_uring_open(unsigned writes_max);

/* Signals each completion. For edge-triggered epoll only: do not read or close it. */
int zn_uring_fd(const struct zn_uring *ring);

/* Begins a pwrite(). `data` stays valid until zn_uring_take() has returned `tag`, which is not
 * NULL. Returns false if the kernel refuses: then no write is in flight, and the ring must be
 * closed. */
bool zn_uring_write(struct zn_uring *ring, int fd, const void *data, size_t bytes, uint64_t offset,
                    void *tag);

/* Once all writes in flight have completed, returns the tag of one after the other; else NULL.
 * *result: the bytes written, or a negative errno. */
void *zn_uring_take(struct zn_uring *ring, int *result);

/* Blocks until all writes in flight have completed. */
void zn_uring_wait(struct zn_uring *ring);

/* Sets *ring to NULL, which it may be. Any thread once the owner is done.
 * Writes in flight go on, and read their data. */
void zn_uring_close(struct zn_uring **ring);

#endif
