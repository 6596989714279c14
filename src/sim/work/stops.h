/* SPDX-License-Identifier: MIT */
/* A leader that is asked to stop loses no attempt, unless a fault interferes. sim_work_note_stop()
 * of work.h reports each such request. */
#ifndef ZN_SIM_WORK_STOPS_H
#define ZN_SIM_WORK_STOPS_H

#include "sim/work/items.h"

/* The execution counts an attempt of this term as lost. */
void sim_stops_check_loss(const struct sim_execution *x, uint64_t term);

#endif
