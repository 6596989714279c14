/* SPDX-License-Identifier: MIT */
#include "base/id.h"

#include <assert.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "base/le64.h"

const char *zn_id_format(struct zmqnet_id id, char out[ZN_ID_TEXT_MAX])
{
    snprintf(out, ZN_ID_TEXT_MAX, "%016" PRIx64 "-%" PRIu64, id.origin, id.seq);
    return out;
}

bool zn_id_parse(const void *text, size_t n, struct zmqnet_id *id)
{
    char copy[ZN_ID_TEXT_MAX] = "";
    char again[ZN_ID_TEXT_MAX];
    if (n >= sizeof copy || n < 18)
        return false;
    memcpy(copy, text, n);
    if (sscanf(copy, "%16" SCNx64 "-%20" SCNu64, &id->origin, &id->seq) != 2 || id->origin == 0)
        return false;
    /* There is one way to write an id. */
    zn_id_format(*id, again);
    return strcmp(copy, again) == 0;
}

/* Separates the two id spaces: a client without proof cannot reach the ids of one with proof. */
#define PROVED (1ull << 63)
/* Among the origins without proof: the client has chosen it. */
#define CHOSEN 1ull

/* The first eight bytes of SHA-256. */
static uint64_t hash(const uint64_t *numbers, size_t n)
{
    uint8_t bytes[16], digest[crypto_hash_sha256_BYTES];
    assert(8 * n <= sizeof bytes);
    for (size_t i = 0; i < n; i++)
        zn_le64_put(bytes + 8 * i, numbers[i]);
    crypto_hash_sha256(digest, bytes, 8 * n);
    return zn_le64_get(digest);
}

uint64_t zn_id_proved(uint64_t secret) { return hash(&secret, 1) | PROVED; }

bool zn_id_needs_proof(uint64_t origin) { return (origin & PROVED) != 0; }

uint64_t zn_id_unproved(uint64_t owner, uint64_t origin)
{
    const uint64_t both[] = {owner, origin};
    return (hash(both, 2) & ~PROVED) | CHOSEN;
}

uint64_t zn_id_lent(uint64_t secret, uint64_t incarnation)
{
    return (zn_id_unproved(secret, incarnation) & ~CHOSEN) | 2; /* never 0 */
}

bool zn_id_is_lent(uint64_t origin) { return (origin & (PROVED | CHOSEN)) == 0; }
