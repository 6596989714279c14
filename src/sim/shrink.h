/* SPDX-License-Identifier: MIT */
/*
 * Makes a failing plan smaller: by delta debugging of its steps (Zeller and Hildebrandt, 2002), and
 * by putting settings back to their defaults. Any change gives all later events other times, so a
 * smaller plan gets several seeds to fail the same check.
 */
#ifndef ZN_SIM_SHRINK_H
#define ZN_SIM_SHRINK_H

#include "sim/run.h"

void sim_shrink(struct sim_plan *plan, const struct sim_outcome *failure, bool is_strict);

#endif
