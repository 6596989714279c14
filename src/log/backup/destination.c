/* SPDX-License-Identifier: MIT */
#include "log/backup/destination.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "disk/files/names.h"
#include "os/entropy.h"
#include "os/file.h"
#include "os/poller.h"
#include "os/volume.h"

#define LINKS_MAX 40 /* as in the kernel */

static int fail(int error)
{
    errno = error;
    return -1;
}

static bool is_open_as(int fd, const struct stat *file)
{
    struct stat opened;
    return zn_fs_fstat(fd, &opened) == 0 && opened.st_dev == file->st_dev &&
           opened.st_ino == file->st_ino && opened.st_uid == file->st_uid;
}

/* ---- path resolution ---- */

/* Prevents symlink attacks: in a directory like /tmp, another user could redirect the backup. */
static int check_owner(struct zn_destination *to, const struct stat *file)
{
    const struct stat owner = {.st_uid = file->st_uid}; /* the mode of a link means nothing */
    char why[ZN_FILE_FAULT_MAX];
    to->is_untrusted = zn_file_fault(&owner, to->name, ZN_FILE_SETTINGS, why) != NULL;
    return to->is_untrusted ? fail(EACCES) : 0;
}

/* Takes the descriptor, which may be the -1 of a failed call. */
static int enter(struct zn_destination *to, int directory_fd)
{
    zn_fs_close(&to->directory_fd);
    to->directory_fd = directory_fd;
    return directory_fd < 0 ? -1 : 0;
}

/* Moves the first component of `rest` into to->name. A slash at the end is followed by ".". */
static int take_component(struct zn_destination *to, char rest[PATH_MAX])
{
    if (rest[0] == '/' && enter(to, zn_fs_open(AT_FDCWD, "/", O_PATH)) != 0)
        return -1;
    const char *name = rest + strspn(rest, "/");
    size_t n = strcspn(name, "/");
    if (n > NAME_MAX)
        return fail(ENAMETOOLONG);
    if (n == 0)
        return fail(rest[0] == '/' ? EISDIR : ENOENT);
    snprintf(to->name, sizeof to->name, "%.*s", (int)n, name);
    const char *remainder = name + n + strspn(name + n, "/");
    if (name[n] == '/' && remainder[0] == '\0')
        remainder = ".";
    memmove(rest, remainder, strlen(remainder) + 1);
    return 0;
}

/* Puts the target of the link in front of `rest`. A last link in /proc/self/fd, where /dev/stdout
 * and the /dev/fd/63 of a shell lead, sets to->fd instead. */
static int follow(struct zn_destination *to, int link_fd, const struct stat *link,
                  char rest[PATH_MAX])
{
    struct stat descriptors;
    char target[PATH_MAX] = "";
    if (rest[0] == '\0' && zn_fs_lstat(AT_FDCWD, "/proc/self/fd", &descriptors) == 0 &&
        is_open_as(to->directory_fd, &descriptors)) {
        to->fd = (int)strtol(to->name, NULL, 10);
        return 0;
    }
    if (check_owner(to, link) != 0 || zn_fs_readlink(link_fd, target, sizeof target - 1) < 0)
        return -1;
    size_t n = strlen(target);
    if (n + 1 + strlen(rest) >= sizeof target)
        return fail(ENAMETOOLONG);
    if (rest[0] != '\0')
        snprintf(target + n, sizeof target - n, "/%s", rest);
    memcpy(rest, target, sizeof target);
    return 0;
}

/* Walks the path by hand, to see whose each link is; and by descriptors, so that nobody can
 * exchange one meanwhile. Sets *file, whose mode is 0 if nothing has the last name. */
static int resolve(struct zn_destination *to, const char *path, struct stat *file)
{
    char rest[PATH_MAX];
    int links_n = 0;
    int rc;
    if (snprintf(rest, sizeof rest, "%s", path) >= (int)sizeof rest)
        return fail(ENAMETOOLONG);
    do {
        *file = (struct stat){0};
        if (take_component(to, rest) != 0)
            return -1;
        int fd = zn_fs_open(to->directory_fd, to->name, O_PATH | O_NOFOLLOW);
        if (fd < 0)
            return errno == ENOENT && rest[0] == '\0' ? 0 : -1;
        rc = zn_fs_fstat(fd, file);
        if (rc == 0 && S_ISLNK(file->st_mode)) {
            links_n++;
            if (links_n > LINKS_MAX)
                rc = fail(ELOOP);
            else
                rc = follow(to, fd, file, rest);
        } else if (rc == 0 && rest[0] != '\0') {
            enter(to, fd);
            fd = -1;
        }
        zn_fs_close(&fd);
    } while (rc == 0 && rest[0] != '\0');
    return rc;
}

int zn_destination_find(struct zn_destination *to, const char *path)
{
    *to = (struct zn_destination){.fd = -1, .directory_fd = AT_FDCWD};
    if (resolve(to, path, &to->file) != 0)
        return -1;
    if (S_ISDIR(to->file.st_mode))
        return fail(EISDIR);
    to->is_inherited = to->fd >= 0;
    to->is_stream = to->file.st_mode != 0 && !S_ISREG(to->file.st_mode);
    /* Another thread may change the working directory before the rename. */
    if (to->directory_fd == AT_FDCWD)
        return enter(to, zn_fs_open(AT_FDCWD, ".", O_PATH));
    return 0;
}

