/* SPDX-License-Identifier: MIT */
/* The properties of the table of lives. */
#include "unit.h"

#include "cluster/core/life.h"

static unsigned reachable_from(enum zn_life start, enum zn_life avoided)
{
    unsigned reached = 1U << start;
    for (int round = 0; round < ZN_LIVES_N; round++)
        for (enum zn_life from = 0; from < ZN_LIVES_N; from++)
            for (enum zn_life to = 0; to < ZN_LIVES_N; to++)
                if ((reached & (1U << from)) && to != avoided && zn_life_may_follow(to, from))
                    reached |= 1U << to;
    return reached;
}

TEST(every_life_can_end_and_nothing_follows_the_end)
{
    for (enum zn_life life = 0; life < ZN_LIVES_N; life++) {
        assert_true(zn_life_may_follow(ZN_LIFE_ENDED, life));
        assert_int_equal(zn_life_may_follow(life, ZN_LIFE_ENDED), life == ZN_LIFE_ENDED);
    }
}

TEST(a_machine_can_become_a_member_from_every_other_life)
{
    for (enum zn_life life = 0; life < ZN_LIFE_ENDED; life++)
        assert_true(reachable_from(life, ZN_LIFE_ENDED) & (1U << ZN_LIFE_MEMBER));
}

TEST(a_fenced_machine_serves_again_only_after_a_join)
{
    const unsigned reached = reachable_from(ZN_LIFE_FENCED, ZN_LIFE_APPLYING);
    assert_int_equal(reached, (1U << ZN_LIFE_FENCED) | (1U << ZN_LIFE_ENDED));
}

/* Otherwise a write could be acknowledged, and then be set aside. */
TEST(a_machine_stops_taking_calls_before_its_data_is_due_to_be_set_aside)
{
    for (enum zn_life life = 0; life < ZN_LIVES_N; life++)
        if (life == ZN_LIFE_SWITCH_DUE || zn_life_may_follow(ZN_LIFE_SWITCH_DUE, life))
            assert_false(zn_life_traits(life)->takes_calls);
}

TEST(a_machine_that_takes_calls_also_votes)
{
    for (enum zn_life life = 0; life < ZN_LIVES_N; life++)
        assert_true(!zn_life_traits(life)->takes_calls || zn_life_traits(life)->votes);
}
