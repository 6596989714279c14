/* SPDX-License-Identifier: MIT */
/* The status of a group: gathers the facts for cluster/health.h, and publishes the result. */
#ifndef ZN_GROUP_STATUS_H
#define ZN_GROUP_STATUS_H

#include <stdatomic.h>

#include "cluster/message.h"
#include "zmqnet_raft.h"

/* Only the leader knows how far each member is. It tells the others, so that one whose disk fails
 * can see that it is left behind. */
struct zn_progress_reports {
    uint64_t next_us; /* at the leader */
    int reporter;     /* the slot of the last report's sender; or ZN_NO_SLOT */
    uint64_t match_index[ZN_REPLICAS_MAX];
};

/* A name that a status has shown. Other threads may hold it until the group is closed,
 * while the roster reuses its slots. */
struct zn_interned_name {
    struct zn_interned_name *next;
    char text[ZN_NAME_MAX + 1];
};

enum zn_timing_kind {
    ZN_TIMING_COMMIT,
    ZN_TIMING_FSYNC,
    ZN_TIMING_APPLY,
    ZN_TIMING_SNAPSHOT,
    ZN_TIMINGS,
};

/* A struct zmqnet_timing that the loop writes while other threads read it. */
struct zn_timing {
    atomic_ullong counts[ZMQNET_TIMING_BUCKETS];
    atomic_ullong sum_us;
};

/* The leader times one entry at a time, which costs no reading of the clock. */
struct zn_commit_probe {
    uint64_t term, index; /* index 0: there is none */
    uint64_t start_us;
};

void zn_status_init(struct zmqnet_raft *group);
void zn_status_close(struct zmqnet_raft *group);

void zn_status_send_progress(struct zmqnet_raft *group);
void zn_status_receive_progress(struct zmqnet_raft *group, int from,
                                const struct zn_progress *progress);
/* The last entry on that replica's disk; 0: unknown. */
uint64_t zn_status_match_index(const struct zmqnet_raft *group, int slot);
/* As in struct zmqnet_raft_member. */
uint32_t zn_status_clock_skew_s(const struct zmqnet_raft *group, int slot);

/* In each turn: tells the others if this member is unfit to lead, and Raft which members are. */
void zn_status_share_fitness(struct zmqnet_raft *group);
/* Whether clients should use this replica. */
bool zn_status_is_serving(const struct zmqnet_raft *group);

/* In each turn: makes the status visible to other threads. */
void zn_status_publish(struct zmqnet_raft *group);
/* A WAL record has become durable after this time. */
void zn_status_record_sync(struct zmqnet_raft *group, uint64_t duration_us);
void zn_status_record_time(struct zmqnet_raft *group, enum zn_timing_kind kind,
                           uint64_t duration_us);

/* Any thread. */
void zn_status_get_timings(const struct zmqnet_raft *group, struct zmqnet_raft_timings *timings);
/* Any thread. zn_status_leader_name() is cheaper if only the leader is needed. */
void zn_status_get(struct zmqnet_raft *group, struct zmqnet_raft_status *status);
const char *zn_status_leader_name(struct zmqnet_raft *group);

/* Resets a roster slot that now belongs to another replica. */
static inline void zn_status_forget(struct zn_progress_reports *reports, int slot)
{
    reports->match_index[slot] = 0;
}

#endif
