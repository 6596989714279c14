/* SPDX-License-Identifier: MIT */
#include "sim/managed/keyring.h"

#include <string.h>

#include "cluster/core/token.h"
#include "mesh/curve/pair.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"

static struct sim_key *newest;

struct sim_key *sim_keyring_find(const uint8_t public_key[ZN_KEY_BYTES])
{
    for (struct sim_key *key = newest; key; key = key->next)
        if (memcmp(key->public_key, public_key, ZN_KEY_BYTES) == 0)
            return key;
    struct sim_key *key = sim_alloc(sizeof *key);
    key->next = newest;
    key->number = newest ? newest->number + 1 : 1;
    memcpy(key->public_key, public_key, ZN_KEY_BYTES);
    newest = key;
    return key;
}

struct sim_key *sim_keyring_learn(const uint8_t secret[ZN_KEY_BYTES])
{
    uint8_t public_key[ZN_KEY_BYTES];
    zn_key_derive(public_key, secret);
    struct sim_key *key = sim_keyring_find(public_key);
    key->has_secret = true;
    memcpy(key->secret, secret, ZN_KEY_BYTES);
    return key;
}

const struct sim_key *sim_keyring_learn_token(const char *token)
{
    struct zn_token parsed;
    struct zmqnet_diag diag;
    if (zn_token_parse(token, &parsed, &diag) != 0)
        SIM_FAIL(CLUSTER, nullptr, "a new token cannot be parsed: %s", diag.text);
    struct sim_key *key = sim_keyring_learn(parsed.secret_key);
    key->is_of_token = true;
    return key;
}

const struct sim_key *sim_keyring_newest(void) { return newest; }
