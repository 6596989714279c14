/* SPDX-License-Identifier: MIT */
/* Complete reads and writes, built on os/fs.h. Any thread may call these functions, and all may
 * block. */
#ifndef ZN_DISK_FILES_IO_H
#define ZN_DISK_FILES_IO_H

#include "base/buffer.h"
#include "disk/files/fault.h"
#include "os/fs.h"

enum zn_io_mode {
    ZN_IO_CACHED,
    ZN_IO_DIRECT, /* bypassing the page cache, as far as the file system allows */
};

static inline uint64_t zn_whole_blocks(uint64_t bytes)
{
    return (bytes + ZN_BLOCK_BYTES - 1) / ZN_BLOCK_BYTES * ZN_BLOCK_BYTES;
}

/* ---- writing: on failure, these functions return -1 and set errno ---- */

/* Opens a file with O_DIRECT, or without that flag if the file system refuses it. */
int zn_io_open_direct(int dir, const char *name, int flags, bool *is_direct);
/* Creates a new, empty file that replaces any file of this name. So no link is followed, and a
 * writer from an earlier process cannot modify the new file. */
int zn_io_create(int dir, const char *name);
/* Opens an empty file that exists only to be locked, and creates it if necessary. */
[[nodiscard]] int zn_io_open_lock(int dir, const char *name);
/* Writes all the data. If the file system refuses a direct write, O_DIRECT is cleared on the
 * descriptor. */
int zn_io_write(int fd, const void *data, size_t bytes, uint64_t offset);
/* Renames a file that has already been synced, and then syncs the directory. */
int zn_io_publish(int dir, const char *from, const char *to);

/* ---- reading ---- */

/* A regular file, and a window of it in memory. */
struct zn_input {
    const char *name;
    int fd;
    struct stat attributes;
    /* The length of the file. The caller may lower it to prevent reads of later blocks. */
    uint64_t bytes;
    size_t ahead_bytes; /* the minimum length of a read; the caller may set it */
    struct zn_bytes window;
    uint64_t window_offset;
};

/* Opens a file for reading. A missing file is reported as corruption, because callers ask only for
 * files that are known to have existed. `name` is not copied. Call zn_input_close() even after an
 * error. */
int zn_input_open(struct zn_input *input, int dir, const char *name, enum zn_io_mode mode,
                  struct zn_fault *fault);
/* Points *data to the requested bytes, which are valid until the next call. A file that is too
 * short is reported as corrupt. */
int zn_input_read(struct zn_input *input, uint64_t offset, uint64_t bytes, const uint8_t **data,
                  struct zn_fault *fault);
/* Discards the window, so that the next read accesses the file again. */
static inline void zn_input_forget(struct zn_input *input) { input->window.n = 0; }
void zn_input_close(struct zn_input *input);

#endif
