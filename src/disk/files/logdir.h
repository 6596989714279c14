/* SPDX-License-Identifier: MIT */
/*
 * The subdirectory of one log. It and the WAL belong together, because neither contains all of the
 * log's votes and entries. So each is checked against the other, and a mismatch means data loss.
 *
 *   the subdirectory is    the manifest            that means
 *   missing, or empty      does not name the log   a new log
 *   missing, or empty      names it                data loss; the log gets a new storage id
 *   present                does not name it        data loss
 *   present                names it                see zn_metadata_find_loss()
 *
 * So a log is never removed by accident. The operator removes a log with `zmqnet remove`
 * (removal.h), and a replica deletes a shard that has moved to other replicas.
 */
#ifndef ZN_DISK_FILES_LOGDIR_H
#define ZN_DISK_FILES_LOGDIR_H

#include "disk/files/datadir.h"
#include "disk/files/metadata.h"

struct zn_logdir {
    /* Any thread may access `parent`, `file`, `fd`, `was_removed` and `used_bytes`. */
    struct zn_datadir *parent;
    struct zn_datafile file; /* the subdirectory */
    int fd;                  /* -1: the subdirectory is missing, or the log is suspended */
    /* An update found that the subdirectory had been removed. The caller may clear this flag. */
    atomic_bool was_removed;
    atomic_ullong used_bytes; /* the size of our files, as of zn_logdir_measure() */

    /* The device and inode of the directory that `fd` referred to when zn_logdir_suspend() closed
     * it. The inode is 0 if there was no directory. */
    uint64_t device, inode;
    int resume_error; /* the errno with which zn_logdir_resume() failed, or 0 */

    struct zn_mirror mirror;
    /* The metadata as of the last successful update. All zero if there is no metadata. */
    struct zn_metadata metadata;
    int incoming_error; /* the errno of a failed write to the incoming snapshot, or 0 */
    /* Identifies, by the checksum of its last block, the snapshot that this process has last
     * written or validated. The scrubber does not validate the contents of that snapshot again. */
    uint64_t trusted_snapshot;
    /* The index of a snapshot that may have its final name, although it failed to enter the
     * metadata; or 0. */
    uint64_t failed_snapshot;
};

#define ZN_LOGDIR_CLOSED ((struct zn_logdir){.fd = -1})

/* Reads the metadata, if there is any, and changes nothing. On success, `fault` has code 0, or
 * describes one damaged copy, which the next update repairs. Call zn_logdir_close() even after an
 * error. */
int zn_logdir_read(struct zn_logdir *log, struct zn_datadir *parent, const char *name,
                   struct zn_fault *fault);
/* Refuses a subdirectory that belongs to another replica. Call it after zn_logdir_read(). */
int zn_logdir_check_replica(const struct zn_logdir *log, const char *replica,
                            struct zn_fault *fault);

/* Close and reopen the subdirectory, for a log that holds no descriptor between its jobs. If
 * zn_logdir_resume() fails, every call that needs the descriptor fails with EBADF.
 * zn_logdir_suspend() then replaces EBADF in `fault` with the real cause. */
void zn_logdir_suspend(struct zn_logdir *log, struct zn_fault *fault);
void zn_logdir_resume(struct zn_logdir *log);

/* Whether the subdirectory's name no longer exists, or now refers to another directory. */
bool zn_logdir_is_displaced(const struct zn_logdir *log);

/* Describes the replica that opens a log, and how a lost subdirectory can be replaced. */
struct zn_claim {
    const char *replica;
    bool may_lose; /* other members can resend the log, or a recovery can replace it */
    bool restores; /* a backup will be restored next */
    /* The replica stores the log, so the WAL records of a lost subdirectory are worth
     * quarantining. */
    bool keeps_log;
    /* The id for a new subdirectory. 0 chooses an id that is higher than all earlier ids. */
    uint64_t storage_id;
};

/* Creates the subdirectory and its metadata if they do not exist. Call it after zn_logdir_read()
 * and zn_logdir_check_replica(), with the data directory locked. On success, `fault` reports that a
 * lost subdirectory was replaced, or has code 0. */
int zn_logdir_claim(struct zn_logdir *log, const struct zn_claim *claim, struct zn_fault *fault);
/* Finishes the deletions that a crash interrupted, and keeps their tombstones. Call it before
 * relying on the result of any zn_logdir_read(). */
int zn_logdir_finish_deletions(struct zn_datadir *dir, struct zn_fault *fault);
/* Permanently deletes the subdirectory, and removes the log from the manifest. It may be retried
 * after a failure. After a crash, the next startup finishes the deletion. */
int zn_logdir_delete(struct zn_logdir *log, struct zn_fault *fault);
/* Removes the log's tombstone, which is the emptied and renamed subdirectory that a deletion
 * leaves. A tombstone tells the next startup that the program may still hold the log's state. */
int zn_logdir_remove_tombstone(struct zn_datadir *dir, const char *log, struct zn_fault *fault);
void zn_logdir_close(struct zn_logdir *log);

/* Starts a data-loss epoch for each log whose metadata is newer than the WAL, open or not. Call it
 * before the WAL grows, because new segments would hide the loss. */
int zn_logdir_note_newer(struct zn_datadir *dir, uint64_t first_new, struct zn_fault *fault);
/* Checks that the WAL contains all records that the metadata expects. `first_new` comes from
 * zn_wal_scan(). Missing records are returned as corruption, unless `may_lose` is set. In that case
 * the loss is recorded in the metadata, and `fault` gives the reason. If nothing is missing,
 * `fault` has code 0. */
int zn_logdir_admit(struct zn_logdir *log, uint64_t first_new, bool may_lose,
                    struct zn_fault *fault);
/* Abandons the log's records in the segments before `wal_first`, which will be quarantined. The
 * next zn_logdir_admit() detects this as data loss. Works without the log's metadata. */
int zn_logdir_abandon_wal(struct zn_logdir *log, uint64_t wal_first, struct zn_fault *fault);

/* Durably writes `next`, a changed copy of log->metadata. After an error, log->metadata is
 * unchanged. If the subdirectory was removed, it is created again, and `fd` then refers to the new
 * directory. */
int zn_logdir_update(struct zn_logdir *log, struct zn_metadata next, struct zn_fault *fault);
/* Rewrites the metadata if the copy on disk may differ from the copy in memory. */
int zn_logdir_sync(struct zn_logdir *log, struct zn_fault *fault);
/* Starts a data-loss epoch in memory. The new epoch differs from all earlier epochs and member
 * ids. */
void zn_metadata_note_loss(struct zn_metadata *metadata);

/* Updates the estimate in used_bytes. Call it after files were created or deleted. */
void zn_logdir_measure(struct zn_logdir *log);

/* Formats the fault as a message in `diag`. `then` is capitalised and appended as a new sentence.
 * If `then` is NULL, the remedy for the errno is appended. Returns the public error code, which is
 * ZMQNET_ECONFIG for corruption. */
int zn_fault_explain(const struct zn_fault *fault, const char *path, const char *log,
                     const char *then, struct zmqnet_diag *diag);

#endif
