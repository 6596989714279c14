/* SPDX-License-Identifier: MIT */
/*
 * Runs the applier of a group (log/apply/applier.h). This module decides what the applier's next
 * run may do, and passes the outcome of each run to Raft and to the divergence check.
 *
 * Writing to the disk never waits for the applier. A snapshot from the leader counts as installed
 * once it is durable, and is loaded before the next entry is applied. If a later snapshot arrives
 * before the load, the later snapshot is loaded instead.
 *
 * The log store opens a snapshot before the applier loads it, so that a slow disk can block the
 * applier's thread only in the `load` callback itself. While the snapshot is being opened, runs
 * complete the calls that fail, and do not touch the state.
 */
#ifndef ZN_LOG_GROUP_APPLY_DRIVER_H
#define ZN_LOG_GROUP_APPLY_DRIVER_H

#include "disk/driver/logstore.h"
#include "log/actor/events.h"
#include "os/worker.h"

struct zn_group;
struct zn_group_options;

/* Sets up the group's applier. Cannot fail. */
void zn_apply_driver_open(struct zn_group *group, const struct zn_group_options *given);
/* Handles the log store's completion ZN_LOGSTORE_SNAPSHOT_OPENED. */
void zn_apply_driver_snapshot_opened(struct zn_group *group,
                                     const struct zn_logstore_completion *opened);
/* In a full turn, before zn_applier_turn(): tells the applier the term in which this replica
 * leads. */
void zn_apply_driver_publish_leadership(struct zn_group *group);
/* Returns the term in which this replica leads, or 0 if it does not lead, or should not. */
uint64_t zn_apply_driver_leader_term(const struct zn_group *group);

#endif
