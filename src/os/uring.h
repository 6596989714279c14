/* SPDX-License-Identifier: MIT */
/*
 * Asynchronous writes through io_uring. Only zn_uring_wait() blocks, even on a frozen file system,
 * where write() and io_submit() would block. A ring belongs to the thread that opened it.
 */
#ifndef ZN_OS_URING_H
#define ZN_OS_URING_H

#include <stddef.h>
#include <stdint.h>

struct zn_uring;

/* Opens a ring for at most `writes_max` writes in flight. Returns NULL if io_uring cannot write
 * here: built without liburing, Linux before 5.6, a seccomp filter such as Docker's, or too few
 * resources. */
struct zn_uring *zn_uring_open(unsigned writes_max);

/* Returns a descriptor that signals each completion. Use it only with edge-triggered epoll: do not
 * read or close it. */
int zn_uring_fd(const struct zn_uring *ring);

/* Begins a pwrite(). `data` must stay valid until zn_uring_take() has returned `tag`, which must
 * not be NULL. Returns false if the kernel refuses: then no write is in flight, and the ring must
 * be closed. */
bool zn_uring_write(struct zn_uring *ring, int fd, const void *data, size_t bytes, uint64_t offset,
                    void *tag);

/* Returns the tag of the next completed write, and sets *result to the bytes written or a negative
 * errno. Returns NULL while any write is still in flight, and after the last tag. */
void *zn_uring_take(struct zn_uring *ring, int *result);

/* Blocks until all writes in flight have completed. */
void zn_uring_wait(struct zn_uring *ring);

/* Closes *ring, which may be NULL, and sets it to NULL. Any thread may call it once the owning
 * thread has finished with the ring. Writes in flight continue, and still read their data. */
void zn_uring_close(struct zn_uring **ring);

#endif
