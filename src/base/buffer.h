/* SPDX-License-Identifier: MIT */
/* A growable buffer, and little-endian integers in it. */
#ifndef ZN_BASE_BUFFER_H
#define ZN_BASE_BUFFER_H

#include <stddef.h>
#include <stdint.h>

/* Direct I/O takes whole blocks, in memory that is aligned to them. */
#define ZN_BLOCK_BYTES 4096u

/* A growable buffer of `n` bytes that is suitable for direct I/O: `data` is block-aligned, and the
 * capacity (`max`) is a whole number of blocks. A zeroed struct is an empty buffer. */
struct zn_bytes {
    uint8_t *data;
    size_t n, max;
};

/* Appends n uninitialised bytes and returns a pointer to them, or NULL if out of memory. */
uint8_t *zn_bytes_add(struct zn_bytes *b, size_t n);
void zn_bytes_free(struct zn_bytes *b);

struct zn_reader {
    const uint8_t *at, *end;
};

static inline size_t zn_reader_left(const struct zn_reader *r) { return (size_t)(r->end - r->at); }

/* Writes n little-endian 64-bit integers at *at, and advances *at. The caller must have reserved
 * the space. */
void zn_put_all(uint8_t **at, const uint64_t *numbers, size_t n);
/* Reads n little-endian 64-bit integers, and advances the reader. Returns false if the input is too
 * short. */
bool zn_get_all(struct zn_reader *r, uint64_t *numbers, size_t n);

#endif
