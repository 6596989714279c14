/* SPDX-License-Identifier: MIT */
/*
 * Reads a data directory, the subdirectory of one log, a backup or a single segment with the same
 * checks as recovery, but continues after a fault. Takes no lock and writes nothing.
 */
#ifndef ZN_DISK_FILES_INSPECT_H
#define ZN_DISK_FILES_INSPECT_H

#include "base/limits.h"
#include "disk/files/history.h"
#include "disk/files/snapshot_file.h"
#include "raft/raft.h"

/* The verdicts on a file: enum name, printed word, and whether such a file is healthy. */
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

/* One entry, or a range of entries of one term whose commands are not kept. Ranges save memory,
 * because a WAL may contain many millions of entries. */
struct zn_inspected_entry {
    uint64_t index, last_index;
    uint64_t term; /* 0: not known */
    /* Kept only for a configuration, or for an entry in the wanted range. Otherwise NULL. */
    struct zn_raft_command *command;
};

struct zn_inspected_log {
    /* Whether `name` is known. It is false if a single segment is inspected, because a segment
     * stores no names of logs. */
    bool names_log;
    char name[ZN_NAME_MAX + 1];
    struct zn_metadata metadata; /* all zero if the log has no metadata */
    uint64_t storage_id;         /* the id in the log's records; 0: not known */
    struct zn_identity identity;
    uint64_t term;      /* 0: not known */
    uint64_t member_id; /* the replica's id according to its last record; 0: not known */
    struct zn_raft_snapshot snapshot;
    struct zn_raft_command *members; /* the last configuration; NULL: not known */
    /* Sorted by index. There may be gaps unless `is_whole` is set. */
    struct zn_inspected_entry *entries;
    size_t entries_n, entries_max;
    bool is_whole; /* the log's own files and the WAL are valid */

    /* Private. */
    uint64_t wal_first;        /* the log's records count from this segment on */
    struct zn_history history; /* what a recovery would read */
    /* The position, counted from 1, of the last element of `files` that contains a record of this
     * log. */
    size_t last_file;
};

struct zn_inspection {
    /* The range of entries whose commands are kept. The caller sets these two fields, and zeroes
     * all others. */
    uint64_t wanted_first, wanted_last;

    enum { ZN_INSPECTED_DATADIR, ZN_INSPECTED_BACKUP, ZN_INSPECTED_SEGMENT } kind;
    bool is_valid;
    /* Counts the updates of the manifest and of all metadata. A change shows that a running replica
     * has modified the directory. */
    uint64_t updates_n;
    /* There is exactly one log, unless a directory or a segment contains several or none. */
    struct zn_inspected_log *logs;
    size_t logs_n;
    struct zn_inspected_file *files;
    size_t files_n, files_max;
    bool is_incomplete; /* results are missing, because memory was short */
};

/* Inspects `path`. Fails only if there is nothing to inspect, and not for damaged files. Call
 * zn_inspection_free() even after an error. */
int zn_inspect(struct zn_inspection *inspection, const char *path, struct zn_fault *fault);
void zn_inspection_free(struct zn_inspection *inspection);

/* Reads the id and the label of a backup, without verifying the rest of the file. */
int zn_inspect_label(const char *path, uint64_t *backup_id, struct zn_snapshot_label *label,
                     struct zn_fault *fault);

#endif
