/* SPDX-License-Identifier: MIT */
#include "files.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "os/fs.h"

#define UNREADABLE_MAX 4

/* The worker of a WAL and those of its logs may call at the same time. A mutex would order all
 * their calls, and so hide the library's races from TSan. */
static atomic_int left, times_left, failure, pin_error;
static atomic_bool exits, failed;
static atomic_ulong read_bytes;
static struct {
    atomic_int fd;
    _Atomic uint64_t offset;
} unsynced = {.fd = -1};
static atomic_int calls_n, unreadable_n, unreadable_reads_n;
/* Open, so that no other file gets the number of the inode. */
static int unreadable_fds[UNREADABLE_MAX];
static _Atomic ino_t unreadable_inodes[UNREADABLE_MAX];

static bool fails(void)
{
    atomic_fetch_add_explicit(&calls_n, 1, memory_order_relaxed);
    if (times_left <= 0 || left-- > 0 || times_left-- <= 0)
        return false;
    if (exits)
        _exit(0);
    failed = true;
    errno = failure;
    return true;
}

#define DECLARE(name) typeof(zn_fs_##name) __real_zn_fs_##name, __wrap_zn_fs_##name
#define WRAP(name, parameters, arguments)                                                          \
    DECLARE(name);                                                                                 \
    int __wrap_zn_fs_##name parameters { return fails() ? -1 : __real_zn_fs_##name arguments; }

WRAP(open, (int dir, const char *name, int flags), (dir, name, flags))
WRAP(fsync, (int fd), (fd))
WRAP(ftruncate, (int fd, uint64_t bytes), (fd, bytes))
WRAP(fstat, (int fd, struct stat *to), (fd, to))
WRAP(lock, (int fd), (fd))
WRAP(mkdir, (int dir, const char *name), (dir, name))
WRAP(lstat, (int dir, const char *name, struct stat *to), (dir, name, to))
WRAP(unlink, (int dir, const char *name), (dir, name))
WRAP(list, (int dir, void (*visit)(const char *, void *), void *arg), (dir, visit, arg))
WRAP(free_bytes, (int dir, uint64_t *bytes), (dir, bytes))
DECLARE(pread);
DECLARE(pwrite);
DECLARE(fdatasync);
DECLARE(rename);

int __wrap_zn_fs_rename(int dir, const char *from, const char *to)
{
    struct stat file;
    if (fails())
        return -1;
    if (pin_error == 0 || fstatat(dir, from, &file, AT_SYMLINK_NOFOLLOW) != 0 ||
        !S_ISDIR(file.st_mode))
        return __real_zn_fs_rename(dir, from, to);
    errno = pin_error;
    return -1;
}

ssize_t __wrap_zn_fs_pread(int fd, void *data, size_t bytes, uint64_t offset)
{
    struct stat file;
    for (int i = 0; i < unreadable_n; i++) {
        if (fstat(fd, &file) == 0 && file.st_ino == unreadable_inodes[i]) {
            unreadable_reads_n++;
            errno = EIO;
            return -1;
        }
    }
    read_bytes += bytes;
    return fails() ? -1 : __real_zn_fs_pread(fd, data, bytes, offset);
}

ssize_t __wrap_zn_fs_pwrite(int fd, const void *data, size_t bytes, uint64_t offset)
{
    if (times_left > 0) {
        unsynced.fd = fd;
        unsynced.offset = offset;
        if (left <= 0)
            (void)__real_zn_fs_pwrite(fd, data, bytes / 2, offset);
    }
    return fails() ? -1 : __real_zn_fs_pwrite(fd, data, bytes, offset);
}

int __wrap_zn_fs_fdatasync(int fd)
{
    static const char lost[8];
    if (!fails())
        return __real_zn_fs_fdatasync(fd);
    if (unsynced.fd == fd)
        (void)__real_zn_fs_pwrite(fd, lost, sizeof lost, unsynced.offset);
    errno = failure;
    return -1;
}

void files_fail(int n, int times, int error)
{
    left = n;
    times_left = times;
    failure = error;
    unsynced.fd = -1;
    exits = failed = false;
}

void files_exit(int n)
{
    files_fail(n, 1, 0);
    exits = true;
}

void files_pin_directories(int error) { pin_error = error; }

void files_make_unreadable(const char *path)
{
    struct stat file = {0};
    int fd = open(path, O_RDONLY);
    assert(fd >= 0 && unreadable_n < UNREADABLE_MAX);
    fstat(fd, &file);
    unreadable_fds[unreadable_n] = fd;
    unreadable_inodes[unreadable_n] = file.st_ino;
    unreadable_n++;
}

bool files_end(void)
{
    times_left = 0;
    while (unreadable_n > 0)
        close(unreadable_fds[--unreadable_n]);
    return failed;
}

int files_calls(void) { return calls_n; }

int files_unreadable_reads(void) { return unreadable_reads_n; }

unsigned long files_read_bytes(void) { return read_bytes; }

int files_remove_directory(const char *path)
{
    DIR *d = opendir(path);
    for (struct dirent *e; d && (e = readdir(d)) != NULL;) {
        char inner[512];
        snprintf(inner, sizeof inner, "%s/%s", path, e->d_name);
        bool is_dots = strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0;
        if (!is_dots && unlink(inner) != 0)
            files_remove_directory(inner);
    }
    if (d)
        closedir(d);
    return rmdir(path);
}
