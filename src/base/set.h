/* SPDX-License-Identifier: MIT */
/* A set of replicas, by index. */
#ifndef ZN_BASE_SET_H
#define ZN_BASE_SET_H

#include <assert.h>
#include <stdint.h>

#include "base/limits.h"

#define ZN_SET_WORDS (ZN_REPLICAS_MAX / 64)
static_assert(ZN_REPLICAS_MAX % 64 == 0, "whole words");

struct zn_set {
    uint64_t words[ZN_SET_WORDS];
};

static inline void zn_set_add(struct zn_set *s, int i) { s->words[i / 64] |= 1ull << i % 64; }
static inline void zn_set_remove(struct zn_set *s, int i) { s->words[i / 64] &= ~(1ull << i % 64); }
static inline bool zn_set_has(const struct zn_set *s, int i)
{
    return s->words[i / 64] >> i % 64 & 1;
}

static inline struct zn_set zn_set_and(struct zn_set a, struct zn_set b)
{
    for (int w = 0; w < ZN_SET_WORDS; w++)
        a.words[w] &= b.words[w];
    return a;
}

/* The members of `a` that are not in `b`. */
static inline struct zn_set zn_set_minus(struct zn_set a, struct zn_set b)
{
    for (int w = 0; w < ZN_SET_WORDS; w++)
        a.words[w] &= ~b.words[w];
    return a;
}

static inline int zn_set_count(const struct zn_set *s)
{
    int n = 0;
    for (int w = 0; w < ZN_SET_WORDS; w++)
        n += __builtin_popcountll(s->words[w]);
    return n;
}

/* Returns the first member that is at least `i`, or -1 if there is none. */
static inline int zn_set_next(const struct zn_set *s, int i)
{
    for (int w = i / 64; w < ZN_SET_WORDS; w++, i = 0) {
        uint64_t rest = s->words[w] >> i % 64 << i % 64;
        if (rest != 0)
            return w * 64 + __builtin_ctzll(rest);
    }
    return -1;
}

static inline bool zn_set_is_empty(const struct zn_set *s) { return zn_set_next(s, 0) < 0; }

/* Goes through the members in ascending order. */
#define ZN_SET_EACH(i, set) for (int i = zn_set_next(set, 0); i >= 0; i = zn_set_next(set, i + 1))

#endif
