/* SPDX-License-Identifier: MIT */
/* Reads files of settings, and says which are trusted. No state; any thread. */
#include "os/file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>

#include "base/remedy.h"
#include "os/fs.h"

int zn_file_absolute(const char *path, char *absolute)
{
    char working[PATH_MAX] = "";
    if (path[0] != '/' && !zn_fs_realpath(".", working))
        return -1;
    const char *slash = working[0] && working[1] ? "/" : "";
    if (snprintf(absolute, PATH_MAX, "%s%s%s", working, slash, path) < PATH_MAX)
        return 0;
    errno = ENAMETOOLONG;
    return -1;
}

int zn_file_read(const char *path, int flags, char *text, size_t max, size_t *text_bytes,
                 struct stat *file)
{
    int fd = zn_fs_open(AT_FDCWD, path, O_RDONLY | flags);
    if (fd < 0)
        return errno;
    ssize_t got = 0;
    *text_bytes = 0;
    while (*text_bytes < max) {
        got = zn_fs_read(fd, text + *text_bytes, max - *text_bytes);
        if (got <= 0)
            break;
        *text_bytes += (size_t)got;
    }
    int error = 0;
    if (got < 0 || zn_fs_fstat(fd, file) != 0)
        error = errno;
    else if (*text_bytes == max)
        error = EFBIG;
    zn_fs_close(&fd);
    return error;
}

#define OVERFLOW_UID 65534

/* In a user namespace, Linux reports the overflow uid for an unmapped owner. Such a file was put
 * there by whoever set up the container. */
static bool is_unmapped(uid_t owner)
{
    unsigned inside, outside, count;
    char map[64] = ""; /* the first line is enough */
    if (owner != OVERFLOW_UID)
        return false;
    int fd = zn_fs_open(AT_FDCWD, "/proc/self/uid_map", O_RDONLY);
    if (fd < 0)
        return false;
    (void)zn_fs_read(fd, map, sizeof map - 1);
    zn_fs_close(&fd);
    bool every_user = sscanf(map, "%u %u %u", &inside, &outside, &count) == 3 && count == UINT_MAX;
    return !every_user;
}

bool zn_file_is_of_root(const struct stat *file)
{
    return file->st_uid == 0 || is_unmapped(file->st_uid);
}

#define WITHOUT_THE_FILE                                                                           \
    ", or use a copy that belongs to this user. A client on a replica's machine needs only the "   \
    "replica's data directory (--data DIR), without a peers file or a key"

const char *zn_file_fault(const struct stat *file, const char *path, enum zn_file_use use,
                          char *text)
{
    static const struct {
        mode_t bad, bad_of_root; /* rights of others */
        const char *fault, *remedy;
    } rules[] = {
        [ZN_FILE_SETTINGS] = {022, 022, "other users can change this file", "go-w"},
        /* Service managers give secrets of root to the group of a service: systemd, Kubernetes. */
        [ZN_FILE_SECRET] = {077, 037, "other users can read this secret", "600"},
        [ZN_FILE_DATA_DIR] = {002, 002, "every user can change this directory", "o-w"},
    };
    bool root = zn_file_is_of_root(file);
    if (!root && file->st_uid != zn_fs_user()) {
        /* A running replica may need the file, so a change of its owner is no remedy. */
        snprintf(text, ZN_FILE_FAULT_MAX, "it belongs to another user (uid %u). Run as that user%s",
                 file->st_uid, use == ZN_FILE_DATA_DIR ? "" : WITHOUT_THE_FILE);
        return text;
    }
    if (!(file->st_mode & (root ? rules[use].bad_of_root : rules[use].bad)))
        return nullptr;
    char quoted[ZN_QUOTED_MAX];
    if (zn_quote(path, true, nullptr, quoted))
        snprintf(text, ZN_FILE_FAULT_MAX, "%s. Restrict its permissions: chmod %s %s",
                 rules[use].fault, rules[use].remedy, quoted);
    else
        snprintf(text, ZN_FILE_FAULT_MAX, "%s. Change its mode to %s", rules[use].fault,
                 rules[use].remedy);
    return text;
}
