/* SPDX-License-Identifier: MIT */
/*
 * Which calls must succeed. The other checks accept any honest outcome, so a library that answered
 * every call with "unknown" would pass them. A call must succeed if all of this is true:
 *
 *   - No excuse has suspended SIM_CLAUSE_CALLS since the call began (excuses.h). The cluster is
 *     then called calm.
 *   - The caller's replica reported ready when the call began. For a client, all replicas did.
 *   - The timeout is long enough for the hardware of the plan. That is at least one second.
 *
 * workload.c exempts three kinds of calls:
 *
 *   - A read at a replica without a state fails, because there is nothing to read.
 *   - A first try may end as "too old" if the plan has shrunk the table of client sessions.
 *   - A retry may stay unknown if the plan has shrunk that table, or keeps the state on disk,
 *     because the result of the first try may then be gone.
 */
#ifndef ZN_SIM_AVAILABILITY_H
#define ZN_SIM_AVAILABILITY_H

#include "sim/world.h"

/* Returns whether the caller's replica is ready, or for a client whether all replicas are ready.
 * Call this when a call begins. */
bool sim_availability_is_ready(const struct sim_host_log *at);
/* Changes the load, and begins or ends the excuse for an overload. */
void sim_availability_set_load(enum sim_load load);
/* Returns whether a timeout is long enough for the hardware of the plan. */
bool sim_availability_suffices(uint32_t timeout_ms);
/* Waits until the cluster has been calm for so long that calls must succeed. If the load is not
 * moderate, stops the load first. Call this at the console, after the last fault. */
void sim_availability_await_calm(void);

#endif
