/* SPDX-License-Identifier: MIT */
/* The command line: runs the plans of many seeds, or that of a file, and reports. */
#ifndef ZN_SIM_CAMPAIGN_H
#define ZN_SIM_CAMPAIGN_H

#include "sim/subject.h"

/* Returns the exit code of the program. */
int sim_campaign_main(int argc, char **argv, const struct sim_subject *subject);

#endif
