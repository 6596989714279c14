/* SPDX-License-Identifier: MIT */
/* Judges the failed reads of a running replica, and notes which files repair.h has to replace. */
#ifndef ZN_RSM_BAD_FILES_H
#define ZN_RSM_BAD_FILES_H

#include "storage/fault.h"
#include "storage/names.h"

struct zmqnet_raft;

/* Reads of one file that have failed with the same errno. */
struct zn_read_failures {
    int error; /* 0: there were none */
    uint64_t file_number;
    unsigned n; /* a second or more apart */
    uint64_t last_us;
};

struct zn_bad_files {
    bool directory; /* it was removed, and some of the files below are still missing */
    bool manifest;
    uint64_t snapshot_index;      /* of the latest snapshot; 0: that is sound */
    uint64_t last_snapshot_index; /* of the last one that was bad, for compaction */
    uint64_t segment;             /* the number of the last bad one; 0: none is */
    struct zn_read_failures failures[ZN_DATAFILE_SEGMENT + 1]; /* by the kind of file */
};

/* A read of a file that has to exist has failed. Returns whether the file is given up. */
bool zn_bad_files_read_failed(struct zmqnet_raft *group, const struct zn_fault *fault);

/* In each turn: gives up all files at once if the data directory was removed. */
void zn_bad_files_check_directory(struct zmqnet_raft *group);

/* Then memory may hold the last copy of something, and nobody may be told to restart. */
static inline bool zn_bad_files_any(const struct zn_bad_files *bad)
{
    return bad->manifest || bad->snapshot_index != 0 || bad->segment != 0;
}

/* What ends a repair. Raft knows of the snapshot already. */
void zn_bad_files_manifest_written(struct zmqnet_raft *group);
void zn_bad_files_snapshot_taken(struct zmqnet_raft *group);
void zn_bad_files_compacted(struct zmqnet_raft *group, uint64_t oldest_segment);

#endif
