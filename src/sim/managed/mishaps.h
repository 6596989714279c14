/* SPDX-License-Identifier: MIT */
/* The operator of report.h, in a managed cluster. */
#ifndef ZN_SIM_MANAGED_MISHAPS_H
#define ZN_SIM_MANAGED_MISHAPS_H

#include "sim/managed/recoveries.h"

/* Follows the health report of this machine until all is well. `if_lost` has the terms of a
 * recovery, and is nullptr if the report must not ask for one. Returns whether it has asked. */
bool sim_managed_follow_report(struct sim_host *host, const struct sim_recovery_terms *if_lost);

#endif
