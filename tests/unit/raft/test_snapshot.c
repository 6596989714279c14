/* SPDX-License-Identifier: MIT */
/* Flow control of InstallSnapshot, at the follower. */
#include "unit.h"

#include "raft/internal.h"
#include "raft/limits.h"

#define CHUNK_BYTES 100

static struct zn_raft follower = {.role = ZN_RAFT_ROLE_FOLLOWER};

static void receive_chunk(uint64_t number)
{
    const struct zn_raft_install_snapshot request = {
        .last_index = 50,
        .last_term = 1,
        .offset = number * CHUNK_BYTES,
        .chunk_bytes = CHUNK_BYTES,
        .total_bytes = 10 * CHUNK_BYTES,
    };
    assert_true(zn_raft_recv_install_snapshot(&follower, &request));
}

static uint64_t acknowledged_bytes(void)
{
    struct zn_raft_message m;
    assert_true(zn_raft_next_install_snapshot_response(&follower, &m));
    return m.install_snapshot_response.next_offset;
}

/* A user would have seen: a replica whose disk is slower than its link has the snapshot in memory. */
TEST(the_leader_gets_credit_only_for_what_is_written)
{
    for (uint64_t number = 0; number < 3; number++) {
        receive_chunk(number);
        zn_raft_set_unwritten_chunks(&follower, (uint32_t)number + 1, (number + 1) * CHUNK_BYTES);
        assert_int_equal(acknowledged_bytes(), 0);
    }
    zn_raft_set_unwritten_chunks(&follower, 1, CHUNK_BYTES);
    assert_int_equal(acknowledged_bytes(), 2 * CHUNK_BYTES);
    zn_raft_set_unwritten_chunks(&follower, 0, 0);
    assert_int_equal(acknowledged_bytes(), 3 * CHUNK_BYTES);
}

/* ---- a faulty leader ---- */

static struct zn_raft *open_follower(void)
{
    struct zn_raft *r;
    assert_int_equal(zn_raft_open(&r, &(struct zn_raft_options){.state.member_id = 1}), 0);
    return r;
}

static bool takes(struct zn_raft *r, uint64_t index, uint64_t offset, uint64_t bytes)
{
    const struct zn_raft_message m = {
        .type = ZN_RAFT_MSG_INSTALL_SNAPSHOT,
        .from = 2,
        .to = 1,
        .term = 1,
        .install_snapshot = {.last_index = index,
                             .last_term = 1,
                             .offset = offset,
                             .chunk_bytes = bytes,
                             .total_bytes = 1 << 30},
    };
    return zn_raft_receive(r, 0, &m);
}

TEST(only_so_many_chunks_wait_for_the_disk)
{
    struct zn_raft *r = open_follower();
    uint32_t n = 0;
    for (; n < 1000 && takes(r, 50, n, 1); n++)
        zn_raft_set_unwritten_chunks(r, n + 1, n + 1);
    assert_int_equal(n, ZN_RAFT_UNWRITTEN_CHUNKS_MAX);
    assert_false(takes(r, 51, 0, 1));
    zn_raft_set_unwritten_chunks(r, n - 1, n - 1);
    assert_true(takes(r, 51, 0, 1));
    zn_raft_close(&r);
}

TEST(a_chunk_is_no_longer_than_a_correct_leader_makes_it)
{
    struct zn_raft *r = open_follower();
    assert_false(takes(r, 50, 0, ZN_RAFT_MESSAGE_BYTES_MAX + 1));
    assert_true(takes(r, 50, 0, ZN_RAFT_MESSAGE_BYTES_MAX));
    zn_raft_close(&r);
}
