/* SPDX-License-Identifier: MIT */
/* All keys that a run has made: those of machines, of clients and of tokens. None is ever freed. */
#ifndef ZN_SIM_MANAGED_KEYRING_H
#define ZN_SIM_MANAGED_KEYRING_H

#include "base/key.h"
#include "sim/managed/fleet.h"

/* There is one such struct for each public key, so keys are compared by address. */
struct sim_key {
    struct sim_key *next; /* the next older key */
    unsigned number;      /* for messages */
    uint8_t public_key[ZN_KEY_BYTES];
    /* The secret is unknown for the key that replaces a stolen one, and if an operation has failed
     * before it returned the secret. */
    bool has_secret;
    uint8_t secret[ZN_KEY_BYTES];
    bool is_of_token; /* the operator has received a token with this key */

    /* The key of a machine. */
    const struct sim_host *host;      /* the machine that has stored the secret */
    const struct sim_key *invitation; /* the token with which it has asked to join, if any */
    bool was_used;                    /* the machine has switched to this key */
};

/* Both functions add the key if it is new. */
struct sim_key *sim_keyring_find(const uint8_t public_key[ZN_KEY_BYTES]);
struct sim_key *sim_keyring_learn(const uint8_t secret[ZN_KEY_BYTES]);
/* Returns the key in a token from zmqnet_cluster_invite(). */
const struct sim_key *sim_keyring_learn_token(const char *token);
const struct sim_key *sim_keyring_newest(void);

#endif
