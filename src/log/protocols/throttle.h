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
 *   1. A follower lags if it lacks entries that were committed a second ago. While the witness
 *      stands in for the follower, it lags if it lacks any committed entry. Only full members and
 *      learners that make progress count.
 *   2. Writers are slowed in only two cases. One is that the witness stands in, because
 *      acknowledged entries are then on one disk. The other is that messages to the follower are
 *      queued, because the leader's link may then be the limit.
 *   3. Writers get half of the rate that they had while sharing the link with that follower. TCP
 *      shares a link fairly, so that is at least a quarter of their rate without the follower.
 *      While the witness stands in, the writers have not shared the link. They then get half of the
 *      follower's rate, but between a quarter and a half of their own rate.
 *   4. Throttling ends if the follower's lag is not shrinking even at that lowest rate. Without a
 *      witness, it also ends if the follower gets no faster, because the follower itself is then
 *      the bottleneck.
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
    int slot;          /* the slot of the lagging follower, unless the state is IDLE */
    uint64_t since_us; /* when the current state began */

    /* In ZN_THROTTLE_SLOWING: a token bucket, represented by the time at which it is empty. */
    uint64_t entry_us;     /* the interval between two entries */
    uint64_t entry_max_us; /* the interval at the lowest rate that the writers may get */
    uint64_t empty_us;
    uint64_t former_per_s; /* the follower's rate before throttling began */
    unsigned misses_n;     /* consecutive samples in which throttling did not help */

    /* The last sample. */
    uint64_t sampled_us; /* when the last sample was taken, or 0 if there is none */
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
    bool has_backlog[ZN_REPLICAS_MAX]; /* messages to the slot were queued since the last sample */
    struct zn_raft_member_status progress[ZN_REPLICAS_MAX];
};

/* Ends any throttling, and forgets the last sample. Call it when this replica is not the leader. */
void zn_throttle_reset(struct zn_throttle *throttle);
bool zn_throttle_is_sample_due(const struct zn_throttle *throttle, uint64_t now_us);
void zn_throttle_sample(struct zn_throttle *throttle, const struct zn_throttle_facts *facts);

/* Returns the earliest time for the next append. Call zn_throttle_appended() after each one. */
static inline uint64_t zn_throttle_next_us(const struct zn_throttle *throttle)
{
    return throttle->state == ZN_THROTTLE_SLOWING ? throttle->empty_us : 0;
}
void zn_throttle_appended(struct zn_throttle *throttle, uint64_t now_us);

#endif
