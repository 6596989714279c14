/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include "mesh/peers/bitmap.h"
#include "mesh/peers/limits.h"

TEST(members_come_in_order_across_the_words)
{
    static const int members[] = {0, 63, 64, 127, 640, ZN_GROUPS_MAX - 1};
    struct zn_bitmap set = {0};
    size_t n = 0;
    assert_true(zn_bitmap_is_empty(&set));
    for (size_t i = 0; i < sizeof members / sizeof *members; i++)
        zn_bitmap_put(&set, members[i], true);
    assert_int_equal(zn_bitmap_count(&set), 6);
    ZN_BITMAP_EACH (member, &set) {
        assert_int_equal(member, members[n++]);
        zn_bitmap_put(&set, member, false);
    }
    assert_int_equal(n, 6);
    assert_true(zn_bitmap_is_empty(&set));
}

TEST(union_and_difference_have_the_right_members)
{
    struct zn_bitmap a = {0}, b = {0};
    zn_bitmap_put(&a, 1, true);
    zn_bitmap_put(&a, 700, true);
    zn_bitmap_put(&b, 700, true);
    zn_bitmap_put(&b, 701, true);
    const struct zn_bitmap rest = zn_bitmap_minus(&a, &b);
    assert_true(zn_bitmap_count(&rest) == 1 && zn_bitmap_has(&rest, 1));
    zn_bitmap_add_all(&a, &b);
    assert_int_equal(zn_bitmap_count(&a), 3);
}
