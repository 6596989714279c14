/* SPDX-License-Identifier: MIT */
/* The calls of sim_work_main(), and the check of liveness for which they stop (work.h). */
#ifndef ZN_SIM_WORK_CALLERS_H
#define ZN_SIM_WORK_CALLERS_H

#include "sim/work/items.h"

/* Any call that adds work wakes the scheduler, and would hide that the scheduler has stalled. So no
 * call adds work in the plan's quiet period, or during the check of liveness. */
bool sim_callers_are_quiet(void);
bool sim_callers_are_quiet_by_plan(void);

/* Fails the run if the execution fires a timer in a copy that nobody may have resumed. */
void sim_callers_check_copy(const struct sim_execution *x);

#endif
