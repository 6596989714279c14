/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include "base/units.h"
#include "disk/files/limits.h"
#include "log/protocols/snapshot_policy.h"
#include "raft/limits.h"

#define MIB (UINT64_C(1) << 20)
#define assert_due(cause)                                                                          \
    assert_int_equal(zn_snapshot_policy_due(&policy, &facts), ZN_SNAPSHOT_CAUSE_##cause)

static const struct zn_snapshot_facts quiet = {
    .now_us = ZN_SECOND,
    .applied_index = 100000000,
    .snapshot_index = 10,
    .members_n = 3,
};

TEST(the_wal_has_to_outgrow_the_snapshot)
{
    struct zn_snapshot_policy policy = {0};
    struct zn_snapshot_facts facts = quiet;
    facts.wal_bytes = 64 * MIB - 1;
    assert_due(NONE);
    facts.wal_bytes++;
    assert_due(SIZE);
    facts.snapshot_bytes = 1000 * MIB;
    facts.wal_bytes = 4000 * MIB - 1;
    facts.segments_n = 250;
    assert_due(NONE);
    facts.wal_bytes++;
    assert_due(SIZE);
    facts.applied_index = facts.snapshot_index;
    assert_due(NONE);
}

TEST(segments_are_bounded_however_empty)
{
    struct zn_snapshot_policy policy = {0};
    struct zn_snapshot_facts facts = quiet;
    facts.segments_n = 32;
    assert_due(SIZE);
    facts.snapshot_bytes = MIB * MIB;
    facts.segments_n = ZN_WAL_SEGMENTS_MAX / 2;
    assert_due(DISK);
}

TEST(a_replay_has_to_take_longer_than_snapshots)
{
    struct zn_snapshot_policy policy = {0};
    struct zn_snapshot_facts facts = quiet;
    zn_snapshot_policy_time_apply(&policy, 10 * ZN_SECOND - 1);
    assert_due(NONE);
    zn_snapshot_policy_time_apply(&policy, 1);
    assert_due(TIME);
    zn_snapshot_policy_captured(&policy);
    zn_snapshot_policy_time_apply(&policy, 5 * ZN_SECOND); /* counts towards the next */
    zn_snapshot_policy_succeeded(&policy, 5 * ZN_SECOND);
    zn_snapshot_policy_time_apply(&policy, 15 * ZN_SECOND - 1);
    assert_due(NONE);
    zn_snapshot_policy_time_apply(&policy, 1);
    assert_due(TIME);
    zn_snapshot_policy_captured(&policy);
    zn_snapshot_policy_installed(&policy);
    assert_due(NONE);
    zn_snapshot_policy_succeeded(&policy, ZN_SECOND);
    assert_due(NONE);
}

TEST(a_disk_that_is_short_of_room_waits_for_no_peer)
{
    struct zn_snapshot_policy policy = {.peer_us = quiet.now_us};
    struct zn_snapshot_facts facts = quiet;
    facts.snapshot_bytes = 1000 * MIB;
    assert_due(NONE);
    facts.is_short_of_room = true;
    assert_due(DISK);
}

/* A snapshot takes 4 s, and is due after 20 s: without announcements they would often overlap. */
TEST(replicas_take_turns_for_good)
{
    struct zn_snapshot_policy policies[3] = {0};
    uint64_t begun_us[3] = {0};
    uint64_t end_us = 0;
    unsigned writer = 0;
    unsigned taken_n = 0;
    for (uint64_t now_us = 0; now_us < 3600 * ZN_SECOND; now_us += 10 * ZN_MS) {
        for (unsigned rank = 0; rank < 3; rank++) {
            if (rank != writer && now_us < end_us &&
                (now_us - begun_us[writer]) % ZN_RAFT_HEARTBEAT_US == 0)
                policies[rank].peer_us = now_us;
            struct zn_snapshot_facts facts = quiet;
            facts.now_us = now_us;
            facts.rank = rank;
            facts.wal_bytes = (now_us - begun_us[rank]) * 64 * MIB / (20 * ZN_SECOND);
            if (zn_snapshot_policy_due(&policies[rank], &facts) == ZN_SNAPSHOT_CAUSE_NONE)
                continue;
            assert_true(now_us >= end_us);
            writer = rank;
            begun_us[rank] = now_us;
            end_us = now_us + 4 * ZN_SECOND;
            taken_n++;
        }
    }
    assert_true(taken_n > 400);
}

TEST(a_peer_delays_a_snapshot_by_half_at_most)
{
    struct zn_snapshot_policy policy = {.peer_us = quiet.now_us};
    struct zn_snapshot_facts facts = quiet;
    facts.wal_bytes = 96 * MIB - 1;
    assert_due(NONE);
    facts.wal_bytes++;
    assert_due(SIZE);
}

TEST(tries_back_off_by_their_cost)
{
    static const struct {
        uint64_t cost_s, pause_s;
    } tries[] = {{60, 1},  {0, 2},    {3, 4},    {0, 8},    {0, 16},   {0, 16}, {3, 30},
                 {90, 60}, {90, 120}, {90, 240}, {90, 480}, {90, 600}, {0, 16}};
    struct zn_snapshot_policy policy = {.wanted_index = 11};
    struct zn_snapshot_facts facts = quiet;
    facts.wal_bytes = 900 * MIB;
    for (size_t i = 0; i < sizeof tries / sizeof *tries; i++) {
        zn_snapshot_policy_failed(&policy, false, tries[i].cost_s * ZN_SECOND, facts.now_us);
        facts.now_us += tries[i].pause_s * ZN_SECOND - 1;
        assert_due(NONE);
        facts.now_us++;
        assert_due(RETRY);
    }
    zn_snapshot_policy_succeeded(&policy, 1);
    assert_due(SIZE);
}

TEST(a_tight_disk_waits_a_second_and_at_most_as_long_as_the_try)
{
    static const uint64_t pauses_s[] = {1, 2, 4, 5, 5};
    struct zn_snapshot_policy policy = {0};
    struct zn_snapshot_facts facts = quiet;
    facts.is_short_of_room = true;
    for (int streak = 0; streak < 2; streak++) {
        for (size_t i = 0; i < sizeof pauses_s / sizeof *pauses_s; i++) {
            zn_snapshot_policy_failed(&policy, false, 5 * ZN_SECOND, facts.now_us);
            facts.now_us += pauses_s[i] * ZN_SECOND - 1;
            assert_due(NONE);
            facts.now_us++;
            assert_due(DISK);
        }
        zn_snapshot_policy_succeeded(&policy, 1);
    }
}

TEST(the_program_waits_for_its_entry_and_for_the_short_pause)
{
    struct zn_snapshot_policy policy = {0};
    struct zn_snapshot_facts facts = quiet;
    zn_snapshot_policy_failed(&policy, false, 5 * ZN_SECOND, facts.now_us);
    zn_snapshot_policy_failed(&policy, false, 0, facts.now_us);
    policy.wanted_index = facts.applied_index;
    facts.now_us += ZN_SECOND - 1;
    assert_due(NONE);
    facts.now_us++;
    assert_due(PROGRAM);
    policy.wanted_index++;
    assert_due(NONE);
}

TEST(a_failed_copy_is_not_retried_and_holds_up_no_compaction)
{
    struct zn_snapshot_policy policy = {0};
    struct zn_snapshot_facts facts = quiet;
    zn_snapshot_policy_failed(&policy, true, 5 * ZN_SECOND, facts.now_us);
    facts.now_us += 5 * ZN_SECOND;
    facts.wal_bytes = 64 * MIB;
    assert_due(SIZE);
    facts.wal_bytes = 0;
    facts.now_us = policy.retry_pause.end_us;
    assert_due(NONE);
}

TEST(a_failure_lapses_only_if_nothing_is_left_to_retry)
{
    for (int i = 0; i < 4; i++) {
        bool is_copy = i & 1, is_all_covered = i & 2;
        struct zn_snapshot_policy policy = {0};
        zn_snapshot_policy_failed(&policy, is_copy, 0, 0);
        zn_snapshot_policy_tick(&policy, is_all_covered, policy.retry_pause.end_us);
        assert_int_equal(policy.failures_n, 1);
        zn_snapshot_policy_tick(&policy, is_all_covered, 60 * ZN_SECOND);
        assert_int_equal(policy.failures_n, !is_copy && !is_all_covered);
    }
}
