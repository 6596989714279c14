/* SPDX-License-Identifier: MIT */
#include "rsm/proposals.h"

#include <assert.h>
#include <stdlib.h>

#include "os/entropy.h"
#include "rsm/forward.h"
#include "rsm/group.h"
#include "wire/log_protocol.h"

/* ---- the table ---- */

int zn_proposals_open(struct zn_proposals *proposals)
{
    proposals->origin = zn_rand_incarnation();
    proposals->next_us = UINT64_MAX;
    proposals->open = calloc(ZN_RAFT_APPENDS_MAX, sizeof *proposals->open);
    if (!proposals->open)
        return ZMQNET_ENOMEM;
    return zn_index_init(&proposals->by_id, ZN_RAFT_APPENDS_MAX, zn_rand_incarnation());
}

void zn_proposals_close(struct zn_proposals *proposals)
{
    zn_index_free(&proposals->by_id);
    free(proposals->open);
}

static uint32_t find(const struct zn_proposals *proposals, struct zmqnet_id id)
{
    return zn_index_find(&proposals->by_id, id.origin, id.seq);
}

static void put(struct zn_proposals *proposals, uint32_t slot, struct zn_proposal *proposal)
{
    assert(slot < ZN_RAFT_APPENDS_MAX);
    const struct zmqnet_id id = proposal->command->id;
    proposals->open[slot] = proposal;
    zn_index_put(&proposals->by_id, slot, id.origin, id.seq);
}

/* The last one moves into its slot. */
static struct zn_proposal *take(struct zmqnet_raft *group, uint32_t slot)
{
    struct zn_proposals *proposals = &group->proposals;
    assert(slot < proposals->open_n);
    struct zn_proposal *proposal = proposals->open[slot];
    zn_quota_release(&group->client_quotas, proposal->charge.bucket, proposal->charge.bytes);
    zn_index_del(&proposals->by_id, slot);
    proposals->open_n--;
    if (slot != proposals->open_n) {
        zn_index_del(&proposals->by_id, proposals->open_n);
        put(proposals, slot, proposals->open[proposals->open_n]);
    }
    return proposal;
}

static uint64_t timeout_us(const struct zn_proposal *proposal)
{
    if (proposal->was_sent)
        return proposal->deadline_us;
    return zn_earlier(proposal->leader_deadline_us, proposal->deadline_us);
}

static void schedule(struct zn_proposals *proposals, uint64_t at_us)
{
    proposals->next_us = zn_earlier(proposals->next_us, at_us);
}

/* ---- at a replica that keeps no log ---- */

static void on_forwarded(struct zmqnet_raft *group, const struct zmqnet_message *original, int code,
                         const struct zmqnet_delivery *answer)
{
    struct zn_proposals *proposals = &group->proposals;
    if (zn_group_is_stopped(group))
        return; /* the applier ends all proposals, perhaps in its thread */
    uint32_t slot = find(proposals, original->id);
    if (slot == ZN_INDEX_NONE)
        return;
    group->next_turn_us = 0;
    if (!answer) { /* all members have refused, and are asked again */
        proposals->open[slot]->resend_us = group->now_us + ZN_RAFT_HEARTBEAT_US;
        schedule(proposals, proposals->open[slot]->resend_us);
        return;
    }
    struct zmqnet_applied applied = {
        .status = code > ZMQNET_RAFT_CODE_MAX ? ZMQNET_EREFUSED : 0,
        .id = original->id,
    };
    zn_applied_decode(&applied, answer, true);
    struct zn_proposal *proposal = take(group, slot);
    proposal->forwarded_result = zn_applied_copy(&applied);
    proposal->status = ZMQNET_ENOMEM; /* without that copy */
    proposal->next = proposals->answered;
    proposals->answered = proposal;
}

/* Only our own: one that another replica has forwarded to us would go round in circles. */
static bool goes_to_member(const struct zmqnet_raft *group, const struct zn_proposal *proposal)
{
    return group->options.clients != 0 && !zn_group_keeps_state(group) &&
           proposal->command->id.origin == group->proposals.origin;
}

