/* SPDX-License-Identifier: MIT */
/* Rule 2 of divergence.h for one member: its sums go in, and the first entry that differs comes
 * out. */
#ifndef ZN_CLUSTER_COMPARISON_H
#define ZN_CLUSTER_COMPARISON_H

#include "cluster/chain.h"
#include "cluster/message.h"

/* Of our chain with that of a member. All zero: it has not begun. */
struct zn_chain_comparison {
    bool has_offset;
    bool codes_only;       /* until it reaches entries that one version has applied at both */
    uint64_t goal_index;   /* our last entry when it began */
    uint64_t base_index;   /* the first common one */
    uint64_t offset;       /* our sum minus theirs, at that index */
    uint64_t index;        /* of their latest answer */
    uint64_t drift;        /* how far the offset has changed by then */
    uint64_t recent_drift; /* and how far since the answer before */
    /* The first divergent entry lies in (last_equal, first_divergent]. */
    uint64_t last_equal;
    uint64_t first_divergent;                     /* 0: there is none */
    uint64_t last_equal_sum, first_divergent_sum; /* ours; the ring may drop them */
    uint64_t first_drift;                         /* at first_divergent */
    uint64_t their_first_index;
};

/* One version has applied the entries behind this index at both. */
uint64_t zn_comparison_same_version_index(const struct zn_checksum_chain *chain,
                                          const struct zn_checksum_sender *sender);

/* With the first response, and with each later one. Our chain covers its index. */
void zn_comparison_begin(struct zn_chain_comparison *comparison,
                         const struct zn_checksum_chain *chain,
                         const struct zn_checksum_response *response);
void zn_comparison_continue(struct zn_chain_comparison *comparison,
                            const struct zn_checksum_chain *chain,
                            const struct zn_checksum_response *response);

/* The next index of the bisection; 0: it has ended, or a ring has dropped what it needs. */
uint64_t zn_comparison_next_probe(const struct zn_checksum_chain *chain,
                                  const struct zn_chain_comparison *comparison);
/* As far as it is narrowed down. There has to be one. */
struct zn_contradiction zn_comparison_contradiction(const struct zn_chain_comparison *comparison,
                                                    uint64_t member_id);
/* Whether it has reached its goal, and has found none. */
bool zn_comparison_agrees(const struct zn_chain_comparison *comparison);

/* Whether two members differ from us in the same way.
 * For a load under which the rings drop an entry before anybody can testify. The drift is equal if
 * both comparisons began before the divergence; the recent drift if entries go on diverging. */
bool zn_comparison_drifts_alike(const struct zn_chain_comparison *a,
                                const struct zn_chain_comparison *b);

#endif
