/* SPDX-License-Identifier: MIT */
/*
 * The key pair of a replica or client, and the file with the pair. Only the owner can read the file. The format is
 * that of czmq's certificates, which other bindings of ZeroMQ read too.
 */
#ifndef ZN_KEYS_PAIR_H
#define ZN_KEYS_PAIR_H

#include <stddef.h>
#include <stdint.h>

#include "base/key.h"
#include "zmqnet.h"

struct zn_key_pair {
    uint8_t public_key[ZN_KEY_BYTES], secret_key[ZN_KEY_BYTES];
};

/* Memory for a pair that stays out of core dumps and of swap, and is wiped when it is freed. NULL: there is
 * none. */
struct zn_key_pair *zn_key_pair_new(void);
void zn_key_pair_free(struct zn_key_pair **keys);
/* What crypto_box_keypair() does, with the entropy of os/entropy.h. */
void zn_key_pair_generate(uint8_t public_key[ZN_KEY_BYTES], uint8_t secret_key[ZN_KEY_BYTES]);
/* Not removed by a compiler that sees no later use. */
void zn_secret_wipe(void *secret, size_t bytes);

/* Returns 0 or ZMQNET_ESECURITY, and says more in *diag. */
int zn_key_file_read(const char *path, struct zn_key_pair *keys, struct zmqnet_diag *diag);
/* Makes a pair and the file for it. An existing file is never changed. Returns 0, ZMQNET_ESTATE (the file
 * exists), ZMQNET_ESYSTEM, and says more in *diag. */
int zn_key_file_make(const char *path, struct zn_key_pair *keys, struct zmqnet_diag *diag);

#endif
