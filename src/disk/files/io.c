/* SPDX-License-Identifier: MIT */
#include "disk/files/io.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>

#include "os/volume.h"

#define READ_TRIES 3 /* at once, before an error is reported */

/* After a failed read or write: whether to repeat it, now through the page cache. A file system may
 * accept O_DIRECT in open() and refuse it here, as when its blocks are longer than ours. */
static bool falls_back_to_cache(int fd) { return errno == EINVAL && zn_fs_clear_direct(fd) == 0; }

/* ---- writing ---- */

int zn_io_open_direct(int dir, const char *name, int flags, bool *is_direct)
{
    int fd = zn_fs_open(dir, name, flags | O_DIRECT);
    *is_direct = fd >= 0;
    if (fd < 0 && errno == EINVAL)
        fd = zn_fs_open(dir, name, flags);
    return fd;
}

int zn_io_create(int dir, const char *name)
{
    if (zn_fs_unlink(dir, name) != 0 && errno != ENOENT)
        return -1;
    int fd = zn_fs_open(dir, name, O_CREAT | O_EXCL | O_WRONLY);
    if (fd >= 0)
        zn_volume_share(dir, fd, S_IRGRP | S_IWGRP);
    return fd;
}

int zn_io_open_lock(int dir, const char *name)
{
    struct stat file;
    int fd = zn_fs_open(dir, name, O_CREAT | O_RDWR | O_NOFOLLOW);
    /* If it is not empty, somebody has given this name to another file. */
    if (fd >= 0 && zn_fs_fstat(fd, &file) == 0 && file.st_size == 0)
        zn_volume_share(dir, fd, S_IRGRP | S_IWGRP);
    return fd;
}

int zn_io_write(int fd, const void *data, size_t bytes, uint64_t offset)
{
    for (size_t done = 0; done < bytes;) {
        ssize_t n = zn_fs_pwrite(fd, (const uint8_t *)data + done, bytes - done, offset + done);
        if (n < 0 && (errno == EINTR || falls_back_to_cache(fd)))
            continue;
        if (n == 0)
            errno = ENOSPC;
        if (n <= 0)
            return -1;
        done += (size_t)n;
    }
    return 0;
}

int zn_io_publish(int dir, const char *from, const char *to)
{
    if (zn_fs_rename(dir, from, to) != 0)
        return -1;
    return zn_fs_fsync(dir);
}

/* ---- reading ---- */

int zn_input_open(struct zn_input *input, int dir, const char *name, enum zn_io_mode mode,
                  struct zn_fault *fault)
{
    const int flags = O_RDONLY | O_NONBLOCK; /* the name may be that of a pipe */
    bool is_direct = false;
    *input = (struct zn_input){.name = name, .fd = -1};
    for (int tries = 0; input->fd < 0 && tries < READ_TRIES; tries++) {
        if (mode == ZN_IO_DIRECT)
            input->fd = zn_io_open_direct(dir, name, flags, &is_direct);
        else
            input->fd = zn_fs_open(dir, name, flags);
    }
    if (input->fd < 0 && errno == ENOENT)
        return zn_fault_corrupt(fault, name, "the file is missing");
    if (input->fd < 0 || zn_fs_fstat(input->fd, &input->attributes) != 0)
        return zn_fault_read(fault, name, errno);
    if (!S_ISREG(input->attributes.st_mode))
        return zn_fault_refused(fault, name, "it is not a regular file");
    if (mode == ZN_IO_DIRECT && !is_direct)
        zn_fs_drop_cache(input->fd);
    input->bytes = (uint64_t)input->attributes.st_size;
    return 0;
}

static int truncated(const struct zn_input *input, uint64_t bytes, struct zn_fault *fault)
{
    return zn_fault_corrupt(fault, input->name, "it is truncated to %" PRIu64 " bytes", bytes);
}

/* Reads [begin, end) into the window, in whole blocks as direct I/O needs them. */
static int fill_window(struct zn_input *input, uint64_t begin, uint64_t end, struct zn_fault *fault)
{
    assert(begin % ZN_BLOCK_BYTES == 0);
    uint64_t capacity = zn_whole_blocks(end - begin);
    zn_input_forget(input);
    if (capacity > SIZE_MAX / 2 || !zn_bytes_add(&input->window, (size_t)capacity))
        return zn_fault_io(fault, input->name, ENOMEM);
    zn_input_forget(input);

    size_t done = 0;
    int failures = 0;
    while (begin + done < end) {
        ssize_t n = zn_fs_pread(input->fd, input->window.data + done, (size_t)capacity - done,
                                begin + done);
        if (n > 0)
            done += (size_t)n;
        else if (n == 0)
            return truncated(input, begin + done, fault);
        else if (falls_back_to_cache(input->fd))
            zn_fs_drop_cache(input->fd);
        else if (errno != EINTR && ++failures == READ_TRIES)
            return zn_fault_read(fault, input->name, errno);
    }
    input->window_offset = begin;
    input->window.n = (size_t)(end - begin);
    return 0;
}

int zn_input_read(struct zn_input *input, uint64_t offset, uint64_t bytes, const uint8_t **data,
                  struct zn_fault *fault)
{
    assert(bytes > 0);
    if (offset > input->bytes || bytes > input->bytes - offset)
        return truncated(input, input->bytes, fault);
    if (offset < input->window_offset || offset + bytes > input->window_offset + input->window.n) {
        uint64_t wanted = bytes > input->ahead_bytes ? bytes : input->ahead_bytes;
        uint64_t end = zn_whole_blocks(offset + wanted);
        if (end > input->bytes)
            end = input->bytes;
        int rc = fill_window(input, offset - offset % ZN_BLOCK_BYTES, end, fault);
        if (rc != 0)
            return rc;
    }
    *data = input->window.data + (offset - input->window_offset);
    return 0;
}

void zn_input_close(struct zn_input *input)
{
    zn_fs_close(&input->fd);
    zn_bytes_free(&input->window);
}
