/* SPDX-License-Identifier: MIT */
/* The operator deploys a program that gives one entry of log 0 another result. */
#ifndef ZN_SIM_RECIPES_REDEPLOY_H
#define ZN_SIM_RECIPES_REDEPLOY_H

#include "sim/world.h"

enum sim_redeploy {
    SIM_REDEPLOY_ANY,
    SIM_REDEPLOY_CLEANLY,
    SIM_REDEPLOY_AFTER_CRASH,
    SIM_REDEPLOY_AFTER_ABSENCE, /* the same, and the host was down, so it has no record */
    SIM_REDEPLOY_FIX,           /* of a bug at the host, which stops before anybody notices */
    SIM_REDEPLOY_UNCOMPARED,    /* the same, but it stops alone, and takes a snapshot */
    SIM_REDEPLOY_VERSION,       /* a rolling upgrade in which the codes differ */
    SIM_REDEPLOYS,
};

bool sim_redeploy_is_possible(const struct sim_host *host, enum sim_redeploy how);
void sim_redeploy(struct sim_host *host, enum sim_redeploy how);

#endif
