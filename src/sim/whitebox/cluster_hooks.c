/* SPDX-License-Identifier: MIT */
/*
 * Shows the model of admission each state that a machine tries to store. The files would not be
 * enough, because a machine may recover from a version that no disk has accepted.
 */
#include "cluster/state.h"
#include "sim/managed/admission.h"
#include "sim/whitebox/wrap.h"

static struct sim_key *learn(const struct zn_key_pair *pair)
{
    struct sim_key *key = sim_keyring_learn(pair->secret_key);
    key->host = sim_this_host();
    return key;
}

SIM_WRAP(zn_state_store);
int __wrap_zn_state_store(const struct zn_machine_state *state, const char *dir)
{
    learn(state->keys)->was_used = true;
    if (state->next_keys)
        learn(state->next_keys);
    if (state->join_keys)
        learn(state->join_keys)->invitation = sim_keyring_find(state->join_invitation);
    if (state->standing != ZN_UNJOINED)
        sim_admission_check_store(sim_this_host(), &state->document);
    return __real_zn_state_store(state, dir);
}
