/* SPDX-License-Identifier: MIT */
/*
 * Nodes in a loop of the caller's own beside those with a thread, and how nodes of both kinds end:
 * what is open is finished within the grace, failed after it, and never left without a completion.
 */
#include "unit.h"

#include <pthread.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "api_driver.h"

/* ---- the caller's own loop ---- */

static void watch(int epoll_fd, int i)
{
    struct epoll_event e = {.events = EPOLLIN, .data.u32 = (uint32_t)i};
    assert_int_equal(epoll_ctl(epoll_fd, EPOLL_CTL_ADD, zmqnet_fd(seats[i].node), &e), 0);
}

/* Returns how many turns ran, at the first time that `until` holds or until_ms has come. */
static unsigned drive(int epoll_fd, bool (*until)(void), uint64_t until_ms)
{
    unsigned turns = 0;
    for (;;) {
        struct epoll_event e;
        uint64_t ms = now_ms();
        enter();
        bool met = until && until();
        leave();
        if (met || ms >= until_ms)
            return turns;
        int n = epoll_wait(epoll_fd, &e, 1, (int)(until_ms - ms));
        if (n == 1) {
            assert_int_equal(zmqnet_process(seats[e.data.u32].node), 0);
            turns++;
        }
    }
}

static bool driven_all_up(void) { return all_up(); }
static bool driven_done(void) { return done.times == 2; }

ALONE(test_own_loop_beside_threads)
{
    int epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    zmqnet_receipt *r = NULL;
    seat_open(ALPHA);
    seat_start(BRAVO);
    seat_start(CHARLIE);
    on_message(ALPHA, answer_name);
    watch(epoll_fd, ALPHA);
    drive(epoll_fd, driven_all_up, now_ms() + DEADLINE_S * 1000);
    assert_true(all_up());
    assert_int_equal(zmqnet_broadcast_async(seats[ALPHA].node, "x", 1, NULL, collect, &done), 0);
    assert_int_equal(zmqnet_request_async(seats[BRAVO].node, "alpha", "x", 1, NULL, collect, &done),
                     0);
    drive(epoll_fd, driven_done, now_ms() + DEADLINE_S * 1000);
    assert_int_equal(done.times, 2);
    assert_int_equal(done.statuses[0], 0);
    assert_int_equal(done.statuses[1], 0);
    assert_int_equal(zmqnet_request(seats[BRAVO].node, "charlie", "x", 1, NULL, &r), 0);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_stop(seats[ALPHA].node, 1000), 0);
    while (zmqnet_process(seats[ALPHA].node) == 0) {
    }
    assert_int_equal(zmqnet_process(seats[ALPHA].node), ZMQNET_ECLOSED);
    close(epoll_fd);
}

/* Two pings a second to each peer and their answers, and those of the peers: not a busy loop. */
ALONE(test_idle_mesh_is_quiet)
{
    int epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    seat_open(ALPHA);
    seat_start(BRAVO);
    seat_start(CHARLIE);
    watch(epoll_fd, ALPHA);
    drive(epoll_fd, driven_all_up, now_ms() + DEADLINE_S * 1000);
    assert_true(all_up());
    unsigned turns = drive(epoll_fd, NULL, now_ms() + 1000);
    print_message("             %u turns in an idle second\n", turns);
    assert_in_range(turns, 1, 20);
    close(epoll_fd);
}

/* ---- stopping ---- */

/* The stop of another thread has begun once nothing new is taken. */
static void await_draining(zmqnet_node *node)
{
    struct result r = {0};
    int status = 0;
    while (status != ZMQNET_ECLOSED) {
        r.times = 0;
        status = zmqnet_request_async(node, "alpha", "x", 1, NULL, collect, &r);
        enter();
        while (status == 0 && r.times == 0 && wait_change()) {
        }
        status = status ? status : r.statuses[0];
        leave();
    }
    zmqnet_receipt_free(&r.receipt);
}

static void *answer_when_draining(void *arg)
{
    (void)arg;
    await_draining(seats[ALPHA].node);
    return (void *)(intptr_t)zmqnet_answer(seats[BRAVO].node, seats[BRAVO].token, 0, "in time", 7);
}

