/* SPDX-License-Identifier: MIT */
#include "log/group/invariants.h"

#include <assert.h>

#include "log/group/internal.h"

void zn_invariants_assert(const struct zn_group *group)
{
    assert(zn_actor_is_in_loop(&group->actor));

    /* Calls: each one is counted, and a stopped group takes no more. */
    assert(group->calls.proposals.pending_n <= atomic_load(&group->calls.calls_n));
    assert(!zn_group_is_stopped(group) || atomic_load(&group->calls.is_closed));
    assert(zn_group_is_driven(group));
    if (!zn_group_is_running(group))
        return;
    struct zn_raft_status raft;
    zn_raft_status(group->raft, &raft);

    /* The calls know how the replica stands. */
    const struct zn_calls_view *view = &group->calls.view;
    assert(view->state_error == zn_group_state_error(group));
    assert(view->keeps_state == zn_group_keeps_state(group));
    assert(view->is_replaying == zn_divergence_is_replaying(&group->divergence));

    /* Only committed entries are applied, in order. */
    const struct zn_applier *applier = &group->applier;
    uint64_t applied_index = zn_group_applied_index(group);
    assert(applied_index <= raft.commit_index);
    uint64_t stopped_index = group->apply_driver.stopped_index;
    assert(stopped_index == 0 || applied_index < stopped_index);
    if (applier->queued_n > 0) {
        assert(applier->first_index + applier->queued_n - 1 <= raft.commit_index);
        assert(applier->is_running || applied_index < applier->first_index);
    }

    /* Compaction goes by the snapshot that Raft knows. None is written while another is opened. */
    assert(zn_logstore_snapshot_index(group->store) == raft.snapshot_index);
    assert(group->snapshots.full.index <= zn_logstore_snapshot_index(group->store));
    assert(group->apply_driver.load_state == ZN_LOAD_IDLE ||
           !zn_snapshot_take_has_captured(&group->snapshot_take));

    zn_logstore_assert_invariants(group->store);

    /* The program leads only in Raft's term, and not with a state that serves nobody. */
    uint64_t leader_term = atomic_load(&group->applier.leader_term);
    assert(leader_term == 0 || (leader_term == raft.term && raft.leader_id == raft.member_id));
    assert(leader_term == 0 || zn_group_state_error(group) == 0);

    const struct zn_admission_queue *queue = &group->admission_driver.queue;
    assert(queue->first <= queue->end && queue->waiting.items_n <= queue->fresh);
    assert(queue->term <= raft.term);
}
