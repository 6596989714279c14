/* SPDX-License-Identifier: MIT */
/* What all recipes for a managed cluster need. The functions run at the console. */
#ifndef ZN_SIM_MANAGED_OPERATOR_H
#define ZN_SIM_MANAGED_OPERATOR_H

#include "sim/managed/fleet.h"

#define SIM_COPIED_BACKUP "/etc/backup"

/* Waits for at most the `for` of the recipe's step. */
void sim_managed_take_break(void);
/* May arrange a fault for the next moment, at `host` or at other machines, if the plan has
 * `operation_faults` left. */
void sim_managed_aim_fault(struct sim_host *host);

/* Waits until an append to each log that begins from now on has succeeded at the host. */
void sim_managed_await_appends(struct sim_host *host);
/* The same, and also for a broadcast to all machines. */
void sim_managed_await_calls(struct sim_host *host);
/* Waits until the machines of the cluster are ready, all hosts have the same document, and calls
 * succeed everywhere. Clients with a revoked key do not count. */
void sim_managed_settle(void);
/* Suspends the nemesis, and waits until each machine has stored the appends acknowledged so far. */
void sim_managed_await_calm(void);
void sim_managed_await_fence(struct sim_host *host);

/* Sometimes puts SIM_FOREIGN_FILE on the empty disk of a machine. */
void sim_managed_leave_foreign_file(const struct sim_host *host);
/* Stops the host, and gives it an empty disk. */
void sim_managed_wipe(struct sim_host *host);
/* Starts a machine with an empty disk, and creates a cluster there in one of three ways. */
void sim_managed_start_new(struct sim_host *host);
/* Wipes a machine outside of the cluster, and waits until it serves in a cluster of its own. */
void sim_managed_start_outsider(struct sim_host *host, bool omits_log);
/* Copies a file to SIM_COPIED_BACKUP at `to`, where no fault and no wipe affects it. */
void sim_managed_copy_backup(const struct sim_host *from, const char *path,
                             const struct sim_host *to);
/* Cuts the host off from the other machines until the given time. */
void sim_managed_isolate(const struct sim_host *host, uint64_t until_us);
/* Takes the host out of the operator's cluster. */
void sim_managed_unlist(struct sim_host *host);
/* Wipes a machine that the other voters can spare, and removes it from the cluster. */
void sim_managed_write_off(struct sim_host *host);

#endif
