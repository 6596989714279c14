/* SPDX-License-Identifier: MIT */
/* The golden words of each Raft message. Replicas of other versions rely on them. */
#include "unit.h"

#include "base/le64.h"
#include "raft/codec.h"

enum { FROM = 101, TO, TERM, WORDS_MAX = 16 };

/* A message as two arguments: its words, and their length in bytes. */
#define WORDS(...) (const uint64_t[WORDS_MAX]){__VA_ARGS__}, sizeof((uint64_t[]){__VA_ARGS__})
#define HEADER(type) type, FROM, TO, TERM, 1

static struct zn_raft_message m;

/* Decodes into `m`. What can be decoded has to be encoded to the same bytes. */
static int decode(const uint64_t *words, size_t bytes)
{
    uint8_t wire[8 * WORDS_MAX], again[sizeof wire];
    for (size_t i = 0; i < WORDS_MAX; i++)
        zn_le64_put(wire + 8 * i, words[i]);
    struct zn_reader reader = {wire, wire + bytes};
    struct zn_entries entries = {0};
    const void *chunk;
    int rc = zn_raft_message_decode(&reader, &m, &entries, &chunk);
    if (rc == 0) {
        assert_int_equal(zn_raft_message_bytes(&m), bytes);
        zn_raft_message_encode(again, &m, chunk);
        assert_memory_equal(again, wire, bytes);
    }
    zn_entries_free(&entries);
    return rc;
}

/* With this length, and no other. */
static void assert_decodes(const uint64_t *words, size_t bytes)
{
    for (size_t other = 0; other <= 8 * WORDS_MAX; other++)
        if (other != bytes)
            assert_int_equal(decode(words, other), ZMQNET_EPROTO);
    assert_int_equal(decode(words, bytes), 0);
    assert_int_equal(m.from, FROM);
    assert_int_equal(m.to, TO);
    assert_int_equal(m.term, TERM);
    assert_true(m.leases);
}

TEST(the_fields_of_pre_vote_are_decoded)
{
    assert_decodes(WORDS(HEADER(0), 11, 12));
    assert_int_equal(m.type, ZN_RAFT_MSG_PRE_VOTE);
    assert_int_equal(m.pre_vote.last_log_index, 11);
    assert_int_equal(m.pre_vote.last_log_term, 12);
}

TEST(pre_vote_response_rejecting)
{
    assert_decodes(WORDS(HEADER(1), 0, 12, 13));
    assert_int_equal(m.type, ZN_RAFT_MSG_PRE_VOTE_RESPONSE);
    assert_false(m.pre_vote_response.vote_granted);
    assert_int_equal(m.pre_vote_response.witnessed_index, 12);
    assert_int_equal(m.unix_us, 13);
}

TEST(the_fields_of_request_vote_are_decoded)
{
    assert_decodes(WORDS(HEADER(2), 11, 12));
    assert_int_equal(m.type, ZN_RAFT_MSG_REQUEST_VOTE);
    assert_int_equal(m.request_vote.last_log_index, 11);
    assert_int_equal(m.request_vote.last_log_term, 12);
}

TEST(the_fields_of_request_vote_response_are_decoded)
{
    assert_decodes(WORDS(HEADER(3), 1, 12, 13, 14));
    assert_int_equal(m.type, ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE);
    assert_true(m.request_vote_response.vote_granted);
    assert_int_equal(m.request_vote_response.request.last_log_index, 12);
    assert_int_equal(m.request_vote_response.request.last_log_term, 13);
    assert_int_equal(m.unix_us, 14);
}

TEST(the_fields_of_append_entries_are_decoded)
{
    assert_decodes(WORDS(HEADER(4), 11, 12, 13, 14, 15, 16, 0));
    assert_int_equal(m.type, ZN_RAFT_MSG_APPEND_ENTRIES);
    assert_int_equal(m.append_entries.prev_log_index, 11);
    assert_int_equal(m.append_entries.prev_log_term, 12);
    assert_int_equal(m.append_entries.leader_commit, 13);
    assert_int_equal(m.append_entries.leader_persisted, 14);
    assert_int_equal(m.append_entries.round, 15);
    assert_int_equal(m.unix_us, 16);
}

TEST(the_fields_of_append_entries_response_are_decoded)
{
    assert_decodes(WORDS(HEADER(5), 1, 12, 0, 0, 0, 0, 17, 18));
    assert_int_equal(m.type, ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE);
    assert_true(m.append_entries_response.success);
    assert_int_equal(m.append_entries_response.match_index, 12);
    assert_int_equal(m.append_entries_response.rejection.prev_log_index, 0);
    assert_int_equal(m.append_entries_response.rejection.hint_index, 0);
    assert_int_equal(m.append_entries_response.rejection.hint_term, 0);
    assert_int_equal(m.append_entries_response.rejection.commit_index, 0);
    assert_int_equal(m.append_entries_response.round, 17);
    assert_int_equal(m.unix_us, 18);
}

