/* SPDX-License-Identifier: MIT */
/*
 * A follower: entries and snapshots come in, answers go out. An answer is due when the disk has more of
 * the log than the leader was told, when the leader asks by a new round, or when the logs do not agree.
 */
#include "raft/internal.h"

#include <assert.h>

static void refuse(struct zn_raft *r, const struct zn_raft_message *m)
{
    r->refuse_due = true;
    r->refused = m->index;
    r->hint = zn_raft_log_not_above(&r->log, m->index, m->index_term);
    r->hint_term = zn_raft_log_term(&r->log, r->hint);
}

/* Returns how far the log is then equal to the leader's, as far as this message shows. */
static uint64_t add_entries(struct zn_raft *r, const struct zn_raft_message *m)
{
    struct zn_raft_log *l = &r->log;
    uint64_t index = m->index;
    zn_raft_make_room(r);
    for (uint32_t i = 0; i < m->entries_n; i++, index++) {
        if (index + 1 <= r->commit || zn_raft_log_has(l, index + 1, m->entries[i].term))
            continue;
        if (index + 1 <= l->last) {
            assert(index + 1 > r->matched);
            zn_raft_log_truncate(l, index + 1);
        }
        /* The bytes bound the memory that a false leader can fill. A correct one has fewer uncommitted. */
        if (zn_raft_log_room(l) == 0 ||
            zn_raft_log_bytes(l, l->base, l->last) >= 2 * r->limits.log_bytes)
            break;
        zn_raft_log_append(l, m->entries[i]);
    }
    zn_raft_use_log(r);
    return index;
}

void zn_raft_take_entries(struct zn_raft *r, const struct zn_raft_message *m)
{
    r->leader_commit = m->commit;
    if (m->round > r->round) {
        r->round = m->round;
        r->answer_due = true;
    }
    if (r->install == ZN_RAFT_INSTALL_RUNS)
        return;
    /* Every later leader has what is committed, so up to there the logs are equal. */
    if (m->index > r->commit && !zn_raft_log_has(&r->log, m->index, m->index_term)) {
        refuse(r, m);
        return;
    }
    uint64_t equal = add_entries(r, m);
    if (r->matched < equal)
        r->matched = equal;
    if (r->matched < r->commit)
        r->matched = r->commit;
    if (m->entries_n > 0 && r->matched <= r->answered)
        r->answer_due = true; /* the leader has not heard the answer to the same entries */
    uint64_t commit = m->commit < equal ? m->commit : equal;
    if (r->commit < commit)
        r->commit = commit;
}

/* Goes on with what is there, if that is the same snapshot. Another replica may have saved the same state in other bytes:
 * then the snapshot is not whole in the end, and comes once more. */
static void begin_incoming(struct zn_raft *r, const struct zn_raft_message *m)
{
    const struct zn_raft_snapshot *of = &r->incoming;
    if (of->index != m->index || of->term != m->index_term || of->bytes != m->total ||
        r->incoming_bytes >= m->total)
        r->incoming_bytes = 0;
    r->incoming = (struct zn_raft_snapshot){m->index, m->index_term, m->total};
    r->incoming_is_old = false;
}

bool zn_raft_take_snapshot(struct zn_raft *r, const struct zn_raft_message *m)
{
    r->leader_commit = m->index;
    r->round = m->round > r->round ? m->round : r->round;
    if (m->index <= r->commit) {
        r->matched = r->matched > r->commit ? r->matched : r->commit;
        r->answer_due = true;
        return false;
    }
    r->taken_due = true;
    if (r->install != ZN_RAFT_INSTALL_NOT)
        return false;
    if (r->incoming_is_old || r->incoming.index < m->index ||
        (r->incoming.index == m->index && r->incoming_bytes == 0))
        begin_incoming(r, m);
    if (m->index != r->incoming.index || m->offset != r->incoming_bytes || m->bytes == 0)
        return false;
    r->incoming_bytes += m->bytes;
    if (r->incoming_bytes == m->total)
        r->install = ZN_RAFT_INSTALL_DUE;
    return true;
}

void zn_raft_snapshot_installed(struct zn_raft *r, uint64_t now_us, struct zn_raft_command *members)
{
    assert(r->install == ZN_RAFT_INSTALL_RUNS && (!members || r->applying == 0));
    r->now_us = now_us;
    r->install = ZN_RAFT_INSTALL_NOT;
    if (members) {
        assert(r->incoming.index > r->commit);
        r->snapshot = r->incoming;
        r->commit = r->applied = r->snapshot.index;
        zn_raft_log_rebase(&r->log, r->snapshot.index, r->snapshot.term, members);
        zn_raft_use_log(r);
        /* A log that differed from the snapshot is gone. */
        if (r->matched < r->commit || r->matched > r->log.last)
            r->matched = r->commit;
    }
    r->incoming = (struct zn_raft_snapshot){0};
    r->incoming_bytes = 0;
}

/*
 * A witness keeps the place of the last entry that it has acknowledged, and no entries. Leaders ask only for entries of their
 * own term, so each one is later than those before, and a log that reaches it has all of them (dissertation, 3.6.3).
 */
void zn_raft_witness(struct zn_raft *r, const struct zn_raft_message *m)
{
    struct zn_raft_hard_state *s = &r->state;
    bool is_new = m->index > (s->witnessed_term == m->term ? s->witnessed : 0);
    r->witness_due |= m->round > r->round || !is_new;
    r->round = m->round > r->round ? m->round : r->round;
    if (!is_new)
        return;
    s->witnessed = m->index;
    s->witnessed_term = m->term;
    r->witness = ZN_RAFT_WITNESS_NEW;
    /* It may have been a member before, and have applied entries. Or it is one already, and this message is late. */
    if (r->matched > 0 || r->commit != r->snapshot.index || r->log.base != r->snapshot.index)
        return;
    zn_raft_become_witness(r, m->entries_n > 0 ? m->entries[0].command : r->log.members);
    zn_raft_use_log(r);
}

bool zn_raft_next_answer(struct zn_raft *r, struct zn_raft_message *m)
{
    /* The answer promises to take nothing from leaders of earlier terms. */
    if (!zn_raft_state_is_saved(r))
        return false;
    *m = (struct zn_raft_message){
        .kind = ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE,
        .round = r->round,
    };
    if (r->witness_due) {
        m->kind = ZN_RAFT_MSG_WITNESS_RESPONSE;
        if (r->witness == ZN_RAFT_WITNESS_SAVED && r->state.witnessed_term == r->state.term)
            m->index = r->state.witnessed;
        r->witness_due = false;
        return true;
    }
    if (r->taken_due) {
        m->kind = ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE;
        m->index = r->incoming.index;
        m->offset = r->incoming_bytes;
        r->taken_due = false;
        return true;
    }
    if (r->refuse_due) {
        m->refused = true;
        m->index = r->refused;
        m->commit = r->commit;
        m->hint = r->hint;
        m->index_term = r->hint_term;
        r->refuse_due = r->answer_due = false;
        return true;
    }
    uint64_t synced = r->matched < r->log.synced ? r->matched : r->log.synced;
    if (!r->answer_due && synced <= r->answered)
        return false;
    m->index = r->answered = synced;
    r->answer_due = false;
    return true;
}
