/* SPDX-License-Identifier: MIT */
/* Clients that use libzmq, and the REP socket of the legacy program. */
#include "unit.h"

#include <stdio.h>
#include <string.h>
#include <zmq.h>

#include "mesh/transport/limits.h"
#include "transport_driver.h"

#define SOCKETS_MAX 64

static void *context, *sockets[SOCKETS_MAX];
static int sockets_n;
static struct host *server;

static int setup(void **state)
{
    (void)state;
    context = zmq_ctx_new();
    peers_make(2);
    server = host_open(0);
    server->echo = true;
    return 0;
}

static int end(void **state)
{
    while (sockets_n > 0)
        zmq_close(sockets[--sockets_n]);
    zmq_ctx_term(context);
    return teardown(state);
}

#define CASE(name) TEST_WITH(name, setup, end)

static void *make(int type)
{
    int zero = 0;
    void *socket = sockets[sockets_n++] = zmq_socket(context, type);
    zmq_setsockopt(socket, ZMQ_LINGER, &zero, sizeof zero);
    return socket;
}

static const char *endpoint_of(int replica)
{
    static char text[40];
    snprintf(text, sizeof text, "tcp://127.0.0.1:%u", peers.replicas[replica].shown.port);
    return text;
}

static void *dial(int type)
{
    void *socket = make(type);
    assert_int_equal(zmq_connect(socket, endpoint_of(0)), 0);
    return socket;
}

/* Turns until a message has come; its frames stand between "|". */
static const char *heard(void *socket)
{
    static char text[1000];
    size_t n = 0;
    int more = 1;
    size_t more_bytes = sizeof more;
    while (more) {
        int bytes = -1;
        UNTIL((bytes = zmq_recv(socket, text + n, sizeof text - n - 1, ZMQ_DONTWAIT)) >= 0);
        n += (size_t)bytes;
        zmq_getsockopt(socket, ZMQ_RCVMORE, &more, &more_bytes);
        text[n++] = '|';
    }
    text[n - 1] = '\0';
    return text;
}

static void send_frames(void *socket, const char *const *frames)
{
    for (; *frames; frames++)
        assert_true(zmq_send(socket, *frames, strlen(*frames), frames[1] ? ZMQ_SNDMORE : 0) >= 0);
}
#define SEND(socket, ...) send_frames(socket, (const char *const[]){__VA_ARGS__, NULL})

CASE(test_req_and_dealer_sockets_get_their_answers)
{
    void *req = dial(ZMQ_REQ), *correlated = make(ZMQ_REQ), *dealer = dial(ZMQ_DEALER);
    int one = 1;
    zmq_setsockopt(correlated, ZMQ_REQ_CORRELATE, &one, sizeof one);
    zmq_setsockopt(correlated, ZMQ_REQ_RELAXED, &one, sizeof one);
    zmq_connect(correlated, endpoint_of(0));
    for (int i = 0; i < 1000; i++) {
        SEND(req, "plain");
        SEND(correlated, "lost");
        SEND(correlated, "correlated");
        assert_string_equal(heard(req), "plain");
        assert_string_equal(heard(correlated), "correlated");
    }
    SEND(dealer, "bare");
    SEND(dealer, "", "delimited");
    SEND(dealer, "a", "bc", "", "with an envelope");
    assert_string_equal(heard(dealer), "bare");
    assert_string_equal(heard(dealer), "|delimited");
    assert_string_equal(heard(dealer), "a|bc||with an envelope");
}

/* Many clients behind one proxy, on one connection; answers come in another order. */
CASE(test_clients_behind_a_proxy_get_their_own_answers)
{
    enum { CLIENTS = 40 };
    void *front = make(ZMQ_ROUTER), *back = dial(ZMQ_DEALER), *clients[CLIENTS];
    zn_return_address from[CLIENTS];
    char text[20];
    server->echo = false;
    zmq_bind(front, "inproc://front");
    for (int i = 0; i < CLIENTS; i++) {
        clients[i] = make(ZMQ_REQ);
        zmq_connect(clients[i], "inproc://front");
        snprintf(text, sizeof text, "client %d", i);
        SEND(clients[i], text);
        zmq_msg_t frame;
        int more = 1;
        while (more) {
            zmq_msg_init(&frame);
            assert_true(zmq_msg_recv(&frame, front, 0) >= 0);
            more = zmq_msg_more(&frame);
            assert_true(zmq_msg_send(&frame, back, more ? ZMQ_SNDMORE : 0) >= 0);
        }
        UNTIL(server->messages == i + 1);
        from[i] = server->from;
    }
    for (int i = CLIENTS - 1; i >= 0; i--) {
        snprintf(text, sizeof text, "client %d", i);
        assert_true(say(server, from[i], text));
    }
    for (int i = 0; i < CLIENTS; i++) {
        zmq_msg_t frame;
        int more = 1;
        while (more) {
            zmq_msg_init(&frame);
            UNTIL(zmq_msg_recv(&frame, back, ZMQ_DONTWAIT) >= 0);
            more = zmq_msg_more(&frame);
            assert_true(zmq_msg_send(&frame, front, more ? ZMQ_SNDMORE : 0) >= 0);
        }
    }
    for (int i = 0; i < CLIENTS; i++) {
        snprintf(text, sizeof text, "client %d", i);
        assert_string_equal(heard(clients[i]), text);
    }
}

/* The first message has a delimiter, without which a REP cannot answer; its answer repeats it. */
CASE(test_a_rep_socket_can_answer_us)
{
    void *rep = make(ZMQ_REP);
    assert_int_equal(zmq_bind(rep, endpoint_of(1)), 0);
    zn_transport_dial(server->t, 1, false);
    UNTIL(server->dialled == 1);
    server->echo = false;
    assert_true(say(server, server->last, "hello"));
    assert_string_equal(heard(rep), "hello");
    SEND(rep, "answer");
    UNTIL(server->messages == 1);
    assert_string_equal(server->text, "answer");
    /* The next request goes to the return address of the answer. */
    assert_true(say(server, server->from, "more"));
    assert_string_equal(heard(rep), "more");
}

/* A client whose connection was refused for lack of capacity comes back by itself. */
CASE(test_a_refused_client_comes_back_by_itself)
{
    end(state);
    clients_max = 1;
    setup(state);
    void *first = dial(ZMQ_REQ), *second = dial(ZMQ_REQ);
    SEND(first, "one");
    assert_string_equal(heard(first), "one");
    SEND(second, "two");
    assert_string_equal(heard(second), "two");
    UNTIL(server->refused[ZN_REFUSED_clients_full] == 1);
    zmq_close(first);
    sockets[0] = sockets[--sockets_n];
    later_us = ZN_CONN_LINGER_US;
    SEND(second, "three");
    UNTIL(server->messages == 3);
    assert_string_equal(heard(second), "three");
}

CASE(test_heartbeats_keep_the_connection_open)
{
    int ms = 20, timeout_ms = 1000;
    void *dealer = make(ZMQ_DEALER);
    zmq_setsockopt(dealer, ZMQ_HEARTBEAT_IVL, &ms, sizeof ms);
    zmq_setsockopt(dealer, ZMQ_HEARTBEAT_TIMEOUT, &timeout_ms, sizeof timeout_ms);
    zmq_connect(dealer, endpoint_of(0));
    for (int i = 0; i < 100; i++) {
        SEND(dealer, "x");
        assert_string_equal(heard(dealer), "x");
    }
    assert_int_equal(server->closed, 0);
}
