/* SPDX-License-Identifier: MIT */
/* The calls that replicas and clients make, blocking or not. Each call must end once and in time.
 * Without faults, it must also succeed. */
#ifndef ZN_SIM_WORKLOAD_H
#define ZN_SIM_WORKLOAD_H

#include "base/ranges.h"
#include "sim/world.h"

/* A thread of the host's process: makes calls until the process is told to terminate. */
void *sim_workload_main(void *host);
/* Starts probing, which shows that the cluster serves calls. From now on, each host repeats each
 * kind of call, in addition to its other calls, until a call of that kind has succeeded. */
void sim_workload_probe(void);
void sim_workload_end_probes(void);
/* Returns the name of a kind of call that has not succeeded since sim_workload_probe(), or NULL if
 * all kinds have succeeded. */
const char *sim_workload_unproved(const struct sim_host_log *at);
/* Waits until each host has made a successful call of every kind since sim_workload_probe(). */
void sim_workload_await_probes(void);
/* Waits until calls must succeed (availability.h), and then makes each host in turn append a small
 * burst to any log. Every run therefore checks the availability of batches, too. Call this after
 * the last fault. */
void sim_workload_burst_when_calm(void);

/* Makes one append through a client at the console, and returns whether it has succeeded. */
bool sim_workload_try_append(zmqnet_node *client, unsigned log, uint32_t timeout_ms);

/* Checks that no open call of the process is overdue. This is needed because the process may be
 * killed before the call ends. */
void sim_workload_check_open(const struct sim_host *host);
/* Checks that no call is open. Call this after the process has closed its node. */
void sim_workload_check_closed(const struct sim_host *host);
/* A command can confirm that its caller knows the outcomes of a range of earlier appends. Fails the
 * run if the range `confirmed` includes an append of `origin` whose caller was left with an unknown
 * outcome. */
void sim_workload_check_confirmed(unsigned log, uint64_t origin, struct zn_range confirmed);
/* Starts a new window of time in which sim_workload_check_amplification() counts the log's entries.
 * Call this at an election, because all open appends are then retried. */
void sim_workload_begin_window(const struct sim_host_log *at, uint64_t term, uint64_t last_index);
/* Fails the run if the log has grown by many more entries in the current window than callers have
 * tried to append. Call this periodically with the status of a leader. */
void sim_workload_check_amplification(const struct sim_host_log *at,
                                      const struct zmqnet_raft_status *status);

#endif
