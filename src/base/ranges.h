/* SPDX-License-Identifier: MIT */
/* Small sets of sequence numbers, as ranges: like the selective acknowledgements of TCP. */
#ifndef ZN_BASE_RANGES_H
#define ZN_BASE_RANGES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"

/* Both ends belong to it. */
struct zn_range {
    uint64_t first, last;
};

/* Sequence numbers begin at 1. So any two words are a range, and all zero is an empty one. */
static inline bool zn_range_is_empty(struct zn_range range)
{
    return range.first == 0 || range.first > range.last;
}

/* Ascending, with a gap between any two. All zero is empty. */
struct zn_ranges {
    uint32_t n;
    struct zn_range at[ZN_RANGES_MAX + 1];
};

/* Adds a range that is not empty, and returns the position of the one that has it now. If that
 * makes more than ZN_RANGES_MAX, the owner has to remove one. */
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
    struct zn_ranges finished; /* the highest ranges */
    uint32_t next;             /* those before this position were sent since they last grew */
};

void zn_confirmations_add(struct zn_confirmations *confirmations, struct zn_range finished);
/* For a new command to carry. It repeats earlier news, so a lost command loses little. */
struct zn_range zn_confirmations_next(struct zn_confirmations *confirmations);

#endif
