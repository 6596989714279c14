/* SPDX-License-Identifier: MIT */
/*
 * Writes a log line of the node (docs/reference/events.md) for each change in a group, with the
 * cause of the change. Most changes are detected by comparing the group with what was last logged,
 * so no change is missed.
 */
#ifndef ZN_LOG_GROUP_LOGGING_H
#define ZN_LOG_GROUP_LOGGING_H

#include "log/protocols/divergence.h"
#include "log/protocols/health.h"
#include "raft/raft.h"

struct zn_group;

/* Housekeeping: logs any change of the configuration, the role, the leader or the readiness. */
void zn_logging_update(struct zn_group *group, const struct zn_raft_status *raft,
                       struct zn_condition condition);
/* Before a new status is published: logs a stuck callback, throttling, and entries that are on one
 * disk only. */
void zn_logging_overload(struct zn_group *group, const struct zmqnet_raft_status *before,
                         const struct zmqnet_raft_status *now);

void zn_logging_snapshot(struct zn_group *group, const struct zn_raft_snapshot *taken,
                         uint64_t took_us, const char *cause);
/* Logs that a clean stop has taken no snapshot, so the next process must replay from `index` on. */
void zn_logging_no_snapshot(struct zn_group *group, uint64_t index, const char *cause);
void zn_logging_installed(struct zn_group *group, const struct zn_raft_snapshot *installed);
/* Logs that the divergence alarm about the entry at `index` has ended. */
void zn_logging_converged(struct zn_group *group, uint64_t index, enum zn_alarm_end end);

#endif
