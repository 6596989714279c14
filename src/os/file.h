/* SPDX-License-Identifier: MIT */
#ifndef ZN_OS_FILE_H
#define ZN_OS_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/stat.h>

/* Reads a whole file, of less than `max` bytes, and its attributes. flags: O_NONBLOCK, to wait for
 * no writer of a pipe; or 0. Returns 0 or an errno. */
int zn_file_read(const char *path, int flags, char *text, size_t max, size_t *text_bytes,
                 struct stat *file);

/* An owner that is not mapped into this user namespace counts as root. */
bool zn_file_is_of_root(const struct stat *file);

#define ZN_FILE_FAULT_MAX 384

enum zn_file_use {
    ZN_FILE_SETTINGS, /* everybody may read it */
    ZN_FILE_SECRET,
    ZN_FILE_DATA_DIR, /* its group may write there */
};

/* Why this process must not rely on an open file: another user can change it, or read the secret.
 * Everything that is read with the rights of this process and decides what it does goes through
 * this function. Returns `text`, a buffer of ZN_FILE_FAULT_MAX bytes, with the fault and the
 * remedy; NULL if there is no fault. For data, volume.h has an exception. */
const char *zn_file_fault(const struct stat *file, const char *path, enum zn_file_use use,
                          char *text);

#endif
