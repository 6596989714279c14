/* SPDX-License-Identifier: MIT */
/*
 * Log compaction (5.1): each replica takes snapshots on its own, and discards the entries that they
 * cover. This file does so in memory; storage/compaction.c deletes WAL segments.
 */
#include "raft/internal.h"

#include <assert.h>

/* When to snapshot (5.1.2): after a quarter of the log's capacity. Members are staggered by rank,
 * so that the disks of a majority stay free for entries. */
bool zn_raft_is_snapshot_due(const struct zn_raft *r, uint64_t snapshot_index)
{
    if (zn_raft_replay_index(r) != 0)
        return false;
    uint64_t interval = r->limits.log_entries / ZN_RAFT_LOG_QUARTERS;
    int replicas = __builtin_popcountll(r->tracker.members | zn_raft_bit(ZN_RAFT_SELF));
    uint64_t phase = interval * (uint64_t)r->tracker.peers[ZN_RAFT_SELF].rank / (uint64_t)replicas;
    if ((r->last_applied + phase) / interval > (snapshot_index + phase) / interval)
        return true;
    uint64_t from = zn_raft_max(snapshot_index, r->log.base);
    uint64_t applied_bytes = zn_raft_log_bytes(&r->log, from, r->last_applied);
    if (snapshot_index == r->shrunk.snapshot_index)
        applied_bytes += r->shrunk.bytes;
    return applied_bytes >= r->limits.log_bytes / ZN_RAFT_LOG_QUARTERS;
}

bool zn_raft_next_take_snapshot(struct zn_raft *r, struct zn_raft_action *a)
{
    if (r->taking_snapshot || r->incoming.phase != ZN_RAFT_INCOMING_RECEIVING)
        return false;
    if (!zn_raft_is_snapshot_due(r, r->snapshot.index))
        return false;
    r->taking_snapshot = true;
    a->type = ZN_RAFT_ACT_TAKE_SNAPSHOT;
    a->index = r->last_applied;
    return true;
}

/* The driver may have dropped a first chunk to take this snapshot (snapshot.c). Resend at once: by
 * the retransmission timeout, the latest snapshot may again be one without the state. A chunk that
 * is on its way keeps its snapshot, or a transfer on a slow link would start over without end. */
static void resend_first_chunks(struct zn_raft *r)
{
    for (int slot = 0; slot < r->tracker.n; slot++) {
        struct zn_raft_progress *p = &r->tracker.peers[slot].progress;
        if (p->state == ZN_RAFT_PROGRESS_SNAPSHOT && p->acked_bytes == 0 && p->is_chunk_dropped)
            p->sent_bytes = 0;
    }
}

/* Trailing entries stay in memory, so that a follower that lags a little needs no snapshot. */
static void compact(struct zn_raft *r)
{
    struct zn_raft_log *l = &r->log;
    uint64_t trailing_entries = l->capacity / ZN_RAFT_LOG_QUARTERS;
    uint64_t trailing_bytes = r->limits.log_bytes / ZN_RAFT_LOG_QUARTERS;
    uint64_t index = r->snapshot.index;
    uint64_t base = l->base;
    while (base < index &&
           (index - base > trailing_entries || zn_raft_log_bytes(l, base, index) > trailing_bytes))
        base++;
    ZN_SOMETIMES(l->unstable <= index, "a snapshot overtakes the WAL");
    zn_raft_log_cover(l, index);
    zn_raft_log_compact(l, base);
}

void zn_raft_snapshot_taken(struct zn_raft *r, const struct zn_raft_snapshot *taken)
{
    r->taking_snapshot = false;
    if (taken->index > 0)
        resend_first_chunks(r);
    if (taken->index == r->snapshot.index)
        r->snapshot.bytes = taken->bytes; /* retaken */
    if (taken->index <= r->snapshot.index)
        return; /* or failed, or overtaken by a snapshot from the leader */
    assert(taken->index <= r->last_applied);
    assert(taken->bytes > 0);
    r->snapshot = *taken;
    compact(r);
    zn_raft_leader_advance(r); /* the covered entries now count as persisted */
}
