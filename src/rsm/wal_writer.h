/* SPDX-License-Identifier: MIT */
/*
 * Appends Raft's records to the WAL, one at a time: through io_uring (wal_ring.h), or in a thread
 * where that or direct I/O is refused. What accumulates meanwhile becomes the next record (group
 * commit). After a failure, the same record is written again each second.
 */
#ifndef ZN_RSM_WAL_WRITER_H
#define ZN_RSM_WAL_WRITER_H

#include "rsm/worker.h"
#include "storage/wal.h"

struct zmqnet_raft;

struct zn_wal_writer {
    enum { ZN_WRITER_IDLE, ZN_WRITER_WRITING, ZN_WRITER_COMPLETED } state;
    struct zn_record record;   /* until it is durable; no bytes: there is none */
    bool has_checksums;        /* that record */
    uint64_t record_us;        /* since when it waits for the disk */
    struct zn_wal_write write; /* while WRITING, this and `error` belong to the kernel or thread */
    int error;                 /* COMPLETED: 0, or an errno */
    int last_error;            /* of a write or preallocation, until the disk works again; or 0 */
    uint64_t retry_us;         /* 0: the last write has succeeded */
    bool was_too_slow;         /* and that was reported */
    uint64_t checksums_due_us; /* when they get a record of their own; 0: none wait */
    struct zn_worker worker;
    struct zn_job job;

    /* The next segment. */
    struct {
        bool is_running; /* then `plan` belongs to the file worker */
        struct zn_job job;
        struct zn_preallocation plan;
        uint64_t retry_us; /* 0: the last one has succeeded */
    } preallocation;
};

/* Starts a write, if Raft has a record and the disk is free. */
void zn_wal_writer_start(struct zmqnet_raft *group);
/* Whether checksums wait for the next record (cluster/replay_check.h). */
bool zn_wal_writer_has_unrecorded(const struct zmqnet_raft *group);
/* From the ring. result: as of pwrite(), with a negative errno. */
void zn_wal_writer_completed(struct zmqnet_raft *group, int result);
/* In each turn: tells Raft what is durable. */
void zn_wal_writer_poll(struct zmqnet_raft *group);
/* Frees the buffer for records if it is empty, and larger than this. Returns the bytes freed. */
size_t zn_wal_writer_shrink(struct zn_wal_writer *writer, size_t kept_bytes);
void zn_wal_writer_close(struct zmqnet_raft *group);

#endif
