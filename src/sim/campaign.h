/* SPDX-License-Identifier: MIT */
/* The simulator's command line. It runs the plans of many seeds, or the plan in a file, and reports
 * the results. */
#ifndef ZN_SIM_CAMPAIGN_H
#define ZN_SIM_CAMPAIGN_H

#include "sim/subject.h"

/* Returns the exit code of the program. */
int sim_campaign_main(int argc, char **argv, const struct sim_subject *subject);

#endif
