/* SPDX-License-Identifier: MIT */
/*
 * What a message of another replica has to fulfil before core relies on it.
 *
 * No message of a correct replica breaks one of these rules, however late or often it arrives. Raft has to believe its
 * members all the same: that they have won an election, have synced entries, or give their vote. docs/security.md says
 * what an attacker with the key of a replica can do with that.
 */
#include "raft/internal.h"

/*
 * A term counts elections, and no log has held more than one each millisecond since 1970. So every honest term passes,
 * whatever the clock of this machine says: the first 2^32 need no time. A false replica can raise the terms only to this
 * limit, which is the same at all replicas whose clocks agree, and grows faster than elections can use it up.
 */
#define TERMS_FREE (1ull << 32)

/* How many entries a replica may be behind a snapshot. */
#define ENTRIES_BEHIND_MAX (1ull << 48)

static uint64_t term_max(const struct zn_raft *r)
{
    return TERMS_FREE + (r->unix_us + r->now_us) / ZN_MS;
}

/* Whether the log has another entry in this place, or an earlier one of a later term, that is committed or came from the
 * same leader. */
static bool contradicts(const struct zn_raft *r, uint64_t leader_term, uint64_t index,
                        uint64_t term)
{
    uint64_t stays =
        leader_term == r->state.term && r->matched > r->commit ? r->matched : r->commit;
    if (index > stays)
        return term < zn_raft_log_term(&r->log, stays);
    return index >= r->log.base && term != zn_raft_log_term(&r->log, index);
}

static bool are_lists_right(const struct zn_raft_message *m)
{
    struct zn_raft_configuration members;
    for (uint32_t i = 0; i < m->entries_n; i++)
        if (zn_raft_is_configuration(m->entries[i].command) &&
            !zn_raft_configuration_decode(m->entries[i].command, &members))
            return false;
    return true;
}

static enum zn_raft_refusal check_entries(const struct zn_raft *r, const struct zn_raft_message *m)
{
    uint64_t index = m->index, term = m->index_term;
    if (index == 0 && m->entries_n > 0 && !zn_raft_is_configuration(m->entries[0].command))
        return ZN_RAFT_REFUSED_MEMBERS; /* each log begins with a list */
    if (contradicts(r, m->term, index, term))
        return ZN_RAFT_REFUSED_CONTRADICTION;
    for (uint32_t i = 0; i < m->entries_n; i++) {
        if (m->entries[i].term < term || m->entries[i].term > m->term)
            return ZN_RAFT_REFUSED_ORDER;
        term = m->entries[i].term;
        if (contradicts(r, m->term, ++index, term))
            return ZN_RAFT_REFUSED_CONTRADICTION;
    }
    return ZN_RAFT_REFUSED_NOT;
}

static enum zn_raft_refusal check_snapshot(const struct zn_raft *r, const struct zn_raft_message *m)
{
    const struct zn_raft_snapshot *begun = &r->incoming;
    if (m->index == 0 || m->index > r->log.last + ENTRIES_BEHIND_MAX || m->total == 0 ||
        m->offset > m->total || m->bytes > m->total - m->offset)
        return ZN_RAFT_REFUSED_SNAPSHOT;
    if (m->term == r->state.term && r->install == ZN_RAFT_INSTALL_NOT && !r->incoming_is_old &&
        m->index == begun->index &&
        (m->index_term != begun->term ||
         (m->bytes > 0 && m->total != begun->bytes && r->incoming_bytes > 0)))
        return ZN_RAFT_REFUSED_SNAPSHOT;
    if (contradicts(r, m->term, m->index, m->index_term))
        return ZN_RAFT_REFUSED_CONTRADICTION;
    return ZN_RAFT_REFUSED_NOT;
}

enum zn_raft_refusal zn_raft_validate(const struct zn_raft *r, int from,
                                   const struct zn_raft_message *m)
{
    if (m->term > term_max(r))
        return ZN_RAFT_REFUSED_TERM;
    if (m->index_term > m->term)
        return ZN_RAFT_REFUSED_ORDER;
    bool has_list = m->kind == ZN_RAFT_MSG_RECOVERY_RESPONSE || m->kind == ZN_RAFT_MSG_WITNESS;
    if (!are_lists_right(m) ||
        (has_list && m->entries_n > 0 && !zn_raft_is_configuration(m->entries[0].command)))
        return ZN_RAFT_REFUSED_MEMBERS;
    if (m->term < r->state.term)
        return ZN_RAFT_REFUSED_NOT; /* nothing but the term will be used */
    bool leads = zn_raft_is_from_leader(m) || m->kind == ZN_RAFT_MSG_READ_INDEX_RESPONSE;
    if (leads && m->term == r->state.term && r->elected >= 0 && r->elected != from)
        return ZN_RAFT_REFUSED_LEADER;
    if (m->kind == ZN_RAFT_MSG_APPEND_ENTRIES)
        return check_entries(r, m);
    if (m->kind == ZN_RAFT_MSG_INSTALL_SNAPSHOT)
        return check_snapshot(r, m);
    bool is_asked = m->term == r->state.term && r->role == ZN_RAFT_ROLE_LEADER;
    if (zn_raft_is_to_leader(m) && is_asked && (m->index > r->log.last || m->round > r->round))
        return ZN_RAFT_REFUSED_ANSWER;
    return ZN_RAFT_REFUSED_NOT;
}
