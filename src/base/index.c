/* SPDX-License-Identifier: MIT */
/*
 * A hash from a pair of 64-bit keys to a slot number, for tables that own their entries.
 *
 * The entries are the slot numbers of the owner's table, so an insertion never fails. No locks.
 *
 * Invariants: a slot is on exactly one chain, or on none. A link is a slot number plus one, so that
 * memory of zeros is an empty index, and pages of it that are never used are never touched. There
 * are at least as many chains as slots, so a chain holds one slot on average.
 */
#include "base/index.h"

#include "zmqnet.h"

#include <assert.h>
#include <stdlib.h>

#define HEADS_IN_CACHE_LINE 16

/* `b` is usually a sequence number. Consecutive ones get neighbouring chains, which saves most
 * cache misses in a large table. Where such a run lies is as secret as any hash. */
static uint32_t chain_of(const struct zn_index *x, uint64_t a, uint64_t b)
{
    uint32_t run = zn_hash(&x->hash, a, b / HEADS_IN_CACHE_LINE);
    return (run ^ (uint32_t)(b % HEADS_IN_CACHE_LINE)) & (x->heads_n - 1);
}

static bool allocate(struct zn_index *x, uint32_t slots_max, struct zn_hash hash)
{
    assert(slots_max >= 1 && slots_max <= 1u << 30);
    uint32_t heads_n = 1;
    while (heads_n < slots_max)
        heads_n *= 2;
    *x = (struct zn_index){
        .heads = calloc(heads_n, sizeof *x->heads),
        .slots = calloc(slots_max, sizeof *x->slots),
        .heads_n = heads_n,
        .slots_max = slots_max,
        .hash = hash,
    };
    if (x->heads && x->slots)
        return true;
    zn_index_free(x);
    return false;
}

int zn_index_init(struct zn_index *x, uint32_t slots_max, uint64_t seed)
{
    struct zn_rand rand;
    zn_rand_seed(&rand, seed);
    return allocate(x, slots_max, zn_hash_new(&rand)) ? 0 : ZMQNET_ENOMEM;
}

/* Returns the new first link. */
static uint32_t reverse_chain(struct zn_index *x, uint32_t link)
{
    uint32_t reversed = 0;
    while (link != 0) {
        uint32_t next = x->slots[link - 1].next;
        x->slots[link - 1].next = reversed;
        reversed = link;
        link = next;
    }
    return reversed;
}

bool zn_index_resize(struct zn_index *x, uint32_t slots_max)
{
    struct zn_index resized;
    if (!allocate(&resized, slots_max, x->hash))
        return false;
    /* The oldest first, so that equal pairs keep their order. */
    for (uint32_t chain = 0; chain < x->heads_n; chain++)
        for (uint32_t link = reverse_chain(x, x->heads[chain]); link != 0;
             link = x->slots[link - 1].next)
            zn_index_put(&resized, link - 1, x->slots[link - 1].a, x->slots[link - 1].b);
    zn_index_free(x);
    *x = resized;
    return true;
}

void zn_index_free(struct zn_index *x)
{
    free(x->heads);
    free(x->slots);
    *x = (struct zn_index){0};
}

uint32_t zn_index_find(const struct zn_index *x, uint64_t a, uint64_t b)
{
    uint32_t link = x->heads[chain_of(x, a, b)];
    while (link != 0 && (x->slots[link - 1].a != a || x->slots[link - 1].b != b))
        link = x->slots[link - 1].next;
    return link == 0 ? ZN_INDEX_NONE : link - 1;
}

void zn_index_put(struct zn_index *x, uint32_t slot, uint64_t a, uint64_t b)
{
    assert(slot < x->slots_max && x->slots[slot].home == 0);
    uint32_t chain = chain_of(x, a, b);
    x->slots[slot] =
        (struct zn_index_slot){.a = a, .b = b, .next = x->heads[chain], .home = chain + 1};
    x->heads[chain] = slot + 1;
}

static inline uint32_t *link_to(struct zn_index *x, uint32_t slot)
{
    assert(slot < x->slots_max && x->slots[slot].home != 0);
    uint32_t *link = &x->heads[x->slots[slot].home - 1];
    while (*link != slot + 1) {
        assert(*link != 0);
        link = &x->slots[*link - 1].next;
    }
    return link;
}

void zn_index_del(struct zn_index *x, uint32_t slot)
{
    uint32_t *link = link_to(x, slot);
    *link = x->slots[slot].next;
    x->slots[slot].home = 0;
}

void zn_index_move(struct zn_index *x, uint32_t from, uint32_t to)
{
    assert(to < x->slots_max && x->slots[to].home == 0);
    *link_to(x, from) = to + 1;
    x->slots[to] = x->slots[from];
    x->slots[from].home = 0;
}
