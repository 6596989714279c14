/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include "base/limits.h"
#include "mesh/core/tries.h"

TEST(a_call_was_never_applied_only_if_every_try_was_refused)
{
    struct zn_tries tries = {0};
    assert_int_equal(zn_tries_failure(&tries, ZMQNET_ECLOSED), ZMQNET_ECLOSED);
    zn_tries_sent(&tries);
    zn_tries_sent(&tries);
    zn_tries_failed(&tries, ZMQNET_ENOLEADER);
    assert_int_equal(zn_tries_failure(&tries, ZMQNET_ECLOSED), ZMQNET_EUNKNOWN);
    zn_tries_refused(&tries, 1);
    assert_int_equal(zn_tries_failure(&tries, ZMQNET_ECLOSED), ZMQNET_ECLOSED);
}

TEST(no_refusal_removes_the_doubt_about_an_earlier_try)
{
    struct zn_tries tries = {0};
    zn_tries_sent(&tries);
    zn_tries_failed(&tries, ZMQNET_EUNKNOWN);
    zn_tries_sent(&tries);
    zn_tries_refused(&tries, UINT64_MAX);
    assert_true(zn_tries_may_be_applied(&tries));
}

TEST(surplus_refusals_do_not_cover_later_tries)
{
    struct zn_tries tries = {0};
    zn_tries_sent(&tries);
    zn_tries_refused(&tries, UINT64_C(1) << 32);
    assert_false(zn_tries_may_be_applied(&tries));
    zn_tries_sent(&tries);
    assert_true(zn_tries_may_be_applied(&tries));
}

TEST(each_candidate_is_asked_once_starting_at_the_preferred_one)
{
    static const int order[] = {70, ZN_REPLICAS_MAX - 1, 2};
    struct zn_set candidates = {0};
    struct zn_set asked = {0};
    for (size_t i = 0; i < 3; i++)
        zn_set_add(&candidates, order[i]);
    assert_int_equal(zn_tries_next_replica(candidates, asked, ZN_REPLICAS_MAX), 2);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(zn_tries_next_replica(candidates, asked, 3), order[i]);
        zn_set_add(&asked, order[i]);
    }
    assert_int_equal(zn_tries_next_replica(candidates, asked, 3), -1);
}