TEST(append_entries_response_rejecting)
{
    assert_decodes(WORDS(HEADER(5), 0, 0, 13, 14, 15, 16, 17, 18));
    assert_int_equal(m.type, ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE);
    assert_false(m.append_entries_response.success);
    assert_int_equal(m.append_entries_response.match_index, 0);
    assert_int_equal(m.append_entries_response.rejection.prev_log_index, 13);
    assert_int_equal(m.append_entries_response.rejection.hint_index, 14);
    assert_int_equal(m.append_entries_response.rejection.hint_term, 15);
    assert_int_equal(m.append_entries_response.rejection.commit_index, 16);
    assert_int_equal(m.append_entries_response.round, 17);
    assert_int_equal(m.unix_us, 18);
}

TEST(the_fields_of_install_snapshot_are_decoded)
{
    assert_decodes(WORDS(HEADER(6), 11, 12, 13, 8, 15, 16, 99));
    assert_int_equal(m.type, ZN_RAFT_MSG_INSTALL_SNAPSHOT);
    assert_int_equal(m.install_snapshot.last_index, 11);
    assert_int_equal(m.install_snapshot.last_term, 12);
    assert_int_equal(m.install_snapshot.offset, 13);
    assert_int_equal(m.install_snapshot.chunk_bytes, 8);
    assert_int_equal(m.install_snapshot.total_bytes, 15);
    assert_int_equal(m.install_snapshot.round, 16);
}

TEST(the_fields_of_install_snapshot_response_are_decoded)
{
    assert_decodes(WORDS(HEADER(7), 11, 12, 13, 14));
    assert_int_equal(m.type, ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE);
    assert_int_equal(m.install_snapshot_response.last_index, 11);
    assert_int_equal(m.install_snapshot_response.next_offset, 12);
    assert_int_equal(m.install_snapshot_response.round, 13);
    assert_int_equal(m.unix_us, 14);
}

TEST(the_fields_of_read_index_are_decoded)
{
    assert_decodes(WORDS(HEADER(8), 11));
    assert_int_equal(m.type, ZN_RAFT_MSG_READ_INDEX);
    assert_int_equal(m.read_index.read_id, 11);
}

TEST(the_fields_of_read_index_response_are_decoded)
{
    assert_decodes(WORDS(HEADER(9), 11, 12));
    assert_int_equal(m.type, ZN_RAFT_MSG_READ_INDEX_RESPONSE);
    assert_int_equal(m.read_index_response.read_id, 11);
    assert_int_equal(m.read_index_response.index, 12);
}

TEST(the_fields_of_recovery_are_decoded)
{
    assert_decodes(WORDS(HEADER(10), 11));
    assert_int_equal(m.type, ZN_RAFT_MSG_RECOVERY);
    assert_int_equal(m.recovery.nonce, 11);
}

TEST(the_fields_of_recovery_response_are_decoded)
{
    assert_decodes(WORDS(HEADER(11), 11, 12, 13, 14, 15, 16, 17, 18, 0));
    assert_int_equal(m.type, ZN_RAFT_MSG_RECOVERY_RESPONSE);
    assert_int_equal(m.recovery_response.nonce, 11);
    assert_int_equal(m.recovery_response.promised_term, 12);
    assert_int_equal(m.recovery_response.promised_vote, 13);
    assert_int_equal(m.recovery_response.promised_log_index, 14);
    assert_int_equal(m.recovery_response.promised_log_term, 15);
    assert_int_equal(m.recovery_response.commit_index, 16);
    assert_int_equal(m.recovery_response.configuration_index, 17);
    assert_int_equal(m.recovery_response.log_term, 18);
}

TEST(the_fields_of_witness_are_decoded)
{
    assert_decodes(WORDS(HEADER(12), 11, 12, 0));
    assert_int_equal(m.type, ZN_RAFT_MSG_WITNESS);
    assert_int_equal(m.witness.index, 11);
    assert_int_equal(m.witness.round, 12);
}

TEST(the_fields_of_witness_response_are_decoded)
{
    assert_decodes(WORDS(HEADER(13), 11, 12, 13));
    assert_int_equal(m.type, ZN_RAFT_MSG_WITNESS_RESPONSE);
    assert_int_equal(m.witness_response.match_index, 11);
    assert_int_equal(m.witness_response.round, 12);
    assert_int_equal(m.unix_us, 13);
}

TEST(the_fields_of_timeout_now_are_decoded)
{
    assert_decodes(WORDS(HEADER(14)));
    assert_int_equal(m.type, ZN_RAFT_MSG_TIMEOUT_NOW);
}

TEST(clock_of_a_witness)
{
    assert_decodes(WORDS(HEADER(15), 11));
    assert_int_equal(m.type, ZN_RAFT_MSG_CLOCK);
    assert_int_equal(m.unix_us, 11);
}

#define REFUSED(...) assert_int_equal(decode(WORDS(__VA_ARGS__)), ZMQNET_EPROTO)

TEST(malformed_messages_are_refused)
{
    REFUSED(HEADER(16));                        /* an unknown type */
    REFUSED(14, FROM, TO, TERM, 2);             /* `leases` is no flag */
    REFUSED(HEADER(1), 2, 0, 0);                /* nor is `vote_granted` */
    REFUSED(HEADER(5), 0, 7, 0, 0, 0, 0, 0, 0); /* a rejection with a match */
    REFUSED(HEADER(5), 1, 7, 0, 0, 7, 0, 0, 0); /* a success with a hint */
    REFUSED(HEADER(12), 0, 0, 7, 0x0201);       /* seven configurations */
}
