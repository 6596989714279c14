/* SPDX-License-Identifier: MIT */
/* The calls in flight, with the test as their owner. */
#include "unit.h"

#include "base/limits.h"
#include "log/calls/calls_driver.h"
#include "log/calls/limits.h"
#include "log/calls/quotas.h"
#include "log/calls/reads.h"
#include "log/calls/watches.h"
#include "log/protocols/limits.h"
#include "mesh/core/limits.h"

#define CALLS_TEST(name) TEST_WITH(name, open_and_reset, close_owner)
#define DIRECT ZN_COMPLETION_DIRECT
#define CLIENT 7

/* These outlive a test, because close_owner() ends the calls that are left. */
static struct outcome first, second;
static struct zn_proposal of_client;

static int open_and_reset(void **state)
{
    first = second = (struct outcome){0};
    return open_owner(state);
}

static void elect(int leader)
{
    owner.facts.leader = leader;
    owner.facts.term++;
    take_turn();
}

static void refuse_last(bool is_full)
{
    const struct zn_propose_refused refusal = {owner.proposed->id,
                                               is_full ? ZN_REFUSAL_FULL : ZN_REFUSAL_NOT_NOW, 1};
    zn_proposals_refused(&owner.calls, &refusal);
}

static void wait_until_timeout(void)
{
    pass_time(TIMEOUT_US);
    take_turn();
}

static void assert_ended(const struct outcome *outcome, int status)
{
    assert_int_equal(outcome->n, 1);
    assert_int_equal(outcome->status, status);
}

/* ---- appends ---- */

CALLS_TEST(an_append_goes_to_the_leader_once_and_ends_with_its_entry)
{
    owner.calls.view.committed_index = 41;
    append("a", DIRECT, &first);
    take_turn();
    assert_int_equal(owner.proposed_n, 1);
    assert_int_equal(owner.proposed->since, 41);
    assert_in_range(owner.budget_us, TIMEOUT_US / 2, TIMEOUT_US - 1); /* a refusal needs time */

    struct zn_proposal *proposal = zn_proposals_take(&owner.calls, owner.proposed->id);
    assert_null(zn_proposals_take(&owner.calls, owner.proposed->id));
    zn_proposal_complete(proposal, &(zmqnet_result){.index = 42});
    assert_ended(&first, 0);
    assert_true(zn_calls_is_idle(&owner.calls));
}

CALLS_TEST(an_append_waits_for_a_leader)
{
    elect(ZN_NO_SLOT);
    append("a", DIRECT, &first);
    assert_int_equal(owner.proposed_n, 0);
    elect(SELF);
    assert_int_equal(owner.proposed_n, 1);
}

CALLS_TEST(a_new_leader_gets_the_same_id_and_since)
{
    append("a", DIRECT, &first);
    const struct zmqnet_id id = owner.proposed->id;
    owner.calls.view.committed_index = 50;
    elect(CHARLIE);
    assert_int_equal(owner.proposed_n, 2);
    assert_memory_equal(&owner.proposed->id, &id, sizeof id);
    assert_int_equal(owner.proposed->since, 1);
}

CALLS_TEST(the_refusal_of_an_old_term_is_no_reason_to_resend)
{
    append("a", DIRECT, &first);
    elect(CHARLIE);
    const struct zn_propose_refused refusal = {owner.proposed->id, ZN_REFUSAL_OLD_TERM, 1};
    zn_proposals_refused(&owner.calls, &refusal);
    pass_time(ZN_PROPOSE_SILENCE_US / 2);
    take_turn();
    assert_int_equal(owner.proposed_n, 2);
}

CALLS_TEST(only_a_new_connection_to_the_leader_is_a_reason_to_resend)
{
    append("a", DIRECT, &first);
    zn_proposals_connected(&owner.calls.proposals, CHARLIE);
    take_turn();
    assert_int_equal(owner.proposed_n, 1);
    zn_proposals_connected(&owner.calls.proposals, BRAVO);
    take_turn();
    assert_int_equal(owner.proposed_n, 2);
}

CALLS_TEST(a_resend_waits_for_the_backlog_of_the_link)
{
    append("a", DIRECT, &first);
    owner.facts.has_backlog = true;
    elect(BRAVO);
    assert_int_equal(owner.proposed_n, 1);
    owner.facts.has_backlog = false;
    take_turn();
    assert_int_equal(owner.proposed_n, 2);
}