static void send_to_member(struct zmqnet_raft *group, struct zn_proposal *proposal)
{
    const struct zn_raft_command *command = proposal->command;
    const struct zmqnet_message m = {
        .id = command->id,
        .body = command->body,
        .body_bytes = command->bytes,
    };
    /* The member gives up before we give up on it. */
    const struct zn_log_request request = {
        .type = ZN_LOG_REQUEST_APPEND,
        .timeout_ms = ZN_FORWARD_ATTEMPT_MS - 100,
    };
    char head[ZN_LOG_HEAD_MAX];
    zn_log_request_encode(&request, head);
    if (zn_forward(group, &m, head, on_forwarded)) {
        proposal->was_sent = true;
        proposal->resend_us = UINT64_MAX;
    } else {
        proposal->resend_us = group->now_us + ZN_RAFT_HEARTBEAT_US;
    }
}

/* ---- to the leader ---- */

static void send_to_leader(struct zmqnet_raft *group, struct zn_proposal *proposal)
{
    const struct zn_raft_command *command = proposal->command;
    const struct zn_cluster_message m = {
        .type = ZN_CLUSTER_MSG_PROPOSE,
        .propose.id = command->id,
        .propose.since = command->since,
        .propose.body = command->body,
        .propose.body_bytes = command->bytes,
    };
    zn_outbox_send(group, group->leader, &m);
    proposal->was_sent = true;
}

static void propose_here(struct zmqnet_raft *group, struct zn_proposal *proposal)
{
    if (zn_raft_propose(group->raft, proposal->command) == 0)
        proposal->was_sent = true;
    else /* the log is full until more is committed */
        proposal->resend_us = group->now_us + ZN_RAFT_HEARTBEAT_US;
}

/* Its result would come from the wrong state. */
static bool is_refused_as_diverged(const struct zmqnet_raft *group)
{
    return zn_group_is_diverged(group) && zn_group_keeps_state(group);
}

static void send_proposal(struct zmqnet_raft *group, struct zn_proposal *proposal)
{
    proposal->resend_us = group->now_us + ZN_RAFT_FORWARD_RETRY_US;
    if (is_refused_as_diverged(group))
        return;
    if (goes_to_member(group, proposal))
        send_to_member(group, proposal);
    else if (group->leader == group->roster.self)
        propose_here(group, proposal);
    else if (group->leader != ZN_NO_SLOT)
        send_to_leader(group, proposal);
}

void zn_proposals_tick(struct zmqnet_raft *group, bool has_leader_changed)
{
    struct zn_proposals *proposals = &group->proposals;
    if (!has_leader_changed && group->now_us < proposals->next_us)
        return;
    proposals->next_us = UINT64_MAX;
    for (uint32_t i = 0; i < proposals->open_n; i++) {
        struct zn_proposal *proposal = proposals->open[i];
        if (has_leader_changed || proposal->resend_us <= group->now_us)
            send_proposal(group, proposal);
        schedule(proposals, zn_earlier(proposal->resend_us, timeout_us(proposal)));
    }
}

void zn_proposals_receive(struct zmqnet_raft *group, const struct zn_propose *propose)
{
    if (!zn_group_is_running(group))
        return;
    struct zn_raft_command *command =
        zn_raft_command_new(propose->id, propose->since, propose->body, propose->body_bytes);
    if (command)
        (void)!zn_raft_propose(group->raft, command); /* otherwise the follower resends it */
    zn_raft_command_drop(&command);
}

/* ---- the start of a proposal ---- */

/* The call was admitted, so the table has a slot for it. */
static void open_proposal(struct zn_proposal *proposal)
{
    struct zmqnet_raft *group = proposal->group;
    struct zn_proposals *proposals = &group->proposals;
    zn_quota_charge(&group->client_quotas, proposal->charge.bucket, proposal->charge.bytes);
    put(proposals, proposals->open_n, proposal);
    proposals->open_n++;
    group->next_turn_us = 0;
    schedule(proposals, timeout_us(proposal));

    /* After a change of leaders, the next tick sends all. */
    bool knows_leader = group->leader != ZN_NO_SLOT && group->leader == zn_group_find_leader(group);
    if (knows_leader || goes_to_member(group, proposal)) {
        send_proposal(group, proposal);
        schedule(proposals, proposal->resend_us);
    }
}

