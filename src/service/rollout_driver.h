/* SPDX-License-Identifier: MIT */
/*
 * Drives the rollout (core/rollout.h) of one service, as a part of driver.c. It shows the rollout
 * the manifest, appends its steps, and runs its jobs in a thread of its own. So a replica keeps
 * voting and applying entries while a migration runs, and can report one that hangs.
 */
#ifndef ZN_SERVICE_ROLLOUT_DRIVER_H
#define ZN_SERVICE_ROLLOUT_DRIVER_H

#include "log/actor/extension.h"
#include "log/actor/runner.h"
#include "service/core/rollout.h"

struct zn_rollout_driver;

struct zn_rollout_driver_options {
    zmqnet_raft *raft;
    struct zn_core *core;
    /* These are as in struct zn_service_owner. */
    struct zn_runner_hook runner;
    struct zn_rollout_driver *sibling;
    void (*fail)(const char *why, void *arg);
    void *arg;
};

/* Call it before the node runs. Returns 0, or the code of `diag`. */
int zn_rollout_driver_open(struct zn_rollout_driver **driver,
                           const struct zn_rollout_driver_options *options,
                           struct zmqnet_diag *diag);

/* ---- in the log's callbacks ---- */

/* Call after entries have been applied, or a snapshot has been loaded. */
void zn_rollout_driver_observe(struct zn_rollout_driver *driver, zmqnet_txn *txn, uint64_t index,
                               uint64_t term);
/* Call before a step is executed. For the step PUBLISH, returns the result of the migration. */
struct zn_tree_diff *zn_rollout_driver_take_result(struct zn_rollout_driver *driver,
                                                   const struct zmqnet_request *step);

/* ---- in the loop ---- */

/* Updates *state. `is_closing` means that the owner has begun to stop. Returns whether this replica
 * is running an attempt, which a clean stop should end first. */
bool zn_rollout_driver_turn(struct zn_rollout_driver *driver,
                            const struct zn_extension_facts *facts, bool is_closing,
                            struct zn_extension_state *state);

/* ---- any thread ---- */

void zn_rollout_driver_report(struct zn_rollout_driver *driver, struct zn_rollout_report *report);
/* Runs the pending migrations on a clone of `records`, which have the data version `version`, and
 * drops the result. If no migration is pending, it compares the schemas instead. Blocks until that
 * work has ended or stalled, or until is_cancelled(arg) is true.
 * Only one thread at a time may call it. Returns 0, or the code of `diag`. */
int zn_rollout_driver_rehearse(struct zn_rollout_driver *driver, const struct zn_tree *records,
                               uint32_t version, bool (*is_cancelled)(void *arg), void *arg,
                               struct zmqnet_diag *diag);
/* Cancels the job, and waits for it. Afterwards the driver starts no step and no job. */
void zn_rollout_driver_detach(struct zn_rollout_driver *driver);
/* Call it after the log is closed. Sets *driver to NULL, which it may already be. */
void zn_rollout_driver_close(struct zn_rollout_driver **driver);

#endif
