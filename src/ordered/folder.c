/* SPDX-License-Identifier: MIT */
#include "ordered/folder.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/parse.h"

int zn_disk_fail(const struct zn_disk *d, struct zmqnet_diag *diag, int code, const char *format,
                 ...)
{
    va_list args;
    *diag = (struct zmqnet_diag){.code = code};
    int n = snprintf(diag->text, sizeof diag->text, "%.200s: ", d->path);
    va_start(args, format);
    vsnprintf(diag->text + n, sizeof diag->text - (size_t)n, format, args);
    va_end(args);
    return code;
}

int zn_disk_fail_errno(const struct zn_disk *d, struct zmqnet_diag *diag, const char *file)
{
    int error = errno;
    struct stat st;
    const char *remedy = "check the disk";
    if (error == ENOSPC || error == EDQUOT)
        remedy = "make room on the disk";
    else if (error == EACCES || error == EPERM || error == EROFS)
        remedy = "let this user write there";
    else if (zn_fs_fstat(d->folder_fd, &st) == 0 && st.st_nlink == 0)
        remedy =
            "the folder was removed while the replica ran: restart the replica, and the others "
            "send what is missing";
    else if (error == ENOENT)
        remedy = "make the folder above it";
    else if (error == ENOTDIR)
        remedy = "name a folder";
    else if (error == ENOMEM || error == EAGAIN)
        remedy = "free some memory, or use save_begin (zmqnet_raft.h)";
    else if (error == EMFILE || error == ENFILE)
        remedy = "raise the limit of open files (ulimit -n)";
    return zn_disk_fail(d, diag, ZMQNET_ESYSTEM, "%s%s%s: %s", file, file[0] ? ": " : "",
                        strerror(error), remedy);
}

bool zn_disk_reserve_segment(struct zn_disk *d)
{
    if (d->segments_n < d->segments_max)
        return true;
    size_t max = 2 * d->segments_max + 16;
    struct zn_segment *segments = realloc(d->segments, max * sizeof *segments);
    if (!segments)
        return false;
    d->segments = segments;
    d->segments_max = max;
    return true;
}

/* Reads or writes all bytes. */
static int transfer(int fd, uint8_t *data, size_t bytes, uint64_t offset, bool writes)
{
    for (size_t at = 0; at < bytes;) {
        uint64_t place = offset + at;
        ssize_t n = writes ? zn_fs_pwrite(fd, data + at, bytes - at, place)
                           : zn_fs_pread(fd, data + at, bytes - at, place);
        if (n < 0 && errno == EINTR)
            continue;
        if (n == 0 && !writes)
            errno = EIO;
        if (n <= 0)
            return ZMQNET_ESYSTEM;
        at += (size_t)n;
    }
    return 0;
}

int zn_write_all(int fd, const void *data, size_t bytes, uint64_t offset)
{
    return transfer(fd, (uint8_t *)data, bytes, offset, true);
}

int zn_read_all(int fd, void *data, size_t bytes, uint64_t offset)
{
    return transfer(fd, data, bytes, offset, false);
}

bool zn_file_number(const char *name, const char *prefix, uint64_t *number)
{
    size_t n = strlen(prefix);
    return strncmp(name, prefix, n) == 0 && zn_parse_u64(name + n, 0, UINT64_MAX, number) == 0;
}
