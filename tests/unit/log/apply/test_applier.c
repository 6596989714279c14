/* SPDX-License-Identifier: MIT */
/* The applier, with the test as its owner. Entries go in, and the program's callbacks are noted. */
#include <semaphore.h>
#include <stdio.h>
#include <string.h>

#include "unit.h"

#include "log/actor/limits.h"
#include "log/apply/applier.h"
#include "log/calls/calls_driver.h"
#include "log/calls/reads.h"
#include "log/protocols/limits.h"
#include "os/thread.h"

#define IN_LOOP_TEST(name) TEST_WITH(name, open_in_loop, close_applier)
#define IN_THREAD_TEST(name) TEST_WITH(name, open_in_thread, close_applier)
#define RUNNER_TEST(name) TEST_WITH(name, open_with_runner, close_applier)
#define TRANSACTIONAL_TEST(name) TEST_WITH(name, open_transactional, close_applier)
#define ENTRIES_MAX 16

static struct zn_applier applier;
static struct zn_events events;
static struct zn_runner_hook runner;
static struct zn_records_quota quota;
static struct zn_round round_of_test;
static struct zn_run_plan plan;
static struct outcome first, second;
static uint64_t last_index;

/* What the runs have done. */
static struct {
    char story[256]; /* a word for each callback */
    uint32_t applied_n;
    int rc;
    uint64_t checksums[ENTRIES_MAX];
} seen;

/* An entry "hang" posts the first semaphore, and waits for the second one. */
static sem_t is_hanging, may_go_on;

/* ---- the program ---- */

static void tell(const char *word, size_t bytes)
{
    size_t n = strlen(seen.story);
    snprintf(seen.story + n, sizeof seen.story - n, "%s%.*s", n > 0 ? " " : "", (int)bytes, word);
}

static bool is_entry(const struct zmqnet_entry *entry, const char *body)
{
    return entry->body_bytes == strlen(body) && memcmp(entry->body, body, entry->body_bytes) == 0;
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *bytes, void *arg)
{
    (void)reply;
    (void)bytes;
    (void)arg;
    tell(entry->body, entry->body_bytes);
    if (is_entry(entry, "hang")) {
        sem_post(&is_hanging);
        sem_wait(&may_go_on);
    }
    if (is_entry(entry, "append")) {
        append("more", ZN_COMPLETION_CALLBACK, &second);
        tell(owner.proposed_n == 0 ? "gathered" : "proposed", 8);
    }
    return is_entry(entry, "bad") ? ZMQNET_CANNOT_APPLY : 3;
}

static void on_leadership(uint64_t term, void *arg)
{
    (void)arg;
    char word[32];
    tell(word, (size_t)snprintf(word, sizeof word, "term=%u", (unsigned)term));
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    (void)arg;
    tell(event->text, strlen(event->text));
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *bytes, void *arg)
{
    (void)txn;
    (void)reply;
    (void)bytes;
    (void)arg;
    tell(request->body, request->body_bytes);
    return 0;
}

static void on_query_read(int status, void *arg)
{
    (void)arg;
    const char *word = status == 0 ? "query" : "failed";
    tell(word, strlen(word));
}

/* ---- the runner ---- */

static bool is_runner_slow; /* it hangs like the entry "hang" before it starts the work */

struct work {
    void (*run)(void *arg);
    void *arg;
};

static void *run_work(void *arg)
{
    const struct work *work = arg;
    work->run(work->arg);
    if (zmqnet_in_callback() || zn_actor_is_in_worker(&owner.actor))
        tell("marked", 6);
    return NULL;
}

/* In the story, brackets surround the callbacks that ran in the runner's thread. */
static void run_in_other_thread(void (*run)(void *), void *run_arg, void *arg)
{
    (void)arg;
    if (is_runner_slow) {
        sem_post(&is_hanging);
        sem_wait(&may_go_on);
    }
    pthread_t thread;
    tell("[", 1);
    struct work work = {run, run_arg};
    if (zn_thread_start(&thread, ZN_STACK_LARGE, run_work, &work))
        zn_thread_join(thread);
    tell("]", 1);
}

/* ---- the owner ---- */

static void plan_run(void *arg, struct zn_run_plan *next)
{
    (void)arg;
    *next = plan;
}

