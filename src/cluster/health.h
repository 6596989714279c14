/* SPDX-License-Identifier: MIT */
/*
 * Health: whether a replica is ready, and whether clients should use it.
 *
 * Whether it keeps up is measured in rounds, as for a new member (Raft dissertation, 4.2.1). A
 * round covers all that was committed when it began, and lasts two election timeouts at most.
 *
 *                 applies a whole round                 misses a round
 *     STARTING --------------------------> CAUGHT_UP <------------------> LAGGING
 *                                                      applies a whole one
 *
 *   ready    for probes and `status`: the replica does what its role is for.
 *   serving  for clients, which otherwise try another replica. It is weaker: a replica that is only
 *            slow refuses nobody, since all may be slow.
 *   impaired it should not lead: its state has diverged, `apply` has stopped, a callback is stuck,
 *            or its disk is full or fails. It keeps telling the members, so that any leader knows.
 *            It still votes and stores entries.
 *
 * An election alone changes none of these: a leader counts as known for two election timeouts.
 */
#ifndef ZN_CLUSTER_HEALTH_H
#define ZN_CLUSTER_HEALTH_H

#include "cluster/roster.h"
#include "raft/raft.h"

enum zn_health_state {
    ZN_HEALTH_STARTING,
    ZN_HEALTH_CAUGHT_UP,
    ZN_HEALTH_LAGGING,
};

struct zn_health {
    enum zn_health_state state;
    uint64_t round_index; /* the last entry of the round */
    uint64_t round_started_us;
    uint64_t leader_seen_us;
    uint64_t next_impaired_us;                   /* when it says that again */
    uint64_t impaired_until_us[ZN_REPLICAS_MAX]; /* of the others, by their own word */
};

/* What the driver knows of this replica now. */
struct zn_health_facts {
    uint64_t now_us;
    enum zmqnet_role role; /* in the configuration */
    bool is_stopped;
    bool is_diverged;
    bool cannot_apply;
    bool is_stuck;        /* in a callback */
    bool is_disk_failing; /* it is full, fails or hangs */
    bool is_disk_slow;    /* only the last. All disks may be; raft/transfer.c compares them */
    bool is_left_behind;  /* because of that: another disk has entries that are not applied here */
};

void zn_health_init(struct zn_health *health);

/* In each turn. */
void zn_health_update(struct zn_health *health, const struct zn_raft_status *raft,
                      uint64_t applied_index, uint64_t now_us);

/* Why a replica is not ready: name, text. */
#define ZN_UNREADY(X)                                                                              \
    X(STOPPED, "the log has stopped")                                                              \
    X(DISK, "its disk is full, fails or hangs")                                                    \
    X(NO_MAJORITY, "it reaches no majority of the members")                                        \
    X(NO_ROLE, "it has not joined the log")                                                        \
    X(DIVERGED, "its state has diverged")                                                          \
    X(CANNOT_APPLY, "it cannot apply an entry")                                                    \
    X(STUCK, "a callback does not return")                                                         \
    X(NO_LEADER, "it knows no leader")                                                             \
    X(BEHIND, "it has not caught up")

enum zn_unready {
    ZN_READY,
#define ZN_UNREADY_ENUM(name, text) ZN_UNREADY_##name,
    ZN_UNREADY(ZN_UNREADY_ENUM)
#undef ZN_UNREADY_ENUM
};

enum zn_unready zn_health_readiness(const struct zn_health *health, const struct zn_roster *roster,
                                    const struct zn_health_facts *facts);
bool zn_health_is_serving(const struct zn_health *health, const struct zn_health_facts *facts);

bool zn_health_is_impaired(const struct zn_health_facts *facts);
/* Whether to send Impaired to the members now. */
bool zn_health_is_impaired_due(struct zn_health *health, const struct zn_health_facts *facts);
void zn_health_receive_impaired(struct zn_health *health, int from, uint64_t now_us);
bool zn_health_is_peer_impaired(const struct zn_health *health, int slot, uint64_t now_us);
/* The slot has a new name. */
void zn_health_forget(struct zn_health *health, int slot);

#endif
