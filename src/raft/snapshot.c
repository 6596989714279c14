/* SPDX-License-Identifier: MIT */
/*
 * InstallSnapshot (5.1, figure 5.3), for a follower that needs entries that were compacted.
 *
 * Ours: chunks are pipelined, and each response names the next offset. So a transfer resumes after
 * a lost connection, a restart or a change of leader. The follower acknowledges the installed
 * snapshot like entries, with an AppendEntries response.
 */
#include "base/limits.h"
#include "raft/internal.h"
#include "raft/limits.h"

#include <assert.h>

/* ---- leader ---- */

static void build_request(const struct zn_raft *r, const struct zn_raft_progress *p,
                          uint64_t chunk_bytes, struct zn_raft_message *m)
{
    assert(p->sent_bytes + chunk_bytes <= p->snapshot.bytes);
    m->type = ZN_RAFT_MSG_INSTALL_SNAPSHOT;
    m->install_snapshot = (struct zn_raft_install_snapshot){
        .last_index = p->snapshot.index,
        .last_term = p->snapshot.term,
        .offset = p->sent_bytes,
        .chunk_bytes = chunk_bytes,
        .total_bytes = p->snapshot.bytes,
        .round = r->leader.round,
    };
}

bool zn_raft_next_install_snapshot(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_progress *p = &r->tracker.peers[to].progress;
    assert(p->state == ZN_RAFT_PROGRESS_SNAPSHOT);
    assert(p->acked_bytes <= p->sent_bytes);
    if (p->heartbeat_due) {
        p->heartbeat_due = false;
        build_request(r, p, 0, m);
        return true;
    }
    if (p->paused || r->tracker.peers[to].backpressure)
        return false;

    if (p->sent_bytes == 0)
        p->snapshot = r->snapshot; /* there may be a newer one */
    uint64_t remaining = p->snapshot.bytes - p->sent_bytes;
    uint64_t in_flight = p->sent_bytes - p->acked_bytes;
    if (remaining == 0 || in_flight >= ZN_RAFT_WINDOW_MESSAGES * r->limits.message_bytes)
        return false;
    /* The first chunk goes alone. For a disk-based state machine (5.2) the driver drops it, and
     * first takes a snapshot that includes the state. */
    if (p->acked_bytes == 0 && in_flight > 0)
        return false;
    if (in_flight == 0)
        p->advanced_us = r->now_us;
    uint64_t chunk_bytes = zn_raft_min(remaining, r->limits.message_bytes);
    build_request(r, p, chunk_bytes, m);
    p->sent_bytes += chunk_bytes;
    p->is_chunk_dropped = false;
    return true;
}

void zn_raft_first_chunk_dropped(struct zn_raft *r, uint64_t member_id)
{
    int slot = zn_raft_find(r, member_id);
    if (slot != ZN_RAFT_NO_SLOT)
        r->tracker.peers[slot].progress.is_chunk_dropped = true;
}

void zn_raft_recv_install_snapshot_response(
    struct zn_raft *r, int from, const struct zn_raft_install_snapshot_response *response)
{
    struct zn_raft_progress *p = &r->tracker.peers[from].progress;
    if (p->state == ZN_RAFT_PROGRESS_SNAPSHOT && response->last_index == p->snapshot.index)
        zn_raft_progress_ack_chunks(p, response->next_offset, r->now_us);
}

void zn_raft_snapshot_replaced(struct zn_raft *r, uint64_t index)
{
    if (r->role != ZN_RAFT_ROLE_LEADER)
        return;
    for (int slot = 1; slot < r->tracker.n; slot++) {
        struct zn_raft_progress *p = &r->tracker.peers[slot].progress;
        if (p->state != ZN_RAFT_PROGRESS_SNAPSHOT || p->snapshot.index != index)
            continue;
        /* Within a term, a follower refuses chunks that give one snapshot two lengths. */
        if (r->snapshot.index == index && r->snapshot.bytes != p->snapshot.bytes) {
            zn_raft_become_follower(r, r->state.term, ZN_RAFT_NO_SLOT);
            return;
        }
        zn_raft_progress_to_snapshot(p, &r->snapshot, r->now_us);
    }
}

void zn_raft_snapshots_in_use(const struct zn_raft *r, uint64_t used[ZN_RAFT_PEERS_MAX])
{
    for (int slot = 0; slot < ZN_RAFT_PEERS_MAX; slot++) {
        const struct zn_raft_progress *p = &r->tracker.peers[slot].progress;
        bool is_follower = r->role == ZN_RAFT_ROLE_LEADER && zn_raft_has(r->tracker.members, slot);
        if (is_follower && p->state == ZN_RAFT_PROGRESS_SNAPSHOT)
            used[slot] = p->snapshot.index;
        else
            used[slot] = r->snapshot.index;
    }
}

/* ---- follower ---- */

static bool starts_transfer(const struct zn_raft_incoming *in, uint64_t last_index)
{
    if (in->inherited || last_index > in->snapshot.index)
        return true;
    return last_index == in->snapshot.index && in->received_bytes == 0;
}

/* Resumes if this looks like the same snapshot. Another leader may have serialized the same state
 * differently; then the installation fails on a checksum, and the transfer is repeated. */
static void start_transfer(struct zn_raft_incoming *in,
                           const struct zn_raft_install_snapshot *request)
{
    const struct zn_raft_snapshot offered = {
        .index = request->last_index,
        .term = request->last_term,
        .bytes = request->total_bytes,
    };
    bool is_same = in->snapshot.index == offered.index && in->snapshot.term == offered.term &&
                   in->snapshot.bytes == offered.bytes;
    if (!is_same || in->received_bytes >= offered.bytes)
        in->received_bytes = 0;
    ZN_SOMETIMES(in->received_bytes > 0, "a snapshot transfer resumes");
    in->snapshot = offered;
    in->inherited = false;
}

