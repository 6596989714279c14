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
/* Returns the index of the last entry on the disk of the replica in `slot`, or 0 if it is
 * unknown. */
uint64_t zn_status_match_index(const struct zn_group *group, int slot);
/* Returns the clock skew of the replica in `slot`, as defined in struct zmqnet_raft_member. */
uint32_t zn_status_clock_skew_s(const struct zn_group *group, int slot);

/* Housekeeping: tells the other replicas if this member is unfit to lead, and passes the health of
 * all members to Raft. */
void zn_status_share_health(struct zn_group *group);

/* In each turn: measures the backlog and the time of a commit. */
void zn_status_follow_indexes(struct zn_group *group, const struct zn_raft_status *raft);
/* Makes the status visible to other threads. Call it after zn_status_follow_indexes(), unless the
 * turn is routine. */
void zn_status_publish(struct zn_group *group);

#endif
