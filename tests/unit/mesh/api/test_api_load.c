/* SPDX-License-Identifier: MIT */
/*
 * A loop that has much to do for its own user still reads its connections; and one peer that cannot
 * take a message still takes the others.
 */
#include "unit.h"

#include <stdatomic.h>
#include <string.h>

#include "api_driver.h"

static atomic_bool chain_ends;

/* One call is open at a time: each completion asks this replica itself for the next. */
static void ask_again(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    (void)receipt;
    if (!chain_ends)
        (void)!zmqnet_request_async(node, "alpha", "x", 1, NULL, ask_again, arg);
}

MESH(test_a_chain_of_calls_starves_no_connection)
{
    const struct zmqnet_call call = {.timeout_ms = 3000};
    int rcs[3];
    chain_ends = false;
    ask_again(seats[ALPHA].node, NULL, NULL);
    for (int i = 0; i < 3; i++) {
        zmqnet_receipt *r = NULL;
        rcs[i] = zmqnet_broadcast(seats[ALPHA].node, "x", 1, &call, &r);
        zmqnet_receipt_free(&r);
    }
    chain_ends = true;
    for (int i = 0; i < 3; i++)
        assert_int_equal(rcs[i], 0);
}

static uint64_t clock_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

/* A quarter of a millisecond of work. */
static int work(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    (void)node, (void)message, (void)arg;
    for (uint64_t until_us = clock_us() + 250; clock_us() < until_us;)
        continue;
    return 0;
}

/* What waits in front of a call is part of its time. */
MESH(test_time_in_the_queue_counts)
{
    const struct zmqnet_call call = {.timeout_ms = 50};
    unsigned accepted = 0;
    zmqnet_receipt *r = NULL;
    on_message(ALPHA, work);
    for (int i = 0; i < 1000; i++)
        accepted +=
            zmqnet_request_async(seats[ALPHA].node, "alpha", "x", 1, NULL, collect, &done) == 0;
    uint64_t start_us = clock_us();
    assert_int_equal(zmqnet_request(seats[ALPHA].node, "bravo", "x", 1, &call, &r),
                     ZMQNET_ENEVERSENT);
    assert_true(r->elapsed_us > 50000 && r->elapsed_us <= clock_us() - start_us);
    zmqnet_receipt_free(&r);
    AWAIT(done.times == accepted);
}

MESH(test_a_burst_of_calls_does_not_stop_the_loop)
{
    zmqnet_receipt *r = NULL;
    unsigned accepted = 0;
    on_message(ALPHA, work);
    for (int i = 0; i < 8000; i++)
        accepted +=
            zmqnet_request_async(seats[ALPHA].node, "alpha", "x", 1, NULL, collect, &done) == 0;
    assert_int_equal(zmqnet_request(seats[BRAVO].node, "alpha", "x", 1, NULL, &r), 0);
    zmqnet_receipt_free(&r);
    enter();
    bool in_between = done.times < accepted;
    leave();
    AWAIT(done.times == accepted);
    enter();
    bool lost = strstr(seats[BRAVO].log, "peer.down peer=alpha cause=\"silent\"") != NULL;
    leave();
    assert_false(lost);
    assert_true(in_between);
}

/* ---- replicas with other limits ---- */

static int large(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    static char reply[8 << 20];
    (void)arg;
    if (message->body_bytes != 5)
        return 0;
    (void)!zmqnet_answer(node, message->token, 0, reply, sizeof reply);
    return ZMQNET_LATER;
}

/* While it is under way, or asked for, small ones are sent to the same peer. */
static void small_ones_pass(size_t alpha_max, size_t bravo_max, const char *body, size_t bytes)
{
    const struct zmqnet_call long_call = {.timeout_ms = 2000}, quick = {.timeout_ms = 10000};
    int rcs[3];
    message_max = alpha_max;
    seat_start(ALPHA);
    message_max = bravo_max;
    seat_start(BRAVO);
    on_message(BRAVO, large);
    AWAIT(sees(&seats[ALPHA], BRAVO, ZMQNET_STATE_UP) &&
          sees(&seats[BRAVO], ALPHA, ZMQNET_STATE_UP));
    assert_int_equal(
        zmqnet_request_async(seats[ALPHA].node, "bravo", body, bytes, &long_call, collect, &done),
        0);
    for (int i = 0; i < 3; i++) {
        zmqnet_receipt *r = NULL;
        rcs[i] = zmqnet_request(seats[ALPHA].node, "bravo", "x", 1, &quick, &r);
        zmqnet_receipt_free(&r);
    }
    AWAIT(done.times == 1);
    for (int i = 0; i < 3; i++)
        assert_int_equal(rcs[i], 0);
}

ALONE(test_a_message_that_is_too_large_there)
{
    static const char body[8 << 20];
    small_ones_pass(16 << 20, 1 << 20, body, sizeof body);
}

ALONE(test_an_answer_that_is_too_large_here) { small_ones_pass(1 << 20, 16 << 20, "large", 5); }