bool zn_raft_recv_install_snapshot(struct zn_raft *r,
                                   const struct zn_raft_install_snapshot *request)
{
    struct zn_raft_follower *f = &r->follower;
    struct zn_raft_incoming *in = &r->incoming;
    assert(r->role == ZN_RAFT_ROLE_FOLLOWER);
    f->leader_commit = request->last_index;
    f->round = zn_raft_max(f->round, request->round);
    if (request->last_index <= r->commit_index) {
        f->match_index = zn_raft_max(f->match_index, r->commit_index);
        f->ack_due = true;
        return false;
    }

    f->snapshot_response_due = true;
    if (in->phase != ZN_RAFT_INCOMING_RECEIVING)
        return false;
    if (starts_transfer(in, request->last_index))
        start_transfer(in, request);
    bool is_next =
        request->last_index == in->snapshot.index && request->offset == in->received_bytes;
    if (!is_next || request->chunk_bytes == 0)
        return false;
    /* A faulty leader ignores its window, and each new transfer has a new one. */
    if (in->unwritten_n >= ZN_RAFT_UNWRITTEN_CHUNKS_MAX)
        return false;
    in->received_bytes += request->chunk_bytes;
    assert(in->received_bytes <= in->snapshot.bytes); /* by validate.c */
    if (in->received_bytes == request->total_bytes)
        in->phase = ZN_RAFT_INCOMING_COMPLETE;
    return true;
}

void zn_raft_set_unwritten_chunks(struct zn_raft *r, uint32_t n, uint64_t bytes)
{
    struct zn_raft_incoming *in = &r->incoming;
    bool is_of_this_leader = in->snapshot.index != 0 && !in->inherited;
    if (bytes < in->unwritten_bytes && is_of_this_leader && r->role == ZN_RAFT_ROLE_FOLLOWER)
        r->follower.snapshot_response_due = true;
    in->unwritten_n = n;
    in->unwritten_bytes = bytes;
}

bool zn_raft_next_install_snapshot_response(struct zn_raft *r, struct zn_raft_message *m)
{
    if (!r->follower.snapshot_response_due)
        return false;
    r->follower.snapshot_response_due = false;
    uint64_t received_bytes = r->incoming.received_bytes;
    m->type = ZN_RAFT_MSG_INSTALL_SNAPSHOT_RESPONSE;
    m->install_snapshot_response = (struct zn_raft_install_snapshot_response){
        .last_index = r->incoming.snapshot.index,
        .next_offset = received_bytes - zn_raft_min(r->incoming.unwritten_bytes, received_bytes),
        .round = r->follower.round,
    };
    return true;
}

bool zn_raft_next_install_action(struct zn_raft *r, struct zn_raft_action *a)
{
    struct zn_raft_incoming *in = &r->incoming;
    if (in->phase != ZN_RAFT_INCOMING_COMPLETE)
        return false;
    if (in->snapshot.index <= r->commit_index) {
        ZN_SOMETIMES(true, "entries overtake a received snapshot");
        /* The entries have arrived in the meantime. */
        in->phase = ZN_RAFT_INCOMING_RECEIVING;
        in->snapshot = (struct zn_raft_snapshot){0};
        return false;
    }
    in->phase = ZN_RAFT_INCOMING_INSTALLING;
    ZN_SOMETIMES(r->log.last > in->snapshot.index &&
                     zn_raft_log_has(&r->log, in->snapshot.index, in->snapshot.term),
                 "entries beyond an installed snapshot stay");
    a->type = ZN_RAFT_ACT_INSTALL_SNAPSHOT;
    a->snapshot = in->snapshot;
    return true;
}

static void restore(struct zn_raft *r, struct zn_raft_command *configuration)
{
    struct zn_raft_follower *f = &r->follower;
    assert(r->incoming.snapshot.index > r->commit_index);
    ZN_SOMETIMES(r->log.last > r->commit_index, "a snapshot is installed over uncommitted entries");
    ZN_SOMETIMES(r->incoming.inherited, "the term changes while a snapshot is installed");
    ZN_SOMETIMES(r->applying > 0, "a snapshot overtakes entries that wait for `apply`");
    ZN_SOMETIMES(zn_raft_replay_index(r) != 0, "a snapshot overtakes a replay from the WAL");
    r->is_apply_covered = r->is_apply_covered || r->applying > 0;
    r->applying = 0;
    r->snapshot = r->incoming.snapshot;
    r->commit_index = r->snapshot.index;
    r->last_applied = r->snapshot.index;
    if (r->log.last >= r->snapshot.index &&
        !zn_raft_log_has(&r->log, r->snapshot.index, r->snapshot.term))
        zn_raft_note_overruled(r, r->snapshot.index);
    zn_raft_log_restore(&r->log, r->snapshot.index, r->snapshot.term, configuration);
    zn_raft_refresh_configuration(r);
    /* A log that conflicted with the snapshot is gone. */
    if (f->match_index < r->commit_index || f->match_index > r->log.last)
        f->match_index = r->commit_index;
}

void zn_raft_snapshot_installed(struct zn_raft *r, uint64_t now_us,
                                struct zn_raft_command *configuration)
{
    assert(r->incoming.phase == ZN_RAFT_INCOMING_INSTALLING);
    r->now_us = now_us;
    if (configuration)
        restore(r, configuration);
    r->incoming.phase = ZN_RAFT_INCOMING_RECEIVING;
    r->incoming.snapshot = (struct zn_raft_snapshot){0};
    r->incoming.received_bytes = 0;
}
