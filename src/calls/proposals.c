/* SPDX-License-Identifier: MIT */
#include "calls/proposals.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "calls/forward.h"
#include "group/internal.h"

/* The time that a busy leader needs to refuse a proposal, excluding round trips. */
#define REFUSAL_US (50 * ZN_MS)

/* ---- the table ---- */

int zn_proposals_open(struct zn_proposals *proposals)
{
    proposals->origin = zn_rand_incarnation();
    proposals->next_us = UINT64_MAX;
    proposals->silence.limit_us = ZN_PROPOSE_SILENCE_US;
    proposals->open = calloc(ZN_ARRAY_FIRST_N, sizeof *proposals->open);
    if (!proposals->open)
        return ZMQNET_ENOMEM;
    return zn_index_init(&proposals->by_id, ZN_ARRAY_FIRST_N, zn_rand_incarnation());
}

void zn_proposals_close(struct zn_proposals *proposals)
{
    zn_raft_arena_close(&proposals->batch.arena);
    free(proposals->batch.spare);
    zn_index_free(&proposals->by_id);
    free(proposals->open);
}

void zn_proposals_shrink(struct zn_proposals *proposals)
{
    uint32_t n = proposals->by_id.slots_max;
    if (proposals->open_n == 0 && n > ZN_ARRAY_FIRST_N &&
        zn_index_resize(&proposals->by_id, ZN_ARRAY_FIRST_N))
        (void)ZN_ARRAY_RESIZE(proposals->open, n, ZN_ARRAY_FIRST_N);
}

/* Makes room for one more proposal. The call was admitted, so only allocation can fail. */
static bool reserve_slot(struct zn_proposals *proposals)
{
    uint32_t n = proposals->open_n;
    if (n < proposals->by_id.slots_max)
        return true;
    assert(n < ZN_RAFT_CALLS_MAX);
    uint32_t new_n = zn_array_capacity(n, n + 1, ZN_RAFT_CALLS_MAX);
    return ZN_ARRAY_RESIZE(proposals->open, n, new_n) && zn_index_resize(&proposals->by_id, new_n);
}

static uint32_t find(const struct zn_proposals *proposals, struct zmqnet_id id)
{
    if (proposals->open_n == 0) /* fast path: followers look up every entry, and mostly have none */
        return ZN_INDEX_NONE;
    return zn_index_find(&proposals->by_id, id.origin, id.seq);
}

static void put(struct zn_proposals *proposals, uint32_t slot, struct zn_proposal *proposal)
{
    assert(slot < proposals->by_id.slots_max);
    const struct zmqnet_id id = proposal->command->id;
    proposals->open[slot] = proposal;
    zn_index_put(&proposals->by_id, slot, id.origin, id.seq);
}

/* Removes a proposal from the table. The last one moves into its slot. */
static struct zn_proposal *take(struct zmqnet_raft *group, uint32_t slot)
{
    struct zn_proposals *proposals = &group->proposals;
    assert(slot < proposals->open_n);
    struct zn_proposal *proposal = proposals->open[slot];
    zn_requests_discharge(group, proposal->charge);
    zn_index_del(&proposals->by_id, slot);
    proposals->open_n--;
    if (slot != proposals->open_n) {
        zn_index_move(&proposals->by_id, proposals->open_n, slot);
        proposals->open[slot] = proposals->open[proposals->open_n];
    }
    return proposal;
}

static uint64_t timeout_us(const struct zn_proposal *proposal)
{
    if (proposal->tries_n > 0 || proposal->was_too_many)
        return proposal->deadline_us;
    return zn_earlier(proposal->leader_deadline_us, proposal->deadline_us);
}

static uint64_t time_left_us(const struct zn_proposal *proposal)
{
    uint64_t now_us = zn_node_now_us(proposal->group->node);
    return proposal->deadline_us - zn_earlier(now_us, proposal->deadline_us);
}

static void schedule(struct zn_proposals *proposals, uint64_t at_us)
{
    proposals->next_us = zn_earlier(proposals->next_us, at_us);
}

