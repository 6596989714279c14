/* SPDX-License-Identifier: MIT */
/* Checks what zmqnet_cluster.h promises at the moment when an operation succeeds. */
#ifndef ZN_SIM_MANAGED_PROMISES_H
#define ZN_SIM_MANAGED_PROMISES_H

#include "sim/managed/operations.h"
#include "sim/managed/roster.h"

/* `before` is the roster that the host had stored when the operation began, or NULL. */
void sim_promises_check(const struct sim_operation *operation, const struct sim_host *host,
                        const struct sim_roster *before);

#endif
