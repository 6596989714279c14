/* SPDX-License-Identifier: MIT */
/*
 * For LD_PRELOAD: a share whose server has vanished. If the file $SHARE.hang contains the name of a
 * call, the next such call in the directory $SHARE renames that file to $SHARE.hung, and waits for
 * as long as it exists. Other calls are not affected.
 */
#define _GNU_SOURCE
#include <assert.h>
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define REAL(name) ((typeof(name) *)dlsym(RTLD_NEXT, #name))

static void enter(const char *call, int fd, const char *name)
{
    const char *share = getenv("SHARE");
    assert(share);
    char link[32], directory[PATH_MAX] = "", hang[PATH_MAX], hung[PATH_MAX], wanted[32] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (name[0] != '/' && readlink(link, directory, sizeof directory - 1) < 0)
        return;
    if (strncmp(name[0] == '/' ? name : directory, share, strlen(share)) != 0)
        return;
    snprintf(hang, sizeof hang, "%s.hang", share);
    snprintf(hung, sizeof hung, "%s.hung", share);
    FILE *file = fopen(hang, "re");
    if (!file)
        return;
    bool is_wanted = fgets(wanted, sizeof wanted, file) && strcmp(wanted, call) == 0;
    fclose(file);
    if (!is_wanted || rename(hang, hung) != 0)
        return;
    while (access(hung, F_OK) == 0)
        poll(nullptr, 0, 10);
}

int mkdirat(int dir, const char *name, mode_t mode)
{
    enter("mkdir", dir, name);
    return REAL(mkdirat)(dir, name, mode);
}

int openat64(int dir, const char *name, int flags, ...)
{
    enter(flags & O_CREAT ? "create" : "open", dir, name);
    return REAL(openat64)(dir, name, flags, 0600);
}

int fstat64(int fd, struct stat64 *attributes)
{
    enter("stat", fd, "");
    return REAL(fstat64)(fd, attributes);
}

DIR *fdopendir(int fd)
{
    enter("list", fd, "");
    return REAL(fdopendir)(fd);
}

ssize_t pwrite64(int fd, const void *data, size_t bytes, off64_t offset)
{
    enter("write", fd, "");
    return REAL(pwrite64)(fd, data, bytes, offset);
}

int fsync(int fd)
{
    enter("sync", fd, "");
    return REAL(fsync)(fd);
}

int renameat(int from_dir, const char *from, int to_dir, const char *to)
{
    enter("rename", to_dir, "");
    return REAL(renameat)(from_dir, from, to_dir, to);
}

int unlinkat(int dir, const char *name, int flags)
{
    enter(name[0] == '.' ? "discard" : "remove", dir, name);
    return REAL(unlinkat)(dir, name, flags);
}
