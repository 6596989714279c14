/* SPDX-License-Identifier: MIT */
/* The status of a group: gathers the facts for cluster/health.h, and publishes the result. */
#ifndef ZN_RSM_STATUS_H
#define ZN_RSM_STATUS_H

#include "cluster/message.h"
#include "zmqnet_raft.h"

/* Only the leader knows how far each member is. It tells the others, so that one whose disk fails
 * can see that it is left behind. */
struct zn_progress_reports {
    uint64_t next_us; /* at the leader */
    int reporter;     /* the slot of the last report's sender; or ZN_NO_SLOT */
    uint64_t match_index[ZN_REPLICAS_MAX];
};

/* The name of a present or former leader. Other threads may hold it until the group is closed,
 * while the roster reuses its slots. */
struct zn_leader_name {
    struct zn_leader_name *next;
    char text[ZN_NAME_MAX + 1];
};

void zn_status_init(struct zmqnet_raft *group);
void zn_status_close(struct zmqnet_raft *group);

void zn_status_send_progress(struct zmqnet_raft *group);
void zn_status_receive_progress(struct zmqnet_raft *group, int from,
                                const struct zn_progress *progress);
/* The last entry on that replica's disk; 0: unknown. */
uint64_t zn_status_match_index(const struct zmqnet_raft *group, int slot);

/* Whether clients should use this replica. */
bool zn_status_is_serving(const struct zmqnet_raft *group);

/* In each turn: makes the status visible to other threads. */
void zn_status_publish(struct zmqnet_raft *group);
/* A WAL record has become durable after this time. */
void zn_status_record_sync(struct zmqnet_raft *group, uint64_t duration_us);

/* Any thread. The second is a cheap part of the first. */
void zn_status_get(struct zmqnet_raft *group, struct zmqnet_raft_status *status);
const char *zn_status_leader_name(struct zmqnet_raft *group);

#endif
