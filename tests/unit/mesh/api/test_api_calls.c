/* SPDX-License-Identifier: MIT */
/*
 * Broadcasts and requests through the public interface: what their receipts say, progress, a
 * replica that comes back in a later incarnation, and many calls at once, from threads and from
 * callbacks.
 */
#include "unit.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "api_driver.h"

/* ---- broadcasts and requests ---- */

MESH(test_a_broadcast_waits_for_its_quorum)
{
    static const struct {
        int quorum;
        uint32_t need;
    } cases[] = {{ZMQNET_QUORUM_ALL, 3}, {ZMQNET_QUORUM_MAJORITY, 2}, {1, 1}, {2, 2}, {3, 3}};
    zmqnet_receipt *r = NULL;
    on_message_all(answer_name);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const struct zmqnet_call call = {.quorum = cases[i].quorum};
        assert_int_equal(zmqnet_broadcast(seats[BRAVO].node, "hello", 5, &call, &r), 0);
        assert_int_equal(r->need, cases[i].need);
        assert_true(r->have >= r->need);
        assert_int_equal(r->of, SEATS);
        assert_int_equal(r->deliveries_n, SEATS);
        assert_string_equal(r->via, "bravo");
        assert_int_equal(r->cause, ZMQNET_CAUSE_NONE);
        assert_true(r->id.origin != 0 && r->id.seq == i + 1);
        assert_int_equal(outcome_of(r, BRAVO), ZMQNET_OUTCOME_SELF);
        assert_reply(delivery_of(r, "bravo"), "bravo");
        zmqnet_receipt_free(&r);
        assert_null(r);
    }
}

MESH(test_a_receipt_lists_each_replica)
{
    zmqnet_receipt *r = NULL;
    on_message_all(answer_name);
    assert_int_equal(zmqnet_broadcast(seats[ALPHA].node, "hello", 5, NULL, &r), 0);
    for (int i = 0; i < SEATS; i++) {
        assert_string_equal(r->deliveries[i].name, names[i]);
        assert_int_equal(r->deliveries[i].outcome,
                         i == ALPHA ? ZMQNET_OUTCOME_SELF : ZMQNET_OUTCOME_ACKED);
        assert_int_equal(r->deliveries[i].code, 0);
        assert_int_equal(r->deliveries[i].cause, ZMQNET_CAUSE_NONE);
        assert_reply(&r->deliveries[i], names[i]);
    }
    assert_true(r->deliveries[BRAVO].rtt_us > 0);
    assert_true(r->elapsed_us >= r->deliveries[BRAVO].rtt_us);
    assert_int_equal(r->attempts, 1);
    zmqnet_receipt_free(&r);
}

MESH(test_a_request_reaches_only_its_target)
{
    zmqnet_receipt *r = NULL;
    on_message_all(answer_name);
    for (int i = 0; i < SEATS; i++) {
        assert_int_equal(zmqnet_request(seats[ALPHA].node, names[i], "hello", 5, NULL, &r), 0);
        assert_int_equal(r->deliveries_n, 1);
        assert_int_equal(r->of, 1);
        assert_string_equal(r->deliveries[0].name, names[i]);
        assert_int_equal(r->deliveries[0].outcome,
                         i == ALPHA ? ZMQNET_OUTCOME_SELF : ZMQNET_OUTCOME_ACKED);
        assert_reply(&r->deliveries[0], names[i]);
        zmqnet_receipt_free(&r);
    }
    AWAIT(seats[ALPHA].handled + seats[BRAVO].handled + seats[CHARLIE].handled == SEATS);
}

