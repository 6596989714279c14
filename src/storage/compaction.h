/* SPDX-License-Identifier: MIT */
/* Log compaction (Raft dissertation, 5.1): deletes the files that a snapshot has made obsolete. */
#ifndef ZN_STORAGE_COMPACTION_H
#define ZN_STORAGE_COMPACTION_H

#include "storage/datadir.h"

struct zn_compaction {
    struct zn_checkpoint checkpoint;
    uint64_t oldest_segment; /* that stays: from zn_wal_compact() */
    uint64_t snapshot_index; /* older ones go, except: */
    uint64_t in_use[ZN_SNAPSHOTS_IN_USE_MAX];
    size_t in_use_n;
    uint64_t bad_snapshot; /* is ours, whatever its header says by now; 0: none */
    bool has_more;         /* the result: a large file goes in steps, and the next one is due */
};

/* Updates the manifest, and only then deletes. What an error leaves, the next call deletes. */
int zn_compact(struct zn_datadir *dir, struct zn_compaction *compaction, struct zn_fault *fault);

/* After a recovery: deletes what the last process has left behind, as far as that works.
 * Returns whether there may be files in quarantine. */
bool zn_compact_leftovers(struct zn_datadir *dir);

#endif
