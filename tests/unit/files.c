/* SPDX-License-Identifier: MIT */
#include "files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stddef.h>
#include <unistd.h>

static int left = -1, failure;
static bool exits, failed;

ssize_t __real_pwrite64(int fd, const void *data, size_t n, off_t offset);
int __real_openat64(int folder, const char *name, int flags, ...);
int __real_fdatasync(int fd);
int __real_fsync(int fd);
int __real_ftruncate64(int fd, off_t bytes);
int __real_renameat(int from_folder, const char *from, int to_folder, const char *to);
int __real_unlinkat(int folder, const char *name, int flags);
ssize_t __wrap_pwrite64(int fd, const void *data, size_t n, off_t offset);
int __wrap_openat64(int folder, const char *name, int flags, ...);
int __wrap_fdatasync(int fd);
int __wrap_fsync(int fd);
int __wrap_ftruncate64(int fd, off_t bytes);
int __wrap_renameat(int from_folder, const char *from, int to_folder, const char *to);
int __wrap_unlinkat(int folder, const char *name, int flags);

static bool fails(void)
{
    if (left < 0 || left-- > 0)
        return false;
    if (exits)
        _exit(0);
    failed = true;
    errno = failure;
    return true;
}

ssize_t __wrap_pwrite64(int fd, const void *data, size_t n, off_t offset)
{
    if (left == 0 && n > 1 && __real_pwrite64(fd, data, n / 2, offset) < 0)
        return -1;
    return fails() ? -1 : __real_pwrite64(fd, data, n, offset);
}

int __wrap_openat64(int folder, const char *name, int flags, ...)
{
    va_list args;
    va_start(args, flags);
    mode_t mode = flags & O_CREAT ? va_arg(args, mode_t) : 0;
    va_end(args);
    return fails() ? -1 : __real_openat64(folder, name, flags, mode);
}

int __wrap_fdatasync(int fd) { return fails() ? -1 : __real_fdatasync(fd); }
int __wrap_fsync(int fd) { return fails() ? -1 : __real_fsync(fd); }

int __wrap_ftruncate64(int fd, off_t bytes) { return fails() ? -1 : __real_ftruncate64(fd, bytes); }

int __wrap_renameat(int from_folder, const char *from, int to_folder, const char *to)
{
    return fails() ? -1 : __real_renameat(from_folder, from, to_folder, to);
}

int __wrap_unlinkat(int folder, const char *name, int flags)
{
    return fails() ? -1 : __real_unlinkat(folder, name, flags);
}

void files_fail(int n, int error)
{
    left = n;
    failure = error;
    exits = failed = false;
}

void files_exit(int n)
{
    left = n;
    exits = true;
}

bool files_end(void)
{
    left = -1;
    return failed;
}

int files_remove_folder(const char *path)
{
    DIR *d = opendir(path);
    for (struct dirent *e; d && (e = readdir(d)) != NULL;)
        unlinkat(dirfd(d), e->d_name, 0);
    if (d)
        closedir(d);
    return rmdir(path);
}
