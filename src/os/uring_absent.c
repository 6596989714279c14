/* SPDX-License-Identifier: MIT */
/* Replaces uring.c in a build without liburing: no ring ever opens. */
#include <assert.h>

#include "os/uring.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

struct zn_uring *zn_uring_open(unsigned writes_max) { return NULL; }

int zn_uring_fd(const struct zn_uring *ring) { return -1; }

bool zn_uring_write(struct zn_uring *ring, int fd, const void *data, size_t bytes, uint64_t offset,
                    void *tag)
{
    return false;
}

void *zn_uring_take(struct zn_uring *ring, int *result) { return NULL; }

void zn_uring_wait(struct zn_uring *ring) {}

void zn_uring_close(struct zn_uring **ring) { assert(!*ring); }
