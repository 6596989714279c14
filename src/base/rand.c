/* SPDX-License-Identifier: MIT */
/*
 * A seeded generator (xoshiro256**) for jitter and simulation, owned by the caller: the same seed
 * gives the same numbers on every machine. Secrets come from os/entropy.h.
 */
#include "base/rand.h"

#include <assert.h>

static uint64_t rotate(uint64_t x, unsigned by) { return (x << by) | (x >> (64 - by)); }

static uint64_t splitmix(uint64_t *state)
{
    *state += 0x9e3779b97f4a7c15u;
    uint64_t z = *state;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
    return z ^ (z >> 31);
}

/* Successive splitmix outputs differ, so the state is never all zero; xoshiro would stay there. */
void zn_rand_seed(struct zn_rand *r, uint64_t seed)
{
    for (int i = 0; i < 4; i++)
        r->s[i] = splitmix(&seed);
}

uint64_t zn_rand_u64(struct zn_rand *r)
{
    uint64_t *s = r->s;
    uint64_t result = rotate(s[1] * 5, 7) * 9;
    uint64_t t = s[1] << 17;
    s[2] ^= s[0];
    s[3] ^= s[1];
    s[1] ^= s[2];
    s[0] ^= s[3];
    s[2] ^= t;
    s[3] = rotate(s[3], 45);
    return result;
}

/* Numbers below 2^64 mod n are thrown away, so that every remainder is equally likely. */
uint64_t zn_rand_below(struct zn_rand *r, uint64_t n)
{
    assert(n > 0);
    uint64_t reject_below = (0 - n) % n;
    uint64_t x;
    do {
        x = zn_rand_u64(r);
    } while (x < reject_below);
    return x % n;
}

struct zn_hash zn_hash_new(struct zn_rand *r)
{
    struct zn_hash h;
    for (int i = 0; i < 4; i++)
        h.factors[i] = zn_rand_u64(r);
    h.offset = zn_rand_u64(r);
    return h;
}