void zn_proposals_confirm(struct zn_proposals *proposals, struct zmqnet_id id)
{
    if (id.origin == proposals->origin)
        zn_confirmations_add(&proposals->confirmations, (struct zn_range){id.seq, id.seq});
}

/* ---- memory ---- */

/* Whether the caller is a callback whose appends are gathered. */
static bool is_in_batch(const struct zmqnet_raft *group)
{
    return zn_group_is_in_applier(group) && atomic_load(&group->proposals.batch.top) != NULL;
}

/* NULL: out of memory. */
static struct zn_proposal *new_own(struct zmqnet_raft *group, const struct zn_own_append *append,
                                   bool is_batched)
{
    struct zn_proposal_batch *batch = &group->proposals.batch;
    const struct zmqnet_retry_token *retry = &append->retry;
    struct zn_proposal *proposal = NULL;
    struct zn_raft_command *command;
    if (is_batched) {
        command = zn_raft_arena_command(&batch->arena, UINT32_MAX, retry->id, retry->since,
                                        append->body, append->body_bytes);
        proposal = batch->spare;
        batch->spare = NULL;
    } else {
        command = zn_raft_command_new(retry->id, retry->since, append->body, append->body_bytes);
    }
    if (!proposal)
        proposal = malloc(sizeof *proposal);
    if (!proposal || !command) {
        zn_raft_command_drop(&command);
        free(proposal);
        return NULL;
    }
    *proposal = (struct zn_proposal){
        .group = group,
        .command = command,
        .deadline_us = append->timeout_us,
        .leader_deadline_us = UINT64_MAX,
        .done = append->done,
        .kind = append->kind,
        .arg = append->arg,
    };
    return proposal;
}

static void free_proposal(struct zn_proposal *proposal)
{
    struct zn_proposal_batch *batch = &proposal->group->proposals.batch;
    zn_raft_command_drop(&proposal->command);
    zmqnet_result_free(&proposal->forwarded_result);
    if (is_in_batch(proposal->group) && !batch->spare)
        batch->spare = proposal;
    else
        free(proposal);
}

/* ---- the end of a proposal without an entry ---- */

void zn_proposal_complete(struct zn_proposal *proposal, const zmqnet_result *result)
{
    /* First: `done` may append again. */
    zn_requests_release(proposal->group, proposal->command->bytes);
    if (!proposal->is_borrowed) {
        proposal->done(result, proposal->arg);
        free_proposal(proposal);
        return;
    }
    zmqnet_result *forwarded_result = proposal->forwarded_result;
    zn_raft_command_drop(&proposal->command);
    proposal->done(result, proposal->arg);
    zmqnet_result_free(&forwarded_result);
}

void zn_proposals_complete_first(struct zn_proposal **ended)
{
    struct zn_proposal *proposal = *ended;
    const zmqnet_result failure =
        zn_result_failure(zn_retry_token_of(proposal->command), proposal->status);
    *ended = proposal->next;
    zn_proposal_complete(proposal,
                         proposal->forwarded_result ? proposal->forwarded_result : &failure);
}

/* Ends a proposal without an applied entry. It must not be in the table of open ones. */
static void end_early(struct zn_proposal *proposal, int status)
{
    struct zmqnet_raft *group = proposal->group;
    int outcome = proposal->forwarded_result ? proposal->forwarded_result->status : status;
    if (outcome != ZMQNET_EUNKNOWN)
        zn_proposals_confirm(&group->proposals, proposal->command->id);
    proposal->status = status;
    proposal->next = group->proposals.ended;
    group->proposals.ended = proposal;
    zn_schedule_turn(group);
    if (proposal->kind == ZN_COMPLETION_DIRECT)
        zn_proposals_complete_first(&group->proposals.ended);
}

static void end_with_result(struct zn_proposal *proposal, const zmqnet_result *result)
{
    ZN_SOMETIMES(zn_group_keeps_state(proposal->group),
                 "an append finds its result in a leader's snapshot");
    proposal->forwarded_result = zmqnet_result_copy(result);
    end_early(proposal, ZMQNET_EUNKNOWN); /* the status counts only if the copy has failed */
}

/* ---- at a replica that keeps no log ---- */

