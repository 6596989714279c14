/* SPDX-License-Identifier: MIT */
#include "log/group/calls_driver.h"

#include "log/calls/proposals.h"
#include "log/calls/watches.h"
#include "log/group/admission_driver.h"
#include "log/group/internal.h"
#include "log/group/outbox.h"
#include "log/group/round_driver.h"
#include "log/group/status.h"

/* ---- what the calls ask for ---- */

static bool send_to_leader(struct zn_group *group, const struct zn_proposal *proposal,
                           uint64_t budget_us)
{
    const struct zn_raft_command *command = proposal->command;
    const struct zn_protocol_message m = {
        .type = ZN_PROTOCOL_MSG_PROPOSE,
        .propose.term = group->calls.proposals.term,
        .propose.id = command->id,
        .propose.since = command->since,
        .propose.confirmed = command->confirmed,
        .propose.budget_us = budget_us,
        .propose.caller = proposal->charge.caller,
        .propose.authority = command->authority,
        .propose.body = command->body,
        .propose.body_bytes = command->bytes,
    };
    return zn_outbox_send(group, group->leader, &m);
}

static enum zn_propose_outcome propose(void *arg, const struct zn_proposal *proposal,
                                       uint64_t budget_us)
{
    struct zn_group *group = arg;
    if (group->leader == group->roster.self) {
        if (zn_admission_driver_offer(group, proposal->command, proposal->charge.caller,
                                      proposal->deadline_us))
            return ZN_PROPOSE_SENT;
        return group->admission_driver.queue.term != 0 ? ZN_PROPOSE_FULL : ZN_PROPOSE_REFUSED;
    }
    if (send_to_leader(group, proposal, budget_us))
        return ZN_PROPOSE_SENT;
    return group->roster.replicas[group->leader].is_up ? ZN_PROPOSE_FULL : ZN_PROPOSE_REFUSED;
}

static uint64_t read_index(void *arg)
{
    struct zn_group *group = arg;
    return zn_group_is_running(group) ? zn_raft_read_index(group->raft, group->actor.now_us) : 0;
}

static bool is_current(void *arg)
{
    const struct zn_group *group = arg;
    return zn_group_is_serving(group) && group->health.state == ZN_HEALTH_CAUGHT_UP &&
           zn_applier_busy_us(&group->applier) == 0;
}

/* A replica that has left a plain log uses that log as a client does. The replica's leftover files
 * must not keep it from using a restored log. */
static void identify(void *arg, struct zn_log_request *request)
{
    const struct zn_group *group = arg;
    struct zn_identity identity = {0};
    if (group->owner.identity)
        identity = group->owner.identity(group->actor.handle);
    else if (zn_roster_self(&group->roster)->wanted != ZMQNET_ROLE_NONE)
        identity = group->bootstrap.durable.identity;
    request->log_id = identity.log_id;
    request->generation = identity.generation;
}

int zn_calls_driver_open(struct zn_group *group)
{
    const struct zn_calls_options options = {
        .held_queries_max = group->limits.held_queries_max,
        .identify = identify,
        .propose = propose,
        .read_index = read_index,
        .is_current = is_current,
        .arg = group,
    };
    return zn_calls_open(&group->calls, &group->actor, &options);
}

void zn_calls_driver_restart_reads(struct zn_group *group)
{
    (void)zn_raft_read_index(group->raft, group->actor.now_us);
}

/* ---- what the calls are told ---- */

void zn_calls_driver_tell(struct zn_group *group)
{
    struct zn_calls_view *view = &group->calls.view;
    view->keeps_state = zn_group_keeps_state(group);
    view->is_replaying = zn_divergence_is_replaying(&group->divergence);
    view->state_error = zn_group_state_error(group);
    view->is_not_set_up = group->bootstrap.is_not_set_up && !group->is_suspended;
    view->backup_error = zn_group_backup_error(group);
    /* A `since` of 0 means "not set". 1 is safe even before any commit: the first entry is a
     * configuration, so every command comes after it. */
    uint64_t commit_index = group->raft ? zn_raft_commit_index(group->raft) : 0;
    view->committed_index = commit_index > 0 ? commit_index : 1;
}

void zn_calls_driver_turn(struct zn_group *group)
{
    zn_calls_driver_tell(group);
    const struct zn_raft_status raft = zn_group_raft_status(group);
    group->leader = zn_roster_find_id(&group->roster, raft.leader_id);
    const struct zn_leader_facts facts = {
        .leader = group->leader,
        .term = raft.term,
        .last_index = raft.last_index,
        .commit_index = raft.commit_index,
        .catch_up_index = raft.catch_up_index,
        .applied_index = zn_group_applied_index(group),
        .is_serving = zn_group_is_serving(group),
        .has_backlog = group->leader != ZN_NO_SLOT && zn_outbox_has_backlog(group, group->leader),
    };
    bool sends_all = zn_proposals_follow_leader(&group->calls, &facts);
    if (!zn_admission_driver_is_idle(group, &raft))
        zn_admission_driver_run(group);
    if (zn_proposals_turn(&group->calls, sends_all, facts.is_serving))
        zn_admission_driver_run(group);
    zn_round_driver_append(group);
}

uint64_t zn_calls_driver_next_us(const struct zn_group *group)
{
    uint64_t next_us =
        zn_earlier(group->calls.proposals.next_us, zn_admission_driver_next_us(group));
    next_us = zn_earlier(next_us, zn_round_driver_next_us(group));
    return zn_earlier(next_us, zn_watches_next_us(&group->calls, zn_group_applied_index(group)));
}
