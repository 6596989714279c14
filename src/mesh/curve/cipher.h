/* SPDX-License-Identifier: MIT */
/*
 * AES-256-GCM for the messages of a connection with keys. CurveZMQ knows only XSalsa20 and
 * Poly1305, which take three times as long. Two zmqnet programs use AES if both of their processors
 * have AES instructions.
 *
 * Both keys last as long as the connection. The nonce is a 64-bit frame counter, which never wraps.
 * GCM also limits the bytes under one key: after 1 PiB, an attacker who has recorded everything can
 * distinguish the ciphertext from random with a probability of 2^-37, and still reads nothing.
 */
#ifndef ZN_MESH_CURVE_CIPHER_H
#define ZN_MESH_CURVE_CIPHER_H

#include <stddef.h>
#include <stdint.h>

#include "base/key.h"

#define ZN_CIPHER_NUMBER_BYTES 8
#define ZN_CIPHER_MAC_BYTES 16

/* The cipher contexts of both directions. All zero means that AES is not in use. */
struct zn_cipher {
    struct evp_cipher_ctx_st *seal, *open;
};

/* Derives a key for each direction from the session key. Returns false, and leaves the cipher all
 * zero, if this machine has no AES instructions or is out of memory. */
bool zn_cipher_begin(struct zn_cipher *c, const uint8_t session_key[ZN_KEY_BYTES], bool dialer);
/* Wipes the keys. */
void zn_cipher_end(struct zn_cipher *c);

/* Encrypts in place; zn_cipher_open() also works in place. `number` is the nonce, and must never be
 * reused for sealing. */
void zn_cipher_seal(struct zn_cipher *c, const uint8_t *number, uint8_t *text, size_t n,
                    uint8_t *mac);
/* Decrypts before the MAC is checked: do not use the text unless the result is true. */
bool zn_cipher_open(struct zn_cipher *c, const uint8_t *number, uint8_t *text, size_t n,
                    uint8_t *mac);

#endif
