/* SPDX-License-Identifier: MIT */
/*
 * The manifest of a data directory: which segments the WAL must have, and which logs it serves.
 * Without it, a lost file would look like a file that never existed.
 */
#ifndef ZN_DISK_FILES_MANIFEST_H
#define ZN_DISK_FILES_MANIFEST_H

#include "base/limits.h"
#include "disk/files/mirror.h"

#define ZN_MANIFEST_SLOT_BYTES (128u << 10) /* holds the longest table of logs */

/* How far the WAL is known to extend. The WAL may be longer, because an append does not update the
 * manifest. */
struct zn_checkpoint {
    uint64_t first;   /* recovery starts at this segment; no log needs earlier segments */
    uint64_t segment; /* the last segment that is known to contain records; 0: none */
    uint64_t bytes;   /* where the known records of `segment` end */
};

struct zn_manifest {
    uint64_t wal_id; /* random; stored in every segment and batch */
    struct zn_checkpoint checkpoint;
    uint64_t last_segment; /* the segments from checkpoint.first up to this number exist */
    uint64_t loss_epoch;   /* identifies the last quarantine; 0: there was none */
    /* Obsolete segments up to this number are quarantined instead of deleted. */
    uint64_t held_segment;
};

/* A log of the directory. Records with any other storage id do not count. */
struct zn_manifest_entry {
    char log[ZN_NAME_MAX + 1];
    uint64_t storage_id;
    /* The WAL no longer keeps the log's records before this segment. If the log's metadata still
     * expects records there, they are lost. */
    uint64_t wal_first;
    uint64_t loss_epoch; /* the last epoch in which the log may have lost records, or 0 */
};

/* A zeroed struct is an empty table. */
struct zn_manifest_entries {
    struct zn_manifest_entry *at;
    size_t n; /* ZN_DATADIR_LOGS_MAX at most */
};

/* Returns the entry for this log, or NULL if there is none. */
struct zn_manifest_entry *zn_manifest_entries_find(const struct zn_manifest_entries *entries,
                                                   const char *log);
/* Adds an entry, or replaces the entry with the same name. Returns false if memory is short. */
bool zn_manifest_entries_put(struct zn_manifest_entries *entries, const char *log,
                             uint64_t storage_id);
void zn_manifest_entries_remove(struct zn_manifest_entries *entries,
                                struct zn_manifest_entry *entry);
void zn_manifest_entries_free(struct zn_manifest_entries *entries);

/* Sets the checkpoint in memory only. `first` never decreases. */
void zn_manifest_set_checkpoint(struct zn_manifest *manifest,
                                const struct zn_checkpoint *checkpoint);

/* These work like the zn_mirror_*() functions of the same names (disk/files/mirror.h). The caller
 * frees the entries that were read. */
int zn_manifest_read(int dir, struct zn_mirror *mirror, struct zn_manifest *manifest,
                     struct zn_manifest_entries *entries, struct zn_fault *fault);
int zn_manifest_write(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                      const struct zn_manifest_entries *entries, struct zn_fault *fault);
int zn_manifest_verify(int dir, struct zn_mirror *mirror, const struct zn_manifest *manifest,
                       const struct zn_manifest_entries *entries, struct zn_fault *fault);

#endif
