/* SPDX-License-Identifier: MIT */
#include "log/calls/proposals.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/simulation.h"
#include "base/units.h"
#include "log/actor/schedule.h"
#include "log/calls/forward.h"
#include "log/calls/limits.h"
#include "log/calls/quotas.h"
#include "log/calls/result.h"
#include "log/protocols/limits.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "raft/limits.h"

/* The time that a busy leader needs to refuse a proposal, excluding round trips. */
#define REFUSAL_US (50 * ZN_MS)

/* ---- the table ---- */

int zn_proposals_open(struct zn_proposals *proposals)
{
    proposals->origin = zn_rand_incarnation();
    proposals->leader = ZN_NO_SLOT;
    proposals->next_us = UINT64_MAX;
    proposals->silence.limit_us = ZN_PROPOSE_SILENCE_US;
    proposals->pending = calloc(ZN_ARRAY_FIRST_N, sizeof *proposals->pending);
    if (!proposals->pending)
        return ZMQNET_ENOMEM;
    return zn_index_init(&proposals->by_id, ZN_ARRAY_FIRST_N, zn_rand_incarnation());
}

void zn_proposals_close(struct zn_proposals *proposals)
{
    zn_raft_arena_close(&proposals->batch.arena);
    free(proposals->batch.spare);
    zn_index_free(&proposals->by_id);
    free(proposals->pending);
}

void zn_proposals_shrink(struct zn_proposals *proposals)
{
    uint32_t n = proposals->by_id.slots_max;
    if (proposals->pending_n == 0 && n > ZN_ARRAY_FIRST_N &&
        zn_index_resize(&proposals->by_id, ZN_ARRAY_FIRST_N))
        (void)ZN_ARRAY_RESIZE(proposals->pending, n, ZN_ARRAY_FIRST_N);
}

/* Makes room for one more proposal. The call was admitted, so only allocation can fail. */
static bool reserve_slot(struct zn_proposals *proposals)
{
    uint32_t n = proposals->pending_n;
    if (n < proposals->by_id.slots_max)
        return true;
    assert(n < ZN_RAFT_CALLS_MAX);
    uint32_t new_n = zn_array_capacity(n, n + 1, ZN_RAFT_CALLS_MAX);
    return ZN_ARRAY_RESIZE(proposals->pending, n, new_n) &&
           zn_index_resize(&proposals->by_id, new_n);
}

static uint32_t find(const struct zn_proposals *proposals, struct zmqnet_id id)
{
    if (proposals->pending_n ==
        0) /* fast path: followers look up every entry, and mostly have none */
        return ZN_INDEX_NONE;
    return zn_index_find(&proposals->by_id, id.origin, id.seq);
}

static void put(struct zn_proposals *proposals, uint32_t slot, struct zn_proposal *proposal)
{
    assert(slot < proposals->by_id.slots_max);
    const struct zmqnet_id id = proposal->command->id;
    proposals->pending[slot] = proposal;
    zn_index_put(&proposals->by_id, slot, id.origin, id.seq);
}

/* Removes a proposal from the table. The last one moves into its slot. */
static struct zn_proposal *take(struct zn_calls *calls, uint32_t slot)
{
    struct zn_proposals *proposals = &calls->proposals;
    assert(slot < proposals->pending_n);
    struct zn_proposal *proposal = proposals->pending[slot];
    zn_calls_discharge(calls, proposal->charge);
    zn_index_del(&proposals->by_id, slot);
    proposals->pending_n--;
    if (slot != proposals->pending_n) {
        zn_index_move(&proposals->by_id, proposals->pending_n, slot);
        proposals->pending[slot] = proposals->pending[proposals->pending_n];
    }
    return proposal;
}

static uint64_t timeout_us(const struct zn_proposal *proposal)
{
    if (zn_tries_may_be_applied(&proposal->tries) || proposal->tries.was_full)
        return proposal->deadline_us;
    return zn_earlier(proposal->leader_deadline_us, proposal->deadline_us);
}

