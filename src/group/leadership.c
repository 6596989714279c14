/* SPDX-License-Identifier: MIT */
#include "group/leadership.h"

#include <assert.h>

#include "group/internal.h"

void zn_leadership_publish(struct zmqnet_raft *group)
{
    if (!group->options.on_leadership)
        return;
    const struct zn_raft_status raft = zn_group_raft_status(group);
    bool leads = raft.leader_id != 0 && raft.leader_id == raft.member_id;
    bool is_fit =
        zn_group_state_error(group) == 0 && !zn_divergence_is_replaying(&group->divergence);
    atomic_store(&group->shared.leader_term, leads && is_fit ? raft.term : 0);
}

/* What the program should have been told last. */
static uint64_t due_term(const struct zmqnet_raft *group)
{
    uint64_t term = atomic_load(&group->shared.leader_term);
    bool has_applied_own_entry = group->state_machine.applied_term == term;
    return has_applied_own_entry && group->applier.run.rc == 0 ? term : 0;
}

bool zn_leadership_is_due(const struct zmqnet_raft *group)
{
    return due_term(group) != group->leadership.told_term;
}

void zn_leadership_tell(struct zmqnet_raft *group)
{
    assert(zn_group_is_in_applier(group));
    struct zn_leadership *leadership = &group->leadership;
    while (zn_leadership_is_due(group)) { /* it may change while the callback runs */
        uint64_t term = leadership->told_term != 0 ? 0 : due_term(group);
        if (term == leadership->told_term)
            return;
        leadership->told_term = term;
        group->options.on_leadership(term, group->options.arg);
    }
}
