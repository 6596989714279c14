/* SPDX-License-Identifier: MIT */
/* Somebody who has copied a host's key and peers file. program.c checks that nothing of it
 * arrives. */
#ifndef ZN_SIM_THIEF_H
#define ZN_SIM_THIEF_H

#include "sim/world.h"

struct sim_loot {
    const struct sim_host *owner;
    unsigned key;
    zmqnet_peers *peers;
};

/* At the console, before the operator's edit. */
struct sim_loot sim_thief_steal(const struct sim_host *owner);
/* Once the key is revoked: for some seconds, sends messages and appends in the owner's name. Does
 * nothing in a mesh without keys. Frees the loot. */
void sim_thief_attack(struct sim_loot *loot);

#endif
