/* SPDX-License-Identifier: MIT */
/* A thief uses keys that must not work. program.c fails the run if such a call arrives. */
#ifndef ZN_SIM_MANAGED_THIEF_H
#define ZN_SIM_MANAGED_THIEF_H

#include "sim/managed/fleet.h"

struct sim_stolen_key {
    const char *owner;
    uint8_t secret[32];
};

struct sim_stolen_key sim_steal_machine_key(const struct sim_host *host);
struct sim_stolen_key sim_steal_invitation(const char *token);
/* Makes calls with the key, as a client and as the machine that owned it. */
void sim_use_stolen_key(const struct sim_stolen_key *key);

#endif
