/* SPDX-License-Identifier: MIT */
/* The calls that replicas and clients make, blocking or not. Each call must end once and in time.
 * Without faults, it must also succeed. */
#ifndef ZN_SIM_WORKLOAD_H
#define ZN_SIM_WORKLOAD_H

#include "base/ranges.h"
#include "sim/world.h"

/* A thread of the host's process: makes calls until the process is told to terminate. */
void *sim_workload_main(void *host);
/* From now on each host repeats each kind of call, besides its other calls, until one has
 * succeeded. */
void sim_workload_probe(void);
void sim_workload_end_probes(void);
/* A kind of call that has not succeeded since then; NULL: there is none. */
const char *sim_workload_unproved(const struct sim_host_log *at);
/* Returns when every kind has, at every host. */
void sim_workload_await_probes(void);
/* After the last fault: waits until calls must succeed (availability.h), and then has each host in
 * turn append a small burst to any log. So every run checks the availability of batches, too. */
void sim_workload_burst_when_calm(void);

/* No open call of the process is overdue. It may be killed before the call ends. */
void sim_workload_check_open(const struct sim_host *host);
/* The process has closed its node, so no call may be open. */
void sim_workload_check_closed(const struct sim_host *host);
/* A command confirms this range, so no caller may be left with an unknown outcome in it. */
void sim_workload_check_confirmed(unsigned log, uint64_t origin, struct zn_range confirmed);
/* Call the first at an election, which all open appends follow with another try, and the second now
 * and then with the status of a leader. */
void sim_workload_begin_window(const struct sim_host_log *at, uint64_t term, uint64_t last_index);
void sim_workload_check_amplification(const struct sim_host_log *at,
                                      const struct zmqnet_raft_status *status);

#endif
