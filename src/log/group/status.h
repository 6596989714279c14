/* SPDX-License-Identifier: MIT */
/* The status of a group: gathers the facts for log/protocols/health.h, and publishes the result. */
#ifndef ZN_LOG_GROUP_STATUS_H
#define ZN_LOG_GROUP_STATUS_H

#include "log/protocols/message.h"

struct zn_group;
struct zn_raft_status;

void zn_status_send_progress(struct zn_group *group);
void zn_status_receive_progress(struct zn_group *group, int from,
                                const struct zn_progress *progress);
/* The last entry on that replica's disk; 0: unknown. */
uint64_t zn_status_match_index(const struct zn_group *group, int slot);
/* As in struct zmqnet_raft_member. */
uint32_t zn_status_clock_skew_s(const struct zn_group *group, int slot);

/* Housekeeping: tells the others if this member is unfit to lead, and Raft which members are. */
void zn_status_share_health(struct zn_group *group);

/* In each turn: measures the backlog and the time of a commit. */
void zn_status_follow_indexes(struct zn_group *group, const struct zn_raft_status *raft);
/* After that, unless the turn is routine: makes the status visible to other threads. */
void zn_status_publish(struct zn_group *group);

#endif
