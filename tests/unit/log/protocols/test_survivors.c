/* SPDX-License-Identifier: MIT */
/* Whose backup `zmqnet backup --survivors` takes. */
#include "unit.h"

#include "log/protocols/survivors.h"

enum { LOG = 7, OTHER_LOG };

#define STATE(term, index)                                                                         \
    {                                                                                              \
        ZN_LOG_HOLDS_STATE, LOG, term, index                                                       \
    }
#define CHOOSE(...)                                                                                \
    zn_survivors_choose((const struct zn_log_position[]){__VA_ARGS__},                             \
                        sizeof(const struct zn_log_position[]){__VA_ARGS__} /                      \
                            sizeof(struct zn_log_position))

TEST(the_term_counts_before_the_index)
{
    assert_int_equal(CHOOSE(STATE(1, 90), STATE(2, 10)), 1);
    assert_int_equal(CHOOSE(STATE(2, 11), STATE(2, 10), STATE(1, 90)), 0);
}

TEST(only_an_undiverged_state_will_do)
{
    assert_int_equal(CHOOSE({ZN_LOG_HOLDS_DIVERGED_STATE, LOG, 3, 9},
                            {ZN_LOG_HOLDS_POSITION, LOG, 3, 9},
                            {ZN_LOG_HOLDS_DISPUTED_STATE, LOG, 1, 1}),
                     2);
    assert_int_equal(CHOOSE({ZN_LOG_HOLDS_DIVERGED_STATE, LOG, 3, 9}, {0}), ZN_SURVIVORS_NONE);
}

TEST(a_replica_that_has_stopped_is_chosen_only_if_it_has_more)
{
    assert_int_equal(CHOOSE({ZN_LOG_HOLDS_STOPPED_STATE, LOG, 1, 9}, STATE(1, 9)), 1);
    assert_int_equal(CHOOSE(STATE(1, 9), {ZN_LOG_HOLDS_STOPPED_STATE, LOG, 1, 9}), 0);
    assert_int_equal(CHOOSE({ZN_LOG_HOLDS_STOPPED_STATE, LOG, 1, 9}, STATE(1, 8)), 0);
}

TEST(positions_of_different_logs_are_not_compared)
{
    assert_int_equal(CHOOSE({ZN_LOG_HOLDS_STATE, OTHER_LOG, 9, 9}, STATE(1, 2), STATE(1, 3)), 2);
    assert_int_equal(CHOOSE({ZN_LOG_HOLDS_STATE, OTHER_LOG, 9, 9}, STATE(1, 2)), ZN_SURVIVORS_TIE);
}
