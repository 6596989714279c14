/* SPDX-License-Identifier: MIT */
/*
 * Writes by the kernel, beside the loop: io_uring.
 *
 * The logs of a node write together, some at a time, each to its own file: the next writes begin when the last ones have all
 * ended. So the disk needs one or two flushes for all of them, and their answers and new entries leave together, too. If each log
 * wrote on its own, 16 logs would take half as many appends.
 */
#ifndef ZN_ORDERED_RING_H
#define ZN_ORDERED_RING_H

#include <stdbool.h>

#include "os/uring.h"
#include "storage/wal.h"
#include "zmqnet_raft.h"

struct zn_ring {
    bool is_probed;
    struct zn_uring *uring; /* NULL once probed: io_uring cannot be used */
    unsigned writes_n;      /* on their way */
    uint64_t begun_us;      /* of the last one */
};

/* From the loop, like all functions here. The first call opens the ring. Each log has one write at a time. Returns false where
 * io_uring is refused, as in Docker's default profile: nothing was written, and nothing will be. */
bool zn_ring_write(struct zn_ring *r, zmqnet_node *node, zmqnet_raft *log,
                   const struct zn_wal_write *w);
/* A log whose write has ended; NULL: there is none, or other writes are still on their way. *result: as of pwrite(), with a
 * negative errno. */
zmqnet_raft *zn_ring_take_ended(struct zn_ring *r, int *result);
/* After the end of the loop, or in a child of fork(), whose parent goes on writing. */
void zn_ring_close(struct zn_ring *r);

#endif
