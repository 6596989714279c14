/* SPDX-License-Identifier: MIT */
/* One run of a plan. */
#ifndef ZN_SIM_RUN_H
#define ZN_SIM_RUN_H

#include "sim/verdict.h"

struct sim_run_options {
    enum sim_verbosity verbosity;
    bool is_strict;  /* a step that is skipped fails the run */
    bool hide_crash; /* suppresses the message of an assertion or a sanitizer */
};

/* Runs the plan, fills in the outcome, and exits this real process. */
[[noreturn]] void sim_run(const struct sim_plan *plan, const struct sim_run_options *options,
                          struct sim_outcome *outcome);

#endif
