/* SPDX-License-Identifier: MIT */
/* Flow control of InstallSnapshot, at the follower. */
#include "unit.h"

#include "raft/internal.h"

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
        zn_raft_set_unwritten_chunks(&follower, (number + 1) * CHUNK_BYTES);
        assert_int_equal(acknowledged_bytes(), 0);
    }
    zn_raft_set_unwritten_chunks(&follower, CHUNK_BYTES);
    assert_int_equal(acknowledged_bytes(), 2 * CHUNK_BYTES);
    zn_raft_set_unwritten_chunks(&follower, 0);
    assert_int_equal(acknowledged_bytes(), 3 * CHUNK_BYTES);
}
