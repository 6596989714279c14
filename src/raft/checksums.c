/* SPDX-License-Identifier: MIT */
#include "raft/checksums.h"

#include <assert.h>

void zn_checksum_list_encode_header(const struct zn_checksum_list *list,
                                    uint8_t header[ZN_CHECKSUM_LIST_HEADER_BYTES])
{
    assert(list->n > 0);
    zn_le64_put(header, list->first_index);
    zn_le64_put(header + 8, list->last_index);
    zn_le64_put(header + 16, list->version);
}

bool zn_checksum_list_decode(struct zn_reader in, uint32_t n_max, struct zn_checksum_list *list)
{
    if (zn_reader_left(&in) <= ZN_CHECKSUM_LIST_HEADER_BYTES || zn_reader_left(&in) % 8 != 0)
        return false;
    uint64_t first = zn_le64_get(in.at);
    uint64_t last = zn_le64_get(in.at + 8);
    uint64_t version = zn_le64_get(in.at + 16);
    in.at += ZN_CHECKSUM_LIST_HEADER_BYTES;
    size_t n = zn_reader_left(&in) / 8;
    if (first == 0 || last < first || n > last - first + 1 || n > n_max)
        return false;
    if (version == 0 || version > UINT32_MAX)
        return false;
    *list = (struct zn_checksum_list){first, last, (uint32_t)version, (uint32_t)n, in.at};
    return true;
}