static void send_to_member(struct zmqnet_raft *group, struct zn_proposal *proposal);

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
    zn_schedule_turn(group);
    bool is_answered = zn_log_is_done(status) || response->is_expired;
    if (is_answered) /* an index of 0 means that our `since` was too old */
        zn_node_set_log_hint(group->node, group->name_hash, response->index, "");

    bool is_refused = !is_answered && status != ZMQNET_EUNKNOWN;
    if (is_refused && response->operation == ZN_LOG_APPEND && proposal->tries_n > 0)
        proposal->tries_n--;

    bool is_transient =
        status == ZMQNET_ENOLEADER || status == ZMQNET_EUNKNOWN || status == ZMQNET_EFULL;
    if (!is_answered && is_transient && !response->is_shed) {
        /* Try all members again after a pause. */
        proposal->was_too_many = status == ZMQNET_EFULL;
        proposal->resend_us = group->now_us + ZN_RAFT_HEARTBEAT_US;
        schedule(proposals, proposal->resend_us);
    } else if (!is_answered) {
        end_early(take(group, slot), proposal->tries_n > 0 ? ZMQNET_EUNKNOWN : status);
    } else if (response->operation == ZN_LOG_COMMIT_INDEX) {
        if (proposal->command->since == 0)
            proposal->command->since = response->index;
        send_to_member(group, proposal);
        schedule(proposals, proposal->resend_us);
    } else {
        const zmqnet_result result =
            zn_result_of_response(zn_retry_token_of(proposal->command), response);
        end_with_result(take(group, slot), &result);
    }
}

/* Only our own proposals are forwarded: one that another replica has forwarded to us could go round
 * in circles. */
static bool goes_to_member(const struct zmqnet_raft *group, const struct zn_proposal *proposal)
{
    return !zn_group_keeps_state(group) && proposal->command->id.origin == group->proposals.origin;
}

/* Forwards the proposal. If no `since` is known for it, first asks for the commit index. */
static void send_to_member(struct zmqnet_raft *group, struct zn_proposal *proposal)
{
    struct zn_raft_command *command = proposal->command;
    if (command->since == 0)
        command->since = zn_node_log_hint(group->node, group->name_hash).index;
    uint64_t left_us = time_left_us(proposal);
    if (proposal->was_too_many && left_us < 2 * REFUSAL_US)
        return; /* as in send_proposal() */
    struct zn_log_request request = {
        .operation = ZN_LOG_COMMIT_INDEX,
        .timeout_ms = (uint32_t)(left_us / ZN_MS),
        .id = command->id,
    };
    if (command->since != 0) {
        request.operation = ZN_LOG_APPEND;
        request.since = command->since;
        request.confirmed = command->confirmed;
        request.body = command->body;
        request.body_bytes = command->bytes;
    }
    if (zn_forward(group, &request, 0, on_forwarded) == 0) {
        proposal->tries_n += request.operation == ZN_LOG_APPEND;
        proposal->resend_us = UINT64_MAX;
    } else {
        proposal->resend_us = group->now_us + ZN_RAFT_HEARTBEAT_US;
    }
}

/* ---- to the leader ---- */

/* Exponential back-off, from a few milliseconds on: the usual refusal is that of a leader who has
 * just been deposed, or has yet to notice its election. One that is full needs longer. */
static void pause_after_refusal(struct zn_proposal *proposal)
{
    struct zmqnet_raft *group = proposal->group;
    uint64_t pause_us = proposal->pause_us == 0 ? 10 * ZN_MS : 2 * (uint64_t)proposal->pause_us;
    if (proposal->was_too_many && pause_us < ZN_ADMISSION_BACKLOG_US)
        pause_us = ZN_ADMISSION_BACKLOG_US;
    proposal->pause_us = (uint32_t)zn_earlier(pause_us, ZN_SECOND);
    proposal->resend_us = group->now_us + proposal->pause_us;
    schedule(&group->proposals, zn_earlier(proposal->resend_us, timeout_us(proposal)));
}

