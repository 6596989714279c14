/* SPDX-License-Identifier: MIT */
/*
 * Checksums of what `apply` has returned, and their form in WAL records and snapshots.
 *
 *     | 32 bits: the entry, its reply, the program's digest | 32 bits: its code |
 *
 * The checksum of several entries is the sum of theirs. A carry goes only upwards, so the low half
 * of a sum still depends on the codes alone, which is all that two versions have to agree in.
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

/* Of the entries first_index..last_index, each with its own; except that the first checksum covers
 * as many entries as the others leave. All zero: there are none. */
struct zn_checksum_list {
    uint64_t first_index, last_index;
    uint32_t version; /* of the program that has applied them */
    uint32_t n;
    const uint8_t *words; /* little-endian */
};

static inline uint64_t zn_checksum_list_at(const struct zn_checksum_list *list, uint32_t i)
{
    return zn_le64_get(list->words + 8 * (size_t)i);
}

#define ZN_CHECKSUM_LIST_HEADER_BYTES 24u

/* The words follow the header as they are. */
void zn_checksum_list_encode_header(const struct zn_checksum_list *list,
                                    uint8_t header[ZN_CHECKSUM_LIST_HEADER_BYTES]);
/* The list takes up all of the input, and points into it. Returns false if it is invalid. */
bool zn_checksum_list_decode(struct zn_reader in, uint32_t n_max, struct zn_checksum_list *list);

#endif
