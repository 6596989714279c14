/* SPDX-License-Identifier: MIT */
/*
 * AppendEntries at the leader (3.5), batched and pipelined (10.2.2).
 *
 * A follower is served from the in-memory log; if it lags further, from the WAL, which the driver
 * reads; and if that was compacted too, with InstallSnapshot.
 */
#include "raft/internal.h"

#include <assert.h>

/* ---- requests ---- */

/* If prev_index has left memory, the driver fills in its term and the entries. */
static void build_request(struct zn_raft *r, struct zn_raft_progress *p, uint64_t prev_index,
                          uint64_t entries_n, struct zn_raft_message *m)
{
    uint64_t last_index = prev_index + entries_n;
    assert(last_index <= r->log.last);
    assert(entries_n <= r->limits.message_entries);
    m->type = ZN_RAFT_MSG_APPEND_ENTRIES;
    m->append_entries = (struct zn_raft_append_entries){
        .prev_log_index = prev_index,
        .entries_n = (uint32_t)entries_n,
        .leader_commit = r->commit_index,
        .leader_persisted = r->log.persisted,
        .round = r->leader.round,
    };
    if (prev_index >= r->log.base)
        m->append_entries.prev_log_term = zn_raft_log_term(&r->log, prev_index);
    if (entries_n > 0)
        m->append_entries.entries = zn_raft_batch(r, prev_index + 1, entries_n);
    if (p->sent_commit < last_index)
        p->sent_commit = zn_raft_min(r->commit_index, last_index);
}

/* A heartbeat may overtake the entries in flight, so it refers to one that the follower is known to
 * have. A follower that lags behind log.base rejects it, which confirms the round all the same. */
static void build_heartbeat(struct zn_raft *r, struct zn_raft_progress *p,
                            struct zn_raft_message *m)
{
    uint64_t prev_index = p->match_index;
    if (p->state == ZN_RAFT_PROGRESS_PROBE)
        prev_index = p->next_index - 1;
    build_request(r, p, zn_raft_max(prev_index, r->log.base), 0, m);
}

static bool is_window_full(const struct zn_raft *r, const struct zn_raft_progress *p)
{
    if (p->state != ZN_RAFT_PROGRESS_REPLICATE)
        return false;
    uint64_t sent = p->next_index - 1;
    if (sent - p->match_index >= (uint64_t)ZN_RAFT_WINDOW_MESSAGES * r->limits.message_entries)
        return true;
    /* Sizes are known only for entries in memory. */
    uint64_t acked = zn_raft_max(p->match_index, r->log.base);
    uint64_t window_bytes = ZN_RAFT_WINDOW_MESSAGES * r->limits.message_bytes;
    return sent > acked && zn_raft_log_bytes(&r->log, acked, sent) >= window_bytes;
}

/* How many entries after prev_index fit in a message. The first always does. */
static uint64_t batch_size(const struct zn_raft *r, uint64_t prev_index)
{
    assert(prev_index < r->log.last);
    if (ZN_BUGGIFY(SMALLEST_BATCH))
        return 1;
    uint64_t most = zn_raft_min(r->log.last - prev_index, r->limits.message_entries);
    if (zn_raft_log_bytes(&r->log, prev_index, prev_index + most) <= r->limits.message_bytes)
        return most;
    uint64_t n = 1;
    while (n < most &&
           zn_raft_log_bytes(&r->log, prev_index, prev_index + n + 1) <= r->limits.message_bytes)
        n++;
    return n;
}

static void build_entries(struct zn_raft *r, struct zn_raft_progress *p, struct zn_raft_message *m)
{
    uint64_t prev_index = p->next_index - 1;
    assert(!p->paused);
    if (prev_index == p->match_index)
        p->advanced_us = r->now_us;
    if (prev_index < r->log.base) {
        build_request(r, p, prev_index, 0, m);
        p->paused = true; /* until zn_raft_sent_from_wal() */
        return;
    }
    uint64_t n = batch_size(r, prev_index);
    build_request(r, p, prev_index, n, m);
    if (p->state == ZN_RAFT_PROGRESS_PROBE)
        p->paused = true;
    else
        p->next_index += n; /* optimistically (10.2.2) */
}

