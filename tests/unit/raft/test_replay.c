/* SPDX-License-Identifier: MIT */
/* A start with a WAL that is longer than the log in memory. */
#include "unit.h"

#include "raft/internal.h"

#define CAPACITY 64
#define LOG_BYTES 4000
#define SNAPSHOT_INDEX 10

static struct zn_raft_command *configuration_with(enum zmqnet_role role)
{
    const struct zn_raft_configuration conf = {
        .n = 2, .members = {{.id = 1, .role = role}, {.id = 2, .role = ZMQNET_ROLE_MEMBER}}};
    return zn_raft_configuration_encode(&conf);
}

static struct zn_raft *open_raft(void)
{
    struct zn_raft *r;
    struct zn_raft_options options = {
        .limits = {.log_entries = CAPACITY, .log_bytes = LOG_BYTES, .message_entries = 4},
        .state = {.term = 1, .member_id = 1},
        .snapshot = {SNAPSHOT_INDEX, 1, 1},
        .configuration = configuration_with(ZMQNET_ROLE_MEMBER),
    };
    assert_int_equal(zn_raft_open(&r, &options), 0);
    zn_raft_command_drop(&options.configuration);
    return r;
}

static int replay(struct zn_raft *r, uint64_t first, uint32_t n, uint32_t bytes, uint64_t commit)
{
    struct zn_raft_command *command = zn_raft_command_new((struct zmqnet_id){1, 1}, 1, NULL, bytes);
    struct zn_raft_entry entries[CAPACITY];
    for (uint32_t i = 0; i < n; i++)
        entries[i] = (struct zn_raft_entry){1, command, 0};
    const struct zn_raft_record record = {
        .state = {.term = 1, .member_id = 1},
        .first_index = first,
        .prev_term = 1,
        .entries = entries,
        .entries_n = n,
        .commit_index = commit,
    };
    int rc = zn_raft_replay(r, &record);
    zn_raft_command_drop(&command);
    return rc;
}

static struct zn_raft *open_with_1000_entries(uint32_t bytes)
{
    struct zn_raft *r = open_raft();
    for (uint64_t index = SNAPSHOT_INDEX + 1; index <= 1000; index++)
        assert_int_equal(replay(r, index, 1, bytes, index - 1), 0);
    return r;
}

TEST(a_quarter_of_the_entries_stays_in_memory)
{
    struct zn_raft *r = open_with_1000_entries(1);
    assert_int_equal(zn_raft_replay_index(r), 1000 - CAPACITY / 4);
    assert_int_equal(zn_raft_next_to_apply(r), SNAPSHOT_INDEX + 1);
    assert_int_equal(zn_raft_shrink(r, 0), 0);
    zn_raft_close(&r);
}

TEST(or_of_the_bytes)
{
    struct zn_raft *r = open_with_1000_entries(LOG_BYTES / 8);
    assert_int_equal(zn_raft_replay_index(r), 998);
    zn_raft_close(&r);
}

TEST(and_as_many_uncommitted_entries_as_a_running_replica_can_have)
{
    struct zn_raft *r = open_with_1000_entries(1);
    assert_int_equal(replay(r, 1001, CAPACITY, 1, 1000), 0);
    assert_int_equal(zn_raft_replay_index(r), 1000);
    assert_int_equal(replay(r, 1001 + CAPACITY, 1, 1, 1001), 0);
    assert_int_equal(replay(r, 1002 + CAPACITY, 1, 1, 1001), ZMQNET_EPROTO);
    zn_raft_close(&r);
}

TEST(a_record_may_repeat_evicted_entries)
{
    struct zn_raft *r = open_with_1000_entries(1);
    assert_int_equal(replay(r, 951, 50, 1, 950), 0);
    assert_int_equal(r->log.last, 1000);
    zn_raft_close(&r);
}

TEST(a_former_witness_begins_again_behind_its_snapshot)
{
    struct zn_raft *r = open_with_1000_entries(1);
    assert_int_equal(replay(r, SNAPSHOT_INDEX + 1, 2, 1, SNAPSHOT_INDEX), 0);
    assert_int_equal(r->log.last, SNAPSHOT_INDEX + 2);
    assert_int_equal(r->commit_index, SNAPSHOT_INDEX);
    zn_raft_close(&r);
}

TEST(recovery_makes_a_witness_only_of_a_replica_that_has_applied_nothing)
{
    for (int has_applied = 0; has_applied <= 1; has_applied++) {
        struct zn_raft *r = open_with_1000_entries(1);
        struct zn_raft_command *adopted = configuration_with(ZMQNET_ROLE_WITNESS);
        struct zn_raft_action action;
        if (has_applied)
            zn_raft_apply_from_wal(r, &(struct zn_raft_entry){.term = 1}, 1, &action);
        zn_raft_set_configuration(r, adopted, 0);
        zn_raft_recovery_finish(r);
        assert_int_equal(r->log.last, has_applied ? 1000 : SNAPSHOT_INDEX);
        assert_int_equal(r->state.witnessed_index, has_applied ? 0 : 1000);
        zn_raft_command_drop(&adopted);
        zn_raft_close(&r);
    }
}
