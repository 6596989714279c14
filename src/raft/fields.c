/* SPDX-License-Identifier: MIT */
#include "raft/fields.h"

#include <assert.h>
#include <stddef.h>

#include "raft/limits.h"

#define FIELDS_MAX 8

/* clang-format off */
#define WORD(member) {#member, offsetof(struct zn_raft_message, member), false}
#define FLAG(member) {#member, offsetof(struct zn_raft_message, member), true}

static const struct zn_raft_field fields[][FIELDS_MAX + 1] = {
    [ZN_RAFT_MSG_PRE_VOTE] = {
        WORD(pre_vote.last_log_index),
        WORD(pre_vote.last_log_term),
    },
    [ZN_RAFT_MSG_PRE_VOTE_RESPONSE] = {
        FLAG(pre_vote_response.vote_granted),
        WORD(pre_vote_response.witnessed_index),
        WORD(unix_us),
    },
    [ZN_RAFT_MSG_REQUEST_VOTE] = {
        WORD(request_vote.last_log_index),
        WORD(request_vote.last_log_term),
    },
    [ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE] = {
        FLAG(request_vote_response.vote_granted),
        WORD(request_vote_response.request.last_log_index),
        WORD(request_vote_response.request.last_log_term),
        WORD(unix_us),
    },
    [ZN_RAFT_MSG_APPEND_ENTRIES] = {
        WORD(append_entries.prev_log_index),
        WORD(append_entries.prev_log_term),
        WORD(append_entries.leader_commit),
        WORD(append_entries.leader_persisted),
        WORD(append_entries.round),
        WORD(unix_us),
    },
    [ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE] = {
        FLAG(append_entries_response.success),
        WORD(append_entries_response.match_index),
        WORD(append_entries_response.rejection.prev_log_index),
        WORD(append_entries_response.rejection.hint_index),
        WORD(append_entries_response.rejection.hint_term),
        WORD(append_entries_response.rejection.commit_index),
        WORD(append_entries_response.round),
        WORD(unix_us),
    },
    [ZN_RAFT_MSG_INSTALL_SNAPSHOT] = {
        WORD(install_snapshot.last_index),
        WORD(install_snapshot.last_term),
        WORD(install_snapshot.offset),
        WORD(install_snapshot.chunk_bytes),
        WORD(install_snapshot.total_bytes),
        WORD(install_snapshot.round),
    },
    [ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE] = {
        WORD(install_snapshot_response.last_index),
        WORD(install_snapshot_response.next_offset),
        WORD(install_snapshot_response.round),
        WORD(unix_us),
    },
    [ZN_RAFT_MSG_READ_INDEX] = {
        WORD(read_index.read_id),
    },
    [ZN_RAFT_MSG_READ_INDEX_RESPONSE] = {
        WORD(read_index_response.read_id),
        WORD(read_index_response.index),
    },
    [ZN_RAFT_MSG_RECOVERY] = {
        WORD(recovery.nonce),
    },
    [ZN_RAFT_MSG_RECOVERY_RESPONSE] = {
        WORD(recovery_response.nonce),
        WORD(recovery_response.promised_term),
        WORD(recovery_response.promised_vote),
        WORD(recovery_response.promised_log_index),
        WORD(recovery_response.promised_log_term),
        WORD(recovery_response.commit_index),
        WORD(recovery_response.configuration_index),
        WORD(recovery_response.log_term),
    },
    [ZN_RAFT_MSG_WITNESS] = {
        WORD(witness.index),
        WORD(witness.round),
    },
    [ZN_RAFT_MSG_WITNESS_RESPONSE] = {
        WORD(witness_response.match_index),
        WORD(witness_response.round),
        WORD(unix_us),
    },
    [ZN_RAFT_MSG_TIMEOUT_NOW] = {{0}},
    [ZN_RAFT_MSG_CLOCK] = {
        WORD(unix_us),
    },
};
/* clang-format on */

const struct zn_raft_field *zn_raft_fields(enum zn_raft_message_type type)
{
    assert(type < sizeof fields / sizeof fields[0]);
    assert(!fields[type][FIELDS_MAX].name);
    return fields[type];
}

uint32_t zn_raft_message_entries_max(enum zn_raft_message_type type)
{
    switch (type) {
    case ZN_RAFT_MSG_APPEND_ENTRIES: return ZN_RAFT_MESSAGE_ENTRIES_MAX;
    case ZN_RAFT_MSG_RECOVERY_RESPONSE:
    case ZN_RAFT_MSG_WITNESS: return 1;
    default: return 0;
    }
}

uint32_t zn_raft_message_entries(const struct zn_raft_message *m,
                                 const struct zn_raft_entry **entries)
{
    switch (m->type) {
    case ZN_RAFT_MSG_APPEND_ENTRIES:
        *entries = m->append_entries.entries;
        return m->append_entries.entries_n;
    case ZN_RAFT_MSG_RECOVERY_RESPONSE: *entries = m->recovery_response.configuration; break;
    case ZN_RAFT_MSG_WITNESS: *entries = m->witness.configuration; break;
    default: *entries = NULL; break;
    }
    return *entries ? 1 : 0;
}

void zn_raft_message_set_entries(struct zn_raft_message *m, const struct zn_raft_entry *entries,
                                 uint32_t n)
{
    const struct zn_raft_entry *first = n > 0 ? entries : NULL;
    switch (m->type) {
    case ZN_RAFT_MSG_APPEND_ENTRIES:
        m->append_entries.entries = first;
        m->append_entries.entries_n = n;
        return;
    case ZN_RAFT_MSG_RECOVERY_RESPONSE: m->recovery_response.configuration = first; break;
    case ZN_RAFT_MSG_WITNESS: m->witness.configuration = first; break;
    default: break;
    }
    assert(n <= zn_raft_message_entries_max(m->type));
}
