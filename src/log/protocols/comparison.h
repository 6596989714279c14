/* SPDX-License-Identifier: MIT */
/* Rule 2 of divergence.h for one member: its sums go in, and the first entry that differs comes
 * out. */
#ifndef ZN_LOG_PROTOCOLS_COMPARISON_H
#define ZN_LOG_PROTOCOLS_COMPARISON_H

#include "log/protocols/chain.h"
#include "log/protocols/message.h"

/* The comparison of our chain with one member's. All zero: it has not begun. */
struct zn_chain_comparison {
    bool has_offset;
    bool codes_only;       /* true until zn_comparison_same_version_index() is reached */
    uint64_t goal_index;   /* our last entry when the comparison began */
    uint64_t base_index;   /* the first index compared */
    uint64_t offset;       /* our sum minus theirs, at that index */
    uint64_t index;        /* of their latest answer */
    uint64_t drift;        /* the change of the offset between base_index and `index` */
    uint64_t recent_drift; /* the change of the offset since their previous answer */
    /* The first divergent entry lies in (last_equal, first_divergent]. */
    uint64_t last_equal;
    uint64_t first_divergent;                     /* 0: there is none */
    uint64_t last_equal_sum, first_divergent_sum; /* our sums, which the ring may drop */
    uint64_t first_drift;                         /* at first_divergent */
    uint64_t their_first_index;
};

/* The index after which both replicas applied entries with the same program version; UINT64_MAX if
 * they run different versions. */
uint64_t zn_comparison_same_version_index(const struct zn_checksum_chain *chain,
                                          const struct zn_checksum_sender *sender);

/* Call begin with the first response, and continue with each later one. Our chain must cover
 * response->index. */
void zn_comparison_begin(struct zn_chain_comparison *comparison,
                         const struct zn_checksum_chain *chain,
                         const struct zn_checksum_response *response);
void zn_comparison_continue(struct zn_chain_comparison *comparison,
                            const struct zn_checksum_chain *chain,
                            const struct zn_checksum_response *response);

/* The next index of the bisection; 0: it has ended, or a ring has dropped what it needs. */
uint64_t zn_comparison_next_probe(const struct zn_checksum_chain *chain,
                                  const struct zn_chain_comparison *comparison);
/* The divergent range, as far as bisection has narrowed it. first_divergent must not be 0. */
struct zn_mismatch zn_comparison_mismatch(const struct zn_chain_comparison *comparison,
                                          uint64_t member_id);
/* Whether the comparison has reached goal_index without finding a divergent entry. */
bool zn_comparison_agrees(const struct zn_chain_comparison *comparison);

/* Whether two members differ from us in the same way.
 * Needed under heavy load, when the rings drop an entry before the members can be asked about it.
 * The drift is equal if both comparisons began before the divergence; the recent drift if entries
 * go on diverging. */
bool zn_comparison_drifts_alike(const struct zn_chain_comparison *a,
                                const struct zn_chain_comparison *b);

#endif
