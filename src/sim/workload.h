/* SPDX-License-Identifier: MIT */
/* The calls that replicas and clients make, blocking or not. Each has to end once, and in time. */
#ifndef ZN_SIM_WORKLOAD_H
#define ZN_SIM_WORKLOAD_H

#include "sim/world.h"

/* A thread of the host's process: makes calls until the process is told to terminate. */
void *sim_workload_main(void *host);
/* From now on the host appends to each log, besides its other calls, until that has succeeded. */
void sim_workload_probe(uint64_t since_us);

/* The process has closed its node, so no call may be open. */
void sim_workload_check_closed(const struct sim_host *host);
/* Call it now and then with the status of a leader. */
void sim_workload_check_amplification(const struct sim_host_log *at,
                                      const struct zmqnet_raft_status *status);

#endif
