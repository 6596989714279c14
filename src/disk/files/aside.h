/* SPDX-License-Identifier: MIT */
/*
 * Setting a directory of data aside, deleting it, and finding the old copies. The directory is a
 * data directory, or the subdirectory of a log.
 *
 * An old copy is named aside-ID or removed-ID-SUBDIRECTORY. Where it goes depends on the directory:
 *
 *     an ordinary directory       is renamed to the copy
 *     a lower layer of overlayfs  its files move to a copy beside it, because rename() of such a
 *                                 directory fails with EXDEV (Linux, filesystems/overlayfs.rst)
 *     a link or a mount point     keeps its place, and its files move to a copy inside it. So does
 *                                 a data directory that has such a subdirectory
 *
 * While files are moved or deleted one by one, the manifest or the metadata has another name. After
 * a crash, the remains therefore look damaged, and never like a complete directory with less data.
 * Repeating the call finishes the step. A file that is not ours is never deleted.
 *
 * Unless its comment says otherwise, a function makes its result durable, and returns 0 or an
 * errno. A missing directory is no error. All functions block.
 */
#ifndef ZN_DISK_FILES_ASIDE_H
#define ZN_DISK_FILES_ASIDE_H

#include <stdint.h>

#include "disk/files/fault.h"
#include "disk/files/names.h"

/* ---- names ---- */

struct zn_aside_name {
    char text[ZN_DATAFILE_NAME_MAX + 32];
};

/* Returns aside-ID, the name for the data before a join, a recovery or damage. */
[[nodiscard]] struct zn_aside_name zn_aside_name(uint64_t id);
/* Returns removed-ID-SUBDIRECTORY, the name for the subdirectory of a removed log. */
[[nodiscard]] struct zn_aside_name zn_aside_removed_name(const char *log, uint64_t id);

/* ---- moving ---- */

/* Finds out whether this user can set the directory `name` aside, or delete it. Call it before you
 * commit to such a step. The directory may be in use. Returns 0, or the code of `fault`. */
[[nodiscard]] int zn_aside_check(int dir, const char *name, struct zn_fault *fault);
/* Turns the directory `name` into the old copy `copy`. */
[[nodiscard]] int zn_aside_move(int dir, const char *name, const char *copy);
/* Renames the subdirectory of a log, also on overlayfs. The caller syncs `dir`. */
[[nodiscard]] int zn_aside_rename(int dir, const char *from, const char *to);
/* Finishes a zn_aside_rename() that a crash has interrupted, if there was one. */
[[nodiscard]] int zn_aside_resume_rename(int dir, const char *from, const char *to);

/* ---- deleting ---- */

/* Deletes the data directory `name`, or a file. Old copies in the directory stay. */
[[nodiscard]] int zn_aside_delete(int dir, const char *name);
/* Deletes a directory of backups that are named after their logs. */
[[nodiscard]] int zn_aside_delete_backups(int dir, const char *name);
/* Finishes a zn_aside_delete() of `name` that a crash has interrupted, if there was one. Also
 * deletes what such a crash has left in `dir` under release 0.5.0. */
[[nodiscard]] int zn_aside_resume_delete(int dir, const char *name);

/* ---- old copies ---- */

struct zn_old_copy {
    int dir; /* the directory that contains the copy */
    const char *name, *path;
    uint64_t bytes;   /* the disk space of our files in the copy */
    uint64_t time_us; /* when the copy was made, in microseconds since 1970 */
};

/* Visits the old copies in the directory `path`, and in its subdirectories of logs. The walk ends
 * when `visit` returns an errno. `visit` may delete the copy. */
[[nodiscard]] int zn_aside_each_copy(const char *path,
                                     int (*visit)(const struct zn_old_copy *copy, void *arg),
                                     void *arg);
/* Follows no link, and enters no mount point. Fails with EWOULDBLOCK while zn_aside_move() is
 * filling the copy. */
[[nodiscard]] int zn_aside_delete_copy(const struct zn_old_copy *copy);

#endif
