/* SPDX-License-Identifier: MIT */
#include "log/protocols/chain.h"

#include <assert.h>
#include <stdlib.h>

static_assert((ZN_RECORD_CHECKSUMS_MAX & (ZN_RECORD_CHECKSUMS_MAX - 1)) == 0, "a mask");

void zn_chain_close(struct zn_checksum_chain *chain)
{
    free(chain->grown);
    chain->grown = NULL;
}

static uint32_t ring_n(const struct zn_checksum_chain *chain)
{
    return chain->grown ? chain->grown_n : ZN_RECORD_CHECKSUMS_MAX;
}

uint64_t zn_chain_sum_at(const struct zn_checksum_chain *chain, uint64_t index)
{
    assert(zn_chain_covers(chain, index));
    const uint64_t *ring = chain->grown ? chain->grown : chain->first_ring;
    return index == chain->last_index ? chain->sum : ring[index & (ring_n(chain) - 1)];
}

static bool grow(struct zn_checksum_chain *chain)
{
    uint32_t n = 2 * ring_n(chain);
    uint64_t *ring = n <= zn_chain_length_max(chain) ? malloc(n * sizeof *ring) : NULL;
    if (!ring)
        return false;
    for (uint64_t index = chain->first_index; index < chain->last_index; index++)
        ring[index & (n - 1)] = zn_chain_sum_at(chain, index);
    free(chain->grown);
    chain->grown = ring;
    chain->grown_n = n;
    return true;
}

void zn_chain_add(struct zn_checksum_chain *chain, uint64_t checksum)
{
    if (zn_chain_length(chain) == ring_n(chain) && !grow(chain))
        chain->first_index++;
    uint64_t *ring = chain->grown ? chain->grown : chain->first_ring;
    ring[chain->last_index & (ring_n(chain) - 1)] = chain->sum;
    chain->last_index++;
    chain->sum += checksum;
}

void zn_chain_reset(struct zn_checksum_chain *chain, uint64_t index)
{
    chain->version_index = 0;
    chain->first_index = index;
    chain->last_index = index;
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
