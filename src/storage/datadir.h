/* SPDX-License-Identifier: MIT */
/*
 * Storage: the files of one replica of a replicated log. docs/internals/storage.md specifies them.
 *
 * This layer knows no node and no thread. It trusts no byte without a checksum, never takes an I/O
 * error for corruption, and deletes a file only when a durable manifest no longer needs it.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   inspect.c        reads a data directory or a backup, and changes nothing
 *   scrub.c          rereads the files of a running replica, a step at a time
 *   quarantine.c     sets corrupt files aside
 *   compaction.c     deletes what a snapshot has made obsolete
 *   snapshots.c      snapshots in the directory: taken, received, restored
 *   wal.c            the WAL: recovery, where a record goes, preallocation
 *   datadir.c        the directory, its lock, and updates of the manifest
 *   snapshot_file.c  the format of snapshots and backups
 *   segment.c        the format of WAL segments
 *   manifest.c       the format of the manifest
 *   header.c         what these formats share
 *   names.c          which names are ours
 *   io.c             whole reads and writes
 *   fault.c          I/O error, corruption, or refusal
 *
 * A function that takes a struct zn_datadir may block, and only one thread at a time may call
 * such functions. Any thread may use `path` and `fd`.
 */
#ifndef ZN_STORAGE_DATADIR_H
#define ZN_STORAGE_DATADIR_H

#include <stdatomic.h>

#include <limits.h>

#include "storage/manifest.h"

struct zn_datadir {
    const char *path;
    char real_path[PATH_MAX]; /* a daemon leaves its working directory; "": not known */
    int fd, lock_fd;
    struct zn_manifest manifest; /* as of the last update that succeeded */
    int other_copy;              /* for zn_manifest_write() */
    /* The disk may have another manifest: an update has failed, or was that of an earlier process.
     * The next checkpoint is written, changed or not. */
    bool is_unsure;
    int incoming_error; /* the errno that has spoiled the snapshot that is being received; or 0 */
    /* The last checksum of a snapshot that this process wrote or validated; for scrubbing. */
    uint64_t trusted_snapshot;
    atomic_bool was_removed;  /* an update has found it gone; any thread may read and clear this */
    atomic_ullong used_bytes; /* by our files, as of zn_datadir_measure(); for any thread */
};

#define ZN_DATADIR_CLOSED ((struct zn_datadir){.fd = -1, .lock_fd = -1})

/* Locks the directory and reads its manifest; makes both if they are missing. `path` is kept. On
 * success, `fault` has code 0, or is about one copy of the manifest, which the next update repairs.
 * zn_datadir_close() in any case. */
int zn_datadir_open(struct zn_datadir *dir, const char *path, const char *replica, const char *log,
                    struct zn_fault *fault);
void zn_datadir_close(struct zn_datadir *dir);
/* Whether a child of fork() closes the descriptors, as by default. One of them holds the lock. */
void zn_datadir_set_clofork(const struct zn_datadir *dir, bool clofork);

/* Makes a changed copy of dir->manifest durable. After an error, dir->manifest is as before.
 * If the directory was removed, and an empty one has taken its place, `fd` becomes that one. */
int zn_datadir_update(struct zn_datadir *dir, struct zn_manifest next, struct zn_fault *fault);
/* Updates of single fields. An unchanged checkpoint writes nothing. */
int zn_datadir_set_origin(struct zn_datadir *dir, const struct zn_origin *origin,
                          struct zn_fault *fault);
int zn_datadir_set_knows_of_log(struct zn_datadir *dir, struct zn_fault *fault);
int zn_datadir_checkpoint(struct zn_datadir *dir, const struct zn_checkpoint *checkpoint,
                          struct zn_fault *fault);

/* A random id above this one. Later ones are higher, unless the clock was set back. */
uint64_t zn_datadir_new_id(uint64_t above);

/* After files have come or gone: estimates used_bytes. */
void zn_datadir_measure(struct zn_datadir *dir);
/* Of the disk; an estimate. */
uint64_t zn_datadir_free_bytes(const struct zn_datadir *dir);

/* The fault as a sentence for a person, with `then` at its end; NULL: the remedy for its errno.
 * Returns the public code, in which corruption is ZMQNET_ECONFIG. Any thread. */
int zn_datadir_explain(const struct zn_datadir *dir, const struct zn_fault *fault, const char *then,
                       struct zmqnet_diag *diag);

#endif
