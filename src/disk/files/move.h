/* SPDX-License-Identifier: MIT */
/*
 * Moves the live records of one log out of old segments, into a file of its own, as ra does. So a
 * log that is idle, slow or not open keeps no segment from being deleted.
 *
 * They are not appended to the WAL again, as in raft-engine: behind later records, an old one would
 * truncate the log and revert the vote. The metadata says where the moved records end and those of
 * the WAL begin, and a single update changes both. Moved records never move again.
 */
#ifndef ZN_DISK_FILES_MOVE_H
#define ZN_DISK_FILES_MOVE_H

#include "disk/files/history.h"

struct zn_move {
    uint64_t storage_id;
    struct zn_history runs;  /* copies of all that it has in the WAL before `wal_first` */
    uint64_t wal_first;      /* a segment that is the current one at most */
    uint64_t later_index;    /* the lowest that its other runs replace */
    uint64_t snapshot_index; /* what it covers is left out; lowered to that in the metadata */
    struct zn_history moved; /* the result: one run, or none */
};

/* Plans a move of the records before this segment, of which there are some: those of as many
 * segments as fit into `bytes`, and of one at least. Returns false if memory is short. Never
 * blocks. zn_move_free() in any case. */
bool zn_move_plan(struct zn_move *move, const struct zn_history *history, uint64_t storage_id,
                  uint64_t wal_first, uint64_t bytes);
/* A subdirectory that cannot take them, since it is not the one that they belong to, is corrupt. */
int zn_move_run(struct zn_logdir *log, struct zn_move *move, struct zn_fault *fault);
void zn_move_free(struct zn_move *move);

#endif
