/* SPDX-License-Identifier: MIT */
/*
 * Notices that the disk of the scheduled backups is not mounted. The path of the directory then
 * leads to the empty mount point, which is on another disk.
 *
 * If the directory has a disk apart from the data, the replica records where that disk is mounted.
 * The disk is missing if one of these conditions holds later:
 *
 *   - The path leads to a file system that is mounted further up than the recorded mount point.
 *   - The path leads to the file system of the data. This is what a container sees, because its
 *     bind mount exists whether or not the host has mounted the disk.
 *
 * Nothing identifies the disk itself, so an operator may replace it or empty it. Device numbers
 * change between boots, so they are compared only with each other, and never stored.
 *
 * The functions block. They return 0, or -1 with errno.
 */
#ifndef ZN_LOG_BACKUP_MOUNT_H
#define ZN_LOG_BACKUP_MOUNT_H

#include <limits.h>

#include "os/fs.h"

struct zn_mount {
    dev_t device;
    /* The root of the file system, without symbolic links and without a final slash. "" is "/". */
    char point[PATH_MAX];
};

/* Finds the file system of an absolute path, or of its nearest ancestor that exists. */
[[nodiscard]] int zn_mount_find(const char *path, struct zn_mount *mount);

/* The file `backup-disk` or `backup-disk-LOG`. It has two lines: `dir` and the mount point. */
struct zn_mount_record {
    const char *home; /* the directory of the file, which is on the disk of the data */
    const char *log;
    const char *dir; /* the directory of the backups */

    dev_t home_device;
    char point[PATH_MAX]; /* "" if no disk is recorded for `dir` */
    bool is_of_dir; /* otherwise the file names another directory, and `dir` lies below `point` */
};

/* Sets the members from `home_device` on. A damaged file counts as missing. */
[[nodiscard]] int zn_mount_record_read(struct zn_mount_record *record);
/* Returns whether `found`, where `dir` now leads, shows that the recorded disk is missing. */
bool zn_mount_is_missing(const struct zn_mount_record *record, const struct zn_mount *found);
/* Makes the file describe `found`, unless it already does. */
int zn_mount_record_update(const struct zn_mount_record *record, const struct zn_mount *found);

#endif
