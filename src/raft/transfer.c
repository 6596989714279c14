/* SPDX-License-Identifier: MIT */
/*
 * Leadership transfer (3.10): the leader stops accepting proposals, brings the target's log up to
 * date, and sends it TimeoutNow. It aborts the transfer after an election timeout.
 */
#include "base/units.h"
#include "raft/internal.h"
#include "raft/limits.h"

#include <assert.h>

/* A leader's disk is slow if it takes SLOW_FACTOR times as long as a follower's, and at least
 * SLOW_US. After STALLED_US it is slow in any case: the followers may have been partitioned. */
#define SLOW_FACTOR 4
#define SLOW_US (ZN_RAFT_ELECTION_US / 2)
#define STALLED_US (8 * ZN_RAFT_ELECTION_US)
#define RESIGN_INTERVAL_US (10 * ZN_SECOND) /* each attempt blocks proposals for a moment */
#define UNFIT_INTERVAL_US (3 * ZN_RAFT_ELECTION_US)

static bool is_eligible(const struct zn_raft *r, int slot)
{
    if (zn_raft_has(r->tracker.witnesses, slot) || zn_raft_persisted_index(r, slot) == 0)
        return false;
    if (r->tracker.peers[slot].health_report.is_impaired)
        return false;
    /* Repeated transfers to an unreachable voter would block proposals for good. */
    return !r->tracker.peers[slot].disconnected && zn_raft_in_contact(r, slot);
}

/* Whether a member could take over at once, and is fitter than this one. */
static bool has_fitter(const struct zn_raft *r, int than)
{
    for (int slot = 1; slot < r->tracker.n; slot++)
        if (zn_raft_is_less_fit(r, than, slot) && is_eligible(r, slot) &&
            zn_raft_has_caught_up(r, slot))
            return true;
    return false;
}

void zn_raft_step_down(struct zn_raft *r, uint64_t now_us)
{
    r->now_us = now_us;
    if (r->role != ZN_RAFT_ROLE_LEADER)
        return;
    zn_raft_note_leader_change(r, ZN_RAFT_LEADER_CHANGE_STEP_DOWN);
    zn_raft_become_follower(r, r->state.term, ZN_RAFT_NO_SLOT);
}

int zn_raft_transfer_leadership(struct zn_raft *r, uint64_t now_us, uint64_t member_id)
{
    r->now_us = now_us;
    if (r->role != ZN_RAFT_ROLE_LEADER)
        return ZMQNET_ESTATE;
    int best = ZN_RAFT_NO_SLOT;
    uint64_t best_index = 0;
    for (int slot = 1; slot < r->tracker.n; slot++) {
        if (member_id != 0 && member_id != zn_raft_member_id(r, slot))
            continue;
        if (member_id == 0 && has_fitter(r, slot))
            continue;
        uint64_t index = zn_raft_persisted_index(r, slot);
        if (is_eligible(r, slot) && index > best_index) {
            best = slot;
            best_index = index;
        }
    }
    if (best == ZN_RAFT_NO_SLOT)
        return ZMQNET_ENOPEER;
    assert(zn_raft_has(r->tracker.voters, best));
    if (r->leader.transferee != ZN_RAFT_NO_SLOT)
        r->tracker.peers[r->leader.transferee].progress.timeout_now_due = false;
    r->leader.transferee = best;
    r->leader.transfer_cause = ZN_RAFT_LEADER_CHANGE_TRANSFER;
    r->leader.transfer_deadline_us = now_us + zn_raft_timeout_us(r, best);
    r->tracker.peers[best].progress.timeout_now_due = true;
    return 0;
}

void zn_raft_resign(struct zn_raft *r, enum zn_raft_leader_change cause)
{
    int rc = zn_raft_transfer_leadership(r, r->now_us, 0);
    assert(rc == 0 || rc == ZMQNET_ENOPEER);
    if (rc == 0)
        r->leader.transfer_cause = cause;
}

