/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include "base/limits.h"
#include "base/units.h"
#include "raft/clock.h"
#include "raft/limits.h"

#define NOW (1800000000 * ZN_SECOND)
#define Y1970 UINT64_C(1)
#define Y2100 (4102444800 * ZN_SECOND)

static struct zn_raft_clock c;

/* Returns the set of their slots. */
static uint64_t show(const uint64_t *times_us, size_t n)
{
    c = (struct zn_raft_clock){0};
    for (size_t slot = 0; slot < n; slot++)
        zn_raft_clock_report(&c, (int)slot, times_us[slot]);
    zn_raft_clock_advance(&c, 0);
    return UINT64_MAX >> (64 - n);
}

#define SHOW(...) show((uint64_t[]){__VA_ARGS__}, sizeof((uint64_t[]){__VA_ARGS__}) / 8)
#define MAJORITY(...) zn_raft_clock_majority_us(&c, SHOW(__VA_ARGS__))

TEST(a_minority_changes_nothing)
{
    assert_int_equal(MAJORITY(Y2100, NOW, NOW + 1), NOW + 1);
    assert_int_equal(MAJORITY(NOW + 1, Y1970, NOW), NOW);
    assert_int_equal(MAJORITY(NOW, NOW, Y1970, NOW), NOW);
    assert_int_equal(MAJORITY(Y2100, NOW, Y2100, NOW), NOW);
    assert_int_equal(MAJORITY(Y2100, NOW, NOW, Y1970, NOW), NOW);
}

TEST(a_sole_voter_is_trusted_and_of_two_the_slower)
{
    assert_int_equal(MAJORITY(Y2100), Y2100);
    assert_int_equal(MAJORITY(Y2100, NOW), NOW);
    assert_int_equal(MAJORITY(NOW, Y1970), Y1970);
}

TEST(only_voters_that_have_reported_count)
{
    assert_int_equal(MAJORITY(Y2100, 0, 0), 0);
    assert_int_equal(MAJORITY(Y2100, 0, NOW), NOW);
    SHOW(Y2100, Y2100, NOW);
    assert_int_equal(zn_raft_clock_majority_us(&c, 4), NOW);
    assert_int_equal(zn_raft_clock_majority_us(&c, 0), 0);
}

TEST(the_latest_report_advances_but_not_by_a_pause_before_it)
{
    SHOW(NOW, Y2100, 0);
    zn_raft_clock_report(&c, 1, NOW + 1000);
    assert_int_equal(zn_raft_clock_read_us(&c, 1), NOW + 1000);
    zn_raft_clock_advance(&c, 1000);
    zn_raft_clock_advance(&c, 1007);
    assert_int_equal(zn_raft_clock_read_us(&c, 0), NOW + 1007);
    assert_int_equal(zn_raft_clock_read_us(&c, 1), NOW + 1007);
    assert_int_equal(zn_raft_clock_read_us(&c, 2), 0);
}

TEST(stale_reports_are_forgotten)
{
    SHOW(Y2100, NOW);
    zn_raft_clock_report(&c, 1, NOW);
    zn_raft_clock_advance(&c, 1);
    zn_raft_clock_advance(&c, 1 + ZN_RAFT_CLOCK_STALE_US);
    zn_raft_clock_forget_stale(&c);
    assert_int_equal(zn_raft_clock_read_us(&c, 0), 0);
    assert_int_equal(zn_raft_clock_read_us(&c, 1), NOW + ZN_RAFT_CLOCK_ADVANCE_US);
}

/* Slot 0 is the leader, whose wall clock and monotonic clock jump together. Slot 2 is silent. */
TEST(a_fast_leader_advances_the_others_only_by_the_limit)
{
    const uint64_t jump_us = Y2100 - NOW;
    uint64_t voters = SHOW(NOW, NOW, NOW);
    zn_raft_clock_report(&c, 0, NOW + jump_us);
    zn_raft_clock_report(&c, 1, NOW + 5);
    zn_raft_clock_advance(&c, jump_us);
    assert_int_equal(zn_raft_clock_majority_us(&c, voters), NOW + ZN_RAFT_CLOCK_ADVANCE_US);
}

TEST(a_report_from_quiescence_advances_from_its_date)
{
    SHOW(NOW, 0);
    zn_raft_clock_report(&c, 1, Y2100);
    zn_raft_clock_report_dated(&c, 1, NOW, 1000);
    assert_int_equal(zn_raft_clock_read_us(&c, 1), NOW);
    zn_raft_clock_advance(&c, 1007);
    assert_int_equal(zn_raft_clock_read_us(&c, 1), NOW + 7);
    zn_raft_clock_advance(&c, Y2100);
    assert_int_equal(zn_raft_clock_read_us(&c, 1), NOW + ZN_RAFT_CLOCK_ADVANCE_US);
}

TEST(a_silent_peer_is_not_skewed)
{
    uint64_t voters = SHOW(NOW, NOW, NOW);
    zn_raft_clock_report(&c, 0, NOW + 60 * ZN_SECOND);
    zn_raft_clock_report(&c, 1, NOW + 60 * ZN_SECOND);
    zn_raft_clock_advance(&c, 60 * ZN_SECOND);
    assert_int_equal(zn_raft_clock_skew_us(&c, voters, 2), 0);
}

TEST(no_report_overflows)
{
    SHOW(NOW);
    for (int slot = 0; slot < ZN_RAFT_PEERS_MAX; slot++)
        zn_raft_clock_report(&c, slot, UINT64_MAX);
    zn_raft_clock_advance(&c, 1);
    zn_raft_clock_advance(&c, 100);
    assert_true(zn_raft_clock_majority_us(&c, UINT64_MAX) > Y2100);
}

TEST(a_clock_is_skewed_unless_a_majority_is_near)
{
    SHOW(NOW, NOW + 3, Y2100, 0);
    assert_int_equal(zn_raft_clock_skew_us(&c, 7, 0), 3);
    assert_int_equal(zn_raft_clock_skew_us(&c, 7, 2), Y2100 - NOW - 3);
    assert_int_equal(zn_raft_clock_skew_us(&c, 7, 3), 0);
    assert_int_equal(zn_raft_clock_skew_us(&c, 5, 0), Y2100 - NOW); /* two voters */
    assert_int_equal(zn_raft_clock_skew_us(&c, 1, 2), Y2100 - NOW); /* a learner */
    assert_int_equal(zn_raft_clock_skew_us(&c, 9, 2), 0);           /* no majority is known */
}