void zn_proposals_refused(struct zmqnet_raft *group, const struct zn_propose_refused *refusal)
{
    uint32_t slot = find(&group->proposals, refusal->id);
    if (slot == ZN_INDEX_NONE)
        return;
    struct zn_proposal *proposal = group->proposals.open[slot];
    if (refusal->tries_n < proposal->tries_n)
        proposal->tries_n -= (uint32_t)refusal->tries_n;
    else
        proposal->tries_n = 0;
    proposal->was_too_many = refusal->is_full;
    pause_after_refusal(proposal);
}

/* How long it may take until the leader's refusal is here. */
static uint64_t refusal_us(const struct zmqnet_raft *group)
{
    int peer = group->roster.replicas[group->leader].node_index;
    return REFUSAL_US + 2 * (uint64_t)zn_node_rtt_us(group->node, peer);
}

static bool send_to_leader(struct zmqnet_raft *group, const struct zn_proposal *proposal)
{
    const struct zn_raft_command *command = proposal->command;
    uint64_t left_us = time_left_us(proposal);
    left_us -= zn_earlier(refusal_us(group), left_us / 2);
    const struct zn_cluster_message m = {
        .type = ZN_CLUSTER_MSG_PROPOSE,
        .propose.term = group->proposals.term,
        .propose.id = command->id,
        .propose.since = command->since,
        .propose.confirmed = command->confirmed,
        .propose.budget_us = zn_earlier(left_us, ZMQNET_TIMEOUT_MAX_MS * ZN_MS),
        .propose.caller = proposal->charge.caller,
        .propose.body = command->body,
        .propose.body_bytes = command->bytes,
    };
    return zn_outbox_send(group, group->leader, &m);
}

/* The error with which proposals fail if their result would come from a wrong state, or never. */
static int state_error(const struct zmqnet_raft *group)
{
    return zn_group_keeps_state(group) ? zn_group_state_error(group) : 0;
}

static void send_proposal(struct zmqnet_raft *group, struct zn_proposal *proposal)
{
    proposal->resend_us = UINT64_MAX;
    if (zn_group_is_stopped(group) || state_error(group) != 0)
        return;
    if (goes_to_member(group, proposal)) {
        send_to_member(group, proposal);
        return;
    }
    if (group->leader == ZN_NO_SLOT || zn_divergence_is_replaying(&group->divergence))
        return;
    /* Set as late as possible, while the command is still unshared. */
    if (proposal->command->since == 0)
        proposal->command->since = zn_group_committed_index(group);
    bool is_here = group->leader == group->roster.self;
    /* A last try, whose refusal comes too late, would only turn "full" into "unknown". */
    if (!is_here && proposal->was_too_many && time_left_us(proposal) < 2 * refusal_us(group))
        return;
    if (is_here ? zn_admission_driver_offer(group, proposal->command, proposal->charge.caller,
                                            proposal->deadline_us)
                : send_to_leader(group, proposal)) {
        proposal->tries_n++;
        return;
    }
    /* The admission queue or the link has not taken it. */
    proposal->was_too_many = is_here ? group->admission_driver.queue.term != 0
                                     : group->roster.replicas[group->leader].is_up;
    pause_after_refusal(proposal);
}

/* A fallback timeout, with exponential back-off, for proposals that were lost without a cause that
 * this replica can see, such as a new term or connection. */
static bool is_silence_too_long(struct zmqnet_raft *group, const struct zn_raft_status *raft)
{
    struct zn_silence *silence = &group->proposals.silence;
    if (group->now_us < silence->looked_us + silence->limit_us)
        return false;
    uint64_t applied_index = zn_group_applied_index(group);
    bool has_moved =
        raft->last_index != silence->last_index || applied_index != silence->applied_index;
    bool makes_progress = has_moved && applied_index < raft->last_index;
    silence->last_index = raft->last_index;
    silence->applied_index = applied_index;
    silence->looked_us = group->now_us;
    if (makes_progress && group->now_us < silence->since_us + ZN_PROPOSE_SILENCE_MAX_US)
        return false;
    silence->since_us = group->now_us;
    silence->limit_us = zn_earlier(2 * silence->limit_us, ZN_PROPOSE_SILENCE_MAX_US);
    /* A replica that is behind would only have its commands appended once more. */
    return applied_index >= raft->commit_index && raft->last_index >= raft->catch_up_index;
}

