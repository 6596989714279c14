/* SPDX-License-Identifier: MIT */
/*
 * Log compaction (5.1): each replica takes snapshots on its own, and discards the entries that they
 * cover. This file does so in memory; disk/files/compaction.c deletes WAL segments.
 * log/protocols/snapshot_policy.h says when.
 */
#include "raft/internal.h"

#include <assert.h>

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
    assert(taken->index > 0);
    resend_first_chunks(r);
    if (taken->index == r->snapshot.index)
        r->snapshot.bytes = taken->bytes; /* retaken */
    if (taken->index <= r->snapshot.index)
        return; /* or overtaken by a snapshot from the leader */
    assert(taken->index <= r->last_applied);
    assert(taken->bytes > 0);
    r->snapshot = *taken;
    compact(r);
    zn_raft_leader_advance(r); /* the covered entries now count as persisted */
}
