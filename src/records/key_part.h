/* SPDX-License-Identifier: MIT */
/*
 * Encodes one part of a key of a service's table or index, so that the bytes sort as the values do.
 * No encoding is a prefix of another one. Parts can therefore be concatenated, and inverting the
 * bytes of a part reverses its order. FoundationDB's tuple layer has the same properties.
 *
 * The packages for Python and Node.js both use this file. The bytes are on disk, so they must never
 * change. docs/reference/service-protocol.md specifies them.
 */
#ifndef ZN_RECORDS_KEY_PART_H
#define ZN_RECORDS_KEY_PART_H

#include <stddef.h>
#include <stdint.h>

/* Each value is the first byte of an ascending part. A number starts with 4, 5 or 6, by sign. */
enum zn_key_kind {
    ZN_KEY_PART_NULL = 1,
    ZN_KEY_PART_FALSE = 2,
    ZN_KEY_PART_TRUE = 3,
    ZN_KEY_PART_NUMBER = 5,
    ZN_KEY_PART_BYTES = 7,
    ZN_KEY_PART_STRING = 8,
    ZN_KEY_PART_INSTANT = 9,
    ZN_KEY_PART_LOCAL_TIME = 10,
};

struct zn_key_part {
    enum zn_key_kind kind;
    /* Bytes, or a string in UTF-8. A number is decimal text, such as "-12", "1.5e-7" or "Infinity",
     * so that all types of numbers share one order. A time is its number of microseconds since
     * 1970. The other kinds have no data. */
    const char *data;
    size_t bytes;
    bool is_descending;
};

/* The space that zn_key_part_encode() may need for a part with so many bytes of data. */
#define ZN_KEY_PART_SPACE(bytes) (2 * (size_t)(bytes) + 5)

/* Returns the length of the encoding. Returns 0 if the kind is unknown, if a number is malformed,
 * or if its decimal exponent does not fit into two bytes. */
size_t zn_key_part_encode(const struct zn_key_part *part, uint8_t *to);

#endif
