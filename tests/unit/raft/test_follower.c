/* SPDX-License-Identifier: MIT */
/* The follower's cumulative responses to AppendEntries. */
#include "unit.h"

#include "raft/internal.h"

static const struct zn_raft_entry no_op = {.term = 1};

/* Returns the match index that the next responses acknowledge; 0: they acknowledge nothing. */
static uint64_t take_acknowledgement(struct zn_raft *r)
{
    uint64_t match_index = 0;
    for (struct zn_raft_message m; zn_raft_next_follower_response(r, &m);)
        if (m.append_entries_response.success)
            match_index = m.append_entries_response.match_index;
    return match_index;
}

/* Regression: a follower never caught up. The leader had missed an acknowledgement, and repeated
 * its probe together with each heartbeat. The heartbeat referred to the start of the leader's
 * memory and was rejected, and that rejection replaced the acknowledgement of the probe. */
TEST(a_rejected_heartbeat_does_not_hide_the_acknowledgement_of_a_retransmission)
{
    const struct zn_raft_append_entries probe = {.entries = &no_op, .entries_n = 1};
    const struct zn_raft_append_entries heartbeat = {.prev_log_index = 28, .prev_log_term = 1};
    struct zn_raft *r;
    assert_int_equal(zn_raft_open(&r, &(struct zn_raft_options){.state.member_id = 1}), 0);
    zn_raft_recv_append_entries(r, &probe);
    struct zn_raft_record record;
    assert_true(zn_raft_next_record(r, UINT64_MAX, &record));
    zn_raft_persisted(r, 0);
    assert_int_equal(take_acknowledgement(r), 1);

    zn_raft_recv_append_entries(r, &heartbeat);
    zn_raft_recv_append_entries(r, &probe);
    assert_int_equal(take_acknowledgement(r), 1);
    zn_raft_close(&r);
}

/* Returns whether the follower has stored the entry. Nothing is committed. */
static bool append(struct zn_raft *r, struct zn_raft_entry entry)
{
    const struct zn_raft_append_entries request = {
        .prev_log_index = r->log.last,
        .prev_log_term = zn_raft_log_last_term(&r->log),
        .entries = &entry,
        .entries_n = 1,
    };
    zn_raft_recv_append_entries(r, &request);
    return r->log.last > request.prev_log_index;
}

TEST(only_the_no_op_of_a_new_term_may_exceed_the_capacity)
{
    const struct zn_raft_options options = {.state = {.member_id = 1, .term = 200},
                                            .limits = {.log_entries = 16, .message_entries = 16}};
    struct zn_raft *r;
    assert_int_equal(zn_raft_open(&r, &options), 0);
    for (uint64_t term = 1; term <= 100; term++) {
        assert_true(append(r, (struct zn_raft_entry){.term = term}));
        (void)zn_raft_shrink(r, 0);
    }
    struct zn_raft_command *command = zn_raft_command_new((struct zmqnet_id){1, 1}, 1, NULL, 0);
    assert_false(append(r, (struct zn_raft_entry){.term = 100}));
    assert_false(append(r, (struct zn_raft_entry){.term = 101, .command = command}));
    zn_raft_command_drop(&command);

    /* The memory returns once the no-ops are committed and applied. */
    zn_raft_log_cover(&r->log, r->log.last);
    r->last_applied = r->commit_index = r->log.last;
    (void)zn_raft_shrink(r, 0);
    assert_in_range(r->log.allocated, 1, 16);
    zn_raft_close(&r);
}

TEST(a_full_follower_asks_for_dropped_entries_as_soon_as_it_has_room)
{
    const struct zn_raft_options options = {.state = {.member_id = 1, .term = 1},
                                            .limits = {.log_entries = 16, .message_entries = 16}};
    struct zn_raft_append_entries request = {
        .entries = &no_op, .entries_n = 1, .leader_commit = 99};
    struct zn_raft *r;
    assert_int_equal(zn_raft_open(&r, &options), 0);
    for (; request.prev_log_index == r->log.last; request.prev_log_index++) {
        zn_raft_recv_append_entries(r, &request);
        request.prev_log_term = 1;
    }
    struct zn_raft_record record;
    assert_true(zn_raft_next_record(r, UINT64_MAX, &record));
    zn_raft_persisted(r, 0);
    assert_int_equal(take_acknowledgement(r), r->log.last);

    r->last_applied = r->log.last;
    struct zn_raft_message m;
    assert_true(zn_raft_next_follower_response(r, &m));
    assert_false(m.append_entries_response.success);
    assert_int_equal(m.append_entries_response.rejection.prev_log_index, r->log.last + 1);
    assert_int_equal(m.append_entries_response.rejection.hint_index, r->log.last);
    assert_false(zn_raft_next_follower_response(r, &m));
    zn_raft_close(&r);
}