bool zn_raft_next_replication(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_progress *p = &r->tracker.peers[to].progress;
    assert(p->match_index < p->next_index);
    bool is_compacted = p->next_index <= r->log.base && p->next_index <= r->log.wal_base;
    if (is_compacted && p->state != ZN_RAFT_PROGRESS_SNAPSHOT)
        zn_raft_progress_to_snapshot(p, &r->snapshot, r->now_us);
    if (p->state == ZN_RAFT_PROGRESS_SNAPSHOT)
        return zn_raft_next_install_snapshot(r, to, m);

    if (p->heartbeat_due) {
        p->heartbeat_due = false;
        build_heartbeat(r, p, m);
        return true;
    }
    if (p->paused || r->tracker.peers[to].backpressure)
        return false;
    if (p->next_index <= r->log.last && !is_window_full(r, p)) {
        build_entries(r, p, m);
        return true;
    }
    /* No entries carry the commit index along, so it goes alone; see zn_raft_applied(). */
    uint64_t announceable = zn_raft_min(r->last_applied, p->match_index);
    if (p->sent_commit < announceable && p->match_index >= r->log.base) {
        build_request(r, p, p->match_index, 0, m);
        return true;
    }
    return false;
}

void zn_raft_sent_from_wal(struct zn_raft *r, uint64_t now_us, uint64_t member_id,
                           uint64_t prev_log_index, uint32_t entries_n)
{
    int slot = zn_raft_find(r, member_id);
    if (slot == ZN_RAFT_NO_SLOT || r->role != ZN_RAFT_ROLE_LEADER)
        return;
    struct zn_raft_progress *p = &r->tracker.peers[slot].progress;
    if (p->state == ZN_RAFT_PROGRESS_SNAPSHOT)
        return;
    /* The follower has moved on while the driver was reading. No response would end the pause. */
    if (p->next_index != prev_log_index + 1) {
        p->paused = false;
        return;
    }
    p->advanced_us = now_us;
    if (entries_n == 0 && r->snapshot.index > prev_log_index) {
        zn_raft_progress_to_snapshot(p, &r->snapshot, r->now_us);
    } else if (entries_n > 0 && p->state == ZN_RAFT_PROGRESS_REPLICATE) {
        p->paused = false;
        p->next_index += entries_n;
    }
}

void zn_raft_retransmit(struct zn_raft *r, int slot)
{
    struct zn_raft_progress *p = &r->tracker.peers[slot].progress;
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    p->advanced_us = r->now_us;
    p->paused = false;
    if (p->state == ZN_RAFT_PROGRESS_SNAPSHOT) {
        /* Ask where to resume. */
        p->paused = true;
        p->heartbeat_due = true;
    } else if (p->state == ZN_RAFT_PROGRESS_REPLICATE && !zn_raft_has(r->tracker.witnesses, slot)) {
        zn_raft_progress_to_probe(p, p->match_index + 1);
    }
    /* As if a transfer had been held up: the follower may have all of it, and entries beyond. */
    if (p->state == ZN_RAFT_PROGRESS_PROBE && r->snapshot.index > 0 && ZN_BUGGIFY(DEEP_PROBE))
        zn_raft_progress_to_snapshot(p, &r->snapshot, r->now_us);
}

/* ---- responses ---- */

/* Decrements nextIndex after a failed consistency check (3.5). */
static void back_up(const struct zn_raft *r, struct zn_raft_progress *p,
                    const struct zn_raft_rejection *rejection)
{
    uint64_t rejected = rejection->prev_log_index;
    bool is_outdated = rejected <= p->match_index || rejected >= p->next_index;
    ZN_SOMETIMES(is_outdated, "a rejection is outdated");
    if (is_outdated || p->state == ZN_RAFT_PROGRESS_SNAPSHOT)
        return;
    uint64_t probe =
        zn_raft_log_find_conflict(&r->log, rejection->hint_index, rejection->hint_term);
    /* The terms of evicted entries are unknown, so the hint may not help. But whatever the follower
     * has committed matches. */
    if (probe >= rejected)
        probe = zn_raft_min(rejection->commit_index, rejected - 1);
    zn_raft_progress_to_probe(p, zn_raft_max(probe, p->match_index) + 1);
}

void zn_raft_recv_append_entries_response(struct zn_raft *r, int from,
                                          const struct zn_raft_append_entries_response *response)
{
    struct zn_raft_progress *p = &r->tracker.peers[from].progress;
    if (response->success)
        zn_raft_progress_ack_entries(p, response->match_index, r->now_us);
    else
        back_up(r, p, &response->rejection);
    assert(p->match_index <= r->log.last); /* by validate.c */
}
