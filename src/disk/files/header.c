/* SPDX-License-Identifier: MIT */
#include "disk/files/header.h"

#include <assert.h>
#include <inttypes.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

uint64_t zn_checksum(const void *data, size_t bytes, uint64_t seed)
{
    return XXH3_64bits_withSeed(data, bytes, seed);
}

static void put_checksum(uint8_t *data, size_t bytes)
{
    size_t covered = bytes - ZN_CHECKSUM_BYTES;
    zn_le64_put(data + covered, zn_checksum(data, covered, 0));
}

static bool has_checksum(const uint8_t *data, size_t bytes)
{
    size_t covered = bytes - ZN_CHECKSUM_BYTES;
    return zn_le64_get(data + covered) == zn_checksum(data, covered, 0);
}

void zn_header_seal(uint8_t *header, size_t bytes, const char *magic)
{
    assert(bytes >= ZN_STAMP_BYTES + ZN_CHECKSUM_BYTES);
    memcpy(header, magic, ZN_MAGIC_BYTES);
    zn_le64_put(header + ZN_MAGIC_BYTES, ZN_FORMAT_VERSION);
    put_checksum(header, ZN_STAMP_BYTES);
    put_checksum(header, bytes);
}

int zn_stamp_check(const uint8_t *header, const char *magic, const char *file,
                   struct zn_fault *fault)
{
    if (!has_checksum(header, ZN_STAMP_BYTES))
        return zn_fault_corrupt(fault, file, "it has no valid header");
    uint64_t version = zn_stamp_format(header);
    if (version != ZN_FORMAT_VERSION)
        return zn_fault_refused(
            fault, file,
            "it uses storage format %" PRIu64
            ", but this version of zmqnet reads format %d. Use the version of zmqnet that wrote it",
            version, ZN_FORMAT_VERSION);
    if (memcmp(header, magic, ZN_MAGIC_BYTES) != 0)
        return zn_fault_corrupt(fault, file, "its header belongs to another kind of file");
    return 0;
}

int zn_header_check(const uint8_t *header, size_t bytes, const char *magic, const char *file,
                    struct zn_fault *fault)
{
    int rc = zn_stamp_check(header, magic, file, fault);
    if (rc == 0 && !has_checksum(header, bytes))
        return zn_fault_corrupt(fault, file, "checksum mismatch in the header");
    return rc;
}
