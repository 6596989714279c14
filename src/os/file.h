/* SPDX-License-Identifier: MIT */
#ifndef ZN_OS_FILE_H
#define ZN_OS_FILE_H

#include <stddef.h>
#include <sys/stat.h>

/* Reads a whole file, which must be shorter than `max` bytes, and its attributes. `flags` is 0, or
 * O_NONBLOCK to avoid waiting for the writer of a pipe. Returns 0 or an errno. */
int zn_file_read(const char *path, int flags, char *text, size_t max, size_t *text_bytes,
                 struct stat *file);

/* Writes `path` to `absolute`, a buffer of PATH_MAX bytes, behind the working directory if `path`
 * is relative. The file need not exist. Returns 0, or -1 with errno. */
int zn_file_absolute(const char *path, char *absolute);

/* Returns whether root owns the file. An owner that is not mapped into this user namespace counts
 * as root. */
bool zn_file_is_of_root(const struct stat *file);

#define ZN_FILE_FAULT_MAX 384

enum zn_file_use {
    ZN_FILE_SETTINGS, /* a configuration file, which everybody may read */
    ZN_FILE_SECRET,
    ZN_FILE_DATA_DIR, /* a data directory, to which its group may write */
};

/* Checks whether this process may trust an open file. It may not if another user can change the
 * file, or can read a secret file. Every file that is read with this process's rights and controls
 * its behaviour must pass this check. Returns NULL if the file is safe. Otherwise writes the fault
 * and its remedy to `text`, a buffer of ZN_FILE_FAULT_MAX bytes, and returns `text`. volume.h
 * describes an exception for data. */
const char *zn_file_fault(const struct stat *file, const char *path, enum zn_file_use use,
                          char *text);

#endif
