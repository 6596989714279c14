/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet remove`: the operator removes a log from the data directory of a stopped replica.
 *
 * The subdirectories of the log become old copies with the names removed-ID-SUBDIRECTORY (aside.h).
 * Then the manifest forgets the log, so its records in the WAL no longer count.
 *
 * Every step can be repeated, so running the removal again completes an interrupted one. A replica
 * that starts in between is safe too, because it finds a subdirectory that is missing or damaged
 * though the manifest names it, and treats that as data loss (logdir.h).
 */
#ifndef ZN_DISK_FILES_REMOVAL_H
#define ZN_DISK_FILES_REMOVAL_H

#include "base/limits.h"
#include "disk/files/fault.h"

struct zn_log_removal {
    /* The caller sets the next three fields, and zeroes all others. */
    const char *path;
    const char *log; /* a valid name. The name of a sharded log includes all its shards */
    /* Allowed only when one shard is removed. Replaces the shard with a new subdirectory that has
     * ZN_EMPTY_BACKUP_ID. */
    bool restarts_empty;

    bool was_found;    /* the directory had the log, or some of its shards */
    uint32_t shards_n; /* how many shards have been removed */
    uint64_t aside_id; /* the ID in the subdirectories' new names; 0: none was renamed */
    /* For messages: the names of the logs that remain in the directory. Shards are not listed
     * separately. */
    char others[ZN_NAME_LIST_MAX + 1];
};

/* Removes the log. Refuses a path that is not a data directory, and a directory that another
 * process has locked. It is no error if the directory does not contain the log. Blocks. */
int zn_remove_log(struct zn_log_removal *removal, struct zn_fault *fault);

#endif
