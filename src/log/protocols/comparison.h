/* SPDX-License-Identifier: MIT */
/* Implements rule 2 of divergence.h for one member: compares that member's running sums with ours,
 * and finds the first entry that differs. */
#ifndef ZN_LOG_PROTOCOLS_COMPARISON_H
#define ZN_LOG_PROTOCOLS_COMPARISON_H

#include "log/protocols/chain.h"
#include "log/protocols/message.h"

/* The comparison of our chain with one member's chain. It is all zero before the comparison
 * begins. */
struct zn_chain_comparison {
    bool has_offset;
    /* Only result codes are compared, because different versions of the program may have applied
     * the entries. It is cleared once zn_comparison_same_version_index() is reached. */
    bool codes_only;
    uint64_t goal_index;   /* our last entry when the comparison began */
    uint64_t base_index;   /* the first index compared */
    uint64_t offset;       /* our sum minus the member's sum, at base_index */
    uint64_t index;        /* the index of the member's latest response */
    uint64_t drift;        /* the change of the offset between base_index and `index` */
    uint64_t recent_drift; /* the change of the offset since the member's previous response */
    /* The first divergent entry lies in (last_equal, first_divergent]. */
    uint64_t last_equal;
    uint64_t first_divergent; /* 0 if no divergent entry has been found */
    /* Our running sums at `last_equal` and `first_divergent`. They are copied because the chain may
     * drop them. */
    uint64_t last_equal_sum, first_divergent_sum;
    uint64_t first_drift; /* the drift at first_divergent */
    uint64_t their_first_index;
};

/* Returns the index after which both replicas applied entries with the same program version.
 * Returns UINT64_MAX if they run different versions. */
uint64_t zn_comparison_same_version_index(const struct zn_checksum_chain *chain,
                                          const struct zn_checksum_sender *sender);

/* Call zn_comparison_begin() with the first response, and zn_comparison_continue() with each later
 * response. Our chain must cover response->index. */
void zn_comparison_begin(struct zn_chain_comparison *comparison,
                         const struct zn_checksum_chain *chain,
                         const struct zn_checksum_response *response);
void zn_comparison_continue(struct zn_chain_comparison *comparison,
                            const struct zn_checksum_chain *chain,
                            const struct zn_checksum_response *response);

/* Returns the next index to probe in the bisection. Returns 0 if the bisection has ended, or if
 * either chain has dropped the sums that it needs. */
uint64_t zn_comparison_next_probe(const struct zn_checksum_chain *chain,
                                  const struct zn_chain_comparison *comparison);
/* Returns the divergent range, as far as bisection has narrowed it. first_divergent must not be
 * 0. */
struct zn_mismatch zn_comparison_mismatch(const struct zn_chain_comparison *comparison,
                                          uint64_t member_id);
/* Returns whether the comparison has reached goal_index without finding a divergent entry. */
bool zn_comparison_agrees(const struct zn_chain_comparison *comparison);

/* Returns whether two members differ from us in the same way. This is needed under heavy load, when
 * the chains drop an entry before the members can be asked about it. The two values of `drift` are
 * equal if both comparisons began before the divergence. The two values of `recent_drift` are equal
 * if entries continue to diverge. */
bool zn_comparison_drifts_alike(const struct zn_chain_comparison *a,
                                const struct zn_chain_comparison *b);

#endif
