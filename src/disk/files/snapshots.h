/* SPDX-License-Identifier: MIT */
/*
 * The snapshots of a log. Whether a snapshot is taken, received or restored, it is written under a
 * temporary name, synced, renamed, and entered into the metadata. Only then may anything rely on
 * it. A file whose write or sync has failed is never synced again, but deleted.
 */
#ifndef ZN_DISK_FILES_SNAPSHOTS_H
#define ZN_DISK_FILES_SNAPSHOTS_H

#include "disk/files/logdir.h"
#include "disk/files/snapshot_file.h"

/* Opens, verifies and validates the snapshot that the metadata names, and starts reading its
 * payload. Call zn_snapshot_close() even after an error. */
int zn_snapshot_recover(struct zn_snapshot_reader *reader, int dir,
                        const struct zn_metadata *metadata, struct zn_fault *fault);
/* Checks that the snapshot belongs to the log in the metadata. This is one step of
 * zn_snapshot_recover(). */
int zn_snapshot_check_log(const struct zn_snapshot_reader *reader,
                          const struct zn_metadata *metadata, struct zn_fault *fault);

/* Deletes a snapshot that has failed to enter the metadata, if there is one. Call it before writing
 * another snapshot, because that file takes the space that is reserved for the next snapshot. */
void zn_snapshot_delete_failed(struct zn_logdir *log);

/* ---- snapshots that this replica takes ---- */

enum zn_snapshot_purpose {
    ZN_SNAPSHOT_FOR_COMPACTION,
    /* The disk may be faulty, so the file is read back before it is used. */
    ZN_SNAPSHOT_FOR_REPAIR,
    /* The snapshot may contain uncommitted entries. It is named snapshot-0, and is never loaded. */
    ZN_SNAPSHOT_FOR_BACKUP,
};

/* Publishes the file that zn_snapshot_write() wrote, and sets snapshot->bytes. `error` is the
 * result of zn_snapshot_write(), or 0 if that result is unknown. */
int zn_snapshot_publish(struct zn_logdir *log, enum zn_snapshot_purpose purpose, int error,
                        struct zn_raft_snapshot *snapshot, struct zn_fault *fault);
/* Deletes the latest snapshot, which the log must no longer need. */
int zn_snapshot_discard(struct zn_logdir *log, struct zn_fault *fault);

/* ---- from the leader (InstallSnapshot) ---- */

/* Writes a chunk of the incoming snapshot. Chunks must arrive in order, and offset 0 starts a new
 * file. A failure is reported later, by zn_snapshot_install(). */
void zn_snapshot_receive(struct zn_logdir *log, uint64_t offset, const void *chunk, size_t bytes);
/* Deletes the partly received file. If that fails, a later transfer or start deletes it. */
void zn_snapshot_delete_incoming(struct zn_logdir *log);
/* Verifies and validates the received file, and then gives it its final name. A damaged file is
 * deleted. If `configuration` is not NULL, *configuration may be set to a reference that the caller
 * must drop. */
int zn_snapshot_install(struct zn_logdir *log, const struct zn_raft_snapshot *snapshot,
                        struct zn_raft_command **configuration, struct zn_fault *fault);
/* Returns the part of a snapshot that an earlier process received. If nothing is usable, deletes
 * the file and returns all zero. After a power loss the file may have holes, which
 * zn_snapshot_install() detects. */
struct zn_raft_partial_snapshot zn_snapshot_resume(struct zn_logdir *log);

/* ---- from a backup ---- */

struct zn_restorer {
    const char *log;      /* the name of the new log */
    bool takes_other_log; /* the backup may come from a log with another name */
    /* The program that must be able to load the backup, with the highest version that it supports.
     * NULL skips this check. */
    const struct zn_program *program;
};

/* Restores the backup at `path`: copies it into a subdirectory that belongs to no log yet, where it
 * becomes the snapshot. Does nothing if the log has already started from this backup. */
int zn_snapshot_restore(struct zn_logdir *log, const char *path, const struct zn_restorer *restorer,
                        struct zn_fault *fault);
/* Removes the restored backup, if any, from a subdirectory that belongs to no log yet. */
int zn_snapshot_undo_restore(struct zn_logdir *log, struct zn_fault *fault);

#endif