MESH(test_a_refusal_of_the_coordinator_ends_the_broadcast)
{
    zmqnet_receipt *r = NULL;
    on_message(ALPHA, refuse);
    assert_int_equal(zmqnet_broadcast(seats[ALPHA].node, "x", 1, NULL, &r), ZMQNET_EREFUSED);
    assert_int_equal(r->status, ZMQNET_EREFUSED);
    assert_int_equal(r->cause, ZMQNET_CAUSE_COORDINATOR);
    assert_int_equal(outcome_of(r, ALPHA), ZMQNET_OUTCOME_REFUSED);
    assert_int_equal(r->deliveries[ALPHA].code, REFUSAL);
    assert_reply(&r->deliveries[ALPHA], "no room");
    assert_int_equal(outcome_of(r, BRAVO), ZMQNET_OUTCOME_NEVER_SENT);
    assert_int_equal(outcome_of(r, CHARLIE), ZMQNET_OUTCOME_NEVER_SENT);
    zmqnet_receipt_free(&r);
    /* What had been bounced would be served before this. */
    on_message(ALPHA, NULL);
    assert_int_equal(zmqnet_broadcast(seats[ALPHA].node, "x", 1, NULL, &r), 0);
    zmqnet_receipt_free(&r);
    AWAIT(seats[BRAVO].handled == 1 && seats[CHARLIE].handled == 1);
}

MESH(test_a_refusal_of_a_peer_counts_against_the_quorum)
{
    zmqnet_receipt *r = NULL;
    const struct zmqnet_call majority = {.quorum = ZMQNET_QUORUM_MAJORITY};
    on_message(CHARLIE, refuse);
    assert_int_equal(zmqnet_broadcast(seats[ALPHA].node, "x", 1, NULL, &r), ZMQNET_ENOQUORUM);
    assert_int_equal(outcome_of(r, CHARLIE), ZMQNET_OUTCOME_REFUSED);
    assert_int_equal(r->deliveries[CHARLIE].code, REFUSAL);
    assert_reply(&r->deliveries[CHARLIE], "no room");
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_broadcast(seats[ALPHA].node, "x", 1, &majority, &r), 0);
    zmqnet_receipt_free(&r);
    on_message(CHARLIE, refuse_at_once);
    assert_int_equal(zmqnet_request(seats[ALPHA].node, "charlie", "x", 1, NULL, &r),
                     ZMQNET_EREFUSED);
    assert_int_equal(r->deliveries[0].code, REFUSAL);
    zmqnet_receipt_free(&r);
    on_message(CHARLIE, refuse_out_of_range);
    assert_int_equal(zmqnet_request(seats[ALPHA].node, "charlie", "x", 1, NULL, &r),
                     ZMQNET_EREFUSED);
    assert_int_equal(r->deliveries[0].code, 1);
    zmqnet_receipt_free(&r);
}

MESH(test_answer_from_another_thread)
{
    ask_silent(BRAVO, NULL);
    assert_int_equal(zmqnet_answer(seats[BRAVO].node, seats[BRAVO].token, 0, "late", 4), 0);
    AWAIT(done.times == 1);
    assert_int_equal(done.receipt->status, 0);
    assert_reply(&done.receipt->deliveries[0], "late");
    /* A second answer finds nothing open. */
    assert_int_equal(zmqnet_answer(seats[BRAVO].node, seats[BRAVO].token, 0, "late", 4), 0);
    assert_int_equal(counter(seats[BRAVO].node, "answer_unasked"), 1);
}

static void pass_on(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    uint64_t token = *(uint64_t *)arg;
    free(arg);
    int rc = zmqnet_answer(node, token, receipt->status == 0 ? 0 : 1, receipt->deliveries[0].reply,
                           receipt->deliveries[0].reply_bytes);
    assert(rc == 0);
}

static int ask_charlie(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    uint64_t *token = malloc(sizeof *token);
    (void)arg;
    assert(token);
    *token = message->token;
    int rc = zmqnet_request_async(node, "charlie", message->body, message->body_bytes, NULL,
                                  pass_on, token);
    assert(rc == 0);
    return ZMQNET_LATER;
}

MESH(test_a_handler_may_start_a_call)
{
    zmqnet_receipt *r = NULL;
    on_message(BRAVO, ask_charlie);
    on_message(CHARLIE, answer_name);
    for (int i = 0; i < 20; i++) {
        assert_int_equal(zmqnet_request(seats[ALPHA].node, "bravo", "x", 1, NULL, &r), 0);
        assert_reply(&r->deliveries[0], "charlie");
        zmqnet_receipt_free(&r);
    }
    AWAIT(seats[CHARLIE].handled == 20);
}

/* ---- progress ---- */

