/* SPDX-License-Identifier: MIT */
/* Small sets of sequence numbers, as ranges: like the selective acknowledgements of TCP. */
#ifndef ZN_BASE_RANGES_H
#define ZN_BASE_RANGES_H

#include <stdint.h>

#include "base/limits.h"

/* A range of sequence numbers, including both ends. */
struct zn_range {
    uint64_t first, last;
};

/* Returns whether the range is empty. Sequence numbers start at 1, so a range that is all zero is
 * empty, and any pair of numbers is a valid range. */
static inline bool zn_range_is_empty(struct zn_range range)
{
    return range.first == 0 || range.first > range.last;
}

/* A set of ranges in ascending order, with a gap between any two ranges. All zero is the empty
 * set. */
struct zn_ranges {
    uint32_t n;
    struct zn_range at[ZN_RANGES_MAX + 1];
};

/* Adds a non-empty range, merging it with its neighbours, and returns the position of the range
 * that now contains it. If the set then has more than ZN_RANGES_MAX ranges, the caller must remove
 * one. */
uint32_t zn_ranges_add(struct zn_ranges *set, struct zn_range range);
void zn_ranges_remove(struct zn_ranges *set, uint32_t position);

static inline bool zn_ranges_has(const struct zn_ranges *set, uint64_t seq)
{
    for (uint32_t i = set->n; i-- > 0;)
        if (seq >= set->at[i].first)
            return seq <= set->at[i].last;
    return false;
}

/* What a caller confirms to its client session (raft/sessions.h): the sequence numbers that it will
 * never try again. An append that is open, or whose outcome is unknown, leaves a gap. All zero is
 * empty. */
struct zn_confirmations {
    /* The finished sequence numbers. If they form too many ranges, only the highest ranges are
     * kept. */
    struct zn_ranges finished;
    /* The position in `finished` of the range that the next append carries. The ranges before it
     * have been sent to the log since they last grew. */
    uint32_t next;
};

void zn_confirmations_add(struct zn_confirmations *confirmations, struct zn_range finished);
/* Returns the range of confirmed sequence numbers that the next append should carry to the log. It
 * overlaps the ranges that earlier appends carried, so a lost append loses few confirmations. */
struct zn_range zn_confirmations_next(struct zn_confirmations *confirmations);

#endif
