/* SPDX-License-Identifier: MIT */
/* Bodies between replicas that are long enough to travel in chunks. */
#include "unit.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "api_driver.h"

#define CHUNK (64u << 10)
#define MIB (1u << 20)

static const struct zmqnet_call long_call = {.timeout_ms = 60000, .attempts = 1};

static char *pattern(size_t n)
{
    char *body = malloc(n);
    assert_non_null(body);
    for (size_t i = 0; i < n; i++)
        body[i] = (char)(i * 31 + i / CHUNK);
    return body;
}

/* What comes back, against what was sent. */
struct echoed {
    const char *body;
    size_t bytes;
    unsigned right, wrong;
};

static void compare(zmqnet_node *node, const zmqnet_receipt *r, void *arg)
{
    struct echoed *e = arg;
    const struct zmqnet_delivery *d = r->deliveries;
    (void)node;
    bool right =
        r->status == 0 && d->reply_bytes == e->bytes && memcmp(d->reply, e->body, e->bytes) == 0;
    enter();
    e->right += right;
    e->wrong += !right;
    leave();
}

/* Each replica asks each other one, all at the same time. */
MESH(test_large_bodies_cross_between_all_replicas_at_once)
{
    static const size_t lengths[] = {CHUNK, CHUNK + 1, 2 * CHUNK, 5 * MIB + 7};
    static struct echoed e;
    char *body = pattern(5 * MIB + 7);
    on_message_all(echo);
    for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        e = (struct echoed){body, lengths[i], 0, 0};
        for (int from = 0; from < SEATS; from++)
            for (int to = 0; to < SEATS; to++)
                assert_int_equal(zmqnet_request_async(seats[from].node, names[to], body, lengths[i],
                                                      &long_call, compare, &e),
                                 0);
        AWAIT(e.right + e.wrong == SEATS * SEATS);
        assert_int_equal(e.wrong, 0);
    }
    free(body);
}

/* Ends the connections on which large bodies travel: only there the kernel may hold back little. */
static int sever_large(void)
{
    int severed = 0;
    for (int fd = 0; fd < 1024; fd++) {
        int unsent = 0;
        socklen_t n = sizeof unsent;
        if (getsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, &n) == 0 && unsent > 0)
            severed += shutdown(fd, SHUT_RDWR) == 0;
    }
    return severed;
}

/* Their connection is lost again and again: every call ends well, and each ran once. */
MESH(test_large_calls_run_once_despite_lost_connections)
{
    enum { CALLS = 8 };
    static struct echoed e;
    char *body = pattern(4 * MIB);
    e = (struct echoed){body, 4 * MIB, 0, 0};
    on_message(BRAVO, echo);
    for (int i = 0; i < CALLS; i++)
        assert_int_equal(zmqnet_request_async(seats[ALPHA].node, "bravo", body, e.bytes, &long_call,
                                              compare, &e),
                         0);
    int severed = 0;
    for (unsigned right = 0; right < CALLS / 2; right++) {
        AWAIT(e.right + e.wrong > right);
        severed += sever_large();
    }
    assert_true(severed > 0);
    AWAIT(e.right + e.wrong == CALLS);
    assert_int_equal(e.wrong, 0);
    assert_int_equal(seats[BRAVO].handled, CALLS);
    free(body);
}

static void seats_start(size_t charlie_max)
{
    for (int i = 0; i < SEATS; i++) {
        message_max = i == CHARLIE ? charlie_max : 80 * MIB;
        seat_start(i);
    }
    AWAIT(all_up());
}

/* Replicas may send each other more than clients may send. */
ALONE(test_longer_than_a_clients)
{
    static struct echoed e;
    char *body = pattern(70 * MIB);
    e = (struct echoed){body, 70 * MIB, 0, 0};
    seats_start(0);
    on_message_all(echo);
    assert_int_equal(
        zmqnet_request_async(seats[ALPHA].node, "bravo", body, e.bytes, &long_call, compare, &e),
        0);
    AWAIT(e.right == 1);
    free(body);
}

/* The receiver refuses a body by its length, and goes on with the next one. */
ALONE(test_too_long_for_the_receiver)
{
    zmqnet_receipt *r = NULL;
    char *body = pattern(3 * MIB);
    seats_start(2 * MIB);
    zmqnet_node *alpha = seats[ALPHA].node;
    assert_int_equal(zmqnet_request(alpha, "charlie", body, 3 * MIB, &long_call, &r),
                     ZMQNET_ENEVERSENT);
    assert_int_equal(r->deliveries[0].cause, ZMQNET_CAUSE_REJECTED);
    zmqnet_receipt_free(&r);
    assert_int_equal(zmqnet_request(alpha, "charlie", body, 2 * MIB, &long_call, &r), 0);
    zmqnet_receipt_free(&r);

    /* An ack whose reply is too long is no success. */
    on_message(ALPHA, answer_large);
    assert_int_equal(zmqnet_request(seats[CHARLIE].node, "alpha", "x", 1, &long_call, &r),
                     ZMQNET_EUNKNOWN);
    assert_int_equal(r->have, 0);
    assert_int_equal(r->deliveries[0].cause, ZMQNET_CAUSE_REPLY_DROPPED);
    assert_int_equal(r->deliveries[0].reply_bytes, 0);
    zmqnet_receipt_free(&r);
    free(body);
}

/* A replica ends right after the answers. The later one to start has dialled the connection. */
static void ends_after_its_answers(int first, int second, int asker, const char *body, size_t bytes)
{
    static struct echoed e;
    const unsigned n = 4;
    const int other = asker == first ? second : first;
    e = (struct echoed){body, bytes, 0, 0};
    seat_start(first);
    seat_start(second);
    AWAIT(sees(&seats[first], second, ZMQNET_STATE_UP) &&
          sees(&seats[second], first, ZMQNET_STATE_UP));
    on_message(other, echo);
    for (unsigned i = 0; i < n; i++)
        assert_int_equal(zmqnet_request_async(seats[asker].node, names[other], body, bytes,
                                              &long_call, compare, &e),
                         0);
    AWAIT(seats[other].handled == n);
    assert_int_equal(zmqnet_stop(seats[other].node, 60000), 0);
    AWAIT(e.right + e.wrong == n);
    assert_int_equal(e.wrong, 0);
    zmqnet_close(&seats[first].node);
    zmqnet_close(&seats[second].node);
}

ALONE(test_the_end_waits_for_answers)
{
    char *body = pattern(3 * MIB);
    for (int i = 0; i < 3; i++) {
        ends_after_its_answers(ALPHA, BRAVO, ALPHA, body, 3 * MIB);
        ends_after_its_answers(ALPHA, BRAVO, BRAVO, body, 3 * MIB);
    }
    free(body);
}
