/* SPDX-License-Identifier: MIT */
/*
 * The manifest of a data directory: which segments the WAL must have, and which logs it serves.
 * Without it, a file that is gone would look like one that never was.
 */
#ifndef ZN_DISK_FILES_MANIFEST_H
#define ZN_DISK_FILES_MANIFEST_H

#include "base/limits.h"
#include "disk/files/mirror.h"

#define ZN_MANIFEST_SLOT_BYTES (128u << 10) /* holds the longest table of logs */

/* How far the WAL is known to reach. It may reach further: an append writes no manifest. */
struct zn_checkpoint {
    uint64_t first;   /* recovery begins with this segment; no log needs those before */
    uint64_t segment; /* the last one that is known to have records; 0: none is */
    uint64_t bytes;   /* where the known records of `segment` end */
};

struct zn_manifest {
    uint64_t wal_id; /* random; in every segment and batch */
    struct zn_checkpoint checkpoint;
    uint64_t last_segment; /* those from checkpoint.first up to here exist */
    uint64_t loss_epoch;   /* identifies the last quarantine; 0: there was none */
    uint64_t held_segment; /* those up to here go into quarantine when they are obsolete */
};

/* A log of the directory. Records with any other storage id do not count. */
struct zn_manifest_entry {
    char log[ZN_NAME_MAX + 1];
    uint64_t storage_id;
    /* The WAL no longer answers for its records before this segment. If its metadata still expects
     * them there, they are lost. */
    uint64_t wal_first;
    uint64_t loss_epoch; /* the last epoch that may have cost it records; or 0 */
};

/* All zero is empty. */
struct zn_manifest_entries {
    struct zn_manifest_entry *at;
    size_t n; /* ZN_DATADIR_LOGS_MAX at most */
};

/* NULL: there is none. */
struct zn_manifest_entry *zn_manifest_entries_find(const struct zn_manifest_entries *entries,
                                                   const char *log);
/* In the place of the one with the same name, if any. Returns false if memory is short. */
bool zn_manifest_entries_put(struct zn_manifest_entries *entries, const char *log,
                             uint64_t storage_id);
void zn_manifest_entries_remove(struct zn_manifest_entries *entries,
                                struct zn_manifest_entry *entry);
void zn_manifest_entries_free(struct zn_manifest_entries *entries);

/* In memory. `first` never goes back. */
void zn_manifest_set_checkpoint(struct zn_manifest *manifest,
                                const struct zn_checkpoint *checkpoint);

/* As their namesakes in disk/files/mirror.h. The caller frees the entries that were read. */
int zn_manifest_read(int dir, struct zn_mirror *mirror, struct zn_manifest *manifest,
                     struct zn_manifest_entries *entries, struct zn_fault *fault);
int zn_manifest_write(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                      const struct zn_manifest_entries *entries, struct zn_fault *fault);
int zn_manifest_verify(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                       const struct zn_manifest_entries *entries, struct zn_fault *fault);

#endif
