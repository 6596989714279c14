/* SPDX-License-Identifier: MIT */
/*
 * Quiescence (ours, after CockroachDB and dragonboat): the driver may stop ticking a replica that
 * has nothing to do, if it learns in another way that the peers are alive.
 *
 * To Raft that is a pause, which is always safe. What the driver has heard meanwhile restarts
 * timers, and nothing else. It confirms no round of heartbeats, so no read and no lease rests on
 * it.
 */
#include "raft/internal.h"

static bool is_leader_quiet(const struct zn_raft *r)
{
    uint64_t current = zn_raft_bit(ZN_RAFT_SELF);
    for (int slot = 0; slot < r->tracker.n; slot++) {
        const struct zn_raft_peer *peer = &r->tracker.peers[slot];
        if (peer->read.id != 0)
            return false;
        if (peer->progress.match_index == r->log.last && zn_raft_in_contact(r, slot))
            current |= zn_raft_bit(slot);
    }
    return r->leader.transferee == ZN_RAFT_NO_SLOT && r->now_us >= r->lease.commit_after_us &&
           zn_raft_majority(r->tracker.voters, current);
}

bool zn_raft_is_quiet(const struct zn_raft *r)
{
    if (zn_raft_is_recovering(r) || r->leader_slot == ZN_RAFT_NO_SLOT || r->refusals.count > 0)
        return false;
    if (r->wal.writing || r->wal.state_dirty || r->wal.flush_us != 0)
        return false;
    if (r->log.persisted < r->log.last || r->last_applied < r->log.last)
        return false;
    if (r->reads.confirmed_id < r->reads.last_id || r->incoming.phase != ZN_RAFT_INCOMING_RECEIVING)
        return false;
    return zn_raft_has(r->tracker.voters, ZN_RAFT_SELF) &&
           (r->role != ZN_RAFT_ROLE_LEADER || is_leader_quiet(r));
}

void zn_raft_resume(struct zn_raft *r, uint64_t now_us, uint64_t member_id, uint64_t heard_us,
                    uint64_t unix_us)
{
    int slot = zn_raft_find(r, member_id);
    if (slot == ZN_RAFT_NO_SLOT || heard_us <= r->tracker.peers[slot].contact_us)
        return;
    struct zn_raft_peer *peer = &r->tracker.peers[slot];
    peer->contact_us = heard_us;
    peer->progress.catch_up.start_us = now_us; /* it has had all entries all along */
    if (unix_us != 0)
        zn_raft_clock_report_dated(&r->clock, slot, unix_us, heard_us);
    if (slot == r->leader_slot) {
        r->now_us = heard_us;
        zn_raft_reset_election_timer(r);
    }
    r->now_us = now_us;
}
