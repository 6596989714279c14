/* SPDX-License-Identifier: MIT */
/* WAL records that replay would abort at, if they were decoded. */
#include "unit.h"

#include "raft/codec.h"

static int decode(uint64_t prev_term, const struct zn_raft_entry *entries, uint32_t entries_n)
{
    struct zn_raft_record record = {
        .state.member_id = 1,
        .first_index = 5,
        .prev_term = prev_term,
        .entries = entries,
        .entries_n = entries_n,
    };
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

TEST(terms_do_not_descend)
{
    const struct zn_raft_entry entries[] = {{.term = 3}, {.term = 2}};
    assert_int_equal(decode(3, entries, 1), 0);
    assert_int_equal(decode(ZN_RAFT_NO_TERM, entries, 1), 0);
    assert_int_equal(decode(4, entries, 1), ZMQNET_EPROTO);
    assert_int_equal(decode(3, entries, 2), ZMQNET_EPROTO);
}

TEST(a_configuration_is_well_formed)
{
    struct zn_raft_entry entry = {1, zn_raft_command_new((struct zmqnet_id){0}, 0, "junk", 4)};
    assert_int_equal(decode(1, &entry, 1), ZMQNET_EPROTO);
    zn_raft_command_drop(&entry.command);
}
