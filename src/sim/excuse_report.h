/* SPDX-License-Identifier: MIT */
/* The table at the end of a campaign that shows how long each check was off, and why. */
#ifndef ZN_SIM_EXCUSE_REPORT_H
#define ZN_SIM_EXCUSE_REPORT_H

#include "sim/excuses.h"

void sim_excuse_report_add(struct sim_excuse_times *sum, const struct sim_excuse_times *of_run);
/* `total_us` is the virtual time of all runs in the sum. */
void sim_excuse_report_print(const struct sim_excuse_times *sum, uint64_t total_us);

#endif