static void end_silence(struct zmqnet_raft *group)
{
    struct zn_silence *silence = &group->proposals.silence;
    silence->since_us = group->now_us;
    silence->looked_us = group->now_us;
    silence->limit_us = ZN_PROPOSE_SILENCE_US;
}

static bool has_reason_to_resend_all(struct zmqnet_raft *group)
{
    struct zn_proposals *proposals = &group->proposals;
    const struct zn_raft_status raft = zn_group_raft_status(group);
    int leader = zn_roster_find_id(&group->roster, raft.leader_id);
    /* A replica that is stuck or left behind cannot tell which of its commands the log has
     * already. */
    bool has_reconnected = proposals->has_reconnected && zn_status_is_serving(group);
    bool is_replaying = zn_divergence_is_replaying(&group->divergence);
    bool has_reason = leader != group->leader || raft.term != proposals->term || has_reconnected ||
                      (proposals->was_replaying && !is_replaying);
    proposals->was_replaying = is_replaying;
    group->leader = leader;
    proposals->term = raft.term;
    if (has_reason)
        proposals->has_reconnected = false;
    if (has_reason || proposals->open_n == 0) {
        end_silence(group);
        return has_reason;
    }
    return leader != ZN_NO_SLOT && is_silence_too_long(group, &raft);
}

/* Reasons to resend may come faster than a slow link carries the tries, which would pile up in its
 * queue. */
static bool is_time_to_resend_all(struct zmqnet_raft *group)
{
    struct zn_proposals *proposals = &group->proposals;
    proposals->is_resend_due |= has_reason_to_resend_all(group);
    if (!proposals->is_resend_due)
        return false;
    if (group->leader != ZN_NO_SLOT && zn_outbox_has_backlog(&group->outbox, group->leader) &&
        group->now_us < proposals->resent_us + ZN_PROPOSE_SILENCE_US)
        return false;
    proposals->is_resend_due = false;
    if (group->leader != ZN_NO_SLOT)
        proposals->resent_us = group->now_us;
    return true;
}

/* ---- the start of a proposal ---- */

/* After reserve_slot(). */
static void insert(struct zn_proposal *proposal)
{
    struct zmqnet_raft *group = proposal->group;
    struct zn_proposals *proposals = &group->proposals;
    zn_requests_charge(group, proposal->charge);
    put(proposals, proposals->open_n, proposal);
    proposals->open_n++;
    schedule(proposals, timeout_us(proposal));
}

static void open_proposal(struct zn_proposal *proposal)
{
    struct zmqnet_raft *group = proposal->group;
    assert(zn_group_is_in_loop(group));
    if (group->proposals.open_n == 0)
        end_silence(group);
    insert(proposal);
    zn_schedule_turn(group);
    send_proposal(group, proposal); /* to a former leader, perhaps, which refuses it */
    schedule(&group->proposals, proposal->resend_us);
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
    command->confirmed = zn_confirmations_next(&proposals->confirmations);
    if (!reserve_slot(proposals)) {
        end_early(proposal, command->since == 0 ? ZMQNET_EFULL : ZMQNET_EUNKNOWN);
        return;
    }
    if (command->since == 0) {
        open_proposal(proposal);
        return;
    }
    /* A retry: a leader may have earlier tries, whose refusals may still be on their way. */
    proposal->tries_n = UINT32_MAX / 2;
    if (find(proposals, command->id) == ZN_INDEX_NONE)
        open_proposal(proposal);
    else /* the caller retries twice at once */
        end_early(proposal, ZMQNET_EUNKNOWN);
}

/* The bottom of every batch's stack. Only its address is used. */
static struct zn_proposal bottom;

void zn_proposals_begin_batch(struct zmqnet_raft *group)
{
    const struct zn_proposal *top = atomic_exchange(&group->proposals.batch.top, &bottom);
    assert(!top);
}

/* Returns false if the loop has just ended the batch. */
static bool gather(struct zn_proposal_batch *batch, struct zn_proposal *proposal)
{
    struct zn_proposal *top = atomic_load(&batch->top);
    proposal->next = top;
    return top && atomic_compare_exchange_strong(&batch->top, &top, proposal);
}

