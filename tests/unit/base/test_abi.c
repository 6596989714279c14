/* SPDX-License-Identifier: MIT */
/* Structs of callers that are older or newer than the library. */
#include "unit.h"

#include "base/abi.h"
#include "base/limits.h"
#include "zmqnet_raft.h"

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
    return zn_abi_copy_in(&ours, sizeof ours, theirs, sizeof(struct first));
}

TEST(missing_members_are_zero)
{
    assert_int_equal(copy_in(NULL), 0);
    assert_true(ours.a == 0 && ours.b == 0);
    assert_int_equal(copy_in(&(struct third){0, 1, 2, 3}), 0);
    assert_true(ours.a == 1 && ours.b == 0);
    assert_int_equal(copy_in(&(struct third){sizeof(struct first), 1, 2, 3}), 0);
    assert_true(ours.a == 1 && ours.b == 0);
}

TEST(unknown_members_have_to_be_zero)
{
    assert_int_equal(copy_in(&(struct third){sizeof(struct third), 1, 2, 0}), 0);
    assert_true(ours.size == sizeof ours && ours.a == 1 && ours.b == 2);
    assert_int_equal(copy_in(&(struct third){sizeof(struct third), 1, 2, 3}), ZMQNET_EINVAL);
}

TEST(impossible_sizes_are_refused)
{
    static struct third large[ZN_STRUCT_BYTES_MAX] = {{.size = ZN_STRUCT_BYTES_MAX + 1}};
    assert_int_equal(copy_in(large), ZMQNET_EINVAL);
    assert_int_equal(copy_in(&(struct third){.size = sizeof(struct first) - 1}), ZMQNET_EINVAL);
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

/* Otherwise the library would ignore a new member. CONTRIBUTING.md says what to do. */
TEST(the_latest_sizes_cover_the_structs)
{
    assert_int_equal(ZN_OPTIONS_SIZE_0_5, sizeof(struct zmqnet_options));
    assert_int_equal(ZN_CHANNEL_OPTIONS_SIZE_0_5, sizeof(struct zmqnet_channel_options));
    assert_int_equal(ZN_CALLBACKS_SIZE_0_5, sizeof(struct zmqnet_callbacks));
    assert_int_equal(ZN_CALL_SIZE_0_5, sizeof(struct zmqnet_call));
    assert_int_equal(ZN_RAFT_OPTIONS_SIZE_0_5, sizeof(struct zmqnet_raft_options));
    assert_int_equal(ZN_RAFT_CALL_SIZE_0_5, sizeof(struct zmqnet_raft_call));
}
