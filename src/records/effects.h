/* SPDX-License-Identifier: MIT */
/*
 * The body of an entry in a transactional log: the effects of a request, instead of the request.
 * All numbers are little-endian.
 *
 *     entry    flags (1 byte)  [outcome]  write ...
 *     outcome  code (4 bytes, signed)  length of the reply (4 bytes)  reply
 *     write    length of the key (2 bytes)  tag (4 bytes)  key  value
 *
 * The tag of a delete is 0, and that of a put is the length of its value plus 1.
 *
 * Most transactions are one entry, which is both FIRST and LAST. A large one has several entries.
 * Its writes are staged until its LAST entry publishes them, and only that entry has an outcome.
 */
#ifndef ZN_RECORDS_EFFECTS_H
#define ZN_RECORDS_EFFECTS_H

#include "base/buffer.h"

enum zn_effects_flag {
    ZN_EFFECTS_FIRST = 1,
    ZN_EFFECTS_LAST = 2,
    /* The request was not executed, because its client session already has the result or has
     * expired. The entry has only this flag. It makes every replica look up that result for its own
     * caller. */
    ZN_EFFECTS_RETRY = 4,
    /* The log's time becomes the time of this entry, even if that is earlier. The entry is a whole
     * transaction. */
    ZN_EFFECTS_RESETS_TIME = 8,
};

/* ---- writes ---- */

#define ZN_WRITE_HEADER_BYTES 6

struct zn_write {
    const void *key;
    const void *value;
    uint32_t value_bytes; /* 0 for a delete */
    uint16_t key_bytes;
    bool is_delete;
};

static inline size_t zn_write_bytes(const struct zn_write *write)
{
    return ZN_WRITE_HEADER_BYTES + (size_t)write->key_bytes + write->value_bytes;
}

void zn_write_encode_header(const struct zn_write *write, uint8_t to[ZN_WRITE_HEADER_BYTES]);
/* Decodes the header of a write, and sets all fields except the two pointers. Checks no limits. */
struct zn_write zn_write_decode_header(const uint8_t from[ZN_WRITE_HEADER_BYTES]);
/* Encodes a write into `to`, which must have room for zn_write_bytes(). */
void zn_write_encode(const struct zn_write *write, uint8_t *to);
/* Takes the next write, which points into the input. Returns false at the end of the input, or if
 * the write is malformed; then the input does not advance. */
bool zn_write_take(struct zn_reader *writes, struct zn_write *write);

/* ---- entries ---- */

struct zn_outcome {
    /* The code that the program's `execute` has returned. If the library has aborted the
     * transaction, the code is ZMQNET_ENOSPACE or ZMQNET_EABORTED, and the reply explains why. */
    int32_t code;
    const void *reply;
    uint32_t reply_bytes;
};

struct zn_effects {
    unsigned flags;
    struct zn_outcome outcome; /* set only if the entry has the flag LAST */
    struct zn_reader writes;
};

size_t zn_effects_bytes(const struct zn_effects *effects);
/* Encodes an entry into `to`, which must have room for zn_effects_bytes(). */
void zn_effects_encode(const struct zn_effects *effects, uint8_t *to);
/* Decodes and validates the whole body of an entry. *effects points into the body. Returns false if
 * the body is malformed. */
bool zn_effects_decode(const uint8_t *body, size_t bytes, struct zn_effects *effects);

/* Splits the next entry off `rest`, and returns it. `rest` starts as a whole transaction, with the
 * flags FIRST and LAST. The entry contains at most `bytes_max` of writes and reply, unless a single
 * write or the reply is longer. Nothing remains once the returned entry is LAST. */
struct zn_effects zn_effects_take_entry(struct zn_effects *rest, size_t bytes_max);

#endif
