/* SPDX-License-Identifier: MIT */
/* Borrowed bytes, and the two encodings that the core uses: decimal fields for its records, and
 * 64-bit words for its steps. */
#ifndef ZN_SERVICE_CORE_SLICE_H
#define ZN_SERVICE_CORE_SLICE_H

#include <string.h>

#include "base/buffer.h"

struct zn_slice {
    const char *at; /* may be NULL if n is 0 */
    size_t n;
};

/* For the format "%.*s". */
#define ZN_SLICE_SHOWN(slice) (int)(slice).n, (slice).at

static inline struct zn_slice zn_slice_of(const char *string)
{
    return (struct zn_slice){string, strlen(string)};
}

static inline struct zn_slice zn_slice_after(struct zn_slice slice, size_t n)
{
    return (struct zn_slice){slice.at + n, slice.n - n};
}

static inline bool zn_slice_equals(struct zn_slice a, struct zn_slice b)
{
    return a.n == b.n && (a.n == 0 || memcmp(a.at, b.at, a.n) == 0);
}

static inline bool zn_slice_is(struct zn_slice slice, const char *string)
{
    return zn_slice_equals(slice, zn_slice_of(string));
}

/* The same on all machines. It identifies what programs declare, and resists no attacker. */
uint64_t zn_slice_hash(struct zn_slice slice);

/* ---- writing ---- */

/* A buffer that remembers a lack of memory, so that a series of writes needs only one check. All
 * zero is an empty writer. */
struct zn_writer {
    struct zn_bytes bytes;
    bool has_failed;
};

/* Empties the writer, and keeps its memory unless that is large. */
void zn_writer_reset(struct zn_writer *writer);
void zn_writer_add(struct zn_writer *writer, struct zn_slice slice);
/* Adds at least `digits_n` decimal digits, followed by `separator` unless that is NUL. */
void zn_writer_add_field(struct zn_writer *writer, uint64_t number, int digits_n, char separator);
void zn_writer_add_word(struct zn_writer *writer, uint64_t word);
/* Adds the length as a word, and then the bytes. */
void zn_writer_add_sized(struct zn_writer *writer, struct zn_slice slice);

static inline struct zn_slice zn_writer_slice(const struct zn_writer *writer)
{
    return (struct zn_slice){(const char *)writer->bytes.data, writer->bytes.n};
}

/* ---- reading: each function removes what it returns from *in ---- */

/* Takes the bytes before the next separator, or all bytes if there is no separator. */
struct zn_slice zn_slice_take_until(struct zn_slice *in, char separator);
/* These return false if the input is malformed. A field ends at a space, and is at most
 * ZN_WORK_TIME_MAX_US. */
bool zn_slice_take_field(struct zn_slice *in, uint64_t *number);
bool zn_slice_take_words(struct zn_slice *in, uint64_t *words, size_t n);
bool zn_slice_take_sized(struct zn_slice *in, struct zn_slice *slice);
bool zn_slice_has_word(struct zn_slice words, uint64_t wanted);

#endif
