/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_INDEX_H
#define ZN_BASE_INDEX_H

#include <stdint.h>

#include "base/rand.h"

#define ZN_INDEX_NONE UINT32_MAX

struct zn_index_slot {
    uint64_t a, b;
    uint32_t next; /* the next slot of the chain, plus 1; 0: none */
    uint32_t home; /* the chain that contains this slot, plus 1; 0: none */
};

/* A hash index that maps a pair of keys to a slot number in the owner's table. */
struct zn_index {
    uint32_t *heads; /* the first slot of each chain, plus 1; heads_n is a power of two */
    struct zn_index_slot *slots;
    uint32_t heads_n, slots_max;
    struct zn_hash hash;
};

/* Initializes an index for the slots 0..slots_max-1. `slots_max` must be between 1 and 2^30. The
 * seed must be secret from attackers who choose keys. Returns 0 or ZMQNET_ENOMEM. */
int zn_index_init(struct zn_index *x, uint32_t slots_max, uint64_t seed);
/* Adapts the index to a new size of the owner's table. No slot beyond the new size may be in the
 * index. Returns false, and changes nothing, if out of memory. */
bool zn_index_resize(struct zn_index *x, uint32_t slots_max);
/* Frees the index, which may be all zero. */
void zn_index_free(struct zn_index *x);

/* Returns the slot with this pair of keys, or ZN_INDEX_NONE. If several slots have the pair,
 * returns the slot that was added last. */
uint32_t zn_index_find(const struct zn_index *x, uint64_t a, uint64_t b);
/* Adds a slot with this pair of keys. The slot must not be in the index. */
void zn_index_put(struct zn_index *x, uint32_t slot, uint64_t a, uint64_t b);
/* Removes a slot, which must be in the index. */
void zn_index_del(struct zn_index *x, uint32_t slot);
/* Moves the keys of the slot `from` to the slot `to`, without hashing them again. `to` must not be
 * in the index. */
void zn_index_move(struct zn_index *x, uint32_t from, uint32_t to);

#endif
