/* SPDX-License-Identifier: MIT */
/* WAL records that replay would abort at, if they were decoded. */
#include "unit.h"

#include "base/limits.h"
#include "raft/codec.h"
#include "raft/limits.h"

static int decode_record(struct zn_raft_record record)
{
    struct zn_bytes bytes = {0};
    struct zn_entries decoded = {0};
    struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
    assert_int_equal(zn_raft_record_encode(&bytes, &record), 0);
    struct zn_reader in = {bytes.data, bytes.data + bytes.n};
    int rc = zn_raft_record_decode(&in, &record, &decoded, promises);
    zn_entries_free(&decoded);
    zn_bytes_free(&bytes);
    return rc;
}

static int decode(uint64_t prev_term, const struct zn_raft_entry *entries, uint32_t entries_n)
{
    return decode_record((struct zn_raft_record){
        .state = {.term = 4, .member_id = 1},
        .first_index = 5,
        .prev_term = prev_term,
        .entries = entries,
        .entries_n = entries_n,
    });
}

TEST(terms_do_not_descend)
{
    const struct zn_raft_entry entries[] = {{.term = 3}, {.term = 2}};
    assert_int_equal(decode(3, entries, 1), 0);
    assert_int_equal(decode(4, entries, 1), ZMQNET_EPROTO);
    assert_int_equal(decode(3, entries, 2), ZMQNET_EPROTO);
}

TEST(a_configuration_is_well_formed)
{
    struct zn_raft_entry entry = {1, zn_raft_command_new((struct zmqnet_id){0}, 0, "junk", 4), 0};
    assert_int_equal(decode(1, &entry, 1), ZMQNET_EPROTO);
    zn_raft_command_drop(&entry.command);
}

TEST(a_witness_stores_one_configuration)
{
    struct zn_raft_entry entries[] = {
        {3, zn_raft_configuration_encode(&(struct zn_raft_configuration){0}), 0}, {.term = 3}};
    assert_int_equal(decode(ZN_RAFT_NO_TERM, entries, 1), 0);
    assert_int_equal(decode(ZN_RAFT_NO_TERM, entries, 2), ZMQNET_EPROTO);
    assert_int_equal(decode(ZN_RAFT_NO_TERM, entries + 1, 1), ZMQNET_EPROTO);
    zn_raft_command_drop(&entries[0].command);
}

TEST(every_number_is_in_its_range)
{
    struct zn_raft_entry entry = {.term = 4};
    struct zn_raft_promise promise = {.member_id = 2};
    struct zn_raft_record record = {
        {.term = 4, .member_id = 1}, &promise, 1, 5, 4, &entry, 1, 0, {0}};
    const struct {
        uint64_t *field, bad, good;
    } cases[] = {
        {&entry.term, 5, 4},
        {&promise.term, 5, 4},
        {&promise.log_term, 5, 4},
        {&record.state.witnessed_term, 5, 4},
        {&record.state.term, ZN_RAFT_TERM_MAX + 1, ZN_RAFT_TERM_MAX},
        {&record.state.member_id, UINT64_MAX, ZN_RAFT_MEMBER_ID_MAX},
        {&record.commit_index, 6, 5},
        {&record.commit_index, ZN_RAFT_INDEX_MAX, 0},
        {&record.first_index, 0, 2},
        {&record.first_index, 1, 2}, /* which has to be a configuration */
        {&record.first_index, ZN_RAFT_INDEX_MAX + 1, ZN_RAFT_INDEX_MAX},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        *cases[i].field = cases[i].bad;
        assert_int_equal(decode_record(record), ZMQNET_EPROTO);
        *cases[i].field = cases[i].good;
        assert_int_equal(decode_record(record), 0);
    }
}
