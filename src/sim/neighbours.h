/* SPDX-License-Identifier: MIT */
/* Clients at the console that have every right to use the first log, and must not harm the others
 * by it. */
#ifndef ZN_SIM_NEIGHBOURS_H
#define ZN_SIM_NEIGHBOURS_H

#include "sim/world.h"

/* Two plain ZeroMQ clients append without ids, through this coordinator. One of them claims the id
 * that the other will be lent next. */
void sim_neighbours_claim_id(const struct sim_host *via);

#endif
