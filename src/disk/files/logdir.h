/* SPDX-License-Identifier: MIT */
/*
 * The subdirectory of one log. It and the WAL belong together: neither has all of the log's votes
 * and entries. So each is checked against the other, and a mismatch means data loss.
 *
 *   the subdirectory is    the manifest            that means
 *   missing, or empty      does not name the log   a new log
 *   missing, or empty      names it                data loss; the log begins with another storage
 *   id there                  does not name it        data loss there                  names it
 *   see zn_metadata_find_loss()
 *
 * So no accident removes a log. Only the operator does, with `zmqnet remove` (removal.h); and a
 * replica deletes a shard that has left it.
 */
#ifndef ZN_DISK_FILES_LOGDIR_H
#define ZN_DISK_FILES_LOGDIR_H

#include "disk/files/datadir.h"
#include "disk/files/metadata.h"

struct zn_logdir {
    /* For any thread. */
    struct zn_datadir *parent;
    struct zn_datafile file;  /* the subdirectory */
    int fd;                   /* -1: it is missing, or suspended */
    atomic_bool was_removed;  /* an update has found it gone; may be cleared */
    atomic_ullong used_bytes; /* by our files in it, as of zn_logdir_measure() */

    /* Of the directory that `fd` was when it was suspended; inode 0: there was none. */
    uint64_t device, inode;
    int resume_error; /* the errno for which `fd` is -1 now; or 0 */

    struct zn_mirror mirror;
    struct zn_metadata metadata; /* as of the last update that succeeded; all zero: there is none */
    int incoming_error; /* the errno that has spoiled the snapshot that is being received; or 0 */
    /* The last checksum of a snapshot that this process wrote or validated; for scrubbing. */
    uint64_t trusted_snapshot;
};

#define ZN_LOGDIR_CLOSED ((struct zn_logdir){.fd = -1})

/* Reads the metadata, if there is any, and changes nothing. On success, `fault` has code 0, or is
 * about one copy, which the next update repairs. zn_logdir_close() in any case. */
int zn_logdir_read(struct zn_logdir *log, struct zn_datadir *parent, const char *name,
                   struct zn_fault *fault);
/* After that: refuses the subdirectory of another replica. */
int zn_logdir_check_replica(const struct zn_logdir *log, const char *replica,
                            struct zn_fault *fault);

/* For a log that holds no descriptor between its jobs. If resuming fails, so does every call that
 * needs one, with EBADF; and suspending puts the true cause into that fault. */
void zn_logdir_suspend(struct zn_logdir *log, struct zn_fault *fault);
void zn_logdir_resume(struct zn_logdir *log);

/* Whether its name has gone, or leads to another directory. */
bool zn_logdir_is_displaced(const struct zn_logdir *log);

/* Who opens a log, and what can make up for a subdirectory that is lost. */
struct zn_claim {
    const char *replica;
    bool has_other_members; /* which can send the log */
    bool restores;          /* a backup follows */
    bool keeps_log;         /* so what the WAL has of the lost one is worth a quarantine */
    uint64_t storage_id;    /* of a new subdirectory; 0: one that is higher than any before */
};

/* After both, in a directory that is locked: makes the subdirectory and its metadata, if there is
 * none. On success, `fault` says that they replace lost ones, or has code 0. */
int zn_logdir_claim(struct zn_logdir *log, const struct zn_claim *claim, struct zn_fault *fault);
/* Before the first zn_logdir_read() that counts: finishes the deletions that a crash has
 * interrupted. Their tombstones stay. */
int zn_logdir_finish_deletions(struct zn_datadir *dir, struct zn_fault *fault);
/* Deletes the subdirectory for good, and the manifest forgets the log. It can be repeated after a
 * failure; and after a crash, the next startup finishes it. */
int zn_logdir_delete(struct zn_logdir *log, struct zn_fault *fault);
/* A deletion leaves the emptied subdirectory under another name. This tombstone tells the next
 * startup that the program may still have the log's state. */
int zn_logdir_remove_tombstone(struct zn_datadir *dir, const char *log, struct zn_fault *fault);
void zn_logdir_close(struct zn_logdir *log);

/* Starts a data-loss epoch for each log whose metadata is newer than the WAL, open or not. It has
 * to be before the WAL grows, which would hide that. */
int zn_logdir_note_newer(struct zn_datadir *dir, uint64_t first_new, struct zn_fault *fault);
/* After zn_wal_scan(), whose `first_new` this takes: checks that the WAL has all that the metadata
 * expects there. If not, the result is that corruption; or, if `may_lose`, the metadata notes a
 * loss, and `fault` says why. Otherwise that has code 0. */
int zn_logdir_admit(struct zn_logdir *log, uint64_t first_new, bool may_lose,
                    struct zn_fault *fault);
/* Gives up the log's records in the WAL before this segment; they go into quarantine. That is a
 * loss, which its next admission finds. Needs no metadata. */
int zn_logdir_abandon_wal(struct zn_logdir *log, uint64_t wal_first, struct zn_fault *fault);

/* Makes a changed copy of log->metadata durable. After an error, log->metadata is as before. A
 * subdirectory that was removed is made again, and `fd` becomes that one. */
int zn_logdir_update(struct zn_logdir *log, struct zn_metadata next, struct zn_fault *fault);
/* Writes the metadata if the disk may have another one. */
int zn_logdir_sync(struct zn_logdir *log, struct zn_fault *fault);
/* Starts a data-loss epoch in memory. It differs from all earlier epochs and member ids. */
void zn_metadata_note_loss(struct zn_metadata *metadata);

/* After files have come or gone: estimates used_bytes. */
void zn_logdir_measure(struct zn_logdir *log);

/* The fault as a message. `then` is capitalised and follows as a new sentence. If it is NULL, the
 * remedy for the errno is used.
 * Returns the public code, in which corruption is ZMQNET_ECONFIG. */
int zn_fault_explain(const struct zn_fault *fault, const char *path, const char *log,
                     const char *then, struct zmqnet_diag *diag);

#endif
