/* SPDX-License-Identifier: MIT */
/* When a node trims the heap, which it shares with the program. */
#include "unit.h"

#include "mesh/core/limits.h"
#include "mesh/loop/burst.h"
#include "mesh/loop/limits.h"

/* Returns the number of trims in so many periods. */
static int run(struct zn_burst *burst, int periods_n, uint64_t bytes, uint64_t freed_bytes)
{
    int trims_n = 0;
    for (int i = 0; i < periods_n; i++) {
        burst->period_bytes += bytes;
        if (zn_burst_tick(burst, burst->period_end_us))
            trims_n += zn_burst_should_trim(burst, freed_bytes);
        assert_false(zn_burst_tick(burst, burst->period_end_us - 1));
    }
    return trims_n;
}

TEST(a_trickle_causes_no_trim_and_no_wake_up)
{
    struct zn_burst burst = {0};
    assert_int_equal(run(&burst, 1000, ZN_IDLE_BYTES - 1, ZN_IDLE_BYTES - 1), 0);
    assert_int_equal(zn_burst_next_us(&burst), UINT64_MAX);
}

TEST(a_few_trims_follow_each_burst)
{
    struct zn_burst burst = {0};
    for (int i = 0; i < 2; i++) {
        assert_int_equal(run(&burst, 1000, ZN_IDLE_BYTES, 0), 0);
        assert_int_equal(zn_burst_next_us(&burst), burst.period_end_us);
        assert_int_equal(run(&burst, 1, ZN_IDLE_BYTES - 1, 0), 1);
        assert_int_equal(run(&burst, ZN_ORIGIN_KEEP_US / ZN_IDLE_PERIOD_US, 0, 0), 2);
        assert_int_equal(zn_burst_next_us(&burst), burst.period_end_us);
        assert_int_equal(run(&burst, 1000, 0, 0), 1);
        assert_int_equal(zn_burst_next_us(&burst), UINT64_MAX);
    }
}

TEST(a_replay_is_a_burst)
{
    struct zn_burst burst = {0};
    assert_int_equal(run(&burst, 1, 0, ZN_BURST_BYTES), 1);
}
