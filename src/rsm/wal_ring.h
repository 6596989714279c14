/* SPDX-License-Identifier: MIT */
/*
 * The WAL writes of a node's groups, through one io_uring.
 *
 * They go in batches, each write to its own file, and the next batch begins when the last one has
 * completed. So the disk needs one or two flushes for all of them, and their acknowledgements and
 * new entries leave together, too. Without batches, 16 groups would take half as many appends.
 */
#ifndef ZN_RSM_WAL_RING_H
#define ZN_RSM_WAL_RING_H

#include <stdbool.h>

#include "os/uring.h"
#include "storage/wal.h"

struct zn_wal_ring {
    bool is_probed;
    struct zn_uring *uring; /* NULL once probed: io_uring cannot be used */
    unsigned writes_n;      /* in flight */
    uint64_t last_write_us; /* when the last one began */
};

/* From the loop, like all functions here. The first call opens the ring. Each group has one write
 * at a time. Returns false where io_uring is refused, as in Docker's default profile: nothing was
 * written, and nothing will be. */
bool zn_wal_ring_write(struct zn_wal_ring *ring, zmqnet_node *node,
                       const struct zn_wal_write *write, void *tag);
/* The tag of a completed write; NULL: there is none, or others of its batch are still in flight.
 * *result: as of pwrite(), with a negative errno. */
void *zn_wal_ring_take_completed(struct zn_wal_ring *ring, int *result);
/* In the loop's thread, after its end: waits for the writes in flight, discards their results,
 * and closes the ring. If waiting fails, writes_n stays as it is. */
void zn_wal_ring_drain(struct zn_wal_ring *ring);

#endif