MESH(test_progress_is_reported_once_for_each_replica)
{
    const struct zmqnet_call call = {.progress = see_progress, .progress_arg = &progress};
    assert_int_equal(
        zmqnet_broadcast_async(seats[ALPHA].node, "x", 1, &call, progress_done, &progress), 0);
    AWAIT(progress.done == 1);
    assert_int_equal(progress.n, SEATS);
    for (int i = 0; i < SEATS; i++)
        assert_int_equal(progress.per_seat[i], 1);
    assert_false(progress.bad);
}

/* Only an open broadcast has progress: a straggler comes when its receipt has been given away. */
MESH(test_no_progress_after_completion)
{
    struct zmqnet_call call = {.progress = see_progress, .progress_arg = &progress, .quorum = 2};
    zmqnet_receipt *r = NULL;
    on_message(CHARLIE, never_answer);
    assert_int_equal(
        zmqnet_broadcast_async(seats[ALPHA].node, "x", 1, &call, progress_done, &progress), 0);
    AWAIT(progress.done == 1 && seats[CHARLIE].handled == 1);
    assert_int_equal(zmqnet_answer(seats[CHARLIE].node, seats[CHARLIE].token, 0, NULL, 0), 0);
    on_message(CHARLIE, NULL);
    assert_int_equal(zmqnet_request(seats[ALPHA].node, "charlie", "x", 1, NULL, &r), 0);
    zmqnet_receipt_free(&r);
    assert_int_equal(progress.n, 2);
    assert_false(progress.after_done);
}

/* A user would have seen: the receipt of a majority says "unknown", and nothing ever says more. */
MESH(test_follow_up_waits_for_the_outcomes_after_the_quorum)
{
    const struct zmqnet_call call = {.quorum = 2, .follow_up = true};
    zmqnet_receipt *r = NULL;
    on_message(CHARLIE, never_answer);
    assert_int_equal(zmqnet_broadcast_async(seats[ALPHA].node, "x", 1, &call, collect, &done), 0);
    AWAIT(done.times == 1 && seats[CHARLIE].handled == 1);
    assert_true(done.receipt->status == 0 && done.receipt->follows);
    assert_int_equal(outcome_of(done.receipt, CHARLIE), ZMQNET_OUTCOME_UNKNOWN);
    assert_int_equal(zmqnet_answer(seats[CHARLIE].node, seats[CHARLIE].token, 0, NULL, 0), 0);
    AWAIT(done.times == 2);
    assert_true(done.receipt->status == 0 && !done.receipt->follows && done.receipt->have == 3);
    assert_int_equal(outcome_of(done.receipt, CHARLIE), ZMQNET_OUTCOME_ACKED);
    on_message(CHARLIE, answer_name);
    for (int i = 0; i < 20; i++) {
        assert_int_equal(zmqnet_broadcast(seats[ALPHA].node, "x", 1, &call, &r), 0);
        assert_int_equal(r->have, SEATS);
        zmqnet_receipt_free(&r);
    }
}

/* ---- a later incarnation ---- */

/* Charlie takes the message, ends without an answer, and comes back. */
static void restart_charlie(bool idempotent)
{
    const struct zmqnet_call call = {.timeout_ms = 10000, .attempts = 20, .idempotent = idempotent};
    ask_silent(CHARLIE, &call);
    zmqnet_close(&seats[CHARLIE].node);
    seat_start(CHARLIE);
    AWAIT(done.times == 1);
}

MESH(test_not_idempotent_is_pinned_to_an_incarnation)
{
    restart_charlie(false);
    assert_int_equal(done.receipt->status, ZMQNET_EUNKNOWN);
    assert_int_equal(outcome_of(done.receipt, CHARLIE), ZMQNET_OUTCOME_UNKNOWN);
    assert_int_not_equal(done.receipt->cause, ZMQNET_CAUSE_NONE);
    assert_int_equal(seats[CHARLIE].handled, 0);
}

MESH(test_idempotent_goes_to_the_next_incarnation)
{
    restart_charlie(true);
    assert_int_equal(done.receipt->status, 0);
    assert_int_equal(outcome_of(done.receipt, CHARLIE), ZMQNET_OUTCOME_ACKED);
    AWAIT(seats[CHARLIE].handled == 1);
}

