/* SPDX-License-Identifier: MIT */
/* The rules of log/protocols/replay_check.h. test_divergence.c has what follows from them. */
#include "unit.h"

#include "disk/files/limits.h"
#include "log/protocols/limits.h"
#include "log/protocols/replay_check.h"

#define IN_CODE UINT64_C(1)
#define IN_REPLY (UINT64_C(1) << 32)

static struct zn_checksum_chain chain;
static struct zn_replay_check check;
static struct zn_recorded wal;
static uint8_t words[8 * ZN_RAFT_CHECKSUMS_KEPT];

static uint64_t checksum_of(uint64_t index) { return index * UINT64_C(0x9e3779b97f4a7c15); }

/* From a snapshot of version 1 with its checksums, and with all that was recorded. */
static void start(uint32_t version, uint64_t snapshot_index, uint64_t on_disk_index)
{
    chain.version = 1;
    zn_chain_reset(&chain, 0);
    while (chain.last_index < snapshot_index)
        zn_chain_add(&chain, checksum_of(chain.last_index + 1));
    struct zn_checksum_list list = {0};
    if (snapshot_index > 0)
        list = zn_chain_list(&chain, zn_chain_length(&chain), words);
    chain.version = version;
    if (snapshot_index > 0)
        zn_chain_restore(&chain, &list, 0);
    check.recorded = wal;
    wal = (struct zn_recorded){0};
    zn_replay_check_begin(&check, &chain, on_disk_index ? on_disk_index : snapshot_index);
}

static void write_wal(uint64_t last_index, uint64_t entries_per_record)
{
    start(1, 0, 0);
    while (chain.last_index < last_index) {
        for (uint64_t i = 0; i < entries_per_record; i++)
            zn_chain_add(&chain, checksum_of(chain.last_index + 1));
        const struct zn_checksum_list list = zn_replay_check_record(&check, &chain, words);
        assert_false(zn_replay_check_has_unrecorded(&check, &chain));
        assert_int_equal(zn_recorded_add(&wal, &list, 0, 0), 0);
    }
}

static struct zn_mismatch replay(uint64_t wrong_index, uint64_t error)
{
    struct zn_mismatch only = {0};
    while (chain.last_index < check.end.index) {
        uint64_t index = chain.last_index + 1;
        uint64_t checksum = checksum_of(index) + (index == wrong_index ? error : 0);
        const struct zn_mismatch found =
            zn_replay_check_step(&check, &chain, index > check.start.index ? checksum : 0);
        assert_true(found.member_id == 0 || only.member_id == 0);
        if (found.member_id != 0)
            only = found;
    }
    assert_int_equal(check.recorded.n, 0);
    return only;
}

TEST(each_entry_behind_the_snapshot_is_checked)
{
    for (uint64_t wrong = 8; wrong <= 20; wrong++) {
        write_wal(20, 5);
        start(1, 7, 0);
        const struct zn_mismatch found = replay(wrong, IN_REPLY);
        assert_true(found.first_index == wrong && found.last_index == wrong);
    }
}

TEST(another_version_is_held_to_the_codes)
{
    write_wal(20, 5);
    start(2, 0, 0);
    assert_int_equal(replay(9, IN_REPLY).member_id, 0);
    write_wal(20, 5);
    start(2, 0, 0);
    assert_int_equal(replay(9, IN_CODE).first_index, 9);
}

TEST(a_snapshot_amid_a_shared_checksum_hides_nothing)
{
    write_wal(1000, 1000);
    start(1, 300, 0);
    const struct zn_mismatch found = replay(301, IN_REPLY);
    assert_int_equal(found.first_index, 301);
    assert_int_equal(found.last_index, 1000 - ZN_RECORD_CHECKSUMS_MAX + 1);
}

TEST(a_long_wal_is_checked_in_bounded_memory)
{
    const uint64_t last = 5 * ZN_REPLAY_CHECKSUMS_MAX;
    const uint64_t wrong[] = {1, ZN_REPLAY_CHECKSUMS_MAX + 1, last};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        write_wal(last, 64);
        assert_true(wal.capacity <= ZN_REPLAY_CHECKSUMS_MAX);
        start(1, 0, 0);
        const struct zn_mismatch found = replay(wrong[i], IN_REPLY);
        assert_in_range(wrong[i], found.first_index, found.last_index);
        assert_true(found.last_index - found.first_index < 8);
    }
}

TEST(a_state_on_disk_keeps_the_checksums_that_were_recorded)
{
    write_wal(20, 5);
    start(1, 3, 15);
    assert_int_equal(replay(16, IN_REPLY).first_index, 16);
    assert_int_equal(zn_chain_sum_at(&chain, 9) - zn_chain_sum_at(&chain, 8), checksum_of(9));

    write_wal(20, 5);
    start(1, 3, 21);
    assert_int_equal(replay(0, 0).member_id, 0);
    assert_int_equal(chain.first_index, 21);
}

TEST(a_list_is_validated)
{
    static const struct {
        uint64_t first, last, version, words_bytes;
        bool is_valid;
    } cases[] = {
        {5, 6, 1, 16, true},         {5, 900, 1, 8, true}, {0, 6, 1, 16, false},
        {7, 6, 1, 8, false},         {6, 6, 1, 16, false}, {5, 6, 0, 16, false},
        {5, 6, IN_REPLY, 16, false}, {5, 6, 1, 0, false},  {5, 6, 1, 9, false},
        {5, 900, 1, 24, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        zn_le64_put(words, cases[i].first);
        zn_le64_put(words + 8, cases[i].last);
        zn_le64_put(words + 16, cases[i].version);
        const struct zn_reader in = {words, words + 24 + cases[i].words_bytes};
        struct zn_checksum_list list;
        assert_int_equal(zn_checksum_list_decode(in, 2, &list), cases[i].is_valid);
    }
}
