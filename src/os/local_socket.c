/* SPDX-License-Identifier: MIT */
#include "os/local_socket.h"

#include <errno.h>
#include <stdio.h>
#include <sys/un.h>
#include <unistd.h>

#include "os/entropy.h"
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

/* Moves the socket into the directory `shelter`, changes its mode there, and moves it back. */
static void chmod_in_shelter(int dir, int shelter, mode_t mode)
{
    struct stat file;
    /* Another user could have replaced the new directory. */
    if (fstat(shelter, &file) != 0 || file.st_uid != geteuid() ||
        (file.st_mode & (S_IWGRP | S_IWOTH)) ||
        renameat(dir, ZN_LOCAL_SOCKET_NAME, shelter, ZN_LOCAL_SOCKET_NAME) != 0)
        return;
    if (zn_fs_lstat(shelter, ZN_LOCAL_SOCKET_NAME, &file) == 0 && S_ISSOCK(file.st_mode))
        (void)!fchmodat(shelter, ZN_LOCAL_SOCKET_NAME, mode, 0);
    (void)renameat(shelter, ZN_LOCAL_SOCKET_NAME, dir, ZN_LOCAL_SOCKET_NAME);
}

/* Never follows a link, which a user of the group could have put in the socket's place.
 *
 * AT_SYMLINK_NOFOLLOW always fails before glibc 2.32. Later versions and musl need either /proc or
 * fchmodat2() of Linux 6.6. A plain chmod() is safe in a directory that no other user can change.
 * That is the second choice, because a full disk has no room for a directory. */
static void chmod_socket(int dir, mode_t mode)
{
    if (fchmodat(dir, ZN_LOCAL_SOCKET_NAME, mode, AT_SYMLINK_NOFOLLOW) == 0)
        return;
    char name[sizeof ZN_LOCAL_SOCKET_NAME ".12345678"];
    snprintf(name, sizeof name, ZN_LOCAL_SOCKET_NAME ".%08x", (unsigned)zn_rand_incarnation());
    if (zn_fs_mkdir(dir, name) != 0)
        return;
    int shelter = zn_fs_open(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    if (shelter >= 0)
        chmod_in_shelter(dir, shelter, mode);
    zn_fs_close(&shelter);
    (void)zn_fs_rmdir(dir, name);
}

/* With an ACL, the group's bits are a mask, and do not say that the group may write. */
static void share_with_group(int dir, const struct stat *socket)
{
    struct stat directory;
    if (fstat(dir, &directory) != 0 || !(directory.st_mode & S_IWGRP) || zn_fs_has_acl(dir))
        return;
    if (socket->st_gid == directory.st_gid ||
        fchownat(dir, ZN_LOCAL_SOCKET_NAME, (uid_t)-1, directory.st_gid, AT_SYMLINK_NOFOLLOW) == 0)
        chmod_socket(dir, USER_MODE | GROUP_MODE);
}

/* Connecting requires the right to write to the socket's file (unix(7)). Fails if the file system
 * has fixed modes that would admit other users. */
static int set_mode(int dir)
{
    struct stat socket;
    if (zn_fs_lstat(dir, ZN_LOCAL_SOCKET_NAME, &socket) == 0 &&
        (socket.st_mode & 0777) != USER_MODE)
        chmod_socket(dir, USER_MODE);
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
    (void)!fchmod(fd, USER_MODE); /* the file inherits this mode, less the umask */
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
