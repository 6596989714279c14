/* SPDX-License-Identifier: MIT */
/* The structs that a caller allocates. */
#include "unit.h"

#include "base/abi.h"

struct first {
    size_t size;
    size_t a;
};
struct second {
    size_t size;
    size_t a, b;
};
struct third {
    size_t size;
    size_t a, b, c;
};

static struct second ours;

static int copy_in(const void *theirs)
{
    memset(&ours, 0xff, sizeof ours);
    return zn_abi_copy_in(&ours, sizeof ours, theirs);
}

TEST(a_struct_is_copied_whole)
{
    assert_int_equal(copy_in(NULL), 0);
    assert_true(ours.a == 0 && ours.b == 0);
    assert_int_equal(copy_in(&(struct second){0, 1, 2}), 0);
    assert_true(ours.a == 1 && ours.b == 2);
    assert_int_equal(copy_in(&(struct second){sizeof(struct second), 3, 4}), 0);
    assert_true(ours.a == 3 && ours.b == 4);
}

TEST(any_other_size_is_refused)
{
    assert_int_equal(copy_in(&(struct third){.size = sizeof(struct first)}), ZMQNET_EINVAL);
    assert_int_equal(copy_in(&(struct third){.size = sizeof(struct third)}), ZMQNET_EINVAL);
}

TEST(results_are_cut_or_padded)
{
    const struct second result = {0, 1, 2};
    struct third theirs = {9, 9, 9, 9};
    zn_abi_copy_out(&theirs, sizeof(struct first), &result, sizeof result);
    assert_true(theirs.a == 1 && theirs.b == 9);
    zn_abi_copy_out(&theirs, sizeof theirs, &result, sizeof result);
    assert_true(theirs.b == 2 && theirs.c == 0);
}