static void open_own(struct zn_task *task)
{
    struct zn_proposal *proposal = (struct zn_proposal *)task;
    struct zn_proposals *proposals = &proposal->group->proposals;
    struct zn_raft_command *command = proposal->command;
    if (command->id.origin == 0) {
        proposals->last_seq++;
        command->id = (struct zmqnet_id){proposals->origin, proposals->last_seq};
        command->since = zn_group_raft_status(proposal->group).commit_index;
    } else {
        assert(command->id.origin == proposals->origin);
        proposal->was_sent = true; /* a retry: a leader may have the first attempt */
    }
    open_proposal(proposal);
}

int zn_proposal_start_own(struct zn_proposal *proposal)
{
    struct zmqnet_raft *group = proposal->group;
    int rc = zn_requests_admit(group);
    if (rc != 0)
        return rc;
    proposal->task.run = open_own;
    if (zn_requests_is_in_loop(group))
        open_own(&proposal->task);
    else
        rc = zn_node_run(group->node, &proposal->task);
    if (rc != 0)
        zn_requests_release(group);
    return rc;
}

int zn_proposal_start_client(struct zn_proposal *proposal)
{
    struct zmqnet_raft *group = proposal->group;
    const struct zmqnet_id id = proposal->command->id;
    /* Origin 0 would make it a configuration. Ours, a faulty replica has read in the log. */
    if (id.origin == 0 || id.origin == group->proposals.origin)
        return ZMQNET_ESTATE;
    int rc = zn_requests_admit(group);
    if (rc != 0)
        return rc;
    if (!zn_quota_allows(&group->client_quotas, proposal->charge.bucket, ZN_RAFT_CLIENT_BYTES_MAX))
        rc = ZMQNET_EFULL;
    else if (find(&group->proposals, id) != ZN_INDEX_NONE)
        rc = ZMQNET_ESTATE;
    if (rc == 0)
        open_proposal(proposal);
    else
        zn_requests_release(group);
    return rc;
}

/* ---- the end of a proposal ---- */

struct zn_proposal *zn_proposals_take(struct zmqnet_raft *group, struct zmqnet_id id)
{
    uint32_t slot = find(&group->proposals, id);
    return slot == ZN_INDEX_NONE ? NULL : take(group, slot);
}

static int failure_status(const struct zmqnet_raft *group, const struct zn_proposal *proposal)
{
    if (proposal->was_sent)
        return ZMQNET_EUNKNOWN;
    if (zn_group_is_stopped(group))
        return ZMQNET_ECLOSED;
    return is_refused_as_diverged(group) ? ZMQNET_EDIFFERS : ZMQNET_ENOQUORUM;
}

struct zn_proposal *zn_proposals_take_ended(struct zmqnet_raft *group)
{
    struct zn_proposals *proposals = &group->proposals;
    struct zn_proposal *ended = proposals->answered;
    proposals->answered = NULL;
    bool ends_all = zn_group_is_stopped(group) || is_refused_as_diverged(group);
    bool is_serving = zn_status_is_serving(group);
    bool has_ceased_serving = proposals->was_serving && !is_serving;
    proposals->was_serving = is_serving;
    if (!ends_all && !has_ceased_serving && group->now_us < proposals->next_us)
        return ended;

    uint32_t slot = 0;
    while (slot < proposals->open_n) {
        struct zn_proposal *proposal = proposals->open[slot];
        bool is_turned_away = has_ceased_serving && proposal->needs_serving;
        if (ends_all || is_turned_away || timeout_us(proposal) <= group->now_us) {
            proposal->status = failure_status(group, proposal);
            proposal->next = ended;
            ended = take(group, slot);
        } else {
            slot++;
        }
    }
    return ended;
}

void zn_proposal_complete(struct zn_proposal *proposal, const struct zmqnet_applied *applied)
{
    zn_requests_release(proposal->group); /* first: `done` may append again */
    proposal->done(applied, proposal->arg);
    zn_raft_command_drop(&proposal->command);
    free(proposal->forwarded_result);
    free(proposal);
}

void zn_proposals_complete_ended(struct zn_proposal **ended)
{
    while (*ended) {
        struct zn_proposal *proposal = *ended;
        const struct zmqnet_applied failure =
            zn_applied_failure(proposal->command, proposal->status);
        const struct zmqnet_applied *result = proposal->forwarded_result;
        *ended = proposal->next;
        zn_proposal_complete(proposal, result ? result : &failure);
    }
}
