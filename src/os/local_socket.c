/* SPDX-License-Identifier: MIT */
#include "os/local_socket.h"

#include <errno.h>
#include <stdio.h>
#include <sys/un.h>
#include <unistd.h>

#include "os/fs.h"
#include "os/socket.h"

#define BACKLOG 512
#define USER_MODE (S_IRUSR | S_IWUSR)
#define GROUP_MODE (S_IRGRP | S_IWGRP)

/* Returns false if the path is too long. */
static bool address_by_path(struct sockaddr_un *address, const char *path)
{
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    int n = snprintf(address->sun_path, sizeof address->sun_path, "%s/" ZN_LOCAL_SOCKET_NAME, path);
    return *path && (size_t)n < sizeof address->sun_path;
}

static void address_by_descriptor(struct sockaddr_un *address, int dir)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", dir);
    (void)address_by_path(address, path);
}

/* ---- listening ---- */

/* Never follows a link, which a user of the group could have put in the socket's place. With an
 * ACL, the group's bits are a mask, and do not say that the group may write. */
static void share_with_group(int dir, const struct stat *socket)
{
    struct stat directory;
    if (fstat(dir, &directory) != 0 || !(directory.st_mode & S_IWGRP) || zn_fs_has_acl(dir))
        return;
    if (socket->st_gid == directory.st_gid ||
        fchownat(dir, ZN_LOCAL_SOCKET_NAME, (uid_t)-1, directory.st_gid, AT_SYMLINK_NOFOLLOW) == 0)
        (void)!fchmodat(dir, ZN_LOCAL_SOCKET_NAME, USER_MODE | GROUP_MODE, AT_SYMLINK_NOFOLLOW);
}

/* Connecting requires the right to write to the socket's file (unix(7)). Fails if the file system
 * has fixed modes that would admit other users. */
static int set_mode(int dir)
{
    struct stat socket;
    (void)!fchmodat(dir, ZN_LOCAL_SOCKET_NAME, USER_MODE, AT_SYMLINK_NOFOLLOW);
    if (zn_fs_lstat(dir, ZN_LOCAL_SOCKET_NAME, &socket) != 0)
        return -1;
    if (socket.st_mode & (S_IWGRP | S_IWOTH)) {
        errno = EPERM;
        return -1;
    }
    share_with_group(dir, &socket);
    return 0;
}

bool zn_local_socket_is_missing(int dir, const char *path)
{
    struct stat file, opened, named;
    if (zn_fs_lstat(dir, ZN_LOCAL_SOCKET_NAME, &file) == 0 || errno != ENOENT)
        return false;
    return zn_fs_fstat(dir, &opened) == 0 && zn_fs_lstat(AT_FDCWD, path, &named) == 0 &&
           opened.st_dev == named.st_dev && opened.st_ino == named.st_ino;
}

void zn_local_socket_remove(int dir)
{
    struct stat file;
    if (zn_fs_lstat(dir, ZN_LOCAL_SOCKET_NAME, &file) == 0 && S_ISSOCK(file.st_mode))
        (void)zn_fs_unlink(dir, ZN_LOCAL_SOCKET_NAME);
}

/* Nobody can connect before listen(), so the mode is set in time. */
int zn_local_socket_listen(int dir, const char *path)
{
    struct sockaddr_un address;
    if (!address_by_path(&address, path))
        address_by_descriptor(&address, dir);
    zn_local_socket_remove(dir);
    int fd = zn_socket_open(AF_UNIX);
    if (fd < 0)
        return -1;
    (void)!fchmod(fd, USER_MODE); /* the file inherits this mode, even if fchmodat() lacks /proc */
    if (bind(fd, (struct sockaddr *)&address, sizeof address) == 0 && set_mode(dir) == 0 &&
        listen(fd, BACKLOG) == 0)
        return fd;
    int error = errno;
    zn_socket_close(fd);
    zn_local_socket_remove(dir);
    errno = error;
    return -1;
}

/* ---- connecting ---- */

static int connect_to(const struct sockaddr_un *address)
{
    int fd = zn_socket_open(AF_UNIX);
    if (fd < 0 || connect(fd, (const struct sockaddr *)address, sizeof *address) == 0)
        return fd;
    int error = errno;
    zn_socket_close(fd);
    errno = error;
    return -1;
}

int zn_local_socket_connect(const char *path)
{
    struct sockaddr_un address;
    if (address_by_path(&address, path))
        return connect_to(&address);
    int dir = zn_fs_open(AT_FDCWD, path, O_PATH | O_DIRECTORY);
    if (dir < 0)
        return -1;
    address_by_descriptor(&address, dir);
    int fd = connect_to(&address);
    zn_fs_close(&dir);
    return fd;
}
