/* SPDX-License-Identifier: MIT */
/*
 * Replaces X25519, which took a third of the time of a run with a managed cluster, because each
 * sync makes a handshake. The replacement is a Diffie-Hellman exchange by multiplication in four
 * 64-bit words. It keeps no secret. But two parties agree on a key only if each has the secret key
 * that the other expects, and the checks rely on nothing else. The ciphers are the real ones.
 */
#include <sodium.h>
#include <string.h>

#include "sim/whitebox/wrap.h"

constexpr size_t WORDS = crypto_scalarmult_BYTES / sizeof(uint64_t);

/* All factors are odd, so no multiplication loses a bit of the point. */
static void multiply(unsigned char *product, const unsigned char *secret, const void *point)
{
    uint64_t factors[WORDS];
    uint64_t words[WORDS];
    memcpy(factors, secret, sizeof factors);
    memcpy(words, point, sizeof words);
    for (size_t i = 0; i < WORDS; i++)
        words[i] *= factors[i] | 1u;
    memcpy(product, words, sizeof words);
}

SIM_WRAP(crypto_scalarmult_base);
int __wrap_crypto_scalarmult_base(unsigned char *public_key, const unsigned char *secret)
{
    constexpr uint64_t ODD = 0x9e3779b97f4a7c15;
    static const uint64_t base[WORDS] = {ODD, ODD, ODD, ODD};
    multiply(public_key, secret, base);
    return 0;
}

SIM_WRAP(crypto_box_beforenm);
int __wrap_crypto_box_beforenm(unsigned char *shared, const unsigned char *public_key,
                               const unsigned char *secret)
{
    multiply(shared, secret, public_key);
    return 0;
}

SIM_WRAP(crypto_box_easy);
int __wrap_crypto_box_easy(unsigned char *box, const unsigned char *text, unsigned long long bytes,
                           const unsigned char *nonce, const unsigned char *public_key,
                           const unsigned char *secret)
{
    unsigned char shared[crypto_box_BEFORENMBYTES];
    multiply(shared, secret, public_key);
    return crypto_box_easy_afternm(box, text, bytes, nonce, shared);
}

SIM_WRAP(crypto_box_open_easy);
int __wrap_crypto_box_open_easy(unsigned char *text, const unsigned char *box,
                                unsigned long long bytes, const unsigned char *nonce,
                                const unsigned char *public_key, const unsigned char *secret)
{
    unsigned char shared[crypto_box_BEFORENMBYTES];
    multiply(shared, secret, public_key);
    return crypto_box_open_easy_afternm(text, box, bytes, nonce, shared);
}
