/* SPDX-License-Identifier: MIT */
/*
 * Writes the WALs of all data directories of a node through one io_uring.
 *
 * The writes are submitted in rounds. A round has at most one write for each WAL, and the next
 * round starts when all its writes have completed. So the disk needs only one or two flushes for
 * the whole round, and the resulting messages leave together too. Without rounds, 16 WALs would
 * sustain half as many appends.
 *
 * Linux ties a write to the thread that submits it. So only the library's own threads submit
 * writes: the node's thread, or a worker if the program drives the node. The program's thread is
 * unsuitable, because it may exit or hand over the node during a write. A ring that is open to all
 * threads would also interrupt the program's system calls.
 */
#ifndef ZN_DISK_DRIVER_WAL_RING_H
#define ZN_DISK_DRIVER_WAL_RING_H

#include "disk/driver/limits.h"
#include "disk/files/wal.h"
#include "os/uring.h"
#include "os/worker.h"

/* What the ring needs of the event loop. */
struct zn_ring_loop {
    bool (*has_thread)(void *arg); /* whether the library owns the loop's thread */
    /* Wakes the loop at each edge of `fd`; returns 0 on success. */
    int (*watch)(void *arg, int fd);
    void (*wake)(void *arg); /* called from another thread */
    void *arg;
};

/* A ring is ready for use when `loop` is set and all other fields are zero. */
struct zn_wal_ring {
    struct zn_ring_loop loop;
    enum {
        ZN_RING_UNUSED,
        ZN_RING_IN_LOOP,
        ZN_RING_IN_WORKER, /* the job owns `uring` and `round` while it runs */
    } mode;
    struct zn_uring *uring;
    bool is_refused;        /* io_uring cannot be used */
    unsigned writes_n;      /* the number of writes in flight */
    uint64_t last_write_us; /* when the last write started */

    struct zn_worker worker;
    struct zn_job job;
    struct zn_pending_write {
        const struct zn_wal_write *write;
        void *tag;
        int result;
    } round[ZN_RING_WRITES_MAX];
};

/* Adds a write to the current round, and opens the ring on the first call. Each WAL may have only
 * one write in flight. Returns false if io_uring is unavailable, as in Docker's default profile. In
 * that case nothing was written, and the ring will never write anything. Like all functions of the
 * ring, it must be called in the loop. */
bool zn_wal_ring_write(struct zn_wal_ring *ring, const struct zn_wal_write *write, void *tag);
/* Call this after adding the last write of a round. */
void zn_wal_ring_end_round(struct zn_wal_ring *ring);
/* Returns the tag of a completed write. Returns NULL if there is none, or if other writes of its
 * round are still in flight. *result is the number of bytes written, or a negative errno. */
void *zn_wal_ring_take_completed(struct zn_wal_ring *ring, int *result);
/* Call this in the loop's thread after the loop has ended. Waits for the writes in flight, discards
 * their results, and closes the ring. */
void zn_wal_ring_drain(struct zn_wal_ring *ring);

#endif
