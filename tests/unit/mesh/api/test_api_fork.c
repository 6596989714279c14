/* SPDX-License-Identifier: MIT */
/* Nodes and fork(): a replica belongs to the process that starts it, and a client works in every process. */
#include "unit.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api_driver.h"

static void broadcast_is_acked(int i)
{
    zmqnet_receipt *r = NULL;
    assert_int_equal(zmqnet_broadcast(seats[i].node, "x", 1, NULL, &r), 0);
    assert_int_equal(r->have, SEATS);
    zmqnet_receipt_free(&r);
}

static int close_inherited(void)
{
    for (int i = 0; i < SEATS; i++)
        zmqnet_close(&seats[i].node);
    return seats[ALPHA].node != NULL;
}

/* The connections and the epoll of the parent are as before. */
MESH(test_child_closes_what_it_inherited)
{
    assert_int_equal(in_child(close_inherited), 0);
    for (int i = 0; i < SEATS; i++)
        broadcast_is_acked(i);
    assert_true(all_up());
    assert_int_equal(counter(seats[ALPHA].node, "retries"), 0);
}

/* Returns how many of the calls do not fail as they should. */
static int call_inherited(void)
{
    zmqnet_node *node = seats[ALPHA].node;
    zmqnet_receipt *r = NULL;
    zmqnet_status *s = NULL;
    const int codes[] = {
        zmqnet_start(node),
        zmqnet_process(node),
        zmqnet_stop(node, 0),
        zmqnet_answer(node, 1, 0, "", 0),
        zmqnet_broadcast(node, "x", 1, NULL, &r),
        zmqnet_request(node, "bravo", "x", 1, NULL, &r),
        zmqnet_broadcast_async(node, "x", 1, NULL, collect, &done),
        zmqnet_status_get(node, NULL, 0, &s, NULL),
    };
    int wrong = zmqnet_fd(node) != -1;
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        wrong += codes[i] != ZMQNET_ESTATE;
    return wrong;
}

MESH(test_calls_in_a_child_fail_at_once)
{
    assert_int_equal(in_child(call_inherited), 0);
    broadcast_is_acked(ALPHA);
}

static int start_opened(void)
{
    zmqnet_receipt *r = NULL;
    const struct zmqnet_call call = {.quorum = 1};
    int rc = zmqnet_start(seats[ALPHA].node);
    if (rc == 0)
        rc = zmqnet_broadcast(seats[ALPHA].node, "x", 1, &call, &r);
    zmqnet_receipt_free(&r);
    zmqnet_close(&seats[ALPHA].node);
    return -rc;
}

/* As a daemon does: the parent opens, and so can say what is wrong; the child goes on. */
ALONE(test_child_starts_what_the_parent_opened)
{
    seat_open(ALPHA);
    assert_int_equal(in_child(start_opened), 0);
}

/* ThreadSanitizer ends a child that makes threads if its parent has some. With AddressSanitizer, the child waits for ever if
 * another thread held the lock of its allocator during fork(). */
static void skip_if_sanitized(void)
{
#if defined(__SANITIZE_THREAD__) || defined(__SANITIZE_ADDRESS__)
    skip();
#endif
}

/* Returns how many calls fail. */
static int use_client(void)
{
    zmqnet_receipt *r = NULL;
    int failed = 0;
    for (int i = 0; i < 3; i++) {
        failed += zmqnet_broadcast(outsider.node, "x", 1, NULL, &r) != 0;
        zmqnet_receipt_free(&r);
    }
    zmqnet_close(&outsider.node);
    return failed;
}

/* A user would have seen: a web server forks its workers, and most of their messages, though acknowledged, never reach a
 * handler, since all have the same ids. */
MESH(test_client_works_in_each_process)
{
    skip_if_sanitized();
    client_start(NULL);
    for (int i = 0; i < 3; i++)
        assert_int_equal(in_child(use_client), 0);
    assert_int_equal(use_client(), 0);
    AWAIT(seats[ALPHA].handled == 12 && seats[BRAVO].handled == 12 && seats[CHARLIE].handled == 12);
}

#define REUSED_END 200

static int use_client_beside_own_files(void)
{
    for (int fd = 3; fd < REUSED_END; fd++)
        close(fd);
    for (int fd = 3; fd < REUSED_END; fd++)
        if (open("/", O_RDONLY) != fd)
            return 1;
    int wrong = use_client();
    struct stat file;
    for (int fd = 3; fd < REUSED_END; fd++)
        wrong += fstat(fd, &file) != 0 || !S_ISDIR(file.st_mode);
    return wrong;
}

MESH(test_client_in_a_child_spares_reused_numbers)
{
    skip_if_sanitized();
    client_start(NULL);
    assert_int_equal(in_child(use_client_beside_own_files), 0);
}

static int start_client(void) { return zmqnet_start(outsider.node) == 0 ? use_client() : 1; }

MESH(test_children_start_the_client_of_their_parent)
{
    skip_if_sanitized();
    assert_int_equal(zmqnet_open(&outsider.node, peers, NULL, NULL), 0);
    for (int i = 0; i < 2; i++)
        assert_int_equal(in_child(start_client), 0);
    AWAIT(seats[ALPHA].handled == 6);
}

/* Calls that were accepted complete, though there was never a loop. */
ALONE(test_close_of_a_node_that_never_ran)
{
    seat_open(ALPHA);
    assert_int_equal(zmqnet_broadcast_async(seats[ALPHA].node, "x", 1, NULL, collect, &done), 0);
    zmqnet_close(&seats[ALPHA].node);
    assert_int_equal(done.times, 1);
}