void zn_proposals_end_batch(struct zmqnet_raft *group)
{
    struct zn_proposal *top = atomic_exchange(&group->proposals.batch.top, NULL);
    assert(top);
    ZN_SOMETIMES(top != &bottom, "a batch has gathered appends");
    struct zn_proposal *oldest = NULL;
    while (top != &bottom) {
        struct zn_proposal *proposal = top;
        top = proposal->next;
        proposal->next = oldest;
        oldest = proposal;
    }
    uint64_t now_us = zn_clock_us(); /* after all of the calls, so none times out early */
    while (oldest) {
        struct zn_proposal *proposal = oldest;
        oldest = proposal->next;
        proposal->deadline_us += now_us;
        open_own(&proposal->task);
    }
}

/* Makes the proposal of an admitted call, and hands it to the batch or to the loop. */
static int pass_to_loop(struct zmqnet_raft *group, const struct zn_own_append *append)
{
    /* If the node takes no calls, zn_node_run() below returns the error. */
    bool takes_calls = !zn_node_is_stopping(group->node) && !zn_node_is_inherited(group->node);
    bool is_batched = takes_calls && is_in_batch(group);
    struct zn_proposal *proposal = new_own(group, append, is_batched);
    if (!proposal)
        return ZMQNET_ENOMEM;
    if (is_batched && gather(&group->proposals.batch, proposal))
        return 0;

    proposal->deadline_us += zn_clock_us();
    proposal->task.run = open_own;
    int rc = 0;
    if (takes_calls && zn_requests_is_in_loop(group))
        open_own(&proposal->task);
    else
        rc = zn_node_run(group->node, &proposal->task);
    if (rc != 0)
        free_proposal(proposal);
    return rc;
}

int zn_proposal_start_own(struct zmqnet_raft *group, const struct zn_own_append *append)
{
    int rc = zn_requests_admit(group, append->body_bytes, ZN_NO_CHARGE);
    if (rc != 0)
        return rc;
    rc = pass_to_loop(group, append);
    if (rc != 0)
        zn_requests_release(group, append->body_bytes);
    return rc;
}

int zn_proposal_start_client(struct zn_proposal *proposal)
{
    struct zmqnet_raft *group = proposal->group;
    const struct zmqnet_id id = proposal->command->id;
    /* Origin 0 would make the command a configuration. Our own origin can only come from a faulty
     * replica that has read it in the log. */
    if (id.origin == 0 || id.origin == group->proposals.origin ||
        find(&group->proposals, id) != ZN_INDEX_NONE)
        return ZMQNET_ESTATE;
    int rc = zn_requests_admit(group, proposal->command->bytes, proposal->charge);
    if (rc != 0)
        return rc;
    if (!reserve_slot(&group->proposals)) {
        zn_requests_release(group, proposal->command->bytes);
        return ZMQNET_ENOMEM;
    }
    open_proposal(proposal);
    return 0;
}

/* ---- entries ---- */

struct zn_proposal *zn_proposals_take(struct zmqnet_raft *group, struct zmqnet_id id)
{
    uint32_t slot = find(&group->proposals, id);
    if (slot == ZN_INDEX_NONE)
        return NULL;
    end_silence(group);
    return take(group, slot);
}

void zn_proposals_put_back(struct zn_proposal *proposal)
{
    proposal->tries_n = UINT32_MAX / 2; /* its entry is committed */
    proposal->resend_us = UINT64_MAX;
    struct zn_proposals *proposals = &proposal->group->proposals;
    if (find(proposals, proposal->command->id) == ZN_INDEX_NONE && reserve_slot(proposals))
        insert(proposal);
    else /* a retry has come meanwhile, and gets the result */
        end_early(proposal, ZMQNET_EUNKNOWN);
}

void zn_proposals_find_results(struct zmqnet_raft *group)
{
    struct zn_proposals *proposals = &group->proposals;
    for (uint32_t slot = proposals->open_n; slot-- > 0;) {
        zmqnet_result result;
        const struct zn_proposal *proposal = proposals->open[slot];
        if (proposal->tries_n > 0 &&
            zn_state_machine_find_result(group, proposal->command, &result))
            end_with_result(take(group, slot), &result);
    }
}

