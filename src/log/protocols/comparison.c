/* SPDX-License-Identifier: MIT */
#include "log/protocols/comparison.h"

static uint64_t max(uint64_t a, uint64_t b) { return a > b ? a : b; }

uint64_t zn_comparison_same_version_index(const struct zn_checksum_chain *chain,
                                          const struct zn_checksum_sender *sender)
{
    if (sender->version != chain->version)
        return UINT64_MAX;
    return max(chain->version_index, sender->version_index);
}

void zn_comparison_begin(struct zn_chain_comparison *comparison,
                         const struct zn_checksum_chain *chain,
                         const struct zn_checksum_response *response)
{
    uint64_t index = response->index;
    *comparison = (struct zn_chain_comparison){
        .has_offset = true,
        .codes_only = index < zn_comparison_same_version_index(chain, &response->sender),
        .goal_index = chain->last_index,
        .base_index = index,
        .offset = zn_chain_sum_at(chain, index) - response->sum,
        .index = index,
        .last_equal = index,
        .last_equal_sum = zn_chain_sum_at(chain, index),
    };
}

static void compare(struct zn_chain_comparison *comparison, uint64_t index, uint64_t own_sum,
                    uint64_t their_sum)
{
    uint64_t drift =
        zn_checksum_difference(own_sum - their_sum, comparison->offset, comparison->codes_only);
    if (index > comparison->index) {
        comparison->index = index;
        comparison->recent_drift = drift - comparison->drift;
        comparison->drift = drift;
    }
    bool is_known = index <= comparison->last_equal ||
                    (comparison->first_divergent != 0 && index >= comparison->first_divergent);
    if (is_known)
        return;
    if (drift == 0) {
        comparison->last_equal = index;
        comparison->last_equal_sum = own_sum;
    } else {
        comparison->first_divergent = index;
        comparison->first_divergent_sum = own_sum;
        comparison->first_drift = drift;
    }
}

void zn_comparison_continue(struct zn_chain_comparison *comparison,
                            const struct zn_checksum_chain *chain,
                            const struct zn_checksum_response *response)
{
    uint64_t own_sum = zn_chain_sum_at(chain, response->index);
    comparison->their_first_index = response->first_index;
    compare(comparison, response->index, own_sum, response->sum);
    if (comparison->codes_only && comparison->first_divergent == 0 &&
        response->index >= zn_comparison_same_version_index(chain, &response->sender)) {
        comparison->codes_only = false;
        comparison->offset = own_sum - response->sum;
    }
}

uint64_t zn_comparison_next_probe(const struct zn_checksum_chain *chain,
                                  const struct zn_chain_comparison *comparison)
{
    if (comparison->first_divergent <= comparison->last_equal + 1)
        return 0;
    uint64_t span = comparison->first_divergent - comparison->last_equal;
    uint64_t oldest = max(chain->first_index, comparison->their_first_index);
    uint64_t index = max(comparison->last_equal + span / 2, oldest);
    return index < comparison->first_divergent ? index : 0;
}

struct zn_mismatch zn_comparison_mismatch(const struct zn_chain_comparison *comparison,
                                          uint64_t member_id)
{
    uint64_t own_sum = comparison->first_divergent_sum - comparison->last_equal_sum;
    return (struct zn_mismatch){
        .member_id = member_id,
        .first_index = comparison->last_equal + 1,
        .last_index = comparison->first_divergent,
        .own_sum = own_sum,
        .their_sum = own_sum - comparison->first_drift,
        .codes_only = comparison->codes_only,
    };
}

bool zn_comparison_agrees(const struct zn_chain_comparison *comparison)
{
    return comparison->has_offset && comparison->first_divergent == 0 &&
           comparison->last_equal >= comparison->goal_index;
}

bool zn_comparison_drifts_alike(const struct zn_chain_comparison *a,
                                const struct zn_chain_comparison *b)
{
    if (a->index != b->index)
        return false;
    if (a->drift != 0 && a->drift == b->drift)
        return true;
    return a->recent_drift != 0 && a->recent_drift == b->recent_drift;
}
