/* SPDX-License-Identifier: MIT */
/*
 * A simulated operator who follows docs/guides/ exactly, one recipe at a time. The operator may be
 * called away at any step, while the faults continue. Files therefore reach some machines long
 * before others, and replicas restart in every intermediate state.
 */
#ifndef ZN_SIM_OPERATOR_H
#define ZN_SIM_OPERATOR_H

#include "sim/plan.h"

/* The three functions below run at the console, and first wait until the previous recipe is done.
 * sim_operator_start_cluster() then starts the cluster, and sim_operator_begin() starts the recipe
 * of the step, each in a new thread. sim_operator_finish() only waits. */
void sim_operator_start_cluster(void);
void sim_operator_begin(const struct sim_step *step);
void sim_operator_finish(void);

#endif