int zn_destination_make_directory(const char *path)
{
    char parent[PATH_MAX];
    if (snprintf(parent, sizeof parent, "%s/..", path) >= (int)sizeof parent)
        return fail(ENAMETOOLONG);
    bool is_new = zn_volume_mkdir(path) == 0;
    if (!is_new && errno != EEXIST)
        return -1;
    /* An existing directory is synced too, because an earlier attempt may have ended after mkdir().
     * An operator's directory may be in a parent that cannot be read or synced at all. */
    int fd = zn_fs_open(AT_FDCWD, parent, O_RDONLY | O_DIRECTORY);
    int error = fd < 0 || zn_fs_fsync(fd) != 0 ? errno : 0;
    zn_fs_close(&fd);
    bool cannot_sync = error == EACCES || error == EINVAL || error == EROFS;
    return error == 0 || (cannot_sync && !is_new) ? 0 : fail(error);
}

void zn_destination_inherit(struct zn_destination *to, int fd)
{
    *to = (struct zn_destination){
        .fd = fd, .directory_fd = -1, .is_stream = true, .is_inherited = true};
}

/* ---- writing ---- */

static int open_stream(struct zn_destination *to)
{
    if (S_ISFIFO(to->file.st_mode) && check_owner(to, &to->file) != 0)
        return -1;
    to->fd = zn_fs_open(to->directory_fd, to->name, O_WRONLY | O_NOFOLLOW);
    if (to->fd < 0)
        return -1;
    to->is_untrusted = !is_open_as(to->fd, &to->file);
    return to->is_untrusted ? fail(EACCES) : 0;
}

static int create_temporary(struct zn_destination *to)
{
    to->has_temporary = true; /* first, since a signal may come during the call */
    to->fd = zn_fs_open(to->directory_fd, to->temporary, O_CREAT | O_EXCL | O_WRONLY);
    to->has_temporary = to->fd >= 0;
    if (to->fd < 0)
        return -1;
    zn_volume_share(to->directory_fd, to->fd, S_IRGRP);
    return 0;
}

int zn_destination_open(struct zn_destination *to)
{
    if (to->is_inherited)
        return zn_fs_fstat(to->fd, &to->file);
    if (to->is_stream)
        return open_stream(to);
    snprintf(to->temporary, sizeof to->temporary, ZN_NEW_BACKUP_PREFIX "%016" PRIx64,
             zn_rand_incarnation());
    return create_temporary(to);
}

int zn_destination_open_in(struct zn_destination *to, int directory_fd, const char *temporary)
{
    *to = (struct zn_destination){.fd = -1, .directory_fd = -1};
    snprintf(to->temporary, sizeof to->temporary, "%s", temporary);
    if (enter(to, zn_fs_open(directory_fd, ".", O_PATH)) != 0 ||
        (zn_fs_unlink(directory_fd, temporary) != 0 && errno != ENOENT))
        return -1;
    return create_temporary(to);
}

bool zn_destination_is_behind(const struct zn_destination *to, int fd)
{
    return to->is_stream && is_open_as(fd, &to->file);
}

int zn_destination_write(struct zn_destination *to, const void *data, size_t bytes, uint64_t offset)
{
    for (size_t done = 0; done < bytes;) {
        const char *rest = (const char *)data + done;
        ssize_t n = to->is_stream ? zn_pipe_write(to->fd, rest, bytes - done)
                                  : zn_fs_pwrite(to->fd, rest, bytes - done, offset + done);
        if (n > 0)
            done += (size_t)n;
        else if (n == 0)
            return fail(ENOSPC);
        else if (errno == EAGAIN) /* an inherited descriptor may be non-blocking */
            zn_poll_writable(to->fd);
        else if (errno != EINTR)
            return -1;
    }
    return 0;
}

int zn_destination_sync(struct zn_destination *to)
{
    if (zn_fs_fsync(to->fd) == 0)
        return 0;
    return to->is_stream && errno == EINVAL ? 0 : -1; /* a pipe has nothing to sync */
}

int zn_destination_publish(struct zn_destination *to)
{
    assert(to->has_temporary);
    if (zn_fs_rename(to->directory_fd, to->temporary, to->name) != 0)
        return -1;
    to->has_temporary = false;
    int fd = zn_fs_open(to->directory_fd, ".", O_RDONLY | O_DIRECTORY);
    if (fd < 0) /* a drop box can be written, but not read */
        return errno == EACCES ? zn_fs_syncfs(to->fd) : -1;
    int rc = zn_fs_fsync(fd);
    zn_fs_close(&fd);
    return rc;
}

void zn_destination_discard(struct zn_destination *to)
{
    if (to->has_temporary)
        zn_fs_unlink(to->directory_fd, to->temporary);
    to->has_temporary = false;
}

void zn_destination_close(struct zn_destination *to)
{
    zn_destination_discard(to);
    if (!to->is_inherited)
        zn_fs_close(&to->fd);
    zn_fs_close(&to->directory_fd);
}
