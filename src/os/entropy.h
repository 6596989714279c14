/* SPDX-License-Identifier: MIT */
/* Random numbers that nobody can guess. Any thread. base/rand.h has the seeded ones. */
#ifndef ZN_OS_ENTROPY_H
#define ZN_OS_ENTROPY_H

#include <stddef.h>
#include <stdint.h>

/* Fills `out` with random bytes from the kernel. */
void zn_entropy(void *out, size_t bytes);

/* Returns 64 bits from zn_entropy(), never 0. Used for incarnations, origins and secrets. */
static inline uint64_t zn_rand_incarnation(void)
{
    uint64_t x = 0;
    while (x == 0)
        zn_entropy(&x, sizeof x);
    return x;
}

#endif
