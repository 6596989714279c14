/* SPDX-License-Identifier: MIT */
/*
 * Runs the applier of a group (log/apply/applier.h): says what its next run may do, and passes what a
 * run has done to Raft and to the divergence check.
 *
 * Storing never waits for the applier. A leader's snapshot counts once it is durable, and is loaded
 * before the next entry. A later snapshot takes its place if it comes first.
 *
 * The store opens a snapshot before it is loaded, so that only `load` itself can hold the applier's
 * thread at a slow disk. Meanwhile runs complete the calls that fail, and leave the state alone.
 */
#ifndef ZN_LOG_GROUP_APPLY_DRIVER_H
#define ZN_LOG_GROUP_APPLY_DRIVER_H

#include "disk/driver/logstore.h"
#include "log/actor/events.h"
#include "os/worker.h"

struct zn_group;
struct zn_group_options;

/* Cannot fail. */
void zn_apply_driver_open(struct zn_group *group, const struct zn_group_options *given);
/* For ZN_LOGSTORE_SNAPSHOT_OPENED. */
void zn_apply_driver_snapshot_opened(struct zn_group *group,
                                     const struct zn_logstore_completion *opened);
/* In a full turn, before zn_applier_turn(): tells the applier the term in which this replica
 * leads. */
void zn_apply_driver_publish_leadership(struct zn_group *group);

#endif