MESH(test_stop_finishes_open_requests)
{
    pthread_t thread;
    void *rc = NULL;
    ask_silent(BRAVO, NULL);
    assert_int_equal(pthread_create(&thread, NULL, answer_when_draining, NULL), 0);
    uint64_t start_ms = now_ms();
    assert_int_equal(zmqnet_stop(seats[ALPHA].node, 10000), 0);
    assert_true(now_ms() - start_ms < 5000);
    pthread_join(thread, &rc);
    assert_int_equal((intptr_t)rc, 0);
    assert_int_equal(done.times, 1);
    assert_int_equal(done.receipt->status, 0);
    assert_reply(&done.receipt->deliveries[0], "in time");
}

MESH(test_stop_fails_what_is_open_after_grace)
{
    ask_silent(BRAVO, NULL);
    uint64_t start_ms = now_ms();
    assert_int_equal(zmqnet_stop(seats[ALPHA].node, 100), 0);
    assert_in_range(now_ms() - start_ms, 90, 5000);
    assert_int_equal(done.times, 1);
    assert_int_equal(done.receipt->status, ZMQNET_EUNKNOWN);
    assert_int_equal(done.receipt->deliveries[0].outcome, ZMQNET_OUTCOME_UNKNOWN);
}

static void *stop_thread(void *arg)
{
    zmqnet_stop(seats[ALPHA].node, 10000);
    return arg;
}

/* Whoever stops a node may rely on its end, the second one too. */
MESH(test_second_stop_waits_too)
{
    pthread_t first, answering;
    ask_silent(BRAVO, NULL);
    assert_int_equal(pthread_create(&first, NULL, stop_thread, NULL), 0);
    await_draining(seats[ALPHA].node);
    assert_int_equal(pthread_create(&answering, NULL, answer_when_draining, NULL), 0);
    zmqnet_stop(seats[ALPHA].node, 0);
    enter();
    unsigned times = done.times;
    leave();
    pthread_join(first, NULL);
    pthread_join(answering, NULL);
    assert_int_equal(times, 1);
}

MESH(test_close_completes_open_calls)
{
    on_message(BRAVO, never_answer);
    on_message(CHARLIE, never_answer);
    for (int i = 0; i < 100; i++) {
        int rc =
            i % 2 ? zmqnet_broadcast_async(seats[ALPHA].node, "x", 1, NULL, collect, &done)
                  : zmqnet_request_async(seats[ALPHA].node, "bravo", "x", 1, NULL, collect, &done);
        assert_int_equal(rc, 0);
    }
    zmqnet_close(&seats[ALPHA].node);
    assert_int_equal(done.times, 100);
    assert_non_null(done.receipt);
}

enum { THREADS = 4 };

static void *blocking_thread(void *arg)
{
    zmqnet_receipt *r = NULL;
    intptr_t rc = zmqnet_broadcast(arg, "x", 1, NULL, &r);
    zmqnet_receipt_free(&r);
    return (void *)rc;
}

MESH(test_stop_releases_blocked_callers)
{
    pthread_t threads[THREADS];
    on_message(BRAVO, never_answer);
    for (int t = 0; t < THREADS; t++)
        assert_int_equal(pthread_create(&threads[t], NULL, blocking_thread, seats[ALPHA].node), 0);
    AWAIT(seats[BRAVO].handled == THREADS);
    assert_int_equal(zmqnet_stop(seats[ALPHA].node, 0), 0);
    for (int t = 0; t < THREADS; t++) {
        void *rc = NULL;
        pthread_join(threads[t], &rc);
        assert_int_equal((intptr_t)rc, ZMQNET_ENOQUORUM);
    }
}

MESH(test_results_outlive_the_node)
{
    zmqnet_receipt *r = NULL;
    zmqnet_status *s = NULL;
    on_message_all(answer_name);
    assert_int_equal(zmqnet_broadcast(seats[ALPHA].node, "x", 1, NULL, &r), 0);
    assert_int_equal(zmqnet_status_get(seats[ALPHA].node, NULL, 0, &s, NULL), 0);
    close_all(state);
    for (int i = 0; i < SEATS; i++) {
        assert_string_equal(r->deliveries[i].name, names[i]);
        assert_reply(&r->deliveries[i], names[i]);
        assert_string_equal(s->peers[i].name, names[i]);
        assert_true(strncmp(s->peers[i].endpoint, "tcp://", 6) == 0);
    }
    assert_string_equal(r->via, "alpha");
    zmqnet_receipt_free(&r);
    zmqnet_status_free(&s);
    zmqnet_receipt_free(&r);
    zmqnet_status_free(&s);
}
