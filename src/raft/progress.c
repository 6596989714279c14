/* SPDX-License-Identifier: MIT */
#include "raft/progress.h"

#include <assert.h>

void zn_raft_progress_reset(struct zn_raft_progress *p, enum zn_raft_progress_state state,
                            uint64_t next_index, uint64_t now_us)
{
    assert(state != ZN_RAFT_PROGRESS_SNAPSHOT);
    assert(next_index > 0);
    p->state = state;
    p->match_index = 0;
    p->next_index = next_index;
    p->sent_bytes = 0;
    p->acked_bytes = 0;
    p->sent_commit = 0;
    p->acked_round = 0;
    p->advanced_us = now_us;
    p->paused = false;
    p->timeout_now_due = false;
    p->catch_up.target_index = 0;
    p->catch_up.took_us = UINT64_MAX;
}

void zn_raft_progress_to_probe(struct zn_raft_progress *p, uint64_t next_index)
{
    assert(p->state != ZN_RAFT_PROGRESS_SNAPSHOT);
    assert(next_index > p->match_index);
    p->state = ZN_RAFT_PROGRESS_PROBE;
    p->next_index = next_index;
    p->paused = false;
}

void zn_raft_progress_to_snapshot(struct zn_raft_progress *p,
                                  const struct zn_raft_snapshot *snapshot, uint64_t now_us)
{
    assert(snapshot->index > 0);
    p->state = ZN_RAFT_PROGRESS_SNAPSHOT;
    p->snapshot = *snapshot;
    p->acked_bytes = 0;
    p->sent_bytes = 0;
    p->advanced_us = now_us;
    /* The follower may have a prefix from an interrupted transfer: a heartbeat asks first. */
    p->paused = true;
    p->heartbeat_due = true;
}

void zn_raft_progress_ack_entries(struct zn_raft_progress *p, uint64_t match_index, uint64_t now_us)
{
    if (p->match_index < match_index) {
        p->match_index = match_index;
        p->advanced_us = now_us;
    }
    bool installed = p->state == ZN_RAFT_PROGRESS_SNAPSHOT && p->match_index >= p->snapshot.index;
    if (p->state == ZN_RAFT_PROGRESS_PROBE || installed) {
        p->state = ZN_RAFT_PROGRESS_REPLICATE;
        p->next_index = p->match_index + 1;
        p->sent_bytes = 0;
        p->acked_bytes = 0;
        p->paused = false;
    }
    if (p->next_index <= p->match_index)
        p->next_index = p->match_index + 1;
}

void zn_raft_progress_ack_chunks(struct zn_raft_progress *p, uint64_t next_offset, uint64_t now_us)
{
    assert(p->state == ZN_RAFT_PROGRESS_SNAPSHOT);
    /* An earlier leader's snapshot at the same index may have been longer. */
    if (next_offset > p->snapshot.bytes)
        next_offset = p->snapshot.bytes;
    /* The follower resumes an earlier transfer, or has started over. */
    if (p->paused || next_offset < p->acked_bytes || next_offset > p->sent_bytes)
        p->sent_bytes = next_offset;
    if (p->acked_bytes != next_offset)
        p->advanced_us = now_us;
    p->acked_bytes = next_offset;
    p->paused = false;
}

bool zn_raft_progress_has_in_flight(const struct zn_raft_progress *p)
{
    return p->paused || p->sent_bytes > p->acked_bytes || p->next_index > p->match_index + 1;
}

void zn_raft_progress_time_catch_up(struct zn_raft_progress *p, uint64_t last_index,
                                    uint64_t now_us)
{
    uint64_t elapsed_us = now_us - p->catch_up.start_us;
    if (p->match_index >= p->catch_up.target_index) {
        p->catch_up.took_us = p->catch_up.target_index > 0 ? elapsed_us : UINT64_MAX;
        p->catch_up.target_index = last_index;
        p->catch_up.start_us = now_us;
    } else if (p->catch_up.took_us < elapsed_us) {
        p->catch_up.took_us = elapsed_us;
    }
}
