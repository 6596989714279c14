/* SPDX-License-Identifier: MIT */
/*
 * Most turns of a busy group only replicate and apply entries. Such a turn is routine. It skips the
 * housekeeping: bootstrap, membership, health reports, snapshots, scrubbing, repair, divergence,
 * quiescence, and all of the status except its indexes.
 *
 * A turn does the housekeeping if any of these holds:
 *
 *   1. The last housekeeping was ZN_HOUSEKEEPING_US ago. This needs no timer, because a group gets
 *      a turn about once in each heartbeat interval.
 *   2. The last housekeeping has left work unfinished, or the group was not ready.
 *   3. The term, the leader, the configuration, the snapshot or the health has changed, or the
 *      group is stopping.
 *   4. zn_group_request_housekeeping() was called. That happens for each message and each
 *      completion of the log store that is not part of replication, and for each change of a
 *      connection or of the peers file. zn_group_owner_changed() also calls it.
 *
 * So if you add work to the housekeeping and forget rules 2 to 4, that work is late by about a
 * heartbeat interval at most. Safety must never depend on the housekeeping being prompt.
 */
#ifndef ZN_LOG_GROUP_HOUSEKEEPING_H
#define ZN_LOG_GROUP_HOUSEKEEPING_H

#include "raft/raft.h"

struct zn_group;

/* Returns whether this turn must do the housekeeping. It is called at the start of a turn, and
 * again before the turn publishes the status. */
bool zn_housekeeping_is_due(const struct zn_group *group, const struct zn_raft_status *raft);
/* Does the housekeeping, which includes Raft's timers. The group must not be stopped. */
void zn_housekeeping_run(struct zn_group *group);
/* Schedules the next housekeeping. Call it at the end of a turn that has done the housekeeping. */
void zn_housekeeping_plan_next(struct zn_group *group);

/* Runs the timers of Raft, which a routine turn needs as well. */
void zn_housekeeping_tick_raft(struct zn_group *group);

#endif
