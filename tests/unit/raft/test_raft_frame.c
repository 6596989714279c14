/* SPDX-License-Identifier: MIT */
/* Which word on the wire carries which argument. Replicas of other versions rely on that. */
#include "unit.h"

#include "base/le64.h"
#include "raft/codec.h"

/* Positions in the header. */
enum { TYPE, REJECT, INDEX = 7, LOG_TERM, HINT, COMMIT, ROUND, ID, OFFSET, BYTES, TOTAL, WORDS };

/* Decodes a message in which each word of the arguments, used or not, holds its own position.
 * Encoding it again must put the `used` ones back, and clear the others. */
static struct zn_raft_message decode(uint64_t type, bool reject, int used)
{
    uint8_t wire[8 * WORDS + BYTES] = {0}, again[sizeof wire];
    size_t chunk_bytes = type == ZN_RAFT_MSG_INSTALL_SNAPSHOT ? BYTES : 0;
    zn_le64_put(wire + 8 * TYPE, type);
    zn_le64_put(wire + 8 * REJECT, reject);
    for (unsigned i = INDEX; i < WORDS; i++)
        zn_le64_put(wire + 8 * i, i);
    zn_le64_put(wire + 8 * BYTES, chunk_bytes);

    struct zn_reader reader = {wire, wire + 8 * WORDS + chunk_bytes};
    struct zn_entries entries = {0};
    struct zn_raft_message m;
    const void *chunk;
    assert_int_equal(zn_raft_message_decode(&reader, &m, &entries, &chunk), 0);
    assert_int_equal(zn_raft_message_bytes(&m), 8 * WORDS + chunk_bytes);
    zn_raft_message_encode(again, &m, chunk);
    assert_memory_equal(again, wire, 8 * INDEX);
    for (unsigned i = INDEX; i < WORDS; i++) {
        uint64_t word = zn_le64_get(again + 8 * i);
        assert_true(word == 0 || word == i);
        used -= word == i;
    }
    assert_int_equal(used, 0);
    return m;
}

TEST(pre_vote)
{
    const struct zn_raft_message m = decode(0, false, 2);
    assert_int_equal(m.type, ZN_RAFT_MSG_PRE_VOTE);
    assert_int_equal(m.pre_vote.last_log_index, INDEX);
    assert_int_equal(m.pre_vote.last_log_term, LOG_TERM);
}

TEST(pre_vote_response_rejecting)
{
    const struct zn_raft_message m = decode(1, true, 2);
    assert_int_equal(m.type, ZN_RAFT_MSG_PRE_VOTE_RESPONSE);
    assert_int_equal(m.unix_us, ID);
    assert_false(m.pre_vote_response.vote_granted);
    assert_int_equal(m.pre_vote_response.witnessed_index, INDEX);
}

TEST(request_vote)
{
    const struct zn_raft_message m = decode(2, false, 2);
    assert_int_equal(m.type, ZN_RAFT_MSG_REQUEST_VOTE);
    assert_int_equal(m.request_vote.last_log_index, INDEX);
    assert_int_equal(m.request_vote.last_log_term, LOG_TERM);
}

TEST(request_vote_response)
{
    const struct zn_raft_message m = decode(3, false, 3);
    assert_int_equal(m.type, ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE);
    assert_int_equal(m.unix_us, ID);
    assert_true(m.request_vote_response.vote_granted);
    assert_int_equal(m.request_vote_response.request.last_log_index, INDEX);
    assert_int_equal(m.request_vote_response.request.last_log_term, LOG_TERM);
}

TEST(append_entries)
{
    const struct zn_raft_message m = decode(4, false, 6);
    assert_int_equal(m.type, ZN_RAFT_MSG_APPEND_ENTRIES);
    assert_int_equal(m.unix_us, ID);
    assert_int_equal(m.append_entries.prev_log_index, INDEX);
    assert_int_equal(m.append_entries.prev_log_term, LOG_TERM);
    assert_int_equal(m.append_entries.leader_persisted, HINT);
    assert_int_equal(m.append_entries.leader_commit, COMMIT);
    assert_int_equal(m.append_entries.round, ROUND);
}

TEST(append_entries_response)
{
    const struct zn_raft_message m = decode(5, false, 3);
    assert_int_equal(m.type, ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE);
    assert_int_equal(m.unix_us, ID);
    assert_true(m.append_entries_response.success);
    assert_int_equal(m.append_entries_response.match_index, INDEX);
    assert_int_equal(m.append_entries_response.rejection.hint_term, 0);
    assert_int_equal(m.append_entries_response.round, ROUND);
}

