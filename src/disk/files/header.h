/* SPDX-License-Identifier: MIT */
/*
 * The parts that all file formats share (docs/internals/storage.md). Every file begins with a
 * header:
 *
 *     | magic | version | checksum of both | fields ... | checksum of all before |
 *
 * The first three words are called the stamp, and no later version may change their layout. The
 * stamp's own checksum distinguishes a future format from a flipped bit in the version.
 */
#ifndef ZN_DISK_FILES_HEADER_H
#define ZN_DISK_FILES_HEADER_H

#include "base/le64.h"
#include "base/limits.h"
#include "disk/files/fault.h"

#define ZN_FORMAT_VERSION 8

#define ZN_MAGIC_BYTES 8u
#define ZN_CHECKSUM_BYTES 8u
#define ZN_STAMP_BYTES 24u
#define ZN_FILE_NUMBER_MAX (UINT64_C(1) << 62)

#define ZN_MAGIC_MANIFEST "zmqnetMF"
#define ZN_MAGIC_METADATA "zmqnetMD"
#define ZN_MAGIC_SEGMENT "zmqnetWL"
#define ZN_MAGIC_SNAPSHOT "zmqnetSN"

/* Returns the 64-bit XXH3 hash of the data. */
uint64_t zn_checksum(const void *data, size_t bytes, uint64_t seed);

/* Adds the stamp and the last checksum to a header whose fields are in place. */
void zn_header_seal(uint8_t *header, size_t bytes, const char *magic);
/* zn_stamp_check() checks only the magic, the version and their checksum, because the length of the
 * header may differ between versions. zn_header_check() checks the whole header. */
int zn_stamp_check(const uint8_t *header, const char *magic, const char *file,
                   struct zn_fault *fault);
int zn_header_check(const uint8_t *header, size_t bytes, const char *magic, const char *file,
                    struct zn_fault *fault);

static inline uint64_t zn_stamp_format(const uint8_t *header)
{
    return zn_le64_get(header + ZN_MAGIC_BYTES);
}

/* Writes one field, and advances *at past it. */
static inline void zn_field_put(uint8_t **at, uint64_t value)
{
    zn_le64_put(*at, value);
    *at += sizeof value;
}

static inline uint64_t zn_field_get(const uint8_t **at)
{
    uint64_t value = zn_le64_get(*at);
    *at += sizeof value;
    return value;
}

/* Writes a name, padded with zeros to ZN_NAME_MAX bytes, and advances *at past it. */
static inline void zn_field_put_name(uint8_t **at, const char *name)
{
    memset(*at, 0, ZN_NAME_MAX);
    memcpy(*at, name, strnlen(name, ZN_NAME_MAX));
    *at += ZN_NAME_MAX;
}

static inline void zn_field_get_name(const uint8_t **at, char name[ZN_NAME_MAX + 1])
{
    memcpy(name, *at, ZN_NAME_MAX);
    name[ZN_NAME_MAX] = '\0';
    *at += ZN_NAME_MAX;
}

#endif
