/* SPDX-License-Identifier: MIT */
#include "cli/destination.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/command.h"
#include "os/entropy.h"
#include "os/file.h"
#include "os/fs.h"

#define LINKS_MAX 40 /* as in the kernel */

static char temporary[48];
static volatile sig_atomic_t temporary_directory = -1; /* -1: there is no such file */

void zn_destination_discard(void)
{
    if (temporary_directory != -1)
        unlinkat(temporary_directory, temporary, 0);
}

static void exit_by_signal(int signal)
{
    zn_destination_discard();
    _exit(zn_command_signal_exit(signal));
}

static int fail(int error)
{
    errno = error;
    return -1;
}

static bool is_open_as(int fd, const struct stat *file)
{
    struct stat opened;
    return fstat(fd, &opened) == 0 && opened.st_dev == file->st_dev &&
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
    if (rest[0] == '\0' && stat("/proc/self/fd", &descriptors) == 0 &&
        is_open_as(to->directory_fd, &descriptors)) {
        to->fd = (int)strtol(to->name, NULL, 10);
        return 0;
    }
    if (check_owner(to, link) != 0 || readlinkat(link_fd, "", target, sizeof target - 1) < 0)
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
        rc = fstat(fd, file);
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

static int open_stream(struct zn_destination *to, const struct stat *seen)
{
    if (S_ISFIFO(seen->st_mode) && check_owner(to, seen) != 0)
        return -1;
    to->fd = zn_fs_open(to->directory_fd, to->name, O_WRONLY | O_NOFOLLOW);
    if (to->fd < 0)
        return -1;
    to->is_untrusted = !is_open_as(to->fd, seen);
    return to->is_untrusted ? fail(EACCES) : 0;
}

static int open_temporary(struct zn_destination *to)
{
    signal(SIGINT, exit_by_signal);
    signal(SIGTERM, exit_by_signal);
    if (signal(SIGHUP, exit_by_signal) == SIG_IGN)
        signal(SIGHUP, SIG_IGN); /* nohup(1) */
    signal(SIGXFSZ, SIG_IGN);
    atexit(zn_destination_discard);
    snprintf(temporary, sizeof temporary, ".zmqnet-backup-%016" PRIx64, zn_rand_incarnation());
    to->fd = zn_fs_open(to->directory_fd, temporary, O_CREAT | O_EXCL | O_WRONLY);
    if (to->fd < 0)
        return -1;
    temporary_directory = to->directory_fd;
    to->temporary = temporary;
    return 0;
}

int zn_destination_open(struct zn_destination *to, const char *path)
{
    struct stat file = {0};
    *to = (struct zn_destination){.fd = -1, .directory_fd = AT_FDCWD};
    if (strcmp(path, "-") == 0)
        to->fd = STDOUT_FILENO;
    else if (resolve(to, path, &file) != 0)
        return -1;
    if (to->fd < 0 && (file.st_mode == 0 || S_ISREG(file.st_mode)))
        return open_temporary(to);
    if ((to->fd < 0 && open_stream(to, &file) != 0) || fstat(to->fd, &file) != 0)
        return -1;
    to->is_stdout = is_open_as(STDOUT_FILENO, &file);
    to->is_stderr = is_open_as(STDERR_FILENO, &file);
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
    return 0;
}

int zn_destination_publish(struct zn_destination *to)
{
    assert(to->temporary);
    if (zn_fs_rename(to->directory_fd, to->temporary, to->name) != 0)
        return -1;
    temporary_directory = -1;
    int fd = zn_fs_open(to->directory_fd, ".", O_RDONLY | O_DIRECTORY);
    if (fd < 0) /* a drop box can be written, but not read */
        return errno == EACCES ? syncfs(to->fd) : -1;
    int rc = fsync(fd);
    zn_fs_close(&fd);
    return rc;
}
