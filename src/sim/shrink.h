/* SPDX-License-Identifier: MIT */
/*
 * Makes a failing plan smaller, by delta debugging of its steps (Zeller and Hildebrandt, 2002), and
 * by resetting settings to their defaults. Any change shifts the times of all later events, so each
 * smaller plan is tried with several seeds to see whether it fails the same check.
 */
#ifndef ZN_SIM_SHRINK_H
#define ZN_SIM_SHRINK_H

#include "sim/run.h"

void sim_shrink(struct sim_plan *plan, const struct sim_outcome *failure, bool is_strict);

#endif
