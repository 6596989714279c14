/* SPDX-License-Identifier: MIT */
/*
 * Fits the steps of a drawn plan to its cluster. A step that is skipped tests nothing, so this
 * predicts how each recipe changes the peers file, and aims each later step at a host where the
 * step can run. The prediction is for the built-in subject.
 */
#ifndef ZN_SIM_FIT_H
#define ZN_SIM_FIT_H

#include "base/rand.h"
#include "sim/plan.h"

/* Returns the number of steps that a run of this plan would skip. */
unsigned sim_fit_count_skipped(const struct sim_plan *plan);
/* Changes the target or the role of each step that the operator would skip, so that the step can
 * run. Removes the step if no target or role allows it. */
void sim_fit_steps(struct sim_plan *plan, struct zn_rand *rand);

#endif
