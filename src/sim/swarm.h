/* SPDX-License-Identifier: MIT */
/*
 * Draws the plan of a seed. Each seed turns most actions off (Groce et al., "Swarm Testing", ISSTA
 * 2012). With all actions on, one fault would hide another, and no run would get far in any
 * direction.
 */
#ifndef ZN_SIM_SWARM_H
#define ZN_SIM_SWARM_H

#include "base/rand.h"
#include "sim/plan.h"

#define SIM_SHARDED_SEEDS 4000000000u /* this seed and all higher seeds draw a sharded log */

/* Draws everything: the cluster, several recipes and scenarios, and many faults. */
void sim_swarm_draw(struct sim_plan *plan, uint32_t seed);
/* Draws a plan with one scenario in a small cluster, and a few faults. `turn` selects the scenario,
 * so that consecutive turns cover all scenarios. */
void sim_swarm_draw_scenario(struct sim_plan *plan, uint32_t seed, uint32_t turn);
/* Adds random settings and a few faults to a hand-written plan. Such a plan leads straight to a
 * rare state, and the additions explore the neighbourhood of that state. */
void sim_swarm_vary(struct sim_plan *plan, uint32_t seed);
/* Gives one seed in three the transactional program. Call this after sim_swarm_draw(),
 * sim_swarm_draw_scenario() or sim_swarm_vary(). */
void sim_swarm_draw_program_kind(struct sim_plan *plan);
/* Makes most transactional programs without shards use the service core. Call this next. */
void sim_swarm_draw_core(struct sim_plan *plan);
/* Draws the settings of the timers, tasks and keys of a plan with `core`. */
void sim_swarm_draw_work(struct sim_plan *plan, struct zn_rand *r);
/* Makes half of the programs with one data directory use zmqnet_service_open(). */
void sim_swarm_draw_opening(struct sim_plan *plan);
/* Gives the logs of one seed in four a runner (log/actor/runner.h). Call this last. */
void sim_swarm_draw_runner(struct sim_plan *plan);
/* Makes the operator of one seed in four read the health report. */
void sim_swarm_draw_health(struct sim_plan *plan);
/* Gives some plans a mishap. It is their last recipe, because fit.c cannot predict its outcome. */
void sim_swarm_draw_mishap(struct sim_plan *plan);
/* Turns on scheduled backups in some plans, without changing anything else. */
void sim_swarm_draw_backups(struct sim_plan *plan);
/* sim_swarm_draw_for_user() draws a plan for a user's program with these traits. The plan is short,
 * and contains only faults that a program can notice. */
struct sim_traits {
    bool has_log, has_upgrade;
};
void sim_swarm_draw_for_user(struct sim_plan *plan, uint32_t seed, struct sim_traits traits);

#endif
