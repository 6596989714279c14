/* SPDX-License-Identifier: MIT */
/*
 * Checks a peer's message before anything relies on it (ours: Raft assumes no Byzantine faults).
 *
 * No message of a correct replica fails these checks, however delayed or duplicated. They keep
 * outside input from reaching an assertion. A replica must still trust a peer that claims to have
 * won an election, persisted entries or cast a vote; docs/reference/security.md has the
 * consequences.
 */
#include "base/units.h"
#include "raft/internal.h"
#include "raft/limits.h"

/*
 * No cluster has held more than one election per millisecond since 1970. The first 2^32 terms are
 * free, so honest terms pass whatever the local clock says. An attacker can raise the term only to
 * this limit, which grows faster than elections can use it up.
 */
#define TERMS_FREE (1ull << 32)

/* How far a snapshot may be ahead of the log; keeps an attacker from exhausting the indexes. */
#define ENTRIES_BEHIND_MAX (1ull << 48)

uint64_t zn_raft_term_max(uint64_t unix_us) { return TERMS_FREE + unix_us / ZN_MS; }

/* The term of the log position that the message names; 0: it names none. */
static uint64_t named_log_term(const struct zn_raft_message *m)
{
    switch (m->type) {
    case ZN_RAFT_MSG_PRE_VOTE: return m->pre_vote.last_log_term;
    case ZN_RAFT_MSG_REQUEST_VOTE: return m->request_vote.last_log_term;
    case ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE: return m->request_vote_response.request.last_log_term;
    case ZN_RAFT_MSG_APPEND_ENTRIES: return m->append_entries.prev_log_term;
    case ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE: return m->append_entries_response.rejection.hint_term;
    case ZN_RAFT_MSG_INSTALL_SNAPSHOT: return m->install_snapshot.last_term;
    case ZN_RAFT_MSG_RECOVERY_RESPONSE: return m->recovery_response.promised_log_term;
    default: return 0;
    }
}

static bool is_valid_configuration(const struct zn_raft_entry *entry)
{
    return zn_raft_configuration_is_valid(entry->command);
}

static bool are_configurations_valid(const struct zn_raft_message *m)
{
    if (m->type == ZN_RAFT_MSG_RECOVERY_RESPONSE && m->recovery_response.configuration)
        return is_valid_configuration(m->recovery_response.configuration);
    if (m->type == ZN_RAFT_MSG_WITNESS && m->witness.configuration)
        return is_valid_configuration(m->witness.configuration);
    if (m->type != ZN_RAFT_MSG_APPEND_ENTRIES)
        return true;
    for (uint32_t i = 0; i < m->append_entries.entries_n; i++) {
        const struct zn_raft_entry *entry = &m->append_entries.entries[i];
        if (zn_raft_is_configuration(entry->command) && !is_valid_configuration(entry))
            return false;
    }
    return true;
}

/* Whether a leader's entry conflicts with the prefix of the log that is committed (Leader
 * Completeness) or that came from the same leader (Leader Append-Only; figure 3.2). */
static bool contradicts(const struct zn_raft *r, uint64_t leader_term, uint64_t index,
                        uint64_t term)
{
    uint64_t fixed = r->commit_index;
    if (leader_term == r->state.term)
        fixed = zn_raft_max(fixed, r->follower.match_index);
    if (index > fixed)
        return term < zn_raft_log_term(&r->log, fixed);
    if (index < r->log.base)
        return term > zn_raft_log_term(&r->log, r->log.base);
    return term != zn_raft_log_term(&r->log, index);
}

static enum zn_raft_refusal validate_append_entries(const struct zn_raft *r,
                                                    const struct zn_raft_message *m)
{
    const struct zn_raft_append_entries *request = &m->append_entries;
    const struct zn_raft_entry *entries = request->entries;
    uint64_t index = request->prev_log_index;
    uint64_t term = request->prev_log_term;
    if (index == 0 && request->entries_n > 0 && !zn_raft_is_configuration(entries[0].command))
        return ZN_RAFT_REFUSED_CONFIGURATION; /* every log starts with one */
    if (contradicts(r, m->term, index, term))
        return ZN_RAFT_REFUSED_CONTRADICTION;
    for (uint32_t i = 0; i < request->entries_n; i++) {
        if (entries[i].term < term || entries[i].term > m->term)
            return ZN_RAFT_REFUSED_ORDER;
        index++;
        term = entries[i].term;
        if (contradicts(r, m->term, index, term))
            return ZN_RAFT_REFUSED_CONTRADICTION;
    }
    return ZN_RAFT_REFUSED_NOT;
}

