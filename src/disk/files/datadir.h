/* SPDX-License-Identifier: MIT */
/*
 * The files of a replica's logs. docs/internals/storage.md specifies them.
 *
 *     data directory    MANIFEST  wal-N ...                     struct zn_datadir, for all logs
 *       raft-NAME/      METADATA  snapshot-I  moved-N ...       struct zn_logdir, for one
 *
 * This layer knows nothing about nodes, and starts no thread. It trusts no byte without a checksum,
 * never treats an I/O error as corruption, and deletes a file only when neither a durable manifest
 * nor durable metadata needs it.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   inspect.c        reads a data directory or a backup, and changes nothing
 *   creation.c       the operator's request to start a new log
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
 *   aside.c          sets directories aside, deletes them, and finds the old copies
 *   snapshot_file.c  the format of snapshots and backups
 *   segment.c        the format of WAL segments, and of moved records
 *   metadata.c       the format of a log's metadata
 *   manifest.c       the format of the manifest
 *   mirror.c         a file that is updated in place
 *   header.c         the header that all file formats share
 *   names.c          which file names belong to zmqnet
 *   io.c             whole reads and writes
 *   fault.c          I/O error, corruption, or refusal
 *
 * A function that takes either struct may block. A struct zn_logdir belongs to one thread at a
 * time. Different logs may use different threads. So if there are threads, the caller must hold
 * `mutex` when it passes a struct zn_datadir. Functions that take a struct zn_logdir lock the mutex
 * themselves.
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
    /* Any thread may access the fields before `mutex`. */
    const char *path;
    int fd;
    dev_t device; /* with `inode`, shows whether another path leads to this directory */
    ino_t inode;
    uint64_t wal_id;
    /* An update of the manifest found that the directory had been removed. The caller may clear
     * this flag. */
    atomic_bool was_removed;
    atomic_int socket_fd; /* the local socket at which the node listens, or -1 */
    /* The local socket that replaces a deleted one, until the node takes it. Otherwise -1. */
    atomic_int renewed_socket_fd;
    /* The number after the last segment to which this process has written, or 0. */
    atomic_ullong wal_end;
    /* The size of our files outside the subdirectories, as of zn_datadir_measure(). */
    atomic_ullong used_bytes;

    pthread_mutex_t mutex; /* guards the fields below */
    /* The resolved path, or "" if unknown. It is needed because a daemon changes its working
     * directory. */
    char real_path[PATH_MAX];
    int lock_fd;
    bool has_socket; /* zn_datadir_listen() has been called */
    /* A child of fork() keeps the descriptors, so a daemon may be using the socket. */
    bool is_inheritable;
    /* The state of the manifest's file. While mirror.is_unsure is set, the file may differ from
     * memory, so even an unchanged checkpoint is written. */
    struct zn_mirror mirror;
    /* The manifest as it was last read or successfully written. */
    struct zn_manifest manifest;
    /* The manifest's table of logs. It may contain changes that are not on disk yet, in which case
     * mirror.is_unsure is set. */
    struct zn_manifest_entries entries;
    /* The directory may contain quarantined segments. If false, a checkpoint need not list the
     * directory to look for them. */
    bool may_have_quarantine;
};

#define ZN_DATADIR_CLOSED                                                                          \
    ((struct zn_datadir){.fd = -1,                                                                 \
                         .socket_fd = -1,                                                          \
                         .renewed_socket_fd = -1,                                                  \
                         .lock_fd = -1,                                                            \
                         .mutex = PTHREAD_MUTEX_INITIALIZER})

/* Opens the directory, and creates it if it is missing. Refuses a directory that another user can
 * change. Reads no files. `path` is not copied. Call zn_datadir_close() even after an error. */
int zn_datadir_open(struct zn_datadir *dir, const char *path, struct zn_fault *fault);
/* Locks the directory, and reads or creates its manifest. A directory that is refused because of
 * its files is not modified. On success, `fault` has code 0, or describes one damaged copy of the
 * manifest, which the next update repairs. */
int zn_datadir_lock(struct zn_datadir *dir, struct zn_fault *fault);
/* Creates the local socket of a locked directory, unless an earlier call has tried to. *fd receives
 * the listening descriptor, which the caller closes, or -1. zn_datadir_close() removes the socket's
 * file. Returns 0 or an errno. */
int zn_datadir_listen(struct zn_datadir *dir, int *fd);
/* Creates the local socket if its file is missing, because zn_datadir_listen() has failed or a
 * cleanup job has deleted the file. If that fails, the next call tries again. */
void zn_datadir_keep_socket(struct zn_datadir *dir);
void zn_datadir_close(struct zn_datadir *dir);
/* Sets whether a child of fork() closes the descriptors, which is the default. One of the
 * descriptors holds the directory's lock. */
void zn_datadir_set_clofork(struct zn_datadir *dir, bool clofork);

/* Durably writes `next`, a changed copy of dir->manifest, together with dir->entries. After an
 * error, dir->manifest is unchanged. If the directory was removed and replaced by an empty one,
 * `fd` then refers to the new directory. */
int zn_datadir_update(struct zn_datadir *dir, struct zn_manifest next, struct zn_fault *fault);
/* Records the checkpoint in the manifest. Writes nothing if the checkpoint is unchanged. */
int zn_datadir_checkpoint(struct zn_datadir *dir, const struct zn_checkpoint *checkpoint,
                          struct zn_fault *fault);
/* Starts a data-loss epoch for this entry, or for all logs if `entry` is NULL. The segments up to
 * `held_segment` will be quarantined rather than deleted. */
int zn_datadir_note_loss(struct zn_datadir *dir, struct zn_manifest_entry *entry,
                         uint64_t held_segment, struct zn_fault *fault);

/* Refuses a directory of zmqnet 0.2.0 or earlier. Those versions used other file names, so their
 * directory would otherwise look empty. */
int zn_datadir_refuse_former(const struct zn_listing *listing, struct zn_fault *fault);

/* Returns a random id that is greater than `above`. Later ids are higher, unless the clock was set
 * back. */
uint64_t zn_datadir_new_id(uint64_t above);

/* Updates the estimate in used_bytes. Call it after files were created or deleted. */
void zn_datadir_measure(struct zn_datadir *dir);
/* Returns an estimate of the free space on the disk. */
uint64_t zn_datadir_free_bytes(const struct zn_datadir *dir);

/* ---- functions for both the data directory and its subdirectories ---- */

/* Opens a directory, and refuses it if another user can change it. `path` is used in the error
 * message. The caller closes *fd. */
int zn_directory_open(int *fd, int parent, const char *name, const char *path,
                      struct zn_fault *fault);
/* Syncs the mirror file `name`, because the previous process may have been killed before it synced
 * the file. The contents must be durable before this process relies on them or overwrites the other
 * copy. */
int zn_directory_sync_seen(int fd, const char *name, struct zn_fault *fault);
/* Returns the disk space that our files in the directory use. */
uint64_t zn_directory_measure(int fd, enum zn_location location);

/* Creates a directory and its parents, unless they exist. Returns 0, or -1 with errno. */
int zn_datadir_make(const char *path);

#endif