static void run_ended(void *arg, const struct zn_applier_run *run)
{
    (void)arg;
    seen.rc = run->rc;
    for (uint32_t i = 0; i < run->applied_n; i++)
        seen.checksums[seen.applied_n++] = applier.queue[i].checksum;
    if (run->rc != 0)
        plan.may_apply = false;
}

static int open_applier(void **state, bool is_transactional)
{
    open_owner(state);
    runner = (struct zn_runner_hook){0};
    is_runner_slow = false;
    quota = (struct zn_records_quota){0};
    memset(&applier, 0, sizeof applier);
    memset(&seen, 0, sizeof seen);
    first = second = (struct outcome){0};
    last_index = 0;
    events = (struct zn_events){.on_event = on_event, .log = "jobs"};
    plan = (struct zn_run_plan){.is_state_whole = true, .may_apply = true, .may_answer = true};
    sem_init(&is_hanging, 0, 0);
    sem_init(&may_go_on, 0, 0);
    if (is_transactional)
        owner.options.execute = execute;
    else
        owner.options.apply = apply;
    owner.options.on_leadership = on_leadership;
    const struct zn_applier_options options = {.calls = &owner.calls,
                                               .events = &events,
                                               .runner = &runner,
                                               .plan = plan_run,
                                               .ended = run_ended};
    zn_applier_open(&applier, &owner.actor, &options);
    return zn_state_machine_open(&applier.machine, &owner.actor, ENTRIES_MAX, 1024, &quota);
}

static int open_in_thread(void **state) { return open_applier(state, false); }

static int open_with_runner(void **state)
{
    int rc = open_applier(state, false);
    runner.run = run_in_other_thread;
    return rc;
}

static int open_transactional(void **state)
{
    int rc = open_applier(state, true);
    runner.run = run_in_other_thread;
    return rc;
}

static int open_in_loop(void **state)
{
    int rc = open_in_thread(state);
    owner.options.apply_in_loop = true;
    return rc;
}

static int close_applier(void **state)
{
    sem_post(&may_go_on); /* in case the test has failed */
    zn_applier_join(&applier);
    zn_applier_close(&applier);
    zn_round_clear(&round_of_test);
    zn_round_shrink(&round_of_test);
    zn_events_close(&events);
    zn_state_machine_close(&applier.machine);
    sem_destroy(&is_hanging);
    sem_destroy(&may_go_on);
    return close_owner(state);
}

/* Commits an entry of term 1 for each word. The word "*" stands for the last proposed command, and
 * "-" for a no-op. */
static void commit(const char *words)
{
    struct zn_raft_entry entries[ENTRIES_MAX] = {0};
    uint32_t n = 0;
    for (const char *word = words; *word; n++) {
        uint32_t bytes = (uint32_t)strcspn(word, " ");
        const struct zmqnet_id id = {99, last_index + n + 1};
        entries[n] = (struct zn_raft_entry){.term = 1};
        if (*word == '*')
            entries[n].command = zn_raft_command_ref(owner.proposed);
        else if (*word != '-')
            entries[n].command = zn_raft_command_new(id, 0, word, bytes);
        word += bytes + (word[bytes] == ' ');
    }
    assert_true(zn_applier_enqueue(&applier, last_index + 1, entries, n));
    last_index += n;
    for (uint32_t i = 0; i < n; i++)
        zn_raft_command_drop(&entries[i].command);
}

static void push_event(const char *text)
{
    struct zn_raft_event event = {.kind = ZMQNET_RAFT_EVENT_WAITING};
    snprintf(event.text, sizeof event.text, "%s", text);
    zn_events_push(&events, &event);
}

static void finish_run(void)
{
    while (applier.is_running) {
        await_wake();
        zn_applier_poll(&applier);
    }
}

/* Starts a run whose first entry hangs, and waits until it does. */
static void start_hanging_run(void)
{
    assert_false(zn_applier_turn(&applier));
    await_post(&is_hanging);
}

static uint64_t applied_index(void) { return zn_state_machine_applied_index(&applier.machine); }

/* ---- entries ---- */

IN_LOOP_TEST(entries_go_in_and_checksums_come_out)
{
    assert_false(zn_applier_turn(&applier));
    commit("a - b");
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "a b");
    assert_int_equal(seen.applied_n, 3);
    assert_int_equal(applied_index(), 3);
    assert_int_not_equal(seen.checksums[0], 0);
    assert_int_equal(seen.checksums[1], 0); /* the program has not seen the no-op */
    assert_int_not_equal(seen.checksums[2], seen.checksums[0]);
    assert_false(zn_applier_turn(&applier));
    assert_true(zn_applier_is_idle(&applier));
}

