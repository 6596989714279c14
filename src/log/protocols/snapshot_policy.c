/* SPDX-License-Identifier: MIT */
#include "log/protocols/snapshot_policy.h"

#include <assert.h>

#include "base/hook.h"
#include "base/simulation.h"
#include "base/units.h"
#include "disk/files/limits.h"
#include "log/protocols/limits.h"
#include "raft/limits.h"

ZN_HOOKED(zn_snapshot_policy_due);

/* This many segments count as the minimum size of rule 1, however few entries they hold. Each
 * startup begins a new segment, so restarts would otherwise pile them up. */
#define SEGMENTS_MAX 32
/* Without an announcement for so many heartbeat intervals, a peer's snapshot has ended. */
#define SILENT_HEARTBEATS 3
/* The pause before a retry may grow to this length, however quickly the tries fail. */
#define QUICK_RETRY_US (16 * ZN_SECOND)
/* Whoever still needs a snapshot asks again within this time. */
#define DEMAND_US (10 * ZN_SECOND)

static uint64_t larger(uint64_t a, uint64_t b) { return a > b ? a : b; }

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }

/* Rule 3. The wait grows with the rank: of the replicas that waited for the same peer, the lowest
 * rank begins first, and the others hear its announcement in time. */
static bool is_peers_turn(const struct zn_snapshot_policy *policy,
                          const struct zn_snapshot_facts *facts)
{
    uint64_t silence_us = (SILENT_HEARTBEATS + facts->rank) * ZN_RAFT_HEARTBEAT_US;
    return policy->peer_us != 0 && facts->now_us < policy->peer_us + silence_us;
}

/* Rules 1 to 3, in bytes or in microseconds. */
static bool pays(const struct zn_snapshot_policy *policy, const struct zn_snapshot_facts *facts,
                 uint64_t saving, uint64_t saving_min, uint64_t cost)
{
    uint64_t base = larger(saving_min, ZN_SNAPSHOT_FACTOR * cost);
    uint64_t threshold = base + base / 4 * facts->rank / facts->members_n;
    if (is_peers_turn(policy, facts)) {
        ZN_SOMETIMES(saving >= threshold, "a snapshot waits for that of a peer");
        threshold += base / 2;
    }
    return saving >= threshold;
}

enum zn_snapshot_cause zn_snapshot_policy_due(const struct zn_snapshot_policy *policy,
                                              const struct zn_snapshot_facts *facts)
{
    assert(facts->rank < facts->members_n);
    if (facts->applied_index <= facts->snapshot_index)
        return ZN_SNAPSHOT_CAUSE_NONE;
    if (zn_snapshot_policy_is_paused(policy, facts->now_us))
        return ZN_SNAPSHOT_CAUSE_NONE;
    uint64_t wanted_index = policy->wanted_index;
    if (facts->snapshot_index < wanted_index && wanted_index <= facts->applied_index)
        return ZN_SNAPSHOT_CAUSE_PROGRAM;
    if (facts->is_short_of_room || facts->segments_n >= ZN_WAL_SEGMENTS_MAX / 2)
        return ZN_SNAPSHOT_CAUSE_DISK;
    if (policy->failures_n > 0 && !policy->was_copy)
        return facts->now_us < policy->retry_pause.end_us ? ZN_SNAPSHOT_CAUSE_NONE
                                                          : ZN_SNAPSHOT_CAUSE_RETRY;
    uint64_t bytes_min = facts->wal_bytes_min != 0 ? facts->wal_bytes_min : ZN_SNAPSHOT_WAL_BYTES;
    uint64_t wal_bytes = larger(facts->wal_bytes, facts->segments_n * (bytes_min / SEGMENTS_MAX));
    if (pays(policy, facts, wal_bytes, bytes_min, facts->snapshot_bytes))
        return ZN_SNAPSHOT_CAUSE_SIZE;
    if (pays(policy, facts, policy->replay_us, ZN_SNAPSHOT_REPLAY_US, policy->cost_us))
        return ZN_SNAPSHOT_CAUSE_TIME;
    return ZN_SNAPSHOT_CAUSE_NONE;
}

void zn_snapshot_policy_captured(struct zn_snapshot_policy *policy)
{
    policy->captured_us = policy->replay_us;
}

void zn_snapshot_policy_succeeded(struct zn_snapshot_policy *policy, uint64_t cost_us)
{
    assert(policy->captured_us <= policy->replay_us);
    policy->replay_us -= policy->captured_us;
    policy->captured_us = 0;
    policy->failures_n = 0;
    if (cost_us != 0)
        policy->cost_us = cost_us;
}

static void double_pause(struct zn_snapshot_pause *pause, uint64_t limit_us, uint64_t now_us)
{
    limit_us = smaller(limit_us, ZN_SNAPSHOT_PAUSE_MAX_US);
    pause->length_us = larger(smaller(2 * pause->length_us, limit_us), ZN_RAFT_RETRY_US);
    pause->end_us = now_us + pause->length_us;
}

void zn_snapshot_policy_failed(struct zn_snapshot_policy *policy, bool is_copy, uint64_t cost_us,
                               uint64_t now_us)
{
    if (policy->failures_n == 0) {
        policy->pause.length_us = 0;
        policy->retry_pause.length_us = 0;
    }
    double_pause(&policy->pause, cost_us, now_us);
    double_pause(&policy->retry_pause, larger(ZN_SNAPSHOT_PAUSE_FACTOR * cost_us, QUICK_RETRY_US),
                 now_us);
    policy->failures_n++;
    policy->captured_us = 0;
    policy->was_copy = is_copy;
    if (!is_copy)
        policy->wanted_index = 0; /* the retry serves the program, too */
}

void zn_snapshot_policy_tick(struct zn_snapshot_policy *policy, bool is_all_covered,
                             uint64_t now_us)
{
    if ((policy->was_copy || is_all_covered) && now_us >= policy->retry_pause.end_us + DEMAND_US)
        policy->failures_n = 0;
}

void zn_snapshot_policy_installed(struct zn_snapshot_policy *policy)
{
    policy->replay_us = 0;
    policy->captured_us = 0;
}
