/* SPDX-License-Identifier: MIT */
#include "cluster/chain.h"

void zn_chain_reset(struct zn_checksum_chain *chain, uint64_t index)
{
    chain->version_index = 0;
    chain->first_index = index;
    chain->last_index = index;
    chain->sums[index % ZN_CHAIN_SUMS] = chain->sum;
}

void zn_chain_restore(struct zn_checksum_chain *chain, const struct zn_checksum_list *list,
                      uint64_t version_index)
{
    zn_chain_reset(chain, list->first_index - 1);
    for (uint32_t i = 0; i < list->n; i++)
        zn_chain_add(chain, zn_checksum_list_at(list, i));
    assert(chain->last_index == list->last_index);
    chain->version_index = list->version == chain->version ? version_index : list->last_index;
}

struct zn_checksum_list zn_chain_list(const struct zn_checksum_chain *chain, uint32_t n,
                                      uint8_t *words)
{
    assert(0 < n && n <= zn_chain_length(chain));
    uint64_t first = chain->last_index - n + 1;
    uint64_t before = zn_chain_sum_at(chain, first - 1);
    for (uint32_t i = 0; i < n; i++) {
        uint64_t sum = zn_chain_sum_at(chain, first + i);
        zn_le64_put(words + 8 * (size_t)i, sum - before);
        before = sum;
    }
    return (struct zn_checksum_list){first, chain->last_index, chain->version, n, words};
}