IN_LOOP_TEST(an_append_gets_its_result_and_a_retry_is_not_applied_again)
{
    append("a", ZN_COMPLETION_CALLBACK, &first);
    commit("- * *");
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "a");
    assert_int_equal(first.n, 1);
    assert_int_equal(first.index, 2);
    assert_int_equal(first.code, 3);
    assert_int_equal(applied_index(), 3);
}

IN_LOOP_TEST(an_entry_that_cannot_be_applied_stays_in_the_queue_with_all_behind_it)
{
    append("late", ZN_COMPLETION_CALLBACK, &first);
    commit("a bad *");
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "a bad");
    assert_int_equal(seen.rc, ZMQNET_EAPPLY);
    assert_int_equal(applier.first_index, 2);
    assert_int_equal(applier.queued_n, 2);

    /* The append is committed, so no later refusal may say that it was never applied. */
    assert_int_equal(first.n, 0);
    zn_proposals_refused(&owner.calls,
                         &(struct zn_propose_refused){owner.proposed->id, ZN_REFUSAL_FULL, 1});
    owner.calls.view.state_error = ZMQNET_EAPPLY;
    take_turn();
    assert_true(zn_applier_turn(&applier));
    assert_int_equal(first.status, ZMQNET_EUNKNOWN);
}

/* ---- what the plan allows ---- */

IN_LOOP_TEST(entries_wait_until_the_owner_allows_them)
{
    plan.may_apply = false;
    commit("a");
    assert_false(zn_applier_turn(&applier));
    plan.may_apply = true;
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "a");
}

IN_LOOP_TEST(a_result_that_may_be_wrong_reaches_no_caller)
{
    plan.may_answer = false;
    append("a", ZN_COMPLETION_CALLBACK, &first);
    commit("- *");
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "a");
    assert_int_equal(first.n, 0);
}

IN_LOOP_TEST(no_read_sees_a_state_that_is_partly_loaded)
{
    plan = (struct zn_run_plan){0};
    read_state(ZN_COMPLETION_CALLBACK, &first);
    zn_calls_confirm_reads(&owner.calls, owner.read_id, 0);
    assert_false(zn_applier_turn(&applier));
    plan.is_state_whole = true;
    assert_true(zn_applier_turn(&applier));
    assert_int_equal(first.n, 1);
    assert_int_equal(first.status, 0);
}

IN_LOOP_TEST(a_snapshot_goes_to_the_thread_and_one_that_cannot_be_opened_is_not_loaded)
{
    plan = (struct zn_run_plan){.kind = ZN_RUN_LOAD_SNAPSHOT, .open_rc = ZMQNET_EPROTO};
    assert_false(zn_applier_turn(&applier));
    assert_true(applier.is_running);
    finish_run();
    assert_int_equal(seen.rc, ZMQNET_EPROTO);
}

/* ---- events and leadership ---- */

IN_LOOP_TEST(each_run_begins_with_one_event)
{
    push_event("one");
    push_event("two");
    commit("a");
    assert_true(zn_applier_turn(&applier));
    assert_false(zn_applier_is_idle(&applier));
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "one a two");
}

static void push_numbered(uint64_t from, uint64_t to)
{
    for (uint64_t i = from; i <= to; i++)
        zn_events_push(&events,
                       &(struct zn_raft_event){.kind = ZMQNET_RAFT_EVENT_DIVERGED, .index = i});
}

static void take_event(enum zmqnet_raft_event_kind kind, uint64_t index)
{
    struct zn_raft_event event;
    assert_true(zn_events_take(&events, &event));
    assert_int_equal(event.kind, kind);
    assert_int_equal(event.index, index);
}

