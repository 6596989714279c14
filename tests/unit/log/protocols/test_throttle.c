/* SPDX-License-Identifier: MIT */
/* The rules of log/protocols/throttle.h, at the leader in slot 0, with a follower in slot 1. */
#include "unit.h"

#include "base/units.h"
#include "log/protocols/throttle.h"

static struct zn_roster roster;
static struct zn_throttle throttle;
static struct zn_throttle_facts facts;

/* The follower begins far behind. */
static void begin(enum zmqnet_role role, bool has_backlog, bool needs_witness)
{
    static struct zn_replica replicas[2];
    roster = (struct zn_roster){.n = 2, .replicas = replicas};
    roster.replicas[0].member.role = ZMQNET_ROLE_MEMBER;
    roster.replicas[1].member.role = role;
    facts = (struct zn_throttle_facts){
        .roster = &roster,
        .now_us = 100 * ZN_SECOND,
        .commit_index = 10000,
        .needs_witness = needs_witness,
        .has_backlog[1] = has_backlog,
        .progress[1].is_active = true,
    };
    zn_throttle_reset(&throttle);
    zn_throttle_sample(&throttle, &facts);
}

static void pass(unsigned seconds, uint64_t writers_per_s, uint64_t follower_per_s)
{
    for (unsigned i = 0; i < seconds; i++) {
        facts.now_us += ZN_SECOND;
        facts.commit_index += writers_per_s;
        facts.progress[1].match_index += follower_per_s;
        assert_true(zn_throttle_is_sample_due(&throttle, facts.now_us));
        zn_throttle_sample(&throttle, &facts);
    }
}

/* How many entries writers without end get in during the next second. */
static uint64_t admitted_per_s(void)
{
    uint64_t n = 0;
    for (uint64_t at_us = facts.now_us; at_us < facts.now_us + ZN_SECOND; at_us += ZN_MS)
        for (; at_us >= zn_throttle_next_us(&throttle); n++)
            zn_throttle_appended(&throttle, at_us);
    return n;
}

TEST(writers_are_slowed_until_the_follower_has_caught_up)
{
    begin(ZMQNET_ROLE_MEMBER, true, false);
    pass(2, 100, 100);
    assert_int_equal(throttle.state, ZN_THROTTLE_SLOWING);
    assert_int_equal(throttle.slot, 1);
    assert_int_equal(admitted_per_s(), 50);
    pass(99, 50, 150);
    assert_int_equal(throttle.state, ZN_THROTTLE_SLOWING);
    pass(1, 50, 150);
    assert_int_equal(throttle.state, ZN_THROTTLE_IDLE);
}

TEST(writers_keep_a_quarter_of_their_rate_beside_a_witness)
{
    begin(ZMQNET_ROLE_MEMBER, false, true);
    pass(2, 400, 10);
    assert_int_equal(admitted_per_s(), 100);
}

/* The follower's rate is that of one second, which may have been a lucky one. */
TEST(the_quarter_is_tried_before_giving_up)
{
    begin(ZMQNET_ROLE_MEMBER, true, true);
    pass(2, 100, 90);
    pass(4, 45, 40);
    assert_int_equal(throttle.state, ZN_THROTTLE_SLOWING);
    assert_int_equal(throttle.entry_us, ZN_SECOND / 25);
    pass(4, 25, 20);
    assert_int_equal(throttle.state, ZN_THROTTLE_GIVEN_UP);
}

TEST(throttling_that_does_not_help_ends_for_a_minute)
{
    begin(ZMQNET_ROLE_LEARNER, true, false);
    pass(2, 100, 80);
    pass(4, 50, 80); /* it gains, but its limit is its own */
    assert_int_equal(throttle.state, ZN_THROTTLE_GIVEN_UP);
    assert_int_equal(zn_throttle_next_us(&throttle), 0);
    pass(59, 100, 80);
    assert_int_equal(throttle.state, ZN_THROTTLE_GIVEN_UP);
    pass(3, 100, 80);
    assert_int_equal(throttle.state, ZN_THROTTLE_SLOWING);
}

TEST(throttling_ends_when_the_follower_stands_still)
{
    begin(ZMQNET_ROLE_MEMBER, true, false);
    pass(2, 100, 100);
    pass(1, 50, 0);
    assert_int_equal(throttle.state, ZN_THROTTLE_IDLE);
}

static void assert_never_slowed(uint64_t follower_per_s)
{
    for (int i = 0; i < 10; i++) {
        pass(1, 100, follower_per_s);
        assert_int_equal(throttle.state, ZN_THROTTLE_IDLE);
    }
}

TEST(nobody_else_slows_the_writers)
{
    begin(ZMQNET_ROLE_OBSERVER, true, false);
    assert_never_slowed(100);
    begin(ZMQNET_ROLE_MEMBER, false, false); /* the leader's link is not the limit */
    assert_never_slowed(100);
    begin(ZMQNET_ROLE_MEMBER, true, true); /* it makes no progress */
    assert_never_slowed(0);
    begin(ZMQNET_ROLE_MEMBER, true, true); /* it gains by itself */
    assert_never_slowed(200);
}
