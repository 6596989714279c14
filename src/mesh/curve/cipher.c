/* SPDX-License-Identifier: MIT */
#include "mesh/curve/cipher.h"

#include <assert.h>
#include <limits.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <sodium.h>
#include <string.h>

/* OpenSSL has nonces of 12 bytes. The first four stay zero, since each direction has a key of its
 * own. */
struct nonce {
    uint8_t bytes[12];
};

static struct nonce nonce_of(const uint8_t *number)
{
    struct nonce n = {{0}};
    memcpy(n.bytes + sizeof n.bytes - ZN_CIPHER_NUMBER_BYTES, number, ZN_CIPHER_NUMBER_BYTES);
    return n;
}

static EVP_CIPHER_CTX *direction(const uint8_t *key, int seals)
{
    EVP_CIPHER_CTX *d = EVP_CIPHER_CTX_new();
    if (d && EVP_CipherInit_ex(d, EVP_aes_256_gcm(), NULL, key, NULL, seals) == 1)
        return d;
    EVP_CIPHER_CTX_free(d);
    return NULL;
}

bool zn_cipher_begin(struct zn_cipher *c, const uint8_t session_key[ZN_KEY_BYTES], bool dialer)
{
    static const char purpose[] = "zmqnet AES-256-GCM";
    struct {
        uint8_t of_dialer[ZN_KEY_BYTES], of_listener[ZN_KEY_BYTES];
    } keys;
    if (!crypto_aead_aes256gcm_is_available())
        return false;
    /* Threads may still use the ciphers while the process exits. */
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
    crypto_generichash((uint8_t *)&keys, sizeof keys, (const uint8_t *)purpose, sizeof purpose - 1,
                       session_key, ZN_KEY_BYTES);
    c->seal = direction(dialer ? keys.of_dialer : keys.of_listener, 1);
    c->open = direction(dialer ? keys.of_listener : keys.of_dialer, 0);
    sodium_memzero(&keys, sizeof keys);
    if (c->seal && c->open)
        return true;
    zn_cipher_end(c);
    return false;
}

void zn_cipher_end(struct zn_cipher *c)
{
    EVP_CIPHER_CTX_free(c->seal);
    EVP_CIPHER_CTX_free(c->open);
    *c = (struct zn_cipher){0};
}

void zn_cipher_seal(struct zn_cipher *c, const uint8_t *number, uint8_t *text, size_t n,
                    uint8_t *mac)
{
    struct nonce nonce = nonce_of(number);
    int done;
    assert(n <= INT_MAX);
    if (EVP_EncryptInit_ex(c->seal, NULL, NULL, NULL, nonce.bytes) != 1 ||
        EVP_EncryptUpdate(c->seal, text, &done, text, (int)n) != 1 ||
        EVP_EncryptFinal_ex(c->seal, text + n, &done) != 1 ||
        EVP_CIPHER_CTX_ctrl(c->seal, EVP_CTRL_AEAD_GET_TAG, ZN_CIPHER_MAC_BYTES, mac) != 1) {
        /* Never send plaintext. The other side refuses this frame, and disconnects. */
        memset(text, 0, n);
        memset(mac, 0, ZN_CIPHER_MAC_BYTES);
    }
}

bool zn_cipher_open(struct zn_cipher *c, const uint8_t *number, uint8_t *text, size_t n,
                    uint8_t *mac)
{
    struct nonce nonce = nonce_of(number);
    int done;
    return n <= INT_MAX && EVP_DecryptInit_ex(c->open, NULL, NULL, NULL, nonce.bytes) == 1 &&
           EVP_DecryptUpdate(c->open, text, &done, text, (int)n) == 1 &&
           EVP_CIPHER_CTX_ctrl(c->open, EVP_CTRL_AEAD_SET_TAG, ZN_CIPHER_MAC_BYTES, mac) == 1 &&
           EVP_DecryptFinal_ex(c->open, text + n, &done) == 1;
}
