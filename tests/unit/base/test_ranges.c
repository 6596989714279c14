/* SPDX-License-Identifier: MIT */
/* Sets of ranges, and what a caller confirms with them. */
#include "unit.h"

#include "base/limits.h"
#include "base/rand.h"
#include "base/ranges.h"

/* At both ends of the numbers, of which there are too few to overflow the set. */
TEST(a_set_has_what_was_added)
{
    enum { N = 2 * ZN_RANGES_MAX };
    struct zn_rand rand;
    zn_rand_seed(&rand, 1);
    for (int round = 0; round < 1000; round++) {
        uint64_t base = round % 2 ? 1 : UINT64_MAX - (N - 1);
        struct zn_ranges set = {0};
        bool has[N] = {false};
        for (int step = 0; step < N; step++) {
            uint64_t length = 1 + zn_rand_below(&rand, 4);
            uint64_t first = zn_rand_below(&rand, (uint32_t)(N + 1 - length));
            const struct zn_range range = {base + first, base + first + length - 1};
            uint32_t position = zn_ranges_add(&set, range);
            assert_true(set.at[position].first <= range.first);
            assert_true(set.at[position].last >= range.last);
            uint32_t runs_n = 0;
            for (uint64_t i = 0; i < N; i++) {
                has[i] |= first <= i && i < first + length;
                runs_n += has[i] && (i == 0 || !has[i - 1]);
                assert_int_equal(zn_ranges_has(&set, base + i), has[i]);
            }
            assert_int_equal(set.n, runs_n);
        }
    }
}

static void assert_next(struct zn_confirmations *c, uint64_t first, uint64_t last)
{
    const struct zn_range range = zn_confirmations_next(c);
    assert_int_equal(range.first, first);
    assert_int_equal(range.last, last);
}

TEST(both_sides_of_a_gap_are_confirmed)
{
    struct zn_confirmations c = {0};
    assert_next(&c, 0, 0);
    zn_confirmations_add(&c, (struct zn_range){1, 4});
    zn_confirmations_add(&c, (struct zn_range){6, 9});
    assert_next(&c, 1, 4);
    assert_next(&c, 6, 9);
    assert_next(&c, 6, 9);
    zn_confirmations_add(&c, (struct zn_range){5, 5});
    assert_next(&c, 1, 9);
}

TEST(gaps_that_stay_hold_nothing_up)
{
    struct zn_confirmations c = {0};
    for (uint64_t seq = 1; seq < 10 * ZN_RANGES_MAX; seq += 2) {
        zn_confirmations_add(&c, (struct zn_range){seq, seq});
        (void)zn_confirmations_next(&c);
        assert_next(&c, seq, seq);
    }
}