CALLS_TEST(silence_is_a_reason_to_resend_unless_this_replica_is_behind)
{
    append("a", DIRECT, &first);
    owner.facts.commit_index = 5;
    pass_time(ZN_PROPOSE_SILENCE_US);
    take_turn();
    assert_int_equal(owner.proposed_n, 1);
    owner.facts.applied_index = 5;
    pass_time(2 * ZN_PROPOSE_SILENCE_US);
    take_turn();
    assert_int_equal(owner.proposed_n, 2);
}

CALLS_TEST(nothing_is_proposed_during_a_replay)
{
    owner.calls.view.is_replaying = true;
    append("a", DIRECT, &first);
    take_turn();
    assert_int_equal(owner.proposed_n, 0);
    owner.calls.view.is_replaying = false;
    take_turn();
    assert_int_equal(owner.proposed_n, 1);
}

/* ---- outcomes ---- */

CALLS_TEST(an_append_that_no_leader_has_had_was_never_applied)
{
    owner.propose_outcome = ZN_PROPOSE_REFUSED;
    append("a", DIRECT, &first);
    wait_until_timeout();
    assert_ended(&first, ZMQNET_ENOLEADER);
}

CALLS_TEST(an_append_that_a_leader_may_have_is_unknown_and_can_be_retried)
{
    append("a", DIRECT, &first);
    wait_until_timeout();
    assert_ended(&first, ZMQNET_EUNKNOWN);
    assert_int_equal(first.retry_token.id.seq, owner.proposed->id.seq);
    assert_int_equal(first.retry_token.since, 1);
}

CALLS_TEST(a_refusal_of_the_only_try_makes_the_outcome_definite)
{
    append("a", DIRECT, &first);
    refuse_last(true);
    wait_until_timeout();
    assert_ended(&first, ZMQNET_EFULL);
}

CALLS_TEST(a_refusal_of_one_try_says_nothing_about_another)
{
    append("a", DIRECT, &first);
    elect(CHARLIE);
    refuse_last(true);
    wait_until_timeout();
    assert_ended(&first, ZMQNET_EUNKNOWN);
}

CALLS_TEST(a_full_leader_is_asked_again_after_a_pause)
{
    owner.propose_outcome = ZN_PROPOSE_FULL;
    append("a", DIRECT, &first);
    pass_time(ZN_ADMISSION_BACKLOG_US - 1);
    take_turn();
    assert_int_equal(owner.proposed_n, 1);
    pass_time(1);
    take_turn();
    assert_int_equal(owner.proposed_n, 2);
}

CALLS_TEST(a_wrong_state_ends_all_appends)
{
    append("sent", DIRECT, &first);
    owner.calls.view.state_error = ZMQNET_EDIVERGED;
    append("not sent", DIRECT, &second);
    take_turn();
    assert_int_equal(owner.proposed_n, 1);
    assert_ended(&first, ZMQNET_EUNKNOWN);
    assert_ended(&second, ZMQNET_EDIVERGED);
}

CALLS_TEST(a_callback_of_the_program_waits_for_the_applier)
{
    append("a", ZN_COMPLETION_CALLBACK, &first);
    wait_until_timeout();
    assert_int_equal(first.n, 0);
    struct zn_proposal *ended = zn_proposals_take_ended(&owner.calls);
    zn_proposals_complete_first(&ended);
    assert_ended(&first, ZMQNET_EUNKNOWN);
}

static bool find_result_of_a(const void *arg, const struct zn_raft_command *command,
                             zmqnet_result *result)
{
    (void)arg;
    *result = (zmqnet_result){.index = 9};
    return command->body[0] == 'a';
}

CALLS_TEST(an_append_finds_its_result_in_a_loaded_snapshot)
{
    append("a", DIRECT, &first);
    append("b", DIRECT, &second);
    zn_proposals_find_results(&owner.calls, find_result_of_a, NULL);
    assert_ended(&first, 0);
    assert_int_equal(first.index, 9);
    assert_int_equal(second.n, 0);
}

/* ---- clients ---- */

