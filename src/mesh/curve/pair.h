/* SPDX-License-Identifier: MIT */
/*
 * The key pair of a replica or client, and the file with the pair. Only the owner can read the
 * file. The format is that of czmq's certificates, which other bindings of ZeroMQ read too.
 */
#ifndef ZN_MESH_CURVE_PAIR_H
#define ZN_MESH_CURVE_PAIR_H

#include <stddef.h>
#include <stdint.h>

#include "base/key.h"
#include "zmqnet.h"

#define ZN_FORMER_KEYS_MAX 3

struct zn_key_pair {
    uint8_t public_key[ZN_KEY_BYTES], secret_key[ZN_KEY_BYTES];
    /* The secret keys from before a rotation in a managed cluster, newest first. A listener
     * answers to them too, so that it can tell a dialer about the rotation. */
    size_t former_n;
    uint8_t former[ZN_FORMER_KEYS_MAX][ZN_KEY_BYTES];
};

/* Allocates a pair in memory that is excluded from core dumps and swap, and wiped when freed.
 * Returns NULL if out of memory. */
struct zn_key_pair *zn_key_pair_new(void);
void zn_key_pair_free(struct zn_key_pair **keys);
/* What crypto_box_keypair() does, with the entropy of os/entropy.h. */
void zn_key_pair_generate(uint8_t public_key[ZN_KEY_BYTES], uint8_t secret_key[ZN_KEY_BYTES]);
/* Computes the public key of a secret key. */
void zn_key_derive(uint8_t public_key[ZN_KEY_BYTES], const uint8_t secret_key[ZN_KEY_BYTES]);
/* Zeroes memory in a way that the compiler cannot optimize away. */
void zn_secret_wipe(void *secret, size_t bytes);

/* Reads a key pair from a file. Returns 0, or ZMQNET_ESECURITY with the details in *diag. */
int zn_key_file_read(const char *path, struct zn_key_pair *keys, struct zmqnet_diag *diag);
/* Generates a key pair and writes it to a new file. An existing file is never changed. Returns 0,
 * ZMQNET_ESTATE (the file exists) or ZMQNET_ESYSTEM, with the details in *diag. */
int zn_key_file_make(const char *path, struct zn_key_pair *keys, struct zmqnet_diag *diag);

#endif
