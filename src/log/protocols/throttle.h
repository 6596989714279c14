/* SPDX-License-Identifier: MIT */
/*
 * Throttling: the leader slows the writers, so that a lagging follower can catch up. The rules are
 * ours. The leader samples its followers once a second.
 *
 *          its lag is not shrinking         slowing does not help
 *     IDLE -----------------------> SLOWING -----------------------> GIVEN_UP
 *       ^       it has caught up,      |                                |
 *       +-------- or is gone ----------+------------ or after a minute -+
 *
 *   1. A follower lags if it lacks what was committed a second ago; or anything committed, while
 *      the witness stands in for it. Only full members and learners that make progress count.
 *   2. Writers are slowed only if the witness stands in, since acknowledged entries are then on one
 *      disk; or if the leader's link may be the limit, as messages to that follower are queued.
 *   3. Writers get half of the rate that they had while sharing the link with that follower. TCP
 *      shares a link fairly, so that is at least a quarter of their rate without it. While the
 *      witness stands in, they have not shared the link, and get half of the follower's rate, but
 *      between a quarter and a half of their own.
 *   4. Throttling ends if the follower's lag is not shrinking even at that lowest rate; without a
 *      witness also if the follower gets no faster, since it is then the bottleneck itself.
 */
#ifndef ZN_LOG_PROTOCOLS_THROTTLE_H
#define ZN_LOG_PROTOCOLS_THROTTLE_H

#include "base/limits.h"
#include "log/protocols/roster.h"
#include "raft/raft.h"

enum zn_throttle_state {
    ZN_THROTTLE_IDLE,
    ZN_THROTTLE_SLOWING,
    ZN_THROTTLE_GIVEN_UP,
};

struct zn_throttle {
    enum zn_throttle_state state;
    int slot;          /* of the follower, unless IDLE */
    uint64_t since_us; /* in this state */

    /* SLOWING: a token bucket, as the time at which it is empty. */
    uint64_t entry_us;     /* between two entries */
    uint64_t entry_max_us; /* at the lowest rate that the writers may get */
    uint64_t empty_us;
    uint64_t former_per_s; /* the follower's rate before throttling began */
    unsigned misses_n;     /* consecutive samples in which throttling did not help */

    /* The last sample. */
    uint64_t sampled_us; /* 0: there is none */
    uint64_t commit_index;
    struct zn_throttle_follower {
        uint64_t match_index;
        uint64_t snapshot_offset;
        unsigned losses_n; /* consecutive samples in which its lag did not shrink */
    } followers[ZN_REPLICAS_MAX];
};

/* What the leader knows now. The arrays are by slot. */
struct zn_throttle_facts {
    const struct zn_roster *roster;
    uint64_t now_us;
    uint64_t commit_index;
    bool needs_witness;
    bool has_backlog[ZN_REPLICAS_MAX]; /* messages to it were queued since the last sample */
    struct zn_raft_member_status progress[ZN_REPLICAS_MAX];
};

/* Call when this replica is not the leader. */
void zn_throttle_reset(struct zn_throttle *throttle);
bool zn_throttle_is_sample_due(const struct zn_throttle *throttle, uint64_t now_us);
void zn_throttle_sample(struct zn_throttle *throttle, const struct zn_throttle_facts *facts);

/* The earliest time for the next append. Call zn_throttle_appended() after each one. */
static inline uint64_t zn_throttle_next_us(const struct zn_throttle *throttle)
{
    return throttle->state == ZN_THROTTLE_SLOWING ? throttle->empty_us : 0;
}
void zn_throttle_appended(struct zn_throttle *throttle, uint64_t now_us);

#endif
