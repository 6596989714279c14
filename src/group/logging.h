/* SPDX-License-Identifier: MIT */
/*
 * What happened to a log, as log lines of the node (docs/reference/events.md): one for each change,
 * with its cause. Most are found by comparing each turn with the last, so no path can forget one.
 */
#ifndef ZN_GROUP_LOGGING_H
#define ZN_GROUP_LOGGING_H

#include "cluster/divergence.h"
#include "cluster/health.h"
#include "raft/raft.h"

struct zmqnet_raft;

/* What was last logged, for comparison with the current turn. */
struct zn_logging {
    uint64_t leader_term; /* 0: there was no leader yet */
    char leader[ZN_NAME_MAX + 1];
    uint64_t member_id; /* 0: there was no Raft instance yet */
    enum zmqnet_role role;
    struct zn_raft_command *configuration; /* a reference */
    bool was_ever_ready;
    enum zn_unready readiness;
    uint64_t unready_since_us; /* 0: it is ready */
};

/* In each turn: logs any change of the configuration, the role, the leader or the readiness. */
void zn_logging_update(struct zmqnet_raft *group, const struct zn_raft_status *raft,
                       enum zn_unready readiness);
/* When the status changes: logs a stuck callback, throttling, and entries on one disk only. */
void zn_logging_overload(struct zmqnet_raft *group, const struct zmqnet_raft_status *before,
                         const struct zmqnet_raft_status *now);
void zn_logging_close(struct zn_logging *logging);

void zn_logging_snapshot(struct zmqnet_raft *group, const struct zn_raft_snapshot *taken,
                         uint64_t took_us, const char *cause);
/* A clean stop leaves the entries from this index on to the next program. */
void zn_logging_no_snapshot(struct zmqnet_raft *group, uint64_t index, const char *cause);
void zn_logging_installed(struct zmqnet_raft *group, const struct zn_raft_snapshot *installed);
/* A shard that has left this replica is deleted. */
void zn_logging_shard_left(struct zmqnet_raft *group);
/* A pass of the scrubber has ended. */
void zn_logging_scrubbed(struct zmqnet_raft *group, uint64_t took_us, bool is_first);
/* The alarm about this entry has ended. */
void zn_logging_converged(struct zmqnet_raft *group, uint64_t index, enum zn_alarm_end end);

#endif