static uint64_t time_left_us(const struct zn_proposal *proposal)
{
    uint64_t now_us = zn_node_now_us(proposal->calls->actor->node);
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
static bool is_in_batch(const struct zn_calls *calls)
{
    return zn_actor_is_in_callback(calls->actor) &&
           atomic_load(&calls->proposals.batch.top) != NULL;
}

/* NULL: out of memory. */
static struct zn_proposal *new_own(struct zn_calls *calls, const struct zn_own_append *append,
                                   bool is_batched)
{
    struct zn_proposal_batch *batch = &calls->proposals.batch;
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
    command->authority = append->authority;
    *proposal = (struct zn_proposal){
        .calls = calls,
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
    struct zn_proposal_batch *batch = &proposal->calls->proposals.batch;
    zn_raft_command_drop(&proposal->command);
    zmqnet_result_free(&proposal->forwarded_result);
    if (is_in_batch(proposal->calls) && !batch->spare)
        batch->spare = proposal;
    else
        free(proposal);
}

/* ---- crashes: mesh/core/crashes.h ---- */

static void count_crash(struct zn_proposal *proposal)
{
    const zmqnet_node *node = proposal->calls->actor->node;
    if (proposal->leader_process != 0 && zn_node_presumes_crash(node, proposal->leader_process))
        zn_exposure_add(&proposal->crashed, proposal->leader_process);
}

static uint64_t leader_process(const struct zn_calls *calls)
{
    const struct zn_roster *roster = calls->actor->roster;
    int slot = calls->proposals.leader;
    if (slot == roster->self)
        return 0;
    return zn_node_process_of(calls->actor->node, roster->replicas[slot].node_index);
}

/* A former leader is judged only when the next one is known. If it had merely lost its connection,
 * it has usually connected again by then. */
static bool is_stopped_by_crashes(struct zn_proposal *proposal)
{
    const struct zn_calls *calls = proposal->calls;
    if (proposal->leader_process != 0 && calls->proposals.leader != ZN_NO_SLOT &&
        proposal->leader_process != leader_process(calls))
        count_crash(proposal);
    uint32_t crashes_max = proposal->caller_counts_crashes ? 1 : ZN_CRASHES_MAX;
    return zn_exposure_count(&proposal->crashed) >= crashes_max;
}

/* A client remembers for itself. */
static void remember_crashes(const struct zn_proposal *proposal)
{
    if (proposal->charge.caller.owner == 0 && zn_exposure_count(&proposal->crashed) > 0)
        zn_node_remember_exposure(proposal->calls->actor->node,
                                  zn_calls_repeat_key(proposal->command->id), proposal->crashed);
}

static void recall_crashes(struct zn_proposal *proposal)
{
    if (proposal->charge.caller.owner != 0)
        return;
    proposal->crashed = zn_node_recall_exposure(proposal->calls->actor->node,
                                                zn_calls_repeat_key(proposal->command->id));
    proposal->tries.is_in_doubt |= zn_exposure_count(&proposal->crashed) > 0;
}

/* ---- the end of a proposal without an entry ---- */

void zn_proposal_complete(struct zn_proposal *proposal, const zmqnet_result *result)
{
    /* First: `done` may append again. */
    zn_calls_release(proposal->calls, proposal->command->bytes);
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
    const struct zn_log_response response = {
        .status = proposal->status, .crashed = proposal->crashed, .is_fenced = proposal->is_fenced};
    const zmqnet_result failure =
        zn_result_of_response(zn_retry_token_of(proposal->command), &response);
    *ended = proposal->next;
    zn_proposal_complete(proposal,
                         proposal->forwarded_result ? proposal->forwarded_result : &failure);
}

/* Ends a proposal without an applied entry. It must not be in the table of pending proposals. */
static void end_early(struct zn_proposal *proposal, int status)
{
    struct zn_calls *calls = proposal->calls;
    int outcome = proposal->forwarded_result ? proposal->forwarded_result->status : status;
    if (outcome != ZMQNET_EUNKNOWN)
        zn_proposals_confirm(&calls->proposals, proposal->command->id);
    remember_crashes(proposal);
    proposal->status = status;
    proposal->is_fenced = status == ZMQNET_ECLUSTER && !calls->view.is_stopped &&
                          zn_node_is_fenced(calls->actor->node);
    proposal->next = calls->proposals.ended;
    calls->proposals.ended = proposal;
    zn_schedule_turn(calls->actor);
    if (proposal->kind == ZN_COMPLETION_DIRECT)
        zn_proposals_complete_first(&calls->proposals.ended);
}

static void end_with_result(struct zn_proposal *proposal, const zmqnet_result *result)
{
    ZN_SOMETIMES(proposal->calls->view.keeps_state,
                 "an append finds its result in a leader's snapshot");
    proposal->forwarded_result = zmqnet_result_copy(result);
    end_early(proposal, ZMQNET_EUNKNOWN); /* the status counts only if the copy has failed */
}

/* ---- at a replica that keeps no log ---- */

static void send_to_member(struct zn_calls *calls, struct zn_proposal *proposal);

static void on_forwarded(struct zn_calls *calls, struct zmqnet_id id, uint64_t token,
                         const struct zn_log_response *response)
{
    (void)token;
    struct zn_proposals *proposals = &calls->proposals;
    if (calls->view.is_stopped)
        return; /* the applier ends all proposals, perhaps in its thread */
    uint32_t slot = find(proposals, id);
    if (slot == ZN_INDEX_NONE)
        return;
    struct zn_proposal *proposal = proposals->pending[slot];
    int status = response->status;
    zn_schedule_turn(calls->actor);
    bool is_answered = zn_log_is_done(status) || response->is_expired;
    if (is_answered) /* an index of 0 means that our `since` was too old */
        zn_node_set_log_hint(calls->actor->node, calls->actor->name_hash, response->index, "");

    if (!is_answered && response->operation == ZN_LOG_APPEND)
        zn_tries_failed(&proposal->tries, status);

    bool is_transient =
        status == ZMQNET_ENOLEADER || status == ZMQNET_EUNKNOWN || status == ZMQNET_EFULL;
    zn_exposure_merge(&proposal->crashed, &response->crashed);
    if (!is_answered && is_transient && !response->is_shed && !is_stopped_by_crashes(proposal)) {
        /* Try all members again after a pause. */
        proposal->tries.was_full = status == ZMQNET_EFULL;
        proposal->resend_us = calls->actor->now_us + ZN_RAFT_HEARTBEAT_US;
        schedule(proposals, proposal->resend_us);
    } else if (!is_answered) {
        end_early(take(calls, slot), zn_tries_failure(&proposal->tries, status));
    } else if (response->operation == ZN_LOG_COMMIT_INDEX) {
        if (proposal->command->since == 0)
            proposal->command->since = response->index;
        send_to_member(calls, proposal);
        schedule(proposals, proposal->resend_us);
    } else {
        const zmqnet_result result =
            zn_result_of_response(zn_retry_token_of(proposal->command), response);
        end_with_result(take(calls, slot), &result);
    }
}

/* Only our own proposals are forwarded: one that another replica has forwarded to us could go round
 * in circles. */
static bool goes_to_member(const struct zn_calls *calls, const struct zn_proposal *proposal)
{
    return !calls->view.keeps_state && proposal->command->id.origin == calls->proposals.origin;
}

/* Forwards the proposal. If no `since` is known for it, first asks for the commit index. */
static void send_to_member(struct zn_calls *calls, struct zn_proposal *proposal)
{
    struct zn_raft_command *command = proposal->command;
    if (command->since == 0)
        command->since = zn_node_log_hint(calls->actor->node, calls->actor->name_hash).index;
    uint64_t left_us = time_left_us(proposal);
    if (proposal->tries.was_full && left_us < 2 * REFUSAL_US)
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
        request.authority = command->authority;
        request.counts_crashes = true;
        request.body = command->body;
        request.body_bytes = command->bytes;
    }
    if (zn_forward(calls, &request, 0, on_forwarded) == 0) {
        if (request.operation == ZN_LOG_APPEND)
            zn_tries_sent(&proposal->tries);
        proposal->resend_us = UINT64_MAX;
    } else {
        proposal->resend_us = calls->actor->now_us + ZN_RAFT_HEARTBEAT_US;
    }
}

/* ---- to the leader ---- */

/* Exponential back-off, from a few milliseconds on: the usual refusal is that of a leader who has
 * just been deposed, or has yet to notice its election. One that is full needs longer. */
static void pause_after_refusal(struct zn_proposal *proposal)
{
    struct zn_calls *calls = proposal->calls;
    uint64_t pause_us = proposal->pause_us == 0 ? 10 * ZN_MS : 2 * (uint64_t)proposal->pause_us;
    if (proposal->tries.was_full && pause_us < ZN_ADMISSION_BACKLOG_US)
        pause_us = ZN_ADMISSION_BACKLOG_US;
    proposal->pause_us = (uint32_t)zn_earlier(pause_us, ZN_SECOND);
    proposal->resend_us = calls->actor->now_us + proposal->pause_us;
    schedule(&calls->proposals, zn_earlier(proposal->resend_us, timeout_us(proposal)));
}

void zn_proposals_refused(struct zn_calls *calls, const struct zn_propose_refused *refusal)
{
    uint32_t slot = find(&calls->proposals, refusal->id);
    if (slot == ZN_INDEX_NONE)
        return;
    struct zn_proposal *proposal = calls->proposals.pending[slot];
    zn_tries_refused(&proposal->tries, refusal->tries_n);
    if (proposal->tries.unrefused_n == 0)
        proposal->leader_process = 0;
    /* The new term itself makes this replica send the proposal again. A further try for each
     * refused one would only add entries to the log. */
    if (refusal->cause == ZN_REFUSAL_OLD_TERM) {
        schedule(&calls->proposals, timeout_us(proposal));
        return;
    }
    if (refusal->cause == ZN_REFUSAL_NO_SPACE && !zn_tries_may_be_applied(&proposal->tries)) {
        end_early(take(calls, slot), ZMQNET_EFULL);
        return;
    }
    proposal->tries.was_full = refusal->cause != ZN_REFUSAL_NOT_NOW;
    pause_after_refusal(proposal);
}

/* How long it may take until the leader's refusal is here. */
static uint64_t refusal_us(const struct zn_calls *calls)
{
    int peer = calls->actor->roster->replicas[calls->proposals.leader].node_index;
    return REFUSAL_US + 2 * (uint64_t)zn_node_rtt_us(calls->actor->node, peer);
}

/* How long a leader on another replica may take, so that its refusal is here in time. */
static uint64_t budget_us(const struct zn_calls *calls, const struct zn_proposal *proposal)
{
    uint64_t left_us = time_left_us(proposal);
    left_us -= zn_earlier(refusal_us(calls), left_us / 2);
    return zn_earlier(left_us, ZMQNET_TIMEOUT_MAX_MS * ZN_MS);
}

static void send_proposal(struct zn_calls *calls, struct zn_proposal *proposal)
{
    proposal->resend_us = UINT64_MAX;
    if (calls->view.is_stopped || zn_calls_refusal(calls) != 0)
        return;
    if (is_stopped_by_crashes(proposal)) { /* end_overdue() ends it */
        proposal->resend_us = 0;
        schedule(&calls->proposals, 0);
        return;
    }
    if (goes_to_member(calls, proposal)) {
        send_to_member(calls, proposal);
        return;
    }
    if (calls->proposals.leader == ZN_NO_SLOT || calls->view.is_replaying)
        return;
    /* Set as late as possible, while the command is still unshared. */
    if (proposal->command->since == 0)
        proposal->command->since = calls->view.committed_index;
    bool is_here = calls->proposals.leader == calls->actor->roster->self;
    /* A last try, whose refusal comes too late, would only turn "full" into "unknown". */
    if (!is_here && proposal->tries.was_full && time_left_us(proposal) < 2 * refusal_us(calls))
        return;
    enum zn_propose_outcome outcome = calls->options.propose(
        calls->options.arg, proposal, is_here ? 0 : budget_us(calls, proposal));
    if (outcome == ZN_PROPOSE_SENT) {
        proposal->leader_process = leader_process(calls);
        zn_tries_sent(&proposal->tries);
        return;
    }
    proposal->tries.was_full = outcome == ZN_PROPOSE_FULL;
    pause_after_refusal(proposal);
}

/* A fallback timeout, with exponential back-off, for proposals that were lost without a cause that
 * this replica can see, such as a new term or connection. */
static bool is_silence_too_long(struct zn_calls *calls, const struct zn_leader_facts *facts)
{
    struct zn_silence *silence = &calls->proposals.silence;
    if (calls->actor->now_us < silence->looked_us + silence->limit_us)
        return false;
    uint64_t applied_index = facts->applied_index;
    bool has_moved =
        facts->last_index != silence->last_index || applied_index != silence->applied_index;
    bool makes_progress = has_moved && applied_index < facts->last_index;
    silence->last_index = facts->last_index;
    silence->applied_index = applied_index;
    silence->looked_us = calls->actor->now_us;
    if (makes_progress && calls->actor->now_us < silence->since_us + ZN_PROPOSE_SILENCE_MAX_US)
        return false;
    silence->since_us = calls->actor->now_us;
    silence->limit_us = zn_earlier(2 * silence->limit_us, ZN_PROPOSE_SILENCE_MAX_US);
    /* A replica that is behind would only have its commands appended once more. */
    return applied_index >= facts->commit_index && facts->last_index >= facts->catch_up_index;
}

static void end_silence(struct zn_calls *calls)
{
    struct zn_silence *silence = &calls->proposals.silence;
    silence->since_us = calls->actor->now_us;
    silence->looked_us = calls->actor->now_us;
    silence->limit_us = ZN_PROPOSE_SILENCE_US;
}

static bool has_reason_to_resend_all(struct zn_calls *calls, const struct zn_leader_facts *facts)
{
    struct zn_proposals *proposals = &calls->proposals;
    int leader = facts->leader;
    /* A replica that is stuck or left behind cannot tell which of its commands the log has
     * already. */
    bool has_reconnected = proposals->has_reconnected && facts->is_serving;
    bool is_replaying = calls->view.is_replaying;
    bool has_reason = leader != proposals->leader || facts->term != proposals->term ||
                      has_reconnected || (proposals->was_replaying && !is_replaying);
    proposals->was_replaying = is_replaying;
    proposals->leader = leader;
    proposals->term = facts->term;
    if (has_reason)
        proposals->has_reconnected = false;
    if (has_reason || proposals->pending_n == 0) {
        end_silence(calls);
        return has_reason;
    }
    return leader != ZN_NO_SLOT && is_silence_too_long(calls, facts);
}

/* Reasons to resend may come faster than a slow link carries the tries, which would pile up in its
 * queue. */
static bool is_time_to_resend_all(struct zn_calls *calls, const struct zn_leader_facts *facts)
{
    struct zn_proposals *proposals = &calls->proposals;
    proposals->is_resend_due |= has_reason_to_resend_all(calls, facts);
    if (!proposals->is_resend_due)
        return false;
    if (facts->has_backlog && calls->actor->now_us < proposals->resent_us + ZN_PROPOSE_SILENCE_US)
        return false;
    proposals->is_resend_due = false;
    if (proposals->leader != ZN_NO_SLOT)
        proposals->resent_us = calls->actor->now_us;
    return true;
}

/* ---- the start of a proposal ---- */

/* After reserve_slot(). */
static void insert(struct zn_proposal *proposal)
{
    struct zn_calls *calls = proposal->calls;
    struct zn_proposals *proposals = &calls->proposals;
    zn_calls_charge(calls, proposal->charge);
    put(proposals, proposals->pending_n, proposal);
    proposals->pending_n++;
    schedule(proposals, timeout_us(proposal));
}

static void open_proposal(struct zn_proposal *proposal)
{
    struct zn_calls *calls = proposal->calls;
    assert(zn_actor_is_in_loop(calls->actor));
    if (calls->proposals.pending_n == 0)
        end_silence(calls);
    insert(proposal);
    recall_crashes(proposal);
    zn_schedule_turn(calls->actor);
    send_proposal(calls, proposal); /* to a former leader, perhaps, which refuses it */
    schedule(&calls->proposals, proposal->resend_us);
}

static void open_own(struct zn_task *task)
{
    struct zn_proposal *proposal = (struct zn_proposal *)task;
    struct zn_proposals *proposals = &proposal->calls->proposals;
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
    proposal->tries.is_in_doubt = true;
    if (find(proposals, command->id) == ZN_INDEX_NONE)
        open_proposal(proposal);
    else /* the caller retries twice at once */
        end_early(proposal, ZMQNET_EUNKNOWN);
}

/* The bottom of every batch's stack. Only its address is used. */
static struct zn_proposal bottom;

void zn_proposals_begin_batch(struct zn_calls *calls)
{
    const struct zn_proposal *top = atomic_exchange(&calls->proposals.batch.top, &bottom);
    assert(!top);
}

/* Returns false if the loop has just ended the batch. */
static bool gather(struct zn_proposal_batch *batch, struct zn_proposal *proposal)
{
    struct zn_proposal *top = atomic_load(&batch->top);
    proposal->next = top;
    return top && atomic_compare_exchange_strong(&batch->top, &top, proposal);
}

void zn_proposals_end_batch(struct zn_calls *calls)
{
    struct zn_proposal *top = atomic_exchange(&calls->proposals.batch.top, NULL);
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
static int pass_to_loop(struct zn_calls *calls, const struct zn_own_append *append)
{
    /* If the node takes no calls, zn_node_run() below returns the error. */
    bool takes_calls =
        !zn_node_is_stopping(calls->actor->node) && !zn_node_is_inherited(calls->actor->node);
    bool is_batched = takes_calls && is_in_batch(calls);
    struct zn_proposal *proposal = new_own(calls, append, is_batched);
    if (!proposal)
        return ZMQNET_ENOMEM;
    if (is_batched && gather(&calls->proposals.batch, proposal))
        return 0;

    proposal->deadline_us += zn_clock_us();
    proposal->task.run = open_own;
    int rc = 0;
    if (takes_calls && zn_actor_is_in_callback(calls->actor) && zn_actor_is_in_loop(calls->actor))
        open_own(&proposal->task);
    else
        rc = zn_node_run(calls->actor->node, &proposal->task);
    if (rc != 0)
        free_proposal(proposal);
    return rc;
}

int zn_proposal_start_own(struct zn_calls *calls, const struct zn_own_append *append)
{
    int rc = zn_calls_admit(calls, append->body_bytes, ZN_NO_CHARGE);
    if (rc != 0)
        return rc;
    rc = pass_to_loop(calls, append);
    if (rc != 0)
        zn_calls_release(calls, append->body_bytes);
    return rc;
}

int zn_proposal_start_client(struct zn_proposal *proposal)
{
    struct zn_calls *calls = proposal->calls;
    const struct zmqnet_id id = proposal->command->id;
    /* Origin 0 would make the command a configuration. Our own origin can only come from a faulty
     * replica that has read it in the log. */
    if (id.origin == 0 || id.origin == calls->proposals.origin ||
        find(&calls->proposals, id) != ZN_INDEX_NONE)
        return ZMQNET_ESTATE;
    int rc = zn_calls_admit(calls, proposal->command->bytes, proposal->charge);
    if (rc != 0)
        return rc;
    if (!reserve_slot(&calls->proposals)) {
        zn_calls_release(calls, proposal->command->bytes);
        return ZMQNET_ENOMEM;
    }
    open_proposal(proposal);
    return 0;
}

/* ---- entries ---- */

struct zn_proposal *zn_proposals_take(struct zn_calls *calls, struct zmqnet_id id)
{
    uint32_t slot = find(&calls->proposals, id);
    if (slot == ZN_INDEX_NONE)
        return NULL;
    end_silence(calls);
    return take(calls, slot);
}

void zn_proposals_put_back(struct zn_proposal *proposal)
{
    proposal->tries.is_in_doubt = true; /* its entry is committed */
    proposal->leader_process = 0;
    proposal->resend_us = UINT64_MAX;
    struct zn_proposals *proposals = &proposal->calls->proposals;
    if (find(proposals, proposal->command->id) == ZN_INDEX_NONE && reserve_slot(proposals))
        insert(proposal);
    else /* a retry has come meanwhile, and gets the result */
        end_early(proposal, ZMQNET_EUNKNOWN);
}

void zn_proposals_find_results(struct zn_calls *calls, zn_find_result_fn *find_result,
                               const void *arg)
{
    struct zn_proposals *proposals = &calls->proposals;
    for (uint32_t slot = proposals->pending_n; slot-- > 0;) {
        zmqnet_result result;
        const struct zn_proposal *proposal = proposals->pending[slot];
        if (zn_tries_may_be_applied(&proposal->tries) &&
            find_result(arg, proposal->command, &result))
            end_with_result(take(calls, slot), &result);
    }
}

/* ---- the turn ---- */

static int failure_cause(const struct zn_calls *calls, const struct zn_proposal *proposal)
{
    if (calls->view.is_stopped)
        return ZMQNET_ECLOSED;
    if (zn_calls_refusal(calls) != 0)
        return zn_calls_refusal(calls);
    return zn_tries_timeout_cause(&proposal->tries);
}

/* From the last slot down, since a slot that is emptied gets the last proposal. */
static void end_overdue(struct zn_calls *calls, bool ends_all, bool turns_clients_away)
{
    struct zn_proposals *proposals = &calls->proposals;
    for (uint32_t slot = proposals->pending_n; slot-- > 0;) {
        struct zn_proposal *proposal = proposals->pending[slot];
        bool is_turned_away = turns_clients_away && proposal->needs_serving;
        if (ends_all || is_turned_away || timeout_us(proposal) <= calls->actor->now_us ||
            is_stopped_by_crashes(proposal)) {
            count_crash(proposal);
            int status = zn_tries_failure(&proposal->tries, failure_cause(calls, proposal));
            end_early(take(calls, slot), status);
        }
    }
}

static void send_due(struct zn_calls *calls, bool sends_all)
{
    struct zn_proposals *proposals = &calls->proposals;
    proposals->next_us = UINT64_MAX;
    for (uint32_t i = 0; i < proposals->pending_n; i++) {
        struct zn_proposal *proposal = proposals->pending[i];
        /* A forwarded proposal does not depend on the leader that this replica knows. */
        bool is_affected = sends_all && !goes_to_member(calls, proposal);
        if (is_affected || proposal->resend_us <= calls->actor->now_us)
            send_proposal(calls, proposal);
        schedule(proposals, zn_earlier(proposal->resend_us, timeout_us(proposal)));
    }
    if (proposals->next_us < calls->actor->now_us + ZN_CALLS_SCAN_US)
        proposals->next_us = calls->actor->now_us + ZN_CALLS_SCAN_US;
}

void zn_proposals_drop_revoked(struct zn_calls *calls)
{
    struct zn_proposals *proposals = &calls->proposals;
    for (uint32_t slot = proposals->pending_n; slot-- > 0;) {
        const struct zn_proposal *proposal = proposals->pending[slot];
        int status = zn_tries_failure(&proposal->tries, ZMQNET_ESECURITY);
        if (zn_node_is_revoked(calls->actor->node, proposal->charge.caller,
                               proposal->charge.needed))
            end_early(take(calls, slot), status);
    }
}

bool zn_proposals_follow_leader(struct zn_calls *calls, const struct zn_leader_facts *facts)
{
    struct zn_proposals *proposals = &calls->proposals;
    bool sends_all = is_time_to_resend_all(calls, facts);
    if (proposals->pending_n > 0 && calls->view.keeps_state && ZN_BUGGIFY(NEEDLESS_RETRY))
        send_proposal(calls, proposals->pending[0]);
    return sends_all;
}

bool zn_proposals_turn(struct zn_calls *calls, bool sends_all, bool is_serving)
{
    struct zn_proposals *proposals = &calls->proposals;
    bool ends_all = calls->view.is_stopped || zn_calls_refusal(calls) != 0;
    bool has_ceased_serving = proposals->was_serving && !is_serving;
    proposals->was_serving = is_serving;
    if (!sends_all && !ends_all && !has_ceased_serving && calls->actor->now_us < proposals->next_us)
        return false;
    end_overdue(calls, ends_all, has_ceased_serving);
    send_due(calls, sends_all);
    return true;
}

void zn_proposals_end_all(struct zn_calls *calls)
{
    assert(calls->view.is_stopped);
    end_overdue(calls, true, false);
}

struct zn_proposal *zn_proposals_take_ended(struct zn_calls *calls)
{
    if (calls->view.is_stopped) /* there may be no further turn */
        zn_proposals_end_all(calls);
    struct zn_proposal *ended = calls->proposals.ended;
    calls->proposals.ended = NULL;
    return ended;
}
