/* SPDX-License-Identifier: MIT */
#include "cli/destination.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/session.h"
#include "os/file.h"

#define LINKS_MAX 40 /* as in the kernel */

static char temporary[PATH_MAX];
static volatile sig_atomic_t has_temporary;

static void remove_temporary(void)
{
    if (has_temporary)
        unlink(temporary);
}

static void exit_by_signal(int signal)
{
    remove_temporary();
    _exit(zn_session_signal_exit(signal));
}

static int fail(int error)
{
    errno = error;
    return -1;
}

/* The path of `name` in the directory of `path`. `out` may be `path`. */
static int beside(const char *path, const char *name, char out[PATH_MAX])
{
    char copy[PATH_MAX];
    snprintf(copy, sizeof copy, "%s", path);
    if (snprintf(out, PATH_MAX, "%s/%s", dirname(copy), name) >= PATH_MAX)
        return fail(ENAMETOOLONG);
    return 0;
}

/* ---- what the path is ---- */

/* In a directory like /tmp, another user could lead the backup to a file or a reader of theirs. */
static int check_owner(struct zn_destination *to, const struct stat *file)
{
    const struct stat owner = {.st_uid = file->st_uid}; /* the mode of a link means nothing */
    char why[ZN_FILE_FAULT_MAX];
    to->is_planted = zn_file_fault(&owner, to->path, ZN_FILE_SETTINGS, why) != NULL;
    return to->is_planted ? fail(EACCES) : 0;
}

/* N if the path is /proc/self/fd/N, as /dev/stdout and the /dev/fd/63 of a shell are; else -1. */
static int descriptor_named(const char *path)
{
    char directory[PATH_MAX], real[PATH_MAX], own[PATH_MAX];
    const char *name = strrchr(path, '/');
    if (!name || beside(path, ".", directory) != 0 || !realpath(directory, real) ||
        !realpath("/proc/self/fd", own) || strcmp(real, own) != 0)
        return -1;
    return (int)strtol(name + 1, NULL, 10);
}

/* Follows links by hand, to see whose each one is. Sets to->fd if they lead to a descriptor, and
 * else *file, whose mode is 0 if nothing has the name. */
static int follow_links(struct zn_destination *to, struct stat *file)
{
    for (int links_n = 0; links_n < LINKS_MAX; links_n++) {
        char target[PATH_MAX] = "";
        *file = (struct stat){0};
        if (lstat(to->path, file) != 0)
            return errno == ENOENT ? 0 : -1;
        if (!S_ISLNK(file->st_mode))
            return 0;
        to->fd = descriptor_named(to->path);
        if (to->fd >= 0)
            return 0;
        if (check_owner(to, file) != 0 || readlink(to->path, target, sizeof target - 1) < 0)
            return -1;
        if (target[0] == '/')
            snprintf(to->path, sizeof to->path, "%s", target);
        else if (beside(to->path, target, to->path) != 0)
            return -1;
    }
    return fail(ELOOP);
}

static int open_stream(struct zn_destination *to, const struct stat *seen)
{
    struct stat opened;
    if (S_ISFIFO(seen->st_mode) && check_owner(to, seen) != 0)
        return -1;
    to->fd = open(to->path, O_WRONLY | O_NOFOLLOW | O_NOCTTY | O_CLOEXEC);
    if (to->fd < 0 || fstat(to->fd, &opened) != 0)
        return -1;
    to->is_planted = opened.st_dev != seen->st_dev || opened.st_ino != seen->st_ino ||
                     opened.st_uid != seen->st_uid;
    return to->is_planted ? fail(EACCES) : 0;
}

static int open_temporary(struct zn_destination *to)
{
    char directory[PATH_MAX];
    if (beside(to->path, ".", directory) != 0 ||
        beside(to->path, ".zmqnet-backup-XXXXXX", temporary) != 0)
        return -1;
    to->directory_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (to->directory_fd < 0 && errno != EACCES) /* a drop box can be written, but not read */
        return -1;
    signal(SIGINT, exit_by_signal);
    signal(SIGTERM, exit_by_signal);
    if (signal(SIGHUP, exit_by_signal) == SIG_IGN)
        signal(SIGHUP, SIG_IGN); /* nohup(1) */
    signal(SIGXFSZ, SIG_IGN);
    atexit(remove_temporary);
    to->fd = mkostemp(temporary, O_CLOEXEC);
    if (to->fd < 0)
        return -1;
    has_temporary = true;
    to->temporary = temporary;
    return 0;
}

int zn_destination_open(struct zn_destination *to, const char *path)
{
    struct stat file = {0};
    *to = (struct zn_destination){.fd = -1, .directory_fd = -1};
    if (snprintf(to->path, sizeof to->path, "%s", path) >= (int)sizeof to->path)
        return fail(ENAMETOOLONG);
    if (strcmp(path, "-") == 0)
        to->fd = STDOUT_FILENO;
    else if (follow_links(to, &file) != 0)
        return -1;
    if (to->fd < 0 && (file.st_mode == 0 || S_ISREG(file.st_mode)))
        return open_temporary(to);
    if (to->fd < 0 && open_stream(to, &file) != 0)
        return -1;

    struct stat output;
    if (fstat(to->fd, &file) != 0 || fstat(STDOUT_FILENO, &output) != 0)
        return -1;
    to->is_stdout = file.st_dev == output.st_dev && file.st_ino == output.st_ino;
    return 0;
}

/* ---- writing ---- */

int zn_destination_write(struct zn_destination *to, const void *data, size_t bytes)
{
    for (size_t done = 0; done < bytes;) {
        ssize_t n = write(to->fd, (const char *)data + done, bytes - done);
        if (n > 0)
            done += (size_t)n;
        else if (n == 0)
            return fail(ENOSPC);
        else if (errno == EAGAIN) /* an inherited descriptor may be non-blocking */
            poll(&(struct pollfd){.fd = to->fd, .events = POLLOUT}, 1, -1);
        else if (errno != EINTR)
            return -1;
    }
    return 0;
}

int zn_destination_rewind(struct zn_destination *to)
{
    assert(to->temporary);
    if (lseek(to->fd, 0, SEEK_SET) < 0)
        return -1;
    return ftruncate(to->fd, 0);
}

int zn_destination_sync(struct zn_destination *to)
{
    if (fsync(to->fd) != 0 && (to->temporary || errno != EINVAL)) /* a pipe has nothing to sync */
        return -1;
    (void)posix_fadvise(to->fd, 0, 0, POSIX_FADV_DONTNEED);
    return 0;
}

int zn_destination_publish(struct zn_destination *to)
{
    assert(to->temporary);
    if (rename(to->temporary, to->path) != 0)
        return -1;
    has_temporary = false;
    return to->directory_fd >= 0 ? fsync(to->directory_fd) : syncfs(to->fd);
}