/* Whether the current leader describes the snapshot in transfer differently than before. */
static bool changes_incoming(const struct zn_raft_incoming *in,
                             const struct zn_raft_install_snapshot *request)
{
    if (in->phase != ZN_RAFT_INCOMING_RECEIVING || in->inherited ||
        request->last_index != in->snapshot.index)
        return false;
    if (request->last_term != in->snapshot.term)
        return true;
    /* Before the first chunk, the leader may retake the snapshot with another length. */
    bool is_later_chunk = request->chunk_bytes > 0 && in->received_bytes > 0;
    return is_later_chunk && request->total_bytes != in->snapshot.bytes;
}

static enum zn_raft_refusal validate_install_snapshot(const struct zn_raft *r,
                                                      const struct zn_raft_message *m)
{
    const struct zn_raft_install_snapshot *request = &m->install_snapshot;
    if (request->last_index == 0 || request->last_index > r->log.last + ENTRIES_BEHIND_MAX)
        return ZN_RAFT_REFUSED_SNAPSHOT;
    if (request->last_index > ZN_RAFT_START_INDEX_MAX)
        return ZN_RAFT_REFUSED_SNAPSHOT;
    if (request->total_bytes == 0 || request->offset > request->total_bytes)
        return ZN_RAFT_REFUSED_SNAPSHOT;
    if (request->chunk_bytes > request->total_bytes - request->offset)
        return ZN_RAFT_REFUSED_SNAPSHOT;
    if (request->chunk_bytes > ZN_RAFT_MESSAGE_BYTES_MAX)
        return ZN_RAFT_REFUSED_SNAPSHOT;
    if (m->term == r->state.term && changes_incoming(&r->incoming, request))
        return ZN_RAFT_REFUSED_SNAPSHOT;
    if (contradicts(r, m->term, request->last_index, request->last_term))
        return ZN_RAFT_REFUSED_CONTRADICTION;
    return ZN_RAFT_REFUSED_NOT;
}

static bool was_sent(const struct zn_raft *r, uint64_t index, uint64_t round)
{
    return index <= r->log.last && round <= r->leader.round;
}

/* Whether this leader can have sent what a follower responds to. */
static bool is_solicited(const struct zn_raft *r, const struct zn_raft_message *m)
{
    if (m->type == ZN_RAFT_MSG_WITNESS_RESPONSE)
        return was_sent(r, m->witness_response.match_index, m->witness_response.round);
    if (m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE)
        return was_sent(r, m->install_snapshot_response.last_index,
                        m->install_snapshot_response.round);
    const struct zn_raft_append_entries_response *response = &m->append_entries_response;
    if (response->success)
        return was_sent(r, response->match_index, response->round);
    return was_sent(r, response->rejection.prev_log_index, response->round);
}

/* Election Safety (figure 3.2). */
static bool is_second_leader(const struct zn_raft *r, int from, const struct zn_raft_message *m)
{
    if (!zn_raft_is_leader_request(m) && m->type != ZN_RAFT_MSG_READ_INDEX_RESPONSE)
        return false;
    return m->term == r->state.term && r->elected_slot != ZN_RAFT_NO_SLOT &&
           r->elected_slot != from;
}

enum zn_raft_refusal zn_raft_validate(const struct zn_raft *r, int from,
                                      const struct zn_raft_message *m)
{
    if (m->term > zn_raft_term_max(r->unix_offset_us + r->now_us))
        return ZN_RAFT_REFUSED_TERM;
    if (named_log_term(m) > m->term)
        return ZN_RAFT_REFUSED_ORDER;
    if (!are_configurations_valid(m))
        return ZN_RAFT_REFUSED_CONFIGURATION;
    if (m->term < r->state.term)
        return ZN_RAFT_REFUSED_NOT; /* stale: it will not touch the log */
    if (is_second_leader(r, from, m))
        return ZN_RAFT_REFUSED_LEADER;
    if (m->type == ZN_RAFT_MSG_APPEND_ENTRIES)
        return validate_append_entries(r, m);
    if (m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT)
        return validate_install_snapshot(r, m);
    bool leads_that_term = m->term == r->state.term && r->role == ZN_RAFT_ROLE_LEADER;
    if (leads_that_term && zn_raft_is_response_to_leader(m) && !is_solicited(r, m))
        return ZN_RAFT_REFUSED_RESPONSE;
    return ZN_RAFT_REFUSED_NOT;
}
