/* SPDX-License-Identifier: MIT */
/*
 * For LD_PRELOAD: of the calls on files below the directory $FAIL_BELOW, the one with the number
 * $FAIL_CALL fails with EIO. With $FAIL_SILENTLY it is a write, which changes a byte and succeeds.
 * Each of these calls is a line on standard error.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define REAL(name) ((typeof(name) *)dlsym(RTLD_NEXT, #name))

static bool fails(const char *call, const char *path)
{
    static long calls_n;
    const char *below = getenv("FAIL_BELOW");
    if (!below || strncmp(path, below, strlen(below)) != 0)
        return false;
    bool is_due = calls_n++ == strtol(getenv("FAIL_CALL"), NULL, 10);
    dprintf(STDERR_FILENO, "call %s%s\n", call, is_due ? " fails" : "");
    errno = EIO;
    return is_due;
}

static bool fails_on(const char *call, int fd)
{
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof path - 1) > 0 && fails(call, path);
}

int openat64(int dir, const char *name, int flags, ...)
{
    const char *call = flags & O_CREAT ? "create" : "open";
    return fails_on(call, dir) ? -1 : REAL(openat64)(dir, name, flags, 0600);
}

ssize_t pwrite64(int fd, const void *data, size_t bytes, off64_t offset)
{
    if (!fails_on("write", fd))
        return REAL(pwrite64)(fd, data, bytes, offset);
    char other = (char)~*(const char *)data;
    return getenv("FAIL_SILENTLY") ? REAL(pwrite64)(fd, &other, 1, offset) : -1;
}

ssize_t pread64(int fd, void *data, size_t bytes, off64_t offset)
{
    return fails_on("read", fd) ? -1 : REAL(pread64)(fd, data, bytes, offset);
}

int fsync(int fd) { return fails_on("sync", fd) ? -1 : REAL(fsync)(fd); }

int renameat(int from_dir, const char *from, int to_dir, const char *to)
{
    return fails_on("rename", to_dir) ? -1 : REAL(renameat)(from_dir, from, to_dir, to);
}
