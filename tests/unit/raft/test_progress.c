/* SPDX-License-Identifier: MIT */
/* What a leader takes to be in flight, and so retransmits. */
#include "unit.h"

#include "raft/progress.h"

/* The last chunk is acknowledged only as an installed snapshot. */
static struct zn_raft_progress with_last_chunk_sent(void)
{
    const struct zn_raft_snapshot snapshot = {.index = 10, .term = 1, .bytes = 100};
    struct zn_raft_progress p = {0};
    zn_raft_progress_to_snapshot(&p, &snapshot, 0);
    zn_raft_progress_ack_chunks(&p, 50, 0);
    p.sent_bytes = snapshot.bytes;
    assert_true(zn_raft_progress_has_in_flight(&p));
    return p;
}

TEST(no_chunk_is_in_flight_after_the_transfer)
{
    struct zn_raft_progress p = with_last_chunk_sent();
    zn_raft_progress_ack_entries(&p, 10, 0);
    assert_false(zn_raft_progress_has_in_flight(&p));
}

TEST(nor_in_a_later_term)
{
    struct zn_raft_progress p = with_last_chunk_sent();
    zn_raft_progress_reset(&p, ZN_RAFT_PROGRESS_REPLICATE, 1, 0);
    assert_false(zn_raft_progress_has_in_flight(&p));
}
