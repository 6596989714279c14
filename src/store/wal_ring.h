/* SPDX-License-Identifier: MIT */
/*
 * The WAL writes of a node's data directories, through one io_uring.
 *
 * They go in rounds, each write to its own file, and the next round begins when the last one has
 * completed. So the disk needs one or two flushes for all of them, and their acknowledgements and
 * new entries leave together, too. Without rounds, 16 WALs would take half as many appends.
 *
 * Linux ties a write to the thread that submits it. So only a thread of our own does: the node's,
 * or a worker if the program drives the node. The program's thread may exit or hand the node over
 * during a write; and a ring that is open to all threads would interrupt its system calls.
 */
#ifndef ZN_STORE_WAL_RING_H
#define ZN_STORE_WAL_RING_H

#include <stdbool.h>

#include "base/limits.h"
#include "os/uring.h"
#include "os/worker.h"
#include "storage/wal.h"

/* What the ring needs of the event loop. */
struct zn_ring_loop {
    bool (*has_thread)(void *arg);   /* of our own; asked once it runs */
    int (*watch)(void *arg, int fd); /* the loop is to wake at each edge of it; returns 0 if so */
    void (*wake)(void *arg);         /* from another thread */
    void *arg;
};

/* All zero but for `loop`: ready for use. */
struct zn_wal_ring {
    struct zn_ring_loop loop;
    enum {
        ZN_RING_UNUSED,
        ZN_RING_IN_LOOP,
        ZN_RING_IN_WORKER, /* during its job, that has `uring` and `round` */
    } mode;
    struct zn_uring *uring;
    bool is_refused;        /* io_uring cannot be used */
    unsigned writes_n;      /* in flight */
    uint64_t last_write_us; /* when the last one began */

    struct zn_worker worker;
    struct zn_job job;
    struct zn_pending_write {
        const struct zn_wal_write *write;
        void *tag;
        int result;
    } round[ZN_RING_WRITES_MAX];
};

/* From the loop, like all functions here. The first call opens the ring. A WAL has one write
 * at a time. Returns false where io_uring is refused, as in Docker's default profile: nothing was
 * written, and nothing will be. */
bool zn_wal_ring_write(struct zn_wal_ring *ring, const struct zn_wal_write *write, void *tag);
/* After the last write of a round. */
void zn_wal_ring_end_round(struct zn_wal_ring *ring);
/* The tag of a completed write; NULL: there is none, or others of its round are still in flight.
 * *result: as of pwrite(), with a negative errno. */
void *zn_wal_ring_take_completed(struct zn_wal_ring *ring, int *result);
/* In the loop's thread, after its end: waits for the writes in flight, discards their results,
 * and closes the ring. */
void zn_wal_ring_drain(struct zn_wal_ring *ring);

#endif
