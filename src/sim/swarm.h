/* SPDX-License-Identifier: MIT */
/*
 * The plan of a seed. Each seed turns most actions off (Groce et al., "Swarm Testing", ISSTA 2012):
 * with all of them on, one fault would hide another, and no run would get far in any direction.
 */
#ifndef ZN_SIM_SWARM_H
#define ZN_SIM_SWARM_H

#include "sim/plan.h"

void sim_swarm_draw(struct sim_plan *plan, uint32_t seed);
/* For the program of a user: short, and only with faults that a program can notice. */
struct sim_traits {
    bool has_log, has_upgrade;
};
void sim_swarm_draw_for_user(struct sim_plan *plan, uint32_t seed, struct sim_traits traits);

#endif
