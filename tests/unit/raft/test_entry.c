/* SPDX-License-Identifier: MIT */
/* Commands that share blocks. The sanitizers see a block that is freed too early, or never. */
#include "unit.h"

#include <stdalign.h>
#include <string.h>

#include "allocs.h"
#include "base/limits.h"
#include "raft/codec.h"
#include "raft/limits.h"

#define ENTRIES_N 1000

static struct zn_raft_entry entries[ENTRIES_N];
static uint8_t body[2 * ZN_RAFT_SHARED_BODY_BYTES_MAX];

static struct zn_raft_command *add(struct zn_raft_arena *arena, uint32_t expected_n, uint32_t seq,
                                   uint32_t bytes)
{
    memset(body, (int)seq, bytes);
    return zn_raft_arena_command(arena, expected_n, (struct zmqnet_id){1, seq}, 1, body, bytes);
}

static void assert_command(const struct zn_raft_command *command, uint32_t seq, uint32_t bytes)
{
    memset(body, (int)seq, bytes);
    assert_int_equal((uintptr_t)command % alignof(struct zn_raft_command), 0);
    assert_int_equal(command->id.seq, seq);
    assert_int_equal(command->bytes, bytes);
    assert_memory_equal(command->body, body, bytes);
}

static uint32_t mixed_bytes(uint32_t i)
{
    return i * 37 % (i % 10 == 0 ? (uint32_t)sizeof body : 50);
}

TEST(a_command_outlives_its_arena_and_its_neighbours)
{
    struct zn_raft_arena arena = {0};
    for (uint32_t i = 0; i < ENTRIES_N; i++)
        entries[i].command = i % 99 == 1 ? NULL : add(&arena, ENTRIES_N - i, i, mixed_bytes(i));
    zn_raft_arena_close(&arena);
    zn_raft_entries_ref(entries, ENTRIES_N);
    zn_raft_entries_drop(entries, ENTRIES_N);
    for (uint32_t k = 0; k < ENTRIES_N; k++) {
        uint32_t i = k * 7 % ENTRIES_N;
        if (entries[i].command)
            assert_command(entries[i].command, i, mixed_bytes(i));
        zn_raft_command_drop(&entries[i].command);
    }
}

TEST(an_arena_outlives_its_commands_and_a_lack_of_memory)
{
    struct zn_raft_arena arena = {0};
    struct zn_raft_command *command = add(&arena, 2, 1, 8);
    zn_raft_command_drop(&command);
    allocs_fail_all();
    const struct zn_raft_command *longer = add(&arena, 1, 2, 9);
    command = add(&arena, 1, 3, 8);
    allocs_end();
    assert_null(longer);
    zn_raft_arena_close(&arena);
    assert_command(command, 3, 8);
    zn_raft_command_drop(&command);
}

/* Returns the number of allocations. */
static size_t decode_record(uint32_t entries_n)
{
    struct zn_raft_arena arena = {0};
    for (uint32_t i = 0; i < entries_n; i++)
        entries[i] = (struct zn_raft_entry){1, add(&arena, 1, i + 1, 32), 0};
    zn_raft_arena_close(&arena);
    struct zn_raft_record record = {
        .state = {.term = 1, .member_id = 1},
        .first_index = 2,
        .entries = entries,
        .entries_n = entries_n,
    };
    struct zn_bytes bytes = {0};
    assert_int_equal(zn_raft_record_encode(&bytes, &record), 0);
    zn_raft_entries_drop(entries, entries_n);

    struct zn_reader in = {bytes.data, bytes.data + bytes.n};
    struct zn_entries decoded = {0};
    struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
    size_t calls_before = allocs_calls();
    size_t bytes_before = allocs_bytes();
    assert_int_equal(zn_raft_record_decode(&in, &record, &decoded, promises), 0);
    assert_in_range(allocs_bytes() - bytes_before, 32 * entries_n, 128 * entries_n);
    for (uint32_t i = 0; i < entries_n; i++)
        assert_command(decoded.at[i].command, i + 1, 32);
    zn_entries_free(&decoded);
    zn_bytes_free(&bytes);
    return allocs_calls() - calls_before;
}

TEST(decoded_entries_share_blocks_of_the_size_that_they_need)
{
    assert_int_equal(decode_record(1), 2);
    assert_int_equal(decode_record(10), 2);
    assert_in_range(decode_record(ENTRIES_N), 2, ENTRIES_N / 40);
}
