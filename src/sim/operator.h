/* SPDX-License-Identifier: MIT */
/*
 * An operator who follows docs/guides/ to the letter, one recipe at a time, and is called away at
 * any step, while the faults go on. So files reach some machines long before others, and replicas
 * restart in every intermediate state.
 */
#ifndef ZN_SIM_OPERATOR_H
#define ZN_SIM_OPERATOR_H

#include "sim/plan.h"

/* At the console. Each waits until the last recipe is done; the first two begin the next one, in a
 * thread. */
void sim_operator_start_cluster(void);
void sim_operator_begin(const struct sim_step *step);
void sim_operator_finish(void);

#endif
