/* SPDX-License-Identifier: MIT */
/*
 * Reads a data directory, the subdirectory of one log, a backup or a single segment with the checks
 * of a recovery, but goes on after a fault. Takes no lock and writes nothing.
 */
#ifndef ZN_DISK_FILES_INSPECT_H
#define ZN_DISK_FILES_INSPECT_H

#include "base/limits.h"
#include "disk/files/history.h"
#include "disk/files/snapshot_file.h"
#include "raft/raft.h"

/* Name, word, and whether such a file is healthy. */
#define ZN_INTEGRITIES(X)                                                                          \
    X(VALID, "valid", true)                                                                        \
    X(UNUSED, "unused", true)                                                                      \
    X(CORRUPT, "corrupt", false)                                                                   \
    X(UNREADABLE, "unreadable", false)                                                             \
    X(REFUSED, "refused", false)                                                                   \
    X(QUARANTINED, "quarantined", false)                                                           \
    X(UNCHECKED, "unchecked", false)

enum zn_integrity {
#define ZN_INTEGRITY_ENUM(name, word, is_healthy) ZN_INTEGRITY_##name,
    ZN_INTEGRITIES(ZN_INTEGRITY_ENUM)
#undef ZN_INTEGRITY_ENUM
};

struct zn_inspected_file {
    enum zn_integrity verdict;
    char name[200];
    char detail[400];
};

/* Or a run of entries of one term, if none of them is kept: a WAL may have many millions. */
struct zn_inspected_entry {
    uint64_t index, last_index;
    uint64_t term;                   /* 0: not known */
    struct zn_raft_command *command; /* kept if it is wanted or a configuration; else NULL */
};

struct zn_inspected_log {
    bool names_log; /* false for a lone segment, which stores no names */
    char name[ZN_NAME_MAX + 1];
    struct zn_metadata metadata; /* all zero: there is none */
    uint64_t storage_id;         /* of its records; 0: not known */
    struct zn_identity identity;
    uint64_t term;      /* 0: not known */
    uint64_t member_id; /* of the replica, by its last record; 0: not known */
    struct zn_raft_snapshot snapshot;
    struct zn_raft_command *members;    /* the last configuration; NULL: not known */
    struct zn_inspected_entry *entries; /* by index; there may be gaps unless it is whole */
    size_t entries_n, entries_max;
    bool is_whole; /* its own files and the WAL are valid */

    /* Private. */
    uint64_t wal_first;        /* its records count from this segment on */
    struct zn_history history; /* what a recovery would read */
    size_t last_file;          /* counts from 1: the last of `files` with a record of it */
};

struct zn_inspection {
    uint64_t wanted_first, wanted_last; /* set by the caller, and all else zero */

    enum { ZN_INSPECTED_DATADIR, ZN_INSPECTED_BACKUP, ZN_INSPECTED_SEGMENT } kind;
    bool is_valid;
    uint64_t updates_n;            /* of the manifest and all metadata: has a replica moved on? */
    struct zn_inspected_log *logs; /* one, unless a directory or a segment has more or none */
    size_t logs_n;
    struct zn_inspected_file *files;
    size_t files_n, files_max;
    bool is_incomplete; /* out of memory */
};

/* Fails only if there is nothing to give a verdict on. zn_inspection_free() in any case. */
int zn_inspect(struct zn_inspection *inspection, const char *path, struct zn_fault *fault);
void zn_inspection_free(struct zn_inspection *inspection);

/* Reads the id and the label of a backup, without verifying the rest of the file. */
int zn_inspect_label(const char *path, uint64_t *backup_id, struct zn_snapshot_label *label,
                     struct zn_fault *fault);

#endif
