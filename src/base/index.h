/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_INDEX_H
#define ZN_BASE_INDEX_H

#include <stdbool.h>
#include <stdint.h>

#include "base/rand.h"

#define ZN_INDEX_NONE UINT32_MAX

struct zn_index_slot {
    uint64_t a, b;
    uint32_t next; /* the next slot of the chain, plus 1; 0: none */
    uint32_t home; /* the chain of this slot, plus 1; 0: none */
};

/* From a pair of keys to a slot number of the owner's table. */
struct zn_index {
    uint32_t *heads; /* the first slot of each chain, plus 1; heads_n is a power of two */
    struct zn_index_slot *slots;
    uint32_t heads_n, slots_max;
    struct zn_hash hash;
};

/* The owner's slots are 0..slots_max-1, slots_max 1..2^30. The seed must be secret from attackers
 * who choose keys. Returns 0 or ZMQNET_ENOMEM. */
int zn_index_init(struct zn_index *x, uint32_t slots_max, uint64_t seed);
/* The owner's table has another size; no slot beyond it is in the index. Returns false, and changes
 * nothing, if memory is short. */
bool zn_index_resize(struct zn_index *x, uint32_t slots_max);
/* An all-zero index is allowed. */
void zn_index_free(struct zn_index *x);

/* The slot of this pair, the last one put of several; ZN_INDEX_NONE if absent. */
uint32_t zn_index_find(const struct zn_index *x, uint64_t a, uint64_t b);
/* The slot must not be in the index. */
void zn_index_put(struct zn_index *x, uint32_t slot, uint64_t a, uint64_t b);
/* The slot must be in the index. */
void zn_index_del(struct zn_index *x, uint32_t slot);
/* Gives the pair of a slot to one that is not in the index, without hashing it again. */
void zn_index_move(struct zn_index *x, uint32_t from, uint32_t to);

#endif