/* ---- many at once ---- */

#define THREADS 4
#define EACH 200

struct load {
    zmqnet_node *node;
    unsigned done[THREADS][EACH];
    unsigned completed, acked;
    int refused;
};

struct load_call {
    struct load *load;
    unsigned *done;
};

static struct load load;
static struct load_call load_calls[THREADS][EACH];

static void load_done(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    struct load_call *c = arg;
    (void)node;
    enter();
    ++*c->done;
    c->load->completed++;
    if (receipt->status == 0 && receipt->have == SEATS)
        c->load->acked++;
    leave();
}

static void *load_thread(void *arg)
{
    size_t t = (size_t)(uintptr_t)arg;
    for (size_t i = 0; i < EACH; i++) {
        load_calls[t][i] = (struct load_call){&load, &load.done[t][i]};
        int rc =
            zmqnet_broadcast_async(load.node, &i, sizeof i, NULL, load_done, &load_calls[t][i]);
        if (rc != 0)
            load.refused = rc;
    }
    return NULL;
}

static void load_run(zmqnet_node *node)
{
    pthread_t threads[THREADS];
    unsigned before[SEATS];
    memset(&load, 0, sizeof load);
    load.node = node;
    enter();
    for (int i = 0; i < SEATS; i++)
        before[i] = seats[i].handled;
    leave();
    for (uintptr_t t = 0; t < THREADS; t++)
        assert_int_equal(pthread_create(&threads[t], NULL, load_thread, (void *)t), 0);
    for (int t = 0; t < THREADS; t++)
        pthread_join(threads[t], NULL);
    assert_int_equal(load.refused, 0);
    AWAIT(load.completed == THREADS * EACH);
    assert_int_equal(load.acked, THREADS * EACH);
    for (int t = 0; t < THREADS; t++)
        for (int i = 0; i < EACH; i++)
            assert_int_equal(load.done[t][i], 1);
    for (int i = 0; i < SEATS; i++)
        assert_int_equal(seats[i].handled - before[i], THREADS * EACH);
}

MESH(test_many_threads_may_call_at_once)
{
    load_run(seats[ALPHA].node);
    assert_int_equal(counter(seats[ALPHA].node, "broadcasts"), THREADS * EACH);
    assert_int_equal(counter(seats[ALPHA].node, "delivered"), THREADS * EACH);
    client_start(NULL);
    load_run(outsider.node);
}

static void burst_start(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    (void)receipt, (void)arg;
    for (int i = 0; i < 300; i++) {
        int rc = zmqnet_broadcast_async(node, "x", 1, NULL, collect, &burst.done);
        enter();
        burst.rc = burst.rc ? burst.rc : rc;
        leave();
    }
}

MESH(test_burst_from_a_callback)
{
    assert_int_equal(
        zmqnet_request_async(seats[ALPHA].node, "alpha", "x", 1, NULL, burst_start, NULL), 0);
    AWAIT(burst.rc != 0 || burst.done.times == 300);
    assert_int_equal(burst.rc, 0);
    assert_int_equal(burst.done.failed, 0);
    assert_int_equal(counter(seats[ALPHA].node, "broadcasts"), 300);
}

static void start_after_a_while(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    const struct zmqnet_call call = {.timeout_ms = 400};
    uint64_t until_ms = now_ms() + 500;
    (void)receipt, (void)arg;
    while (now_ms() < until_ms) {
    }
    int rc = zmqnet_broadcast_async(node, "x", 1, &call, collect, &burst.done);
    enter();
    burst.rc = rc;
    leave();
}

/* A call's time begins when it is made, however long the callback took until then. */
MESH(test_call_of_a_slow_callback)
{
    assert_int_equal(
        zmqnet_request_async(seats[ALPHA].node, "alpha", "x", 1, NULL, start_after_a_while, NULL),
        0);
    AWAIT(burst.rc != 0 || burst.done.times == 1);
    assert_int_equal(burst.rc, 0);
    assert_int_equal(burst.done.failed, 0);
}