TEST(append_entries_response_rejecting)
{
    const struct zn_raft_message m = decode(5, true, 6);
    assert_int_equal(m.type, ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE);
    assert_int_equal(m.unix_us, ID);
    assert_false(m.append_entries_response.success);
    assert_int_equal(m.append_entries_response.match_index, 0);
    assert_int_equal(m.append_entries_response.rejection.prev_log_index, INDEX);
    assert_int_equal(m.append_entries_response.rejection.hint_term, LOG_TERM);
    assert_int_equal(m.append_entries_response.rejection.hint_index, HINT);
    assert_int_equal(m.append_entries_response.rejection.commit_index, COMMIT);
    assert_int_equal(m.append_entries_response.round, ROUND);
}

TEST(install_snapshot)
{
    const struct zn_raft_message m = decode(6, false, 6);
    assert_int_equal(m.type, ZN_RAFT_MSG_INSTALL_SNAPSHOT);
    assert_int_equal(m.install_snapshot.last_index, INDEX);
    assert_int_equal(m.install_snapshot.last_term, LOG_TERM);
    assert_int_equal(m.install_snapshot.round, ROUND);
    assert_int_equal(m.install_snapshot.offset, OFFSET);
    assert_int_equal(m.install_snapshot.chunk_bytes, BYTES);
    assert_int_equal(m.install_snapshot.total_bytes, TOTAL);
}

TEST(install_snapshot_response)
{
    const struct zn_raft_message m = decode(7, false, 4);
    assert_int_equal(m.type, ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE);
    assert_int_equal(m.unix_us, ID);
    assert_int_equal(m.install_snapshot_response.last_index, INDEX);
    assert_int_equal(m.install_snapshot_response.round, ROUND);
    assert_int_equal(m.install_snapshot_response.next_offset, OFFSET);
}

TEST(read_index)
{
    const struct zn_raft_message m = decode(8, false, 1);
    assert_int_equal(m.type, ZN_RAFT_MSG_READ_INDEX);
    assert_int_equal(m.read_index.read_id, ID);
}

TEST(read_index_response)
{
    const struct zn_raft_message m = decode(9, false, 2);
    assert_int_equal(m.type, ZN_RAFT_MSG_READ_INDEX_RESPONSE);
    assert_int_equal(m.read_index_response.read_id, ID);
    assert_int_equal(m.read_index_response.index, INDEX);
}

TEST(recovery)
{
    const struct zn_raft_message m = decode(10, false, 1);
    assert_int_equal(m.type, ZN_RAFT_MSG_RECOVERY);
    assert_int_equal(m.recovery.nonce, ID);
}

TEST(recovery_response)
{
    const struct zn_raft_message m = decode(11, false, 8);
    assert_int_equal(m.type, ZN_RAFT_MSG_RECOVERY_RESPONSE);
    assert_int_equal(m.recovery_response.nonce, ID);
    assert_int_equal(m.recovery_response.promised_term, ROUND);
    assert_int_equal(m.recovery_response.promised_vote, HINT);
    assert_int_equal(m.recovery_response.promised_log_index, INDEX);
    assert_int_equal(m.recovery_response.promised_log_term, LOG_TERM);
    assert_int_equal(m.recovery_response.commit_index, COMMIT);
    assert_int_equal(m.recovery_response.configuration_index, TOTAL);
    assert_int_equal(m.recovery_response.log_term, OFFSET);
}

TEST(witness)
{
    const struct zn_raft_message m = decode(12, false, 2);
    assert_int_equal(m.type, ZN_RAFT_MSG_WITNESS);
    assert_int_equal(m.witness.index, INDEX);
    assert_int_equal(m.witness.round, ROUND);
}

TEST(witness_response)
{
    const struct zn_raft_message m = decode(13, false, 3);
    assert_int_equal(m.type, ZN_RAFT_MSG_WITNESS_RESPONSE);
    assert_int_equal(m.unix_us, ID);
    assert_int_equal(m.witness_response.match_index, INDEX);
    assert_int_equal(m.witness_response.round, ROUND);
}

TEST(timeout_now)
{
    const struct zn_raft_message m = decode(14, false, 0);
    assert_int_equal(m.type, ZN_RAFT_MSG_TIMEOUT_NOW);
}

TEST(clock_of_a_witness)
{
    const struct zn_raft_message m = decode(15, false, 1);
    assert_int_equal(m.type, ZN_RAFT_MSG_CLOCK);
    assert_int_equal(m.unix_us, ID);
}
