/* SPDX-License-Identifier: MIT */
#include "os/fs.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "os/fork.h"
#include "os/signals.h"

/* A umask such as 0177 takes rights from the owner too. Errors are ignored, because some file
 * systems have fixed modes. */
static void undo_umask(int fd, mode_t rights)
{
    struct stat file;
    if (fstat(fd, &file) == 0 && file.st_uid == geteuid() && (file.st_mode & rights) != rights)
        (void)fchmod(fd, (file.st_mode & 07777) | rights);
}

int zn_fs_open(int dir, const char *name, int flags)
{
    zn_fork_delay();
    int fd;
    do
        fd = openat(dir, name, flags | O_CLOEXEC | O_NOCTTY, 0600);
    while (fd < 0 && errno == EINTR);
    zn_fd_set_clofork(fd, true);
    zn_fork_resume();
    if (fd >= 0 && (flags & O_CREAT))
        undo_umask(fd, S_IRUSR | S_IWUSR);
    return fd;
}

void zn_fs_close(int *fd)
{
    if (*fd < 0)
        return;
    int error = errno;
    zn_fork_delay();
    zn_fd_set_clofork(*fd, false);
    close(*fd);
    zn_fork_resume();
    *fd = -1;
    errno = error;
}

int zn_fs_dup(int fd, int to) { return dup3(fd, to, O_CLOEXEC); }

ssize_t zn_fs_read(int fd, void *data, size_t bytes)
{
    ssize_t n;
    do
        n = read(fd, data, bytes);
    while (n < 0 && errno == EINTR);
    return n;
}

ssize_t zn_fs_pread(int fd, void *data, size_t bytes, uint64_t offset)
{
    return pread(fd, data, bytes, (off_t)offset);
}

ssize_t zn_fs_pwrite(int fd, const void *data, size_t bytes, uint64_t offset)
{
    if (zn_signals_would_raise_xfsz(offset)) {
        errno = EFBIG;
        return -1;
    }
    return pwrite(fd, data, bytes, (off_t)offset);
}

int zn_fs_fsync(int fd)
{
    int rc;
    do
        rc = fsync(fd);
    while (rc < 0 && errno == EINTR);
    return rc;
}

int zn_fs_fdatasync(int fd)
{
    int rc;
    do
        rc = fdatasync(fd);
    while (rc < 0 && errno == EINTR);
    return rc;
}

int zn_fs_syncfs(int fd) { return syncfs(fd); }

int zn_fs_ftruncate(int fd, uint64_t bytes)
{
    struct stat file;
    if (bytes > 0 && zn_signals_would_raise_xfsz(bytes - 1) && fstat(fd, &file) == 0 &&
        bytes > (uint64_t)file.st_size) {
        errno = EFBIG;
        return -1;
    }
    return ftruncate(fd, (off_t)bytes);
}

int zn_fs_fstat(int fd, struct stat *attributes) { return fstat(fd, attributes); }

int zn_fs_lock(int fd) { return flock(fd, LOCK_EX | LOCK_NB); }

int zn_fs_lock_byte(int fd, uint64_t offset, short type)
{
    struct flock lock = {.l_type = type, .l_start = (off_t)offset, .l_len = 1};
    return fcntl(fd, F_OFD_SETLK, &lock);
}

int zn_fs_is_locked(int fd, uint64_t offset, uint64_t bytes)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = (off_t)offset, .l_len = (off_t)bytes};
    return fcntl(fd, F_OFD_GETLK, &lock) != 0 ? -1 : lock.l_type != F_UNLCK;
}

int zn_fs_clear_direct(int fd)
{
    int flags = fcntl(fd, F_GETFL);
    if (flags < 0)
        return -1;
    if (!(flags & O_DIRECT)) {
        errno = EINVAL;
        return -1;
    }
    return fcntl(fd, F_SETFL, flags & ~O_DIRECT);
}

void zn_fs_drop_cache(int fd) { (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); }

int zn_fs_mkdir(int dir, const char *name)
{
    struct stat made;
    if (mkdirat(dir, name, S_IRWXU) != 0)
        return -1;
    int fd = zn_fs_open(dir, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    if (fd >= 0)
        undo_umask(fd, S_IRWXU);
    else if (errno == EACCES && zn_fs_lstat(dir, name, &made) == 0)
        (void)!fchmodat(dir, name, (made.st_mode & 07777) | S_IRWXU, AT_SYMLINK_NOFOLLOW);
    zn_fs_close(&fd);
    return 0;
}

int zn_fs_lstat(int dir, const char *name, struct stat *attributes)
{
    return fstatat(dir, name, attributes, AT_SYMLINK_NOFOLLOW);
}

ssize_t zn_fs_readlink(int fd, char *target, size_t bytes)
{
    return readlinkat(fd, "", target, bytes);
}

int zn_fs_rename(int dir, const char *from, const char *to) { return renameat(dir, from, dir, to); }

int zn_fs_unlink(int dir, const char *name) { return unlinkat(dir, name, 0); }

int zn_fs_rmdir(int dir, const char *name) { return unlinkat(dir, name, AT_REMOVEDIR); }

int zn_fs_list(int dir, void (*visit)(const char *name, void *arg), void *arg)
{
    /* A descriptor of its own, since the position in a directory is shared by all users of one. */
    int fd = zn_fs_open(dir, ".", O_RDONLY | O_DIRECTORY);
    if (fd < 0)
        return -1;
    DIR *stream = fdopendir(fd);
    if (!stream) {
        zn_fs_close(&fd);
        return -1;
    }
    for (;;) {
        errno = 0;
        const struct dirent *entry = readdir(stream);
        if (!entry)
            break;
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            visit(entry->d_name, arg);
    }
    int error = errno;
    zn_fork_delay();
    zn_fd_set_clofork(fd, false);
    closedir(stream);
    zn_fork_resume();
    errno = error;
    return error == 0 ? 0 : -1;
}

int zn_fs_free_bytes(int dir, uint64_t *bytes)
{
    struct statvfs disk;
    if (fstatvfs(dir, &disk) != 0)
        return -1;
    if (disk.f_blocks == 0) {
        errno = ENOSYS;
        return -1;
    }
    *bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    return 0;
}

int zn_fs_access(const char *path) { return access(path, F_OK); }

char *zn_fs_realpath(const char *path, char *resolved) { return realpath(path, resolved); }

int zn_fs_fchown(int fd, uid_t owner, gid_t group) { return fchown(fd, owner, group); }

int zn_fs_fchmod(int fd, mode_t mode) { return fchmod(fd, mode); }

uid_t zn_fs_user(void) { return geteuid(); }

bool zn_fs_is_in_group(gid_t group)
{
    bool is_member = group == getegid();
    int n = getgroups(0, NULL);
    gid_t *groups = n > 0 ? calloc((size_t)n, sizeof *groups) : NULL;
    n = groups ? getgroups(n, groups) : 0;
    for (int i = 0; i < n; i++)
        is_member |= groups[i] == group;
    free(groups);
    return is_member;
}

bool zn_fs_has_acl(int fd) { return fgetxattr(fd, "system.posix_acl_access", NULL, 0) > 0; }
