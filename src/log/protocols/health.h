/* SPDX-License-Identifier: MIT */
/*
 * Health: the condition of a replica (mesh/wire/condition.h), and whether clients should use it.
 *
 * Whether a replica keeps up is measured in rounds, as for a new member (Raft dissertation, 4.2.1).
 * A round covers all entries that were committed when it began, and lasts two election timeouts at
 * most.
 *
 *                 applies a whole round                 misses a round
 *     STARTING --------------------------> CAUGHT_UP <------------------> LAGGING
 *                                                      applies a whole one
 *
 *   ready     The replica does what its role is for. Probes and `status` use this.
 *   serving   Clients may use the replica, and otherwise try another one. This is weaker than
 *             ready: a replica that is only slow refuses nobody, because all may be slow.
 *   impaired  The replica should not lead, because its state has diverged, `apply` has stopped, a
 *             callback is stuck, its disk is full or failing, or it is stopping. It still votes and
 *             stores entries.
 *
 * An election alone changes none of these, because a leader counts as known for two election
 * timeouts.
 *
 * A member that is impaired or has an apply backlog keeps reporting its health
 * (raft/health_report.h), so that any leader or candidate knows. A member that reports nothing is
 * healthy. A round that is missed only because `apply` is slow counts as missed only if some other
 * member is fitter.
 */
#ifndef ZN_LOG_PROTOCOLS_HEALTH_H
#define ZN_LOG_PROTOCOLS_HEALTH_H

#include "base/limits.h"
#include "log/protocols/roster.h"
#include "mesh/wire/condition.h"
#include "raft/raft.h"

enum zn_health_state {
    ZN_HEALTH_STARTING,
    ZN_HEALTH_CAUGHT_UP,
    ZN_HEALTH_LAGGING,
};

/* The pace of `apply` since it last had nothing to do. */
struct zn_backlog {
    uint64_t began_us; /* when the backlog began, or 0 if there is no backlog */
    /* The start of the period over which the pace is measured. It moves forward, so that old
     * measurements lose weight. */
    uint64_t since_us;
    uint64_t since_index; /* the applied index at since_us */
    /* The estimated time to apply all committed entries that are not applied yet. */
    uint64_t estimate_us;
};

struct zn_health {
    enum zn_health_state state;
    /* The entry that the replica must apply in the current round to count as caught up. */
    uint64_t round_index;
    uint64_t round_started_us;
    uint64_t leader_seen_us;
    struct zn_backlog backlog;
    uint64_t next_report_us;
    struct zn_health_report reported; /* this replica's last report */
    struct {
        struct zn_health_report health_report;
        uint64_t until_us;
    } reports[ZN_REPLICAS_MAX]; /* the last reports of the other replicas */
};

/* What the driver knows of this replica now. */
struct zn_health_facts {
    uint64_t now_us;
    enum zmqnet_role role; /* this replica's role in the Raft configuration */
    bool is_stopped;       /* the log has stopped, or is about to */
    bool is_stopping;      /* a clean stop is announced; the log may still serve */
    bool is_diverged;      /* the state contradicts a majority, or the replica's own record */
    bool is_disputed;      /* the state contradicts a member, and no majority has decided */
    bool is_suspended;     /* the machine is joining, recovering or fenced */
    bool is_in_conflict;   /* the log is in conflict with an unrelated log (identity.h) */
    bool is_replaying;     /* the results of the replay are not checked yet */
    bool cannot_apply;
    bool is_stuck;        /* a callback is stuck */
    bool is_disk_failing; /* the disk is full, fails or hangs */
    /* The disk only hangs. That does not impair the replica, since all disks may be slow;
     * raft/transfer.c compares them. */
    bool is_disk_slow;
    /* A follower's disk is failing, and another disk has entries that are not applied here. */
    bool is_left_behind;
    bool is_release_unready; /* the service core says so */
    bool is_rejoining;       /* it should keep the log, but nobody relies on it yet */
    /* The causes that the driver can name: those of the disk, of an alarm, of a stopped entry, of a
     * callback, of the log's identity, and of the release. */
    uint64_t causes;
    int32_t preference;
};

void zn_health_init(struct zn_health *health);

/* Updates the health state and the backlog. Call it in each turn. */
void zn_health_update(struct zn_health *health, const struct zn_roster *roster,
                      const struct zn_raft_status *raft, uint64_t applied_index, uint64_t now_us);

/* The one place where a replica of a group decides what it can do, and why not. */
struct zn_condition zn_health_classify(const struct zn_health *health,
                                       const struct zn_roster *roster,
                                       const struct zn_health_facts *facts);
bool zn_health_is_serving(const struct zn_health *health, const struct zn_health_facts *facts);

struct zn_health_report zn_health_own_report(const struct zn_health *health,
                                             const struct zn_health_facts *facts);
/* Returns whether to send this replica's health to the others now. */
bool zn_health_is_report_due(struct zn_health *health, struct zn_health_report own,
                             uint64_t now_us);
/* Call on a new connection. An unfit replica then reports at once, since the peer would take
 * silence for good health. */
static inline void zn_health_report_again(struct zn_health *health) { health->next_report_us = 0; }
void zn_health_receive(struct zn_health *health, int from, struct zn_health_report health_report,
                       uint64_t now_us);
/* Returns the health that a peer has recently reported. A peer that is down has an infinite
 * backlog. */
struct zn_health_report zn_health_peer_report(const struct zn_health *health,
                                              const struct zn_roster *roster, int slot,
                                              uint64_t now_us);
/* Clears a slot that the roster has given to another replica. */
void zn_health_forget(struct zn_health *health, int slot);

#endif
