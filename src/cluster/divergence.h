/* SPDX-License-Identifier: MIT */
/*
 * Divergence: do all replicas have the same state? Raft guarantees the same entries; that `apply`
 * is deterministic is up to the program. The rules are ours.
 *
 *   1. Each replica keeps a running checksum: the sum of a hash of every entry that it applies,
 *      with the reply and the program's digest.
 *   2. A replica that has not applied the log from its start lacks the base of that sum, and adopts
 *      the one that the others agree on.
 *   3. Each second, the leader asks for the checksum at a recent index. Each request also carries
 *      the result of the previous round.
 *   4. If the answers differ, the leader bisects until it has the first divergent entry.
 *   5. Then each replica compares its own checksum with that of the majority, which gives its
 *      state: CONSISTENT, DIVERGED, or DISPUTED if there is no majority.
 *
 * If a new version of the program replies differently, that looks like divergence, and stays so
 * until the replica loads a snapshot.
 */
#ifndef ZN_CLUSTER_DIVERGENCE_H
#define ZN_CLUSTER_DIVERGENCE_H

#include "cluster/message.h"
#include "cluster/roster.h"

enum zn_divergence_state {
    ZN_DIVERGENCE_CONSISTENT,
    ZN_DIVERGENCE_DIVERGED, /* a majority has another state than this replica */
    ZN_DIVERGENCE_DISPUTED, /* states differ, and none is that of a majority */
};

/* The running checksum at each index of first_index..last_index. */
struct zn_checksum_window {
    uint64_t sums[ZN_RAFT_CHECKSUMS_KEPT]; /* a ring, without `base` */
    uint64_t first_index, last_index;
    uint64_t base; /* rule 2; 0: unknown, and so is every checksum */
};

/* The leader's round. */
struct zn_checksum_round {
    uint64_t index;      /* that it asks for; 0: there is no round */
    uint64_t next_index; /* for the next round, by when the others will have applied it */
    uint64_t started_us;
    struct zn_checksum_answer {
        bool has_answered;
        uint64_t checksum; /* 0: unknown */
    } answers[ZN_REPLICAS_MAX];
};

struct zn_divergence {
    enum zn_divergence_state state;
    struct zn_checksum_window window;
    struct zn_checksum_round round;
    /* The result of the last round. */
    uint64_t judged_index;
    uint64_t majority_checksum; /* 0: there is no majority */
    /* The first divergent entry lies in (last_equal, first_divergent]. */
    uint64_t last_equal;
    uint64_t first_divergent; /* 0: no divergence is known */
    uint64_t kept_index;      /* the last one given as `keep_index` */
};

/* What the driver has to do, in this order. */
struct zn_divergence_actions {
    uint64_t keep_index; /* keep this entry for `zmqnet diff`, before compaction drops it; or 0 */
    bool raise_alarm;    /* `state` has become DIVERGED or DISPUTED */
    bool send;           /* `message`: a request to all others with a state, or the response */
    struct zn_cluster_message message;
};

/* The state machine has been set to `index`, where the running sum is `sum`. A state on disk may
 * have more, up to on_disk_index: those entries are not applied again, and so not summed. */
void zn_divergence_reset(struct zn_divergence *divergence, uint64_t index, uint64_t on_disk_index,
                         uint64_t sum);
/* The next entry has been applied. */
void zn_divergence_applied(struct zn_divergence *divergence, uint64_t index, uint64_t sum);

/* Whether this replica is asked for checksums. */
bool zn_divergence_has_state(const struct zn_replica *replica);

/* At the leader. */
struct zn_divergence_actions zn_divergence_tick(struct zn_divergence *divergence,
                                                const struct zn_roster *roster, uint64_t now_us);
struct zn_divergence_actions
zn_divergence_receive_response(struct zn_divergence *divergence, const struct zn_roster *roster,
                               int from, const struct zn_checksum_response *response,
                               uint64_t now_us);

/* At the others, for a request of their leader. */
struct zn_divergence_actions
zn_divergence_receive_request(struct zn_divergence *divergence,
                              const struct zn_checksum_request *request);

#endif