static int append_for_client(struct zn_proposal *proposal)
{
    *proposal = (struct zn_proposal){
        .calls = &owner.calls,
        .command = zn_raft_command_new((struct zmqnet_id){CLIENT, 1}, 1, "a", 1),
        .deadline_us = owner.actor.now_us + TIMEOUT_US,
        .leader_deadline_us = UINT64_MAX,
        .needs_serving = true,
        .charge = {CLIENT, ZN_RAFT_CLIENT_APPEND_BYTES, {.owner = CLIENT}, ZMQNET_RIGHT_SEND},
        .done = note_result,
        .kind = DIRECT,
        .is_borrowed = true,
        .arg = &first,
    };
    int rc = zn_proposal_start_client(proposal);
    if (rc != 0)
        zn_raft_command_drop(&proposal->command);
    return rc;
}

CALLS_TEST(a_second_try_of_a_client_does_not_replace_the_first)
{
    struct zn_proposal again;
    assert_int_equal(append_for_client(&of_client), 0);
    assert_int_equal(append_for_client(&again), ZMQNET_ESTATE);
    assert_int_equal(owner.proposed_n, 1);
}

CALLS_TEST(a_replica_that_ceases_to_serve_sends_only_its_clients_away)
{
    assert_int_equal(append_for_client(&of_client), 0);
    append("own", DIRECT, &second);
    owner.facts.is_serving = false;
    take_turn();
    assert_ended(&first, ZMQNET_EUNKNOWN);
    assert_int_equal(second.n, 0);
}

CALLS_TEST(a_revoked_key_ends_its_calls)
{
    elect(ZN_NO_SLOT);
    assert_int_equal(append_for_client(&of_client), 0);
    append("own", DIRECT, &second);
    owner.revoked_owner = CLIENT;
    zn_calls_drop_revoked(&owner.calls);
    assert_ended(&first, ZMQNET_ESECURITY);
    assert_int_equal(second.n, 0);
}

/* ---- limits ---- */

CALLS_TEST(a_stop_admits_no_more_calls)
{
    zn_calls_stop(&owner.calls);
    assert_int_equal(zn_calls_admit(&owner.calls, 1, ZN_NO_CHARGE), ZMQNET_ECLOSED);
}

CALLS_TEST(a_group_keeps_its_share_when_others_have_used_up_the_limit)
{
    const uint32_t share_bytes = ZN_RAFT_APPEND_BYTES_MAX / 4 / 2;
    owner.runtime.groups_max = 2;
    owner.shared.call_bytes = ZN_RAFT_APPEND_BYTES_MAX;
    assert_int_equal(zn_calls_admit(&owner.calls, share_bytes, ZN_NO_CHARGE), 0);
    assert_int_equal(zn_calls_admit(&owner.calls, 1, ZN_NO_CHARGE), ZMQNET_EFULL);
    zn_calls_release(&owner.calls, share_bytes);
    owner.shared.call_bytes -= ZN_RAFT_APPEND_BYTES_MAX;
}

CALLS_TEST(the_shares_of_many_shards_have_a_common_limit)
{
    const uint64_t others_bytes = ZN_RAFT_APPEND_BYTES_MAX + ZN_RAFT_APPEND_BYTES_MAX / 4;
    owner.runtime.groups_max = ZN_SHARDS_MAX;
    owner.shared.call_bytes = others_bytes;
    assert_int_equal(zn_calls_admit(&owner.calls, ZMQNET_ENTRY_MAX, ZN_NO_CHARGE), ZMQNET_EFULL);
    assert_int_equal(zn_calls_admit(&owner.calls, 0, ZN_NO_CHARGE), ZMQNET_EFULL);
    owner.shared.call_bytes -= others_bytes;
}

/* The client sends one long append to each shard, which is within the share of any of them. */
CALLS_TEST(a_client_that_floods_all_shards_leaves_room_for_another)
{
    enum { GREEDY = ZN_REPLICAS_MAX, OTHER };
    struct zn_quotas *quotas = &owner.shared.client_quotas;
    owner.runtime.groups_max = ZN_SHARDS_MAX;
    for (int shard = 0; shard < ZN_SHARDS_MAX && zn_calls_has_quota(&owner.calls, GREEDY); shard++)
        zn_quota_charge(quotas, GREEDY, ZMQNET_ENTRY_MAX);
    assert_in_range(quotas->total, ZN_RAFT_CLIENT_BYTES_MAX / 2 + 1, ZN_RAFT_CLIENT_BYTES_MAX);

    owner.calls.client_bytes = ZMQNET_ENTRY_MAX; /* it has this shard's share, too */
    assert_true(zn_calls_has_quota(&owner.calls, OTHER));
    owner.calls.client_bytes = 0;
    zn_quota_release(quotas, GREEDY, quotas->total);
}

