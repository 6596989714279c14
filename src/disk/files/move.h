/* SPDX-License-Identifier: MIT */
/*
 * Moves the live records of one log out of old segments, into a file of its own, as RabbitMQ's ra
 * does. So a log that is idle, slow or not open does not prevent the deletion of segments.
 *
 * Unlike raft-engine, we do not append the records to the WAL again, because an old record after
 * newer records would truncate the log and revert the vote. The metadata says where the moved
 * records end and those of the WAL begin, and a single update changes both. Moved records never
 * move again.
 */
#ifndef ZN_DISK_FILES_MOVE_H
#define ZN_DISK_FILES_MOVE_H

#include "disk/files/history.h"

struct zn_move {
    uint64_t storage_id;
    struct zn_history runs; /* copies of the log's runs in the WAL before `wal_first` */
    /* The records before this segment are moved. It is no later than the current segment. */
    uint64_t wal_first;
    uint64_t later_index; /* the lowest index that the log's later runs replace */
    /* Records that the snapshot at this index covers are not moved. The index is lowered to the
     * snapshot index in the metadata. */
    uint64_t snapshot_index;
    struct zn_history moved; /* the result: one run, or none */
};

/* Plans a move of the log's records before the segment `wal_first`. There must be such records. The
 * plan covers as many segments as fit into `bytes`, but at least one. Returns false if memory is
 * short. Never blocks. Call zn_move_free() even after a failure. */
bool zn_move_plan(struct zn_move *move, const struct zn_history *history, uint64_t storage_id,
                  uint64_t wal_first, uint64_t bytes);
/* Carries out the move. Reports corruption if the subdirectory is not the one that the records
 * belong to. */
int zn_move_run(struct zn_logdir *log, struct zn_move *move, struct zn_fault *fault);
void zn_move_free(struct zn_move *move);

#endif
