/* SPDX-License-Identifier: MIT */
/* The parts of the recipe `mishap` that both kinds of cluster share. They run at the console. */
#ifndef ZN_SIM_RECIPES_MISHAPS_H
#define ZN_SIM_RECIPES_MISHAPS_H

#include "sim/world.h"

/* Returns `wanted` if it is possible at this host, and otherwise a random mishap that is. */
[[nodiscard]] enum sim_mishap sim_mishaps_choose(enum sim_mishap wanted,
                                                 const struct sim_host *host);
/* Causes the damage at `host`, and perhaps at other machines except `spared`, which may be nullptr.
 * Does nothing for a mishap that needs steps of the kind of cluster. The nemesis must be suspended.
 */
void sim_mishaps_strike(enum sim_mishap mishap, struct sim_host *host,
                        const struct sim_host *spared);
/* Lets the faults continue for a while if the damage outlasts them, and suspends them again. */
void sim_mishaps_linger(enum sim_mishap mishap);

static inline bool sim_mishap_loses_writes(enum sim_mishap mishap)
{
    return mishap == SIM_MISHAP_LOST_MAJORITY || mishap == SIM_MISHAP_EMPTY_MAJORITY ||
           mishap == SIM_MISHAP_LOST_LATEST;
}

#endif