/* ---- reads ---- */

static void run_reads(uint64_t applied_index, bool is_state_whole)
{
    for (struct zn_read *reads = zn_reads_gather(&owner.calls, applied_index, is_state_whole);
         reads;)
        zn_reads_complete_first(&reads);
}

CALLS_TEST(a_read_runs_on_a_whole_state_that_has_its_read_index)
{
    read_state(DIRECT, &first);
    run_reads(100, true);
    zn_calls_confirm_reads(&owner.calls, owner.read_id, 101);
    run_reads(100, true);
    run_reads(101, false);
    assert_int_equal(first.n, 0);
    run_reads(101, true);
    assert_ended(&first, 0);
}

CALLS_TEST(a_read_index_does_not_count_for_a_later_read)
{
    read_state(DIRECT, &first);
    read_state(DIRECT, &second);
    zn_calls_confirm_reads(&owner.calls, owner.read_id - 1, 5);
    run_reads(5, true);
    assert_ended(&first, 0);
    assert_int_equal(second.n, 0);
}

CALLS_TEST(an_overdue_read_says_what_it_has_waited_for)
{
    read_state(DIRECT, &first);
    zn_calls_confirm_reads(&owner.calls, owner.read_id, 5);
    read_state(DIRECT, &second);
    assert_int_equal(zn_reads_next_us(&owner.calls), owner.actor.now_us + TIMEOUT_US);
    pass_time(TIMEOUT_US);
    zn_reads_expire(&owner.calls, false);
    assert_ended(&first, ZMQNET_EFULL);
    assert_ended(&second, ZMQNET_ENOLEADER);
}

/* ---- blocking queries ---- */

static int answer_query(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                        void *arg)
{
    (void)arg;
    *reply = query->body;
    *reply_bytes = query->body_bytes;
    return 0;
}

static int watch_as(uint64_t client, uint64_t seq)
{
    const struct zn_log_request request = {
        .caller.owner = client,
        .operation = ZN_LOG_QUERY,
        .timeout_ms = 1000,
        .body = "q",
        .body_bytes = 1,
        .response_max = 1000,
    };
    return zn_watches_add(&owner.calls, (struct zn_poller){1, seq}, &request);
}

static int watch(uint64_t seq) { return watch_as(0, seq); }

CALLS_TEST(a_client_gets_half_of_the_queries_that_a_group_holds)
{
    assert_int_equal(watch_as(ZN_REPLICAS_MAX, 1), 0);
    assert_int_equal(watch_as(ZN_REPLICAS_MAX, 2), ZMQNET_EFULL);
    assert_int_equal(watch_as(ZN_REPLICAS_MAX + 1, 3), 0);
}

CALLS_TEST(equal_queries_share_a_watch_once_their_read_index_is_applied)
{
    assert_int_equal(watch(1), 0);
    assert_int_equal(watch(2), 0);
    assert_int_equal(watch(3), ZMQNET_EFULL); /* options.held_queries_max */
    zn_calls_confirm_reads(&owner.calls, owner.read_id, 5);
    assert_null(zn_watches_gather(&owner.calls, 4));
    struct zn_watch *chain = zn_watches_gather(&owner.calls, 5);
    assert_non_null(chain);

    owner.options.query = answer_query;
    struct zn_callback_frame frame;
    zn_actor_enter_callback(&owner.actor, &frame);
    assert_null(zn_watches_run(&owner.calls, chain, 5, 1, NULL));
    zn_actor_leave_callback(&frame);
    zn_watches_end_run(&owner.calls, chain);
    assert_int_equal(owner.polls_answered_n, 2);
    assert_int_equal(owner.poll_status, 0);
}

CALLS_TEST(a_replica_that_may_miss_changes_holds_no_queries)
{
    assert_int_equal(watch(1), 0);
    owner.is_current = false;
    assert_int_equal(watch(2), ZMQNET_ENOLEADER);
    zn_watches_turn(&owner.calls);
    assert_int_equal(owner.polls_answered_n, 1);
    assert_int_equal(owner.poll_status, ZMQNET_ENOLEADER);
}