IN_LOOP_TEST(events_beyond_the_limit_are_counted_at_their_place)
{
    push_numbered(1, ZN_RAFT_EVENTS_MAX + 3);
    take_event(ZMQNET_RAFT_EVENT_DIVERGED, 1);
    push_numbered(9000, 9001); /* there is room for the first one */
    zn_events_push(&events,
                   &(struct zn_raft_event){.kind = ZMQNET_RAFT_EVENT_NO_MEMORY, .is_fatal = true});
    push_event("after the end");

    for (uint64_t i = 2; i <= ZN_RAFT_EVENTS_MAX; i++)
        take_event(ZMQNET_RAFT_EVENT_DIVERGED, i);
    take_event(ZMQNET_RAFT_EVENT_DROPPED, 3);
    take_event(ZMQNET_RAFT_EVENT_DIVERGED, 9000);
    take_event(ZMQNET_RAFT_EVENT_DROPPED, 1);
    assert_false(zn_events_is_empty(&events));
    take_event(ZMQNET_RAFT_EVENT_NO_MEMORY, 0);
    assert_true(zn_events_is_empty(&events));
}

IN_LOOP_TEST(a_term_is_told_once_its_first_entry_is_applied)
{
    applier.leader_term = 1;
    assert_false(zn_applier_turn(&applier));
    commit("- a");
    assert_true(zn_applier_turn(&applier));
    applier.leader_term = 0;
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "term=1 a term=0");
}

IN_LOOP_TEST(a_program_that_cannot_apply_is_told_at_once_that_it_does_not_lead)
{
    applier.leader_term = 1;
    commit("- bad");
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "term=1 bad term=0");
}

/* ---- batches ---- */

IN_LOOP_TEST(what_a_batch_appends_is_proposed_after_it)
{
    plan.is_quick = true;
    commit("append - - - - - - -");
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "append gathered");
    assert_int_equal(owner.proposed_n, 1);
}

IN_LOOP_TEST(slow_entries_are_not_batched)
{
    commit("append - - - - - - -");
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "append proposed");
}

/* ---- in the thread ---- */

IN_THREAD_TEST(a_run_ends_when_its_time_slice_is_used_up)
{
    commit("hang a");
    start_hanging_run();
    pass_time(ZN_APPLIER_SLICE_US);
    sem_post(&may_go_on);
    finish_run();
    assert_int_equal(seen.applied_n, 1);

    assert_false(zn_applier_turn(&applier));
    finish_run();
    assert_string_equal(seen.story, "hang a");
}

IN_THREAD_TEST(a_lost_leadership_is_told_between_two_entries)
{
    applier.leader_term = 1;
    commit("- hang a");
    start_hanging_run();
    applier.leader_term = 0;
    sem_post(&may_go_on);
    finish_run();
    assert_string_equal(seen.story, "term=1 hang term=0 a");
}

IN_THREAD_TEST(a_direct_call_times_out_while_a_callback_hangs)
{
    append("a", ZN_COMPLETION_DIRECT, &first);
    commit("hang *");
    start_hanging_run();
    assert_int_equal(zn_applier_next_us(&applier), owner.actor.now_us + TIMEOUT_US);
    assert_int_equal(zn_applier_stuck_us(&applier), 0);

    pass_time(TIMEOUT_US);
    assert_false(zn_applier_turn(&applier));
    assert_int_equal(zn_applier_stuck_us(&applier), TIMEOUT_US);
    assert_string_equal(applier.callback, "apply");
    assert_int_equal(first.status, ZMQNET_EUNKNOWN);

    sem_post(&may_go_on);
    finish_run();
    assert_false(zn_applier_turn(&applier));
    finish_run();
    assert_string_equal(seen.story, "hang a");
    assert_int_equal(first.n, 1);
}

IN_THREAD_TEST(the_end_fails_direct_calls_at_once_and_the_others_in_the_thread)
{
    append("a", ZN_COMPLETION_DIRECT, &first);
    append("b", ZN_COMPLETION_CALLBACK, &second);
    commit("hang");
    start_hanging_run();
    zn_calls_stop(&owner.calls);
    zn_applier_end(&applier);
    assert_int_equal(first.n, 1);
    assert_int_equal(second.n, 0);

    sem_post(&may_go_on);
    zn_worker_join(&applier.worker);
    assert_int_equal(second.n, 1);
    assert_int_equal(second.status, ZMQNET_EUNKNOWN);
}

/* ---- with a runner ---- */

static void do_one_run(void)
{
    assert_false(zn_applier_turn(&applier));
    assert_true(applier.is_running);
    finish_run();
}

static void start_query(void)
{
    assert_int_equal(
        zn_reads_start_query(&owner.calls, TIMEOUT_US / ZN_MS, on_query_read, NULL, ZN_NO_CHARGE),
        0);
    zn_calls_confirm_reads(&owner.calls, owner.read_id, 0);
}

