/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_RAND_H
#define ZN_BASE_RAND_H

#include <stdint.h>

/* A small seeded generator (xoshiro256** seeded by splitmix64): jitter and simulation, not
 * secrets. */
struct zn_rand {
    uint64_t s[4];
};

void zn_rand_seed(struct zn_rand *r, uint64_t seed);
uint64_t zn_rand_u64(struct zn_rand *r);
/* Uniform in [0, n); n > 0. */
uint64_t zn_rand_below(struct zn_rand *r, uint64_t n);

/* A hash of two numbers for tables whose keys are chosen by attackers. Its factors are random and
 * secret: multiply-shift is a strongly universal family (Dietzfelbinger 1996), in which any two
 * keys have the same hash by chance only. */
struct zn_hash {
    uint64_t factors[4], offset;
};

struct zn_hash zn_hash_new(struct zn_rand *r);

static inline uint32_t zn_hash(const struct zn_hash *h, uint64_t a, uint64_t b)
{
    const uint64_t *f = h->factors;
    uint64_t sum = f[0] * (uint32_t)a + f[1] * (a >> 32) + f[2] * (uint32_t)b + f[3] * (b >> 32);
    return (uint32_t)((sum + h->offset) >> 32);
}

#endif
