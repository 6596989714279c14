/* SPDX-License-Identifier: MIT */
#include "raft/frame.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

/* A word of the frame and the argument that it carries, as offsets of two uint64_t. */
struct mapping {
    uint8_t word; /* 0 ends the list */
    uint8_t argument;
};

/* clang-format off */
#define MAP(word, argument) \
    {offsetof(struct zn_raft_frame, word), offsetof(struct zn_raft_message, argument)}

static const struct mapping layouts[][9] = {
    [ZN_RAFT_MSG_PRE_VOTE] = {
        MAP(index,      pre_vote.last_log_index),
        MAP(log_term,   pre_vote.last_log_term),
    },
    [ZN_RAFT_MSG_PRE_VOTE_RESPONSE] = {
        MAP(index,      pre_vote_response.witnessed_index),
        MAP(request_id, unix_us),
    },
    [ZN_RAFT_MSG_REQUEST_VOTE] = {
        MAP(index,      request_vote.last_log_index),
        MAP(log_term,   request_vote.last_log_term),
    },
    [ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE] = {
        MAP(index,      request_vote_response.request.last_log_index),
        MAP(log_term,   request_vote_response.request.last_log_term),
        MAP(request_id, unix_us),
    },
    [ZN_RAFT_MSG_APPEND_ENTRIES] = {
        MAP(index,      append_entries.prev_log_index),
        MAP(log_term,   append_entries.prev_log_term),
        MAP(hint,       append_entries.leader_persisted),
        MAP(commit,     append_entries.leader_commit),
        MAP(round,      append_entries.round),
        MAP(request_id, unix_us),
    },
    [ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE] = {
        MAP(index,      append_entries_response.match_index),
        MAP(round,      append_entries_response.round),
        MAP(request_id, unix_us),
    },
    [ZN_RAFT_MSG_INSTALL_SNAPSHOT] = {
        MAP(index,      install_snapshot.last_index),
        MAP(log_term,   install_snapshot.last_term),
        MAP(round,      install_snapshot.round),
        MAP(offset,     install_snapshot.offset),
        MAP(bytes,      install_snapshot.chunk_bytes),
        MAP(total,      install_snapshot.total_bytes),
    },
    [ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE] = {
        MAP(index,      install_snapshot_response.last_index),
        MAP(round,      install_snapshot_response.round),
        MAP(request_id, unix_us),
        MAP(offset,     install_snapshot_response.next_offset),
    },
    [ZN_RAFT_MSG_READ_INDEX] = {
        MAP(request_id, read_index.read_id),
    },
    [ZN_RAFT_MSG_READ_INDEX_RESPONSE] = {
        MAP(index,      read_index_response.index),
        MAP(request_id, read_index_response.read_id),
    },
    [ZN_RAFT_MSG_RECOVERY] = {
        MAP(request_id, recovery.nonce),
    },
    [ZN_RAFT_MSG_RECOVERY_RESPONSE] = {
        MAP(index,      recovery_response.promised_log_index),
        MAP(log_term,   recovery_response.promised_log_term),
        MAP(hint,       recovery_response.promised_vote),
        MAP(commit,     recovery_response.commit_index),
        MAP(round,      recovery_response.promised_term),
        MAP(request_id, recovery_response.nonce),
        MAP(offset,     recovery_response.log_term),
        MAP(total,      recovery_response.configuration_index),
    },
    [ZN_RAFT_MSG_WITNESS] = {
        MAP(index,      witness.index),
        MAP(round,      witness.round),
    },
    [ZN_RAFT_MSG_WITNESS_RESPONSE] = {
        MAP(index,      witness_response.match_index),
        MAP(round,      witness_response.round),
        MAP(request_id, unix_us),
    },
    [ZN_RAFT_MSG_TIMEOUT_NOW] = {{0}},
    [ZN_RAFT_MSG_CLOCK] = {
        MAP(request_id, unix_us),
    },
};

static const struct mapping rejection_layout[] = {
    MAP(index,    append_entries_response.rejection.prev_log_index),
    MAP(log_term, append_entries_response.rejection.hint_term),
    MAP(hint,     append_entries_response.rejection.hint_index),
    MAP(commit,   append_entries_response.rejection.commit_index),
    MAP(round,    append_entries_response.round),
    MAP(request_id, unix_us),
    {0},
};
/* clang-format on */

static const struct mapping *layout_of(const struct zn_raft_frame *f)
{
    assert(f->type < sizeof layouts / sizeof layouts[0]);
    if (f->type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE && f->reject)
        return rejection_layout;
    return layouts[f->type];
}

static void pack_configuration(struct zn_raft_frame *f, const struct zn_raft_entry *configuration)
{
    f->entries = configuration;
    f->entries_n = configuration ? 1 : 0;
}

static const struct zn_raft_entry *unpack_configuration(const struct zn_raft_frame *f)
{
    assert(f->entries_n <= 1);
    return f->entries_n == 1 ? f->entries : NULL;
}

struct zn_raft_frame zn_raft_frame_pack(const struct zn_raft_message *m)
{
    struct zn_raft_frame f = {
        .type = m->type,
        .leases = m->leases,
        .from = m->from,
        .to = m->to,
        .term = m->term,
    };
    switch (m->type) {
    case ZN_RAFT_MSG_PRE_VOTE_RESPONSE: f.reject = !m->pre_vote_response.vote_granted; break;
    case ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE:
        f.reject = !m->request_vote_response.vote_granted;
        break;
    case ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE: f.reject = !m->append_entries_response.success; break;
    case ZN_RAFT_MSG_APPEND_ENTRIES:
        f.entries = m->append_entries.entries;
        f.entries_n = m->append_entries.entries_n;
        break;
    case ZN_RAFT_MSG_RECOVERY_RESPONSE:
        pack_configuration(&f, m->recovery_response.configuration);
        break;
    case ZN_RAFT_MSG_WITNESS: pack_configuration(&f, m->witness.configuration); break;
    default: break;
    }
    for (const struct mapping *map = layout_of(&f); map->word != 0; map++)
        memcpy((char *)&f + map->word, (const char *)m + map->argument, sizeof(uint64_t));
    return f;
}

struct zn_raft_message zn_raft_frame_unpack(const struct zn_raft_frame *f)
{
    struct zn_raft_message m;
    memset(&m, 0, sizeof m); /* an initializer need only clear the union's first member */
    m.type = f->type;
    m.leases = f->leases;
    m.from = f->from;
    m.to = f->to;
    m.term = f->term;
    switch (f->type) {
    case ZN_RAFT_MSG_PRE_VOTE_RESPONSE: m.pre_vote_response.vote_granted = !f->reject; break;
    case ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE:
        m.request_vote_response.vote_granted = !f->reject;
        break;
    case ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE: m.append_entries_response.success = !f->reject; break;
    case ZN_RAFT_MSG_APPEND_ENTRIES:
        m.append_entries.entries = f->entries;
        m.append_entries.entries_n = f->entries_n;
        break;
    case ZN_RAFT_MSG_RECOVERY_RESPONSE:
        m.recovery_response.configuration = unpack_configuration(f);
        break;
    case ZN_RAFT_MSG_WITNESS: m.witness.configuration = unpack_configuration(f); break;
    default: break;
    }
    for (const struct mapping *map = layout_of(f); map->word != 0; map++)
        memcpy((char *)&m + map->argument, (const char *)f + map->word, sizeof(uint64_t));
    return m;
}
