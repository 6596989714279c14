/* SPDX-License-Identifier: MIT */
/* A set of the Raft groups of a node, or of the shards of a log. All zero is empty. */
#ifndef ZN_MESH_PEERS_BITMAP_H
#define ZN_MESH_PEERS_BITMAP_H

#include <assert.h>
#include <stdint.h>

#include "mesh/peers/limits.h"

#define ZN_BITMAP_WORDS (ZN_GROUPS_MAX / 64)
static_assert(ZN_GROUPS_MAX % 64 == 0, "whole words");

struct zn_bitmap {
    uint64_t words[ZN_BITMAP_WORDS];
};

static inline bool zn_bitmap_has(const struct zn_bitmap *bitmap, int i)
{
    return bitmap->words[i / 64] >> i % 64 & 1;
}

static inline void zn_bitmap_put(struct zn_bitmap *bitmap, int i, bool is_member)
{
    bitmap->words[i / 64] &= ~(UINT64_C(1) << i % 64);
    bitmap->words[i / 64] |= (uint64_t)is_member << i % 64;
}

static inline void zn_bitmap_add_all(struct zn_bitmap *bitmap, const struct zn_bitmap *others)
{
    for (int w = 0; w < ZN_BITMAP_WORDS; w++)
        bitmap->words[w] |= others->words[w];
}

/* The members of `a` that are not in `b`. */
static inline struct zn_bitmap zn_bitmap_minus(const struct zn_bitmap *a, const struct zn_bitmap *b)
{
    struct zn_bitmap rest;
    for (int w = 0; w < ZN_BITMAP_WORDS; w++)
        rest.words[w] = a->words[w] & ~b->words[w];
    return rest;
}

/* The members of both `a` and `b`. */
static inline struct zn_bitmap zn_bitmap_both(const struct zn_bitmap *a, const struct zn_bitmap *b)
{
    struct zn_bitmap both;
    for (int w = 0; w < ZN_BITMAP_WORDS; w++)
        both.words[w] = a->words[w] & b->words[w];
    return both;
}

static inline uint32_t zn_bitmap_count(const struct zn_bitmap *bitmap)
{
    int n = 0;
    for (int w = 0; w < ZN_BITMAP_WORDS; w++)
        n += __builtin_popcountll(bitmap->words[w]);
    return (uint32_t)n;
}

/* Returns the first member that is at least `i`, or -1 if there is none. */
static inline int zn_bitmap_next(const struct zn_bitmap *bitmap, int i)
{
    int w = i / 64;
    if (w >= ZN_BITMAP_WORDS)
        return -1;
    uint64_t rest = bitmap->words[w] >> i % 64 << i % 64;
    while (rest == 0 && ++w < ZN_BITMAP_WORDS)
        rest = bitmap->words[w];
    return rest != 0 ? w * 64 + __builtin_ctzll(rest) : -1;
}

/* Returns whether the set is empty. It has no branches, because each turn of the loop tests several
 * sets, which are nearly always empty. */
static inline bool zn_bitmap_is_empty(const struct zn_bitmap *bitmap)
{
    uint64_t any = 0;
#pragma GCC unroll 32
    for (int w = 0; w < ZN_BITMAP_WORDS; w++)
        any |= bitmap->words[w];
    return any == 0;
}

/* Goes through the members in ascending order. The set may change meanwhile. */
#define ZN_BITMAP_EACH(i, bitmap)                                                                  \
    for (int i = zn_bitmap_next(bitmap, 0); i >= 0; i = zn_bitmap_next(bitmap, i + 1))

#endif
