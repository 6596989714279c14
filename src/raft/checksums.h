/* SPDX-License-Identifier: MIT */
/*
 * Checksums of what `apply` has returned, and their form in WAL records and snapshots.
 *
 *     | 32 bits: the entry, its reply, the program's digest | 32 bits: its code |
 *
 * The checksum of several entries is the sum of their checksums. Carries propagate only upwards, so
 * the low half of a sum depends only on the codes. Two versions of a program must agree only on the
 * codes.
 */
#ifndef ZN_RAFT_CHECKSUMS_H
#define ZN_RAFT_CHECKSUMS_H

#include "base/buffer.h"
#include "base/le64.h"

#define ZN_CHECKSUM_CODES UINT64_C(0xffffffff)

static inline uint64_t zn_checksum_difference(uint64_t a, uint64_t b, bool codes_only)
{
    return (a - b) & (codes_only ? ZN_CHECKSUM_CODES : UINT64_MAX);
}

/* The checksums of the entries first_index..last_index. Each checksum covers one entry. If there
 * are more entries than checksums, the first checksum covers several of the oldest entries. A
 * zeroed struct is an empty list. */
struct zn_checksum_list {
    uint64_t first_index, last_index;
    uint32_t version; /* the version of the program that applied the entries */
    uint32_t n;
    const uint8_t *words; /* the `n` checksums, as little-endian 64-bit words */
};

static inline uint64_t zn_checksum_list_at(const struct zn_checksum_list *list, uint32_t i)
{
    return zn_le64_get(list->words + 8 * (size_t)i);
}

#define ZN_CHECKSUM_LIST_HEADER_BYTES 24u

/* Encodes only the header. The caller appends list->words unchanged. */
void zn_checksum_list_encode_header(const struct zn_checksum_list *list,
                                    uint8_t header[ZN_CHECKSUM_LIST_HEADER_BYTES]);
/* Decodes a list that fills the whole input. The list points into the input. Returns false if the
 * list is invalid. */
bool zn_checksum_list_decode(struct zn_reader in, uint32_t n_max, struct zn_checksum_list *list);

#endif
