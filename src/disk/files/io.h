/* SPDX-License-Identifier: MIT */
/* Whole reads and writes, on top of the calls of os/fs.h. Any thread; everything may block. */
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

/* ---- writing: these return -1 with errno ---- */

/* Opens with O_DIRECT, or without where the file system refuses that. */
int zn_io_open_direct(int dir, const char *name, int flags, bool *is_direct);
/* A new, empty file in the place of whatever had this name. So no link is followed, and no writer
 * of an earlier process reaches the file. */
int zn_io_create(int dir, const char *name);
/* If the file system refuses a direct write, the descriptor loses O_DIRECT. */
int zn_io_write(int fd, const void *data, size_t bytes, uint64_t offset);
/* Renames a file that is synced, and syncs the directory. */
int zn_io_publish(int dir, const char *from, const char *to);

/* ---- reading ---- */

/* A regular file, and a window of it in memory. */
struct zn_input {
    const char *name;
    int fd;
    struct stat attributes;
    uint64_t bytes;     /* of the file; the user may lower it, and no later block is read */
    size_t ahead_bytes; /* a read takes at least so many; the user may set it */
    struct zn_bytes window;
    uint64_t window_offset;
};

/* A file that is missing is corruption: callers ask for files that are known to have existed.
 * `name` is kept. zn_input_close() in any case. */
int zn_input_open(struct zn_input *input, int dir, const char *name, enum zn_io_mode mode,
                  struct zn_fault *fault);
/* Sets *data to these bytes, until the next call. A file that ends before is corrupt. */
int zn_input_read(struct zn_input *input, uint64_t offset, uint64_t bytes, const uint8_t **data,
                  struct zn_fault *fault);
/* The next read goes to the file again. */
static inline void zn_input_forget(struct zn_input *input) { input->window.n = 0; }
void zn_input_close(struct zn_input *input);

#endif
