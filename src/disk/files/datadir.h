/* SPDX-License-Identifier: MIT */
/*
 * Storage: the files of a replica's logs. docs/internals/storage.md specifies them.
 *
 *     data directory    MANIFEST  wal-N ...                     struct zn_datadir, for all logs
 *       raft-NAME/      METADATA  snapshot-I  moved-N ...       struct zn_logdir, for one
 *
 * This layer knows no node, and starts no thread. It trusts no byte without a checksum, never takes
 * an I/O error for corruption, and deletes a file only when neither a durable manifest nor durable
 * metadata needs it.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   inspect.c        reads a data directory or a backup, and changes nothing
 *   removal.c        removes a log at the operator's request
 *   scrub.c          rereads the files of a running replica, a step at a time
 *   quarantine.c     sets corrupt files aside
 *   compaction.c     deletes what no log needs any more
 *   move.c           moves the records of a log out of the WAL
 *   snapshots.c      snapshots in a subdirectory: taken, received, restored
 *   wal.c            the WAL: recovery, where a batch goes, preallocation
 *   history.c        where the records of one log are, and how they are read
 *   logdir.c         the subdirectory of a log, and whether it fits the WAL
 *   datadir.c        the data directory, its lock, and updates of the manifest
 *   snapshot_file.c  the format of snapshots and backups
 *   segment.c        the format of WAL segments, and of moved records
 *   metadata.c       the format of a log's metadata
 *   manifest.c       the format of the manifest
 *   mirror.c         a file that is updated in place
 *   header.c         what these formats share
 *   names.c          which names are ours
 *   io.c             whole reads and writes
 *   fault.c          I/O error, corruption, or refusal
 *
 * A function that takes either struct may block. A struct zn_logdir belongs to one thread at a
 * time. Each log may have another one, so a function that takes a struct zn_datadir needs its
 * `mutex` if there are threads; those that take a struct zn_logdir lock that themselves.
 */
#ifndef ZN_DISK_FILES_DATADIR_H
#define ZN_DISK_FILES_DATADIR_H

#include <stdatomic.h>

#include <limits.h>

#include "disk/files/manifest.h"
#include "disk/files/names.h"
#include "os/fs.h"
#include "os/thread.h"

struct zn_datadir {
    /* For any thread. */
    const char *path;
    int fd;
    dev_t device; /* these two tell whether another path leads here */
    ino_t inode;
    uint64_t wal_id;
    atomic_bool was_removed;  /* an update has found it gone; may be cleared */
    atomic_ullong wal_end;    /* behind the last segment to which this process has written; or 0 */
    atomic_ullong used_bytes; /* by our files outside the subdirectories: zn_datadir_measure() */

    pthread_mutex_t mutex;    /* for the rest */
    char real_path[PATH_MAX]; /* a daemon leaves its working directory; "": not known */
    int lock_fd;
    struct zn_mirror mirror;     /* while that is unsure, a checkpoint is written, changed or not */
    struct zn_manifest manifest; /* as of the last update that succeeded */
    struct zn_manifest_entries entries; /* may be ahead of that; then `mirror` is unsure */
    bool may_have_quarantine;           /* if not, a checkpoint need not list the directory */
};

#define ZN_DATADIR_CLOSED                                                                          \
    ((struct zn_datadir){.fd = -1, .lock_fd = -1, .mutex = PTHREAD_MUTEX_INITIALIZER})

/* Makes the directory if it is missing, and refuses one that another user can change. Reads none of
 * its files. `path` is kept. zn_datadir_close() in any case. */
int zn_datadir_open(struct zn_datadir *dir, const char *path, struct zn_fault *fault);
/* Locks it, and reads or makes its manifest. One that is refused for its files stays untouched. On
 * success, `fault` has code 0, or is about one copy of the manifest, which the next update
 * repairs. */
int zn_datadir_lock(struct zn_datadir *dir, struct zn_fault *fault);
void zn_datadir_close(struct zn_datadir *dir);
/* Whether a child of fork() closes the descriptors, as by default. One of them holds the lock. */
void zn_datadir_set_clofork(const struct zn_datadir *dir, bool clofork);

/* Makes a changed copy of dir->manifest durable, with dir->entries. After an error, dir->manifest
 * is as before. If the directory was removed, and an empty one has taken its place, `fd` becomes
 * that one. */
int zn_datadir_update(struct zn_datadir *dir, struct zn_manifest next, struct zn_fault *fault);
/* An unchanged checkpoint writes nothing. */
int zn_datadir_checkpoint(struct zn_datadir *dir, const struct zn_checkpoint *checkpoint,
                          struct zn_fault *fault);
/* Starts a data-loss epoch for this entry, or for all logs if `entry` is NULL. The segments up to
 * `held_segment` will be quarantined rather than deleted. */
int zn_datadir_note_loss(struct zn_datadir *dir, struct zn_manifest_entry *entry,
                         uint64_t held_segment, struct zn_fault *fault);

/* Refuses a directory of zmqnet 0.2.0 or earlier. Those versions used other file names, so their
 * directory would otherwise look empty. */
int zn_datadir_refuse_former(const struct zn_listing *listing, struct zn_fault *fault);

/* A random id above this one. Later ones are higher, unless the clock was set back. */
uint64_t zn_datadir_new_id(uint64_t above);

/* After files have come or gone: estimates used_bytes. */
void zn_datadir_measure(struct zn_datadir *dir);
/* Of the disk; an estimate. */
uint64_t zn_datadir_free_bytes(const struct zn_datadir *dir);

/* ---- what it has in common with a subdirectory ---- */

/* Refuses one that another user can change. `path` is for the message. The caller closes *fd. */
int zn_directory_open(int *fd, int parent, const char *name, const char *path,
                      struct zn_fault *fault);
/* The last process may have been killed before a sync. What this one has seen of the mirror with
 * this name has to be durable before it builds on that, or overwrites the other copy. */
int zn_directory_sync_seen(int fd, const char *name, struct zn_fault *fault);
/* What our files in it take. */
uint64_t zn_directory_measure(int fd, enum zn_location location);

#endif