/* Plans a round with a request for each letter. The callers wait for TIMEOUT_US. */
static void plan_round(const char *letters)
{
    uint64_t end_us = owner.actor.now_us + TIMEOUT_US;
    for (uint64_t i = 0; letters[i]; i++) {
        struct zn_raft_command *command =
            zn_raft_command_new((struct zmqnet_id){99, i + 1}, 0, &letters[i], 1);
        assert_true(
            zn_round_add(&round_of_test, (struct zn_round_request){command, end_us, end_us, NULL}));
        zn_raft_command_drop(&command);
    }
    round_of_test.slice_us = ZN_APPLIER_SLICE_US;
    plan.round = &round_of_test;
    plan.may_apply = false;
}

RUNNER_TEST(the_queries_and_the_entries_of_a_run_share_one_hand_off)
{
    push_event("event");
    start_query();
    start_query();
    commit("a b");
    do_one_run();
    assert_string_equal(seen.story, "event [ query query a b ]");
}

RUNNER_TEST(a_run_without_a_query_or_an_entry_for_the_program_skips_the_runner)
{
    applier.leader_term = 1;
    push_event("event");
    read_state(ZN_COMPLETION_DIRECT, &first);
    zn_calls_confirm_reads(&owner.calls, owner.read_id, 0);
    commit("-");
    do_one_run();
    assert_string_equal(seen.story, "event term=1");
    assert_int_equal(first.n, 1);
}

RUNNER_TEST(the_loop_never_waits_for_the_runner)
{
    owner.options.apply_in_loop = true;
    commit("a");
    assert_true(zn_applier_turn(&applier));
    assert_string_equal(seen.story, "a");
}

RUNNER_TEST(a_long_wait_for_the_runner_is_a_stuck_callback_but_uses_no_time_slice)
{
    is_runner_slow = true;
    commit("a b");
    start_hanging_run();
    pass_time(ZN_CALLBACK_STUCK_US);
    assert_int_equal(zn_applier_stuck_us(&applier), ZN_CALLBACK_STUCK_US);
    assert_string_equal(applier.callback, "apply");
    sem_post(&may_go_on);
    finish_run();
    assert_string_equal(seen.story, "[ a b ]");
    assert_int_equal(zn_applier_stuck_us(&applier), 0);
}

RUNNER_TEST(the_time_slice_also_ends_a_run_in_the_runner)
{
    commit("hang a");
    start_hanging_run();
    pass_time(ZN_APPLIER_SLICE_US);
    sem_post(&may_go_on);
    finish_run();
    assert_string_equal(seen.story, "[ hang ]");
}

TRANSACTIONAL_TEST(the_queries_and_the_round_of_a_run_share_one_hand_off)
{
    start_query();
    plan_round("ab");
    do_one_run();
    assert_string_equal(seen.story, "[ query a b ]");
}

TRANSACTIONAL_TEST(the_entries_of_transactions_are_applied_without_the_runner)
{
    plan_round("ab");
    do_one_run();
    const struct zn_raft_entry entries[] = {{.term = 1, .command = round_of_test.entries[0]},
                                            {.term = 1, .command = round_of_test.entries[1]}};
    assert_true(zn_applier_enqueue(&applier, 1, entries, 2));
    plan.round = NULL;
    plan.may_apply = true;
    do_one_run();
    assert_int_equal(applied_index(), 2);
    assert_string_equal(seen.story, "[ a b ]");
}

TRANSACTIONAL_TEST(a_round_that_waits_for_the_runner_is_stuck_once_its_caller_has_given_up)
{
    is_runner_slow = true;
    plan_round("ab");
    start_hanging_run();
    pass_time(TIMEOUT_US - 1);
    assert_int_equal(zn_applier_busy_us(&applier), TIMEOUT_US - 1);
    assert_int_equal(zn_applier_stuck_us(&applier), 0);
    pass_time(1);
    assert_int_equal(zn_applier_stuck_us(&applier), TIMEOUT_US);
    assert_string_equal(applier.callback, "execute");

    /* No request has begun, so the owner may still refuse all of them. */
    assert_int_equal(zn_round_cut(&round_of_test), 0);
    sem_post(&may_go_on);
    finish_run();
    assert_string_equal(seen.story, "[ ]");
    assert_int_equal(applier.patience_us, 0);
}
