/* SPDX-License-Identifier: MIT */
/*
 * Log compaction (Raft dissertation, 5.1): deletes the files that have become obsolete. Both
 * functions first update the manifest or the metadata. If an error leaves obsolete files behind,
 * the next call deletes them.
 */
#ifndef ZN_DISK_FILES_COMPACTION_H
#define ZN_DISK_FILES_COMPACTION_H

#include "disk/files/limits.h"
#include "disk/files/logdir.h"

/* ---- the WAL ---- */

/* Deletes the segments before `oldest_segment`, which is the result of zn_wal_compact(). Segments
 * that the manifest holds for a log (`held_segment`) are quarantined instead. */
int zn_compact_wal(struct zn_datadir *dir, const struct zn_checkpoint *checkpoint,
                   uint64_t oldest_segment, struct zn_fault *fault);

/* ---- a subdirectory ---- */

struct zn_compaction {
    /* The number of the first file of moved records that recovery needs. The file need not
     * exist. */
    uint64_t moved_first;
    uint64_t oldest_moved;   /* the oldest file of moved records to keep for lagging followers */
    uint64_t snapshot_index; /* older snapshots are deleted, unless they are listed in `in_use` */
    uint64_t in_use[ZN_SNAPSHOTS_IN_USE_MAX];
    size_t in_use_n;
    /* The index of a damaged snapshot, or 0. Its file counts as ours even if its header is now
     * invalid. */
    uint64_t damaged_snapshot;
    /* Result: call zn_compact() again, because a large file is deleted in several steps. */
    bool has_more;
};

int zn_compact(struct zn_logdir *log, struct zn_compaction *compaction, struct zn_fault *fault);
/* Deletes the files that the previous process left behind, and ignores errors. Call it after
 * recovery. */
void zn_compact_leftovers(struct zn_logdir *log);

#endif
