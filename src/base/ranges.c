/* SPDX-License-Identifier: MIT */
#include "base/ranges.h"

#include <assert.h>
#include <string.h>

uint32_t zn_ranges_add(struct zn_ranges *set, struct zn_range range)
{
    assert(!zn_range_is_empty(range));
    assert(set->n <= ZN_RANGES_MAX);
    /* Without faults, each command extends the highest range. */
    struct zn_range *highest = &set->at[set->n > 0 ? set->n - 1 : 0];
    if (set->n > 0 && highest->first <= range.first && range.first - 1 <= highest->last) {
        if (range.last > highest->last)
            highest->last = range.last;
        return set->n - 1;
    }

    /* It replaces those in [begin, end), which it overlaps or touches. */
    uint32_t end = set->n;
    while (end > 0 && set->at[end - 1].first - 1 > range.last)
        end--;
    uint32_t begin = end;
    while (begin > 0 && set->at[begin - 1].last >= range.first - 1)
        begin--;
    if (begin < end && set->at[begin].first < range.first)
        range.first = set->at[begin].first;
    if (begin < end && set->at[end - 1].last > range.last)
        range.last = set->at[end - 1].last;

    uint32_t higher_n = set->n - end;
    if (higher_n > 0)
        memmove(&set->at[begin + 1], &set->at[end], higher_n * sizeof range);
    set->at[begin] = range;
    set->n = begin + 1 + higher_n;
    return begin;
}

void zn_ranges_remove(struct zn_ranges *set, uint32_t position)
{
    assert(position < set->n);
    set->n--;
    memmove(&set->at[position], &set->at[position + 1], (set->n - position) * sizeof *set->at);
}

void zn_confirmations_add(struct zn_confirmations *confirmations, struct zn_range finished)
{
    if (zn_range_is_empty(finished))
        return;
    uint32_t position = zn_ranges_add(&confirmations->finished, finished);
    if (position < confirmations->next)
        confirmations->next = position;
    if (confirmations->finished.n <= ZN_RANGES_MAX)
        return;
    zn_ranges_remove(&confirmations->finished, 0);
    if (confirmations->next > 0)
        confirmations->next--;
}

struct zn_range zn_confirmations_next(struct zn_confirmations *confirmations)
{
    const struct zn_range range = confirmations->finished.at[confirmations->next];
    if (confirmations->next + 1 < confirmations->finished.n)
        confirmations->next++;
    return range;
}
