/* SPDX-License-Identifier: MIT */
/*
 * The program of a managed cluster, and the calls to it. Its state is one link of ledger.h. With
 * `transactions=1` that link is a record, and otherwise it is the state of a hand-written machine.
 * With `core=1`, it also has the timers, tasks and idempotency keys of sim/work.h.
 *
 * The callbacks fail the run if they get a call that began after its credential was revoked. The
 * calls fail the run if a machine acknowledges a call that began while the machine was fenced.
 */
#ifndef ZN_SIM_MANAGED_PROGRAM_H
#define ZN_SIM_MANAGED_PROGRAM_H

#include "sim/managed/ledger.h"
#include "sim/record_hooks.h"

extern const struct sim_record_observer sim_managed_observer;

/* Resets the state in memory, and returns the callbacks of the log. */
struct zmqnet_raft_options sim_managed_log_options(struct sim_host_log *log);
int sim_managed_handle(zmqnet_node *node, const struct zmqnet_message *message, void *host);

/* Starts one append or one broadcast at the node of the host's process. */
void sim_managed_call(struct sim_host *host);
/* Checks the result of an append. */
void sim_managed_check_result(const zmqnet_result *result, void *call);

#endif