void zn_raft_set_health(struct zn_raft *r, uint64_t member_id,
                        struct zn_health_report health_report)
{
    int slot = zn_raft_find(r, member_id);
    if (slot != ZN_RAFT_NO_SLOT)
        r->tracker.peers[slot].health_report = health_report;
}

/* Until that is worked off, no append completes. A later backlog is bounded by the leader's own
 * admission control, and no reason to resign. */
static bool has_inherited_backlog(const struct zn_raft *r)
{
    uint64_t index = zn_raft_max(r->last_applied, r->log.base);
    return zn_raft_committed_in_term(r) && zn_raft_log_term(&r->log, index) < r->state.term;
}

/* Ours. It leads until a fitter member has caught up: it may have entries without which nobody
 * else can win. */
void zn_raft_resign_if_unfit(struct zn_raft *r)
{
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    bool is_impaired = r->tracker.peers[ZN_RAFT_SELF].health_report.is_impaired;
    if (!is_impaired && !has_inherited_backlog(r))
        return;
    if (r->now_us < r->leader.resign_after_us || !has_fitter(r, ZN_RAFT_SELF))
        return;
    r->leader.resign_after_us = r->now_us + UNFIT_INTERVAL_US;
    ZN_SOMETIMES(is_impaired, "an impaired leader resigns");
    ZN_SOMETIMES(!is_impaired, "a leader resigns for its apply backlog");
    zn_raft_resign(r, is_impaired ? ZN_RAFT_LEADER_CHANGE_IMPAIRED : ZN_RAFT_LEADER_CHANGE_BACKLOG);
}

void zn_raft_set_unfinished_work(struct zn_raft *r, bool on) { r->leader.has_unfinished_work = on; }

static bool any_fit_follower_has(const struct zn_raft *r, uint64_t index)
{
    for (int slot = 1; slot < r->tracker.n; slot++)
        if (zn_raft_persisted_index(r, slot) >= index &&
            !zn_raft_is_less_fit(r, slot, ZN_RAFT_SELF))
            return true;
    return false;
}

/*
 * Ours. A leader can commit without its own disk (10.2.1), but only until its memory is full. If
 * that disk is full, stalled or much slower than a follower's, the follower is the better leader.
 * If all disks are slow, a transfer gains nothing.
 */
void zn_raft_resign_if_disk_is_slow(struct zn_raft *r)
{
    struct zn_raft_disk_probe *probe = &r->leader.disk_probe;
    assert(r->role == ZN_RAFT_ROLE_LEADER);
    if (r->log.persisted >= probe->index) {
        *probe = (struct zn_raft_disk_probe){.index = r->log.last, .start_us = r->now_us};
        return;
    }
    uint64_t elapsed_us = r->now_us - probe->start_us;
    if (probe->follower_took_us == 0 && any_fit_follower_has(r, probe->index))
        probe->follower_took_us = elapsed_us;
    if (probe->follower_took_us == 0)
        return;
    uint64_t limit_us = zn_raft_max(SLOW_FACTOR * probe->follower_took_us, SLOW_US);
    /* A large transaction slows the disk down by itself, and would do so at the next leader too. */
    limit_us = r->leader.has_unfinished_work ? STALLED_US : zn_raft_min(limit_us, STALLED_US);
    if (elapsed_us >= limit_us && r->now_us >= r->leader.resign_after_us) {
        r->leader.resign_after_us = r->now_us + RESIGN_INTERVAL_US;
        ZN_SOMETIMES(true, "a leader resigns for its slow disk");
        zn_raft_resign(r, ZN_RAFT_LEADER_CHANGE_SLOW_DISK);
    }
}

bool zn_raft_next_timeout_now(struct zn_raft *r, int to, struct zn_raft_message *m)
{
    struct zn_raft_progress *p = &r->tracker.peers[to].progress;
    if (!p->timeout_now_due || p->match_index != r->log.last)
        return false;
    assert(to == r->leader.transferee);
    p->timeout_now_due = false;
    /* The target will not wait for the lease to expire (6.4.1). */
    zn_raft_lease_release(r);
    m->type = ZN_RAFT_MSG_TIMEOUT_NOW;
    return true;
}
