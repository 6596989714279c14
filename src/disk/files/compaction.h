/* SPDX-License-Identifier: MIT */
/*
 * Log compaction (Raft dissertation, 5.1): deletes the files that have become obsolete. Both
 * functions first update the manifest or the metadata. What an error leaves, the next call deletes.
 */
#ifndef ZN_DISK_FILES_COMPACTION_H
#define ZN_DISK_FILES_COMPACTION_H

#include "disk/files/limits.h"
#include "disk/files/logdir.h"

/* ---- the WAL ---- */

/* oldest_segment: that stays, from zn_wal_compact(). Those that the manifest holds for a log go
 * into quarantine instead. */
int zn_compact_wal(struct zn_datadir *dir, const struct zn_checkpoint *checkpoint,
                   uint64_t oldest_segment, struct zn_fault *fault);

/* ---- a subdirectory ---- */

struct zn_compaction {
    uint64_t moved_first;    /* the first file that recovery needs, or would if it existed */
    uint64_t oldest_moved;   /* that stays, for lagging followers */
    uint64_t snapshot_index; /* older ones go, except: */
    uint64_t in_use[ZN_SNAPSHOTS_IN_USE_MAX];
    size_t in_use_n;
    uint64_t damaged_snapshot; /* is ours, whatever its header says by now; 0: none */
    bool has_more;             /* the result: a large file goes in steps, and the next one is due */
};

int zn_compact(struct zn_logdir *log, struct zn_compaction *compaction, struct zn_fault *fault);
/* After a recovery: deletes what the last process has left behind, as far as that works. */
void zn_compact_leftovers(struct zn_logdir *log);

#endif
