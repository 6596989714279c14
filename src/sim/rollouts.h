/* SPDX-License-Identifier: MIT */
/*
 * The callbacks with which a release (releases.h) takes part in its rollout, and the check
 * `upgrade`. docs/internals/simulator.md lists what that check requires. All functions do nothing
 * unless the plan has `core`.
 */
#ifndef ZN_SIM_ROLLOUTS_H
#define ZN_SIM_ROLLOUTS_H

#include "service/driver.h"
#include "sim/releases.h"

/* ---- in a replica's process ---- */

/* Describes the release of the process to the core, and lowers the limits of its rollout. */
int sim_rollouts_describe(struct sim_host_log *log, struct zn_release *release,
                          struct zmqnet_diag *diag);
/* Checks the driver's report. Returns why the process must exit, or NULL. */
const char *sim_rollouts_poll(struct sim_host_log *log, struct zn_service_driver *driver);

/* Call this whenever the program's code is about to use the records. */
void sim_rollouts_check_code(const struct sim_host_log *log, const zmqnet_txn *txn,
                             const char *what);
/* Call this after each change of a store, whose list then has `appends_n` appends. */
void sim_rollouts_check_records(const struct sim_host_log *log, zmqnet_txn *txn, uint64_t index,
                                uint64_t appends_n);
/* The replica has applied an entry that only stages writes. */
void sim_rollouts_note_staged(const struct sim_host_log *log);
/* The leader has decided to publish a migration. */
void sim_rollouts_check_publication(const struct sim_host_log *log);

/* ---- at the console ---- */

/* Returns whether the host's process runs the installed release, and all its logs have one of the
 * standings in this mask of bits. */
bool sim_rollouts_stands(const struct sim_host *host, unsigned standings);
/* Waits until the stores contain nothing of any release but those that the members run. */
void sim_rollouts_await_tidy(void);

#endif
