/* SPDX-License-Identifier: MIT */
#include "rsm/proposals.h"

#include <assert.h>
#include <stdlib.h>

#include "os/entropy.h"
#include "rsm/forward.h"
#include "rsm/group.h"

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

static void send_to_member(struct zmqnet_raft *group, struct zn_proposal *proposal);

/* It ends with the applier's next run. */
static void end_early(struct zn_proposal *proposal, int status)
{
    struct zn_proposals *proposals = &proposal->group->proposals;
    proposal->status = status;
    proposal->next = proposals->answered;
    proposals->answered = proposal;
    proposal->group->next_turn_us = 0;
}

static void on_forwarded(struct zmqnet_raft *group, struct zmqnet_id id, uint64_t token,
                         const struct zn_log_response *response)
{
    (void)token;
    struct zn_proposals *proposals = &group->proposals;
    if (zn_group_is_stopped(group))
        return; /* the applier ends all proposals, perhaps in its thread */
    uint32_t slot = find(proposals, id);
    if (slot == ZN_INDEX_NONE)
        return;
    struct zn_proposal *proposal = proposals->open[slot];
    int status = response->status;
    group->next_turn_us = 0;
    bool is_answered = zn_log_is_done(status) || response->is_expired;
    if (is_answered) /* an index of 0 says that ours was too old */
        zn_node_heard_index(group->node, group->name_hash, response->index);

    if (!is_answered && (status == ZMQNET_ENOLEADER || status == ZMQNET_EUNKNOWN)) {
        /* All are asked again. */
        proposal->resend_us = group->now_us + ZN_RAFT_HEARTBEAT_US;
        schedule(proposals, proposal->resend_us);
    } else if (!is_answered) {
        end_early(take(group, slot), proposal->was_sent ? ZMQNET_EUNKNOWN : status);
    } else if (response->operation == ZN_LOG_COMMIT_INDEX) {
        if (proposal->command->since == 0)
            proposal->command->since = response->index;
        send_to_member(group, proposal);
        schedule(proposals, proposal->resend_us);
    } else {
        const zmqnet_result result =
            zn_result_of_response(zn_ticket_of(proposal->command), response);
        proposal->forwarded_result = zmqnet_result_copy(&result);
        end_early(take(group, slot), ZMQNET_EUNKNOWN); /* without that copy */
    }
}

/* Only our own: one that another replica has forwarded to us would go round in circles. */
static bool goes_to_member(const struct zmqnet_raft *group, const struct zn_proposal *proposal)
{
    return !zn_group_keeps_state(group) && proposal->command->id.origin == group->proposals.origin;
}

/* Without a `since`, it asks for that first. */
static void send_to_member(struct zmqnet_raft *group, struct zn_proposal *proposal)
{
    struct zn_raft_command *command = proposal->command;
    if (command->since == 0)
        command->since = zn_node_recent_index(group->node, group->name_hash);
    uint64_t left_us = proposal->deadline_us - zn_earlier(group->now_us, proposal->deadline_us);
    struct zn_log_request request = {
        .operation = ZN_LOG_COMMIT_INDEX,
        .timeout_ms = (uint32_t)(left_us / ZN_MS),
        .id = command->id,
    };
    if (command->since != 0) {
        request.operation = ZN_LOG_APPEND;
        request.since = command->since;
        request.body = command->body;
        request.body_bytes = command->bytes;
    }
    if (zn_forward(group, &request, 0, on_forwarded)) {
        proposal->was_sent = proposal->was_sent || request.operation == ZN_LOG_APPEND;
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

/* Its result would come from the wrong state, or never. */
static int state_error(const struct zmqnet_raft *group)
{
    return zn_group_keeps_state(group) ? zn_group_state_error(group) : 0;
}

static void send_proposal(struct zmqnet_raft *group, struct zn_proposal *proposal)
{
    proposal->resend_us = group->now_us + ZN_RAFT_FORWARD_RETRY_US;
    if (state_error(group) != 0)
        return;
    if (goes_to_member(group, proposal)) {
        send_to_member(group, proposal);
        return;
    }
    if (group->leader == ZN_NO_SLOT)
        return;
    if (proposal->command->since == 0) /* as late as can be, and nobody else has the command yet */
        proposal->command->since = zn_group_committed_index(group);
    if (group->leader == group->roster.self)
        propose_here(group, proposal);
    else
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
    }
    assert(command->id.origin == proposals->origin);
    proposal->was_sent = command->since != 0; /* a retry: a leader may have the first try */
    if (find(proposals, command->id) == ZN_INDEX_NONE)
        open_proposal(proposal);
    else /* the caller retries twice at once */
        end_early(proposal, ZMQNET_EUNKNOWN);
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
    return state_error(group) != 0 ? state_error(group) : ZMQNET_ENOLEADER;
}

struct zn_proposal *zn_proposals_take_ended(struct zmqnet_raft *group)
{
    struct zn_proposals *proposals = &group->proposals;
    struct zn_proposal *ended = proposals->answered;
    proposals->answered = NULL;
    bool ends_all = zn_group_is_stopped(group) || state_error(group) != 0;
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

void zn_proposal_complete(struct zn_proposal *proposal, const zmqnet_result *result)
{
    zn_requests_release(proposal->group); /* first: `done` may append again */
    proposal->done(result, proposal->arg);
    zn_raft_command_drop(&proposal->command);
    zmqnet_result_free(&proposal->forwarded_result);
    free(proposal);
}

void zn_proposals_complete_first(struct zn_proposal **ended)
{
    struct zn_proposal *proposal = *ended;
    const zmqnet_result failure =
        zn_result_failure(zn_ticket_of(proposal->command), proposal->status);
    *ended = proposal->next;
    zn_proposal_complete(proposal,
                         proposal->forwarded_result ? proposal->forwarded_result : &failure);
}
