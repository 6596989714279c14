/* SPDX-License-Identifier: MIT */
/* A replica's verdict on its state: cluster/divergence.h makes it, and the manifest keeps it. */
#ifndef ZN_BASE_ALARM_H
#define ZN_BASE_ALARM_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"

/* A member has applied the entries first_index..last_index with another checksum than this replica.
 * Bisection narrows that down to one entry. All zero: there is no contradiction. */
struct zn_contradiction {
    uint64_t member_id;
    uint64_t first_index, last_index;
    uint64_t own_sum, their_sum; /* of these entries alone */
};

static inline bool zn_contradiction_is_valid(const struct zn_contradiction *c)
{
    return c->member_id != 0 && 0 < c->first_index && c->first_index <= c->last_index &&
           c->own_sum != c->their_sum;
}

/* index 0: there is none. */
struct zn_alarm {
    uint64_t index;   /* the first entry that is known to have diverged */
    bool is_diverged; /* a majority contradicts this replica */
    /* Otherwise these members do, and nobody knows who is right. */
    uint32_t opponents_n;
    struct zn_contradiction opponents[ZN_RAFT_MEMBERS_MAX];
    /* How the entries up to here were applied is void: it was accepted, or the state replaced. */
    uint64_t cleared_index;
};

#endif
