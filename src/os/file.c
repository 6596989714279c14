/* SPDX-License-Identifier: MIT */
/* Reads files of settings, and says which are trusted. No state; any thread. */
#include "os/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

int zn_file_read(const char *path, int flags, char *text, size_t max, size_t *text_bytes,
                 struct stat *file)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | flags);
    FILE *f = fd < 0 ? NULL : fdopen(fd, "r");
    if (!f)
        return errno;
    setvbuf(f, NULL, _IONBF, 0); /* no copy of a secret stays there */
    *text_bytes = fread(text, 1, max, f);
    int error = ferror(f) || fstat(fileno(f), file) != 0 ? errno : *text_bytes == max ? EFBIG : 0;
    fclose(f);
    return error;
}

#define OVERFLOW_UID 65534

/* In a container with its own user ids, Linux shows this number for owners who have none there. Whoever made the
 * container has put such a file into it. */
static bool is_from_outside(uid_t owner)
{
    unsigned inside, outside, count;
    FILE *map = owner == OVERFLOW_UID ? fopen("/proc/self/uid_map", "re") : NULL;
    if (!map)
        return false;
    bool every_user = fscanf(map, "%u %u %u", &inside, &outside, &count) == 3 && count == UINT_MAX;
    fclose(map);
    return !every_user;
}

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
        [ZN_FILE_FOLDER] = {002, 002, "every user can change this folder", "o-w"},
    };
    const uid_t self = geteuid();
    bool root = file->st_uid == 0 || is_from_outside(file->st_uid);
    if (!root && file->st_uid != self)
        snprintf(text, ZN_FILE_FAULT_MAX,
                 "it belongs to another user; run as that user, or chown %u %.256s", self, path);
    else if (file->st_mode & (root ? rules[use].bad_of_root : rules[use].bad))
        snprintf(text, ZN_FILE_FAULT_MAX, "%s; chmod %s %.256s", rules[use].fault,
                 rules[use].remedy, path);
    else
        return NULL;
    return text;
}