/* ---- the turn ---- */

static int failure_status(const struct zmqnet_raft *group, const struct zn_proposal *proposal)
{
    if (proposal->tries_n > 0)
        return ZMQNET_EUNKNOWN;
    if (zn_group_is_stopped(group))
        return ZMQNET_ECLOSED;
    if (state_error(group) != 0)
        return state_error(group);
    return proposal->was_too_many ? ZMQNET_EFULL : ZMQNET_ENOLEADER;
}

/* From the last slot down, since a slot that is emptied gets the last proposal. */
static void end_overdue(struct zmqnet_raft *group, bool ends_all, bool turns_clients_away)
{
    struct zn_proposals *proposals = &group->proposals;
    for (uint32_t slot = proposals->open_n; slot-- > 0;) {
        const struct zn_proposal *proposal = proposals->open[slot];
        bool is_turned_away = turns_clients_away && proposal->needs_serving;
        if (ends_all || is_turned_away || timeout_us(proposal) <= group->now_us) {
            int status = failure_status(group, proposal);
            end_early(take(group, slot), status);
        }
    }
}

static void send_due(struct zmqnet_raft *group, bool sends_all)
{
    struct zn_proposals *proposals = &group->proposals;
    proposals->next_us = UINT64_MAX;
    for (uint32_t i = 0; i < proposals->open_n; i++) {
        struct zn_proposal *proposal = proposals->open[i];
        /* A forwarded proposal does not depend on the leader that this replica knows. */
        bool is_affected = sends_all && !goes_to_member(group, proposal);
        if (is_affected || proposal->resend_us <= group->now_us)
            send_proposal(group, proposal);
        schedule(proposals, zn_earlier(proposal->resend_us, timeout_us(proposal)));
    }
    if (proposals->next_us < group->now_us + ZN_CALLS_SCAN_US)
        proposals->next_us = group->now_us + ZN_CALLS_SCAN_US;
}

void zn_proposals_drop_revoked(struct zmqnet_raft *group)
{
    struct zn_proposals *proposals = &group->proposals;
    zn_admission_driver_drop_revoked(group, zn_proposals_refused);
    for (uint32_t slot = proposals->open_n; slot-- > 0;) {
        const struct zn_proposal *proposal = proposals->open[slot];
        int status = proposal->tries_n > 0 ? ZMQNET_EUNKNOWN : ZMQNET_ESECURITY;
        if (zn_node_is_revoked(group->node, proposal->charge.caller))
            end_early(take(group, slot), status);
    }
}

void zn_proposals_turn(struct zmqnet_raft *group)
{
    struct zn_proposals *proposals = &group->proposals;
    bool sends_all = is_time_to_resend_all(group);
    if (proposals->open_n > 0 && zn_group_keeps_state(group) && ZN_BUGGIFY(NEEDLESS_RETRY))
        send_proposal(group, proposals->open[0]);
    zn_admission_driver_run(group, zn_proposals_refused);
    bool ends_all = zn_group_is_stopped(group) || state_error(group) != 0;
    bool is_serving = zn_status_is_serving(group);
    bool has_ceased_serving = proposals->was_serving && !is_serving;
    proposals->was_serving = is_serving;
    if (!sends_all && !ends_all && !has_ceased_serving && group->now_us < proposals->next_us)
        return;
    end_overdue(group, ends_all, has_ceased_serving);
    send_due(group, sends_all);
    zn_admission_driver_run(group, zn_proposals_refused);
}

uint64_t zn_proposals_next_us(const struct zmqnet_raft *group)
{
    return zn_earlier(group->proposals.next_us, zn_admission_driver_next_us(group));
}

void zn_proposals_end_all(struct zmqnet_raft *group)
{
    assert(zn_group_is_stopped(group));
    end_overdue(group, true, false);
}

struct zn_proposal *zn_proposals_take_ended(struct zmqnet_raft *group)
{
    if (zn_group_is_stopped(group)) /* there may be no further turn */
        zn_proposals_end_all(group);
    struct zn_proposal *ended = group->proposals.ended;
    group->proposals.ended = NULL;
    return ended;
}
