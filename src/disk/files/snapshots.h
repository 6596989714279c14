/* SPDX-License-Identifier: MIT */
/*
 * The snapshots of a log. One that is taken, received or restored goes the same way: it
 * is written under another name, synced, renamed, and entered into the metadata. Only then may
 * anything rely on it. A file whose write or sync has failed is never synced again, but deleted.
 */
#ifndef ZN_DISK_FILES_SNAPSHOTS_H
#define ZN_DISK_FILES_SNAPSHOTS_H

#include "disk/files/logdir.h"
#include "disk/files/snapshot_file.h"

/* Opens the snapshot that the metadata names, verifies and validates it, and begins its payload.
 * zn_snapshot_close() in any case. */
int zn_snapshot_recover(struct zn_snapshot_reader *reader, int dir,
                        const struct zn_metadata *metadata, struct zn_fault *fault);
/* A part of that: the snapshot that the metadata names has to be of its log. */
int zn_snapshot_check_log(const struct zn_snapshot_reader *reader,
                          const struct zn_metadata *metadata, struct zn_fault *fault);

/* ---- the replica's own ---- */

enum zn_snapshot_purpose {
    ZN_SNAPSHOT_FOR_COMPACTION,
    ZN_SNAPSHOT_FOR_REPAIR, /* the disk is in doubt: the file is read back before it counts */
    ZN_SNAPSHOT_FOR_BACKUP, /* may have uncommitted entries: snapshot-0, which is never loaded */
};

/* After zn_snapshot_write(), whose result is `error`, or 0 if nobody knows. Sets
 * snapshot->bytes. */
int zn_snapshot_publish(struct zn_logdir *log, enum zn_snapshot_purpose purpose, int error,
                        struct zn_raft_snapshot *snapshot, struct zn_fault *fault);
/* Deletes the latest snapshot, which the log must no longer need. */
int zn_snapshot_discard(struct zn_logdir *log, struct zn_fault *fault);

/* ---- from the leader (InstallSnapshot) ---- */

/* Chunks come in order, and offset 0 starts over. zn_snapshot_install() reports any failure. */
void zn_snapshot_receive(struct zn_logdir *log, uint64_t offset, const void *chunk, size_t bytes);
/* Verifies and validates the file before it gets its name. A damaged one is deleted.
 * May set *configuration, unless that is NULL, to a reference that the caller drops. */
int zn_snapshot_install(struct zn_logdir *log, const struct zn_raft_snapshot *snapshot,
                        struct zn_raft_command **configuration, struct zn_fault *fault);
/* What an earlier process has received; all zero: nothing of use, and then the file is deleted.
 * After a power loss there may be holes, which zn_snapshot_install() finds. */
struct zn_raft_partial_snapshot zn_snapshot_resume(struct zn_logdir *log);

/* ---- from a backup ---- */

struct zn_restorer {
    const char *log;      /* the name of the new log */
    bool takes_other_log; /* that of the backup may differ */
    /* That has to load the backup, with its highest version; NULL: none has to. */
    const struct zn_program *program;
};

/* Makes the backup the snapshot of a subdirectory that belongs to no log yet. Does nothing if the
 * log has begun with this backup. */
int zn_snapshot_restore(struct zn_logdir *log, const char *path, const struct zn_restorer *restorer,
                        struct zn_fault *fault);
/* Takes the backup, if any, out of a subdirectory that belongs to no log yet. */
int zn_snapshot_undo_restore(struct zn_logdir *log, struct zn_fault *fault);

#endif
