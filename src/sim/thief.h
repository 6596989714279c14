/* SPDX-License-Identifier: MIT */
/* An attacker who has copied a host's key and peers file. program.c checks that nothing which the
 * thief sends reaches the program. */
#ifndef ZN_SIM_THIEF_H
#define ZN_SIM_THIEF_H

#include "sim/world.h"

struct sim_loot {
    const struct sim_host *owner; /* NULL: a stranger, who has only the peers file */
    unsigned key;
    zmqnet_peers *peers;
};

/* Copies the owner's key and peers file. Call this at the console, before the operator revokes the
 * key. */
struct sim_loot sim_thief_steal(const struct sim_host *owner);
/* Sends messages and appends in the owner's name for some seconds, and frees the loot. Call this
 * once the key is revoked. Sends nothing in a mesh without keys. */
void sim_thief_attack(struct sim_loot *loot);

/* In a mesh without keys, the console sends messages and appends, both as a client and in the name
 * of a replica, until it is stopped. Returns the thread that does so. */
uintptr_t sim_thief_start_stranger(void);
void sim_thief_stop_stranger(uintptr_t thread);

#endif
