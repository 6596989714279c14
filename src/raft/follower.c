/* SPDX-License-Identifier: MIT */
/*
 * AppendEntries at the follower (3.5, figure 3.1).
 *
 * Responses are cumulative rather than one per request. One is due when more of the log has been
 * persisted, when a new heartbeat round arrives, when the consistency check fails, or when a full
 * log has room again.
 */
#include "raft/internal.h"

#include <assert.h>

/* The hint lets the leader skip whole terms instead of single entries (a variant of 3.5's). */
static void reject(struct zn_raft *r, uint64_t prev_log_index, uint64_t prev_log_term)
{
    uint64_t hint = zn_raft_log_find_conflict(&r->log, prev_log_index, prev_log_term);
    r->follower.rejection_due = true;
    r->follower.rejection = (struct zn_raft_rejection){
        .prev_log_index = prev_log_index,
        .hint_index = hint,
        .hint_term = zn_raft_log_term(&r->log, hint),
    };
}

/* Committed entries match those of every later leader (3.6), even if they were compacted. */
static bool matches(const struct zn_raft *r, uint64_t index, uint64_t term)
{
    return index <= r->commit_index || zn_raft_log_has(&r->log, index, term);
}

/* The limit on bytes is against a faulty leader: a correct one has fewer uncommitted. */
static bool lacks_memory(struct zn_raft *r)
{
    const struct zn_raft_log *l = &r->log;
    return !zn_raft_make_cell(r) || zn_raft_has_full_backlog(r) ||
           zn_raft_log_bytes(l, l->base, l->last) >= 2 * r->limits.log_bytes;
}

/* Returns the last index at which this request shows the logs to match. */
static uint64_t append_entries(struct zn_raft *r, const struct zn_raft_append_entries *request)
{
    zn_raft_evict(r);
    for (uint32_t i = 0; i < request->entries_n; i++) {
        uint64_t index = request->prev_log_index + 1 + i;
        if (matches(r, index, request->entries[i].term))
            continue;
        /* A conflicting entry is deleted with all that follow it (3.5). */
        if (index <= r->log.last) {
            ZN_SOMETIMES(true, "a follower truncates entries");
            ZN_SOMETIMES(index <= r->log.configuration_index,
                         "a follower truncates a configuration");
            ZN_SOMETIMES(r->log.persisted + 1 < r->log.unstable && index < r->log.unstable,
                         "entries are truncated while they are written");
            assert(index > r->commit_index);
            assert(index > r->follower.match_index);
            zn_raft_log_truncate(&r->log, index);
            zn_raft_note_overruled(r, index);
        }
        bool is_full = !zn_raft_has_room(r, &request->entries[i]) || lacks_memory(r);
        ZN_SOMETIMES(is_full, "a follower has no room for an entry");
        if (is_full) {
            r->follower.dropped_index = index;
            return index - 1;
        }
        assert(index == r->log.last + 1);
        zn_raft_log_append(&r->log, request->entries[i]);
    }
    return request->prev_log_index + request->entries_n;
}

void zn_raft_recv_append_entries(struct zn_raft *r, const struct zn_raft_append_entries *request)
{
    struct zn_raft_follower *f = &r->follower;
    assert(r->role == ZN_RAFT_ROLE_FOLLOWER);
    f->leader_commit = request->leader_commit;
    if (request->round > f->round) {
        f->round = request->round;
        f->ack_due = true;
    }
    if (r->incoming.phase == ZN_RAFT_INCOMING_INSTALLING)
        return;
    /* The consistency check (3.5). */
    if (!matches(r, request->prev_log_index, request->prev_log_term)) {
        reject(r, request->prev_log_index, request->prev_log_term);
        return;
    }

    uint64_t last_new = append_entries(r, request);
    zn_raft_refresh_configuration(r);
    f->match_index = zn_raft_max(f->match_index, last_new);
    /* A leader may lack what was committed before this process began (recovery.c). */
    if (r->commit_index > r->replayed_commit_index || r->commit_index <= request->leader_commit)
        f->match_index = zn_raft_max(f->match_index, r->commit_index);
    assert(f->match_index <= r->log.last);
    /* A retransmission: the leader has missed the acknowledgement. It is repeated even if a
     * rejection is also due, because each retransmission may come with a rejected heartbeat. */
    if (request->entries_n > 0 && f->match_index <= f->acked_index) {
        f->ack_due = true;
        f->acked_index = 0;
    }
    /* Entries after last_new may be left over from another leader (figure 3.1). */
    uint64_t committed = zn_raft_min(request->leader_commit, last_new);
    r->commit_index = zn_raft_max(r->commit_index, committed);
}

/* The leader takes dropped entries to be in flight, and would resend them only after its timeout.
 * A rejection makes it back up at once. */
static void ask_for_dropped_entries(struct zn_raft *r)
{
    struct zn_raft_follower *f = &r->follower;
    if (f->dropped_index <= r->log.last)
        return;
    zn_raft_evict(r);
    if (zn_raft_log_available(&r->log) == 0 || lacks_memory(r))
        return;
    reject(r, f->dropped_index, r->state.term);
    f->dropped_index = 0;
}

static bool next_append_entries_response(struct zn_raft *r, struct zn_raft_message *m)
{
    struct zn_raft_follower *f = &r->follower;
    struct zn_raft_append_entries_response response = {.round = f->round};
    /* Entries are acknowledged only once they are on disk (3.8). */
    uint64_t durable = zn_raft_min(f->match_index, r->log.persisted);
    ask_for_dropped_entries(r);
    if (f->rejection_due) {
        response.rejection = f->rejection;
        response.rejection.commit_index = r->commit_index;
    } else if (f->ack_due || durable > f->acked_index) {
        response.success = true;
        response.match_index = durable;
        f->acked_index = durable;
    } else {
        return false;
    }
    f->rejection_due = false;
    f->ack_due = false;
    m->type = ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE;
    m->append_entries_response = response;
    return true;
}

bool zn_raft_next_follower_response(struct zn_raft *r, struct zn_raft_message *m)
{
    assert(r->role == ZN_RAFT_ROLE_FOLLOWER);
    /* Any response promises to reject leaders of earlier terms, also after a restart (3.8). */
    if (!zn_raft_state_is_persisted(r))
        return false;
    return zn_raft_next_witness_response(r, m) || zn_raft_next_install_snapshot_response(r, m) ||
           next_append_entries_response(r, m);
}
