/* SPDX-License-Identifier: MIT */
/*
 * ROUTER and DEALER: many requests at a time, and no broker in between.
 *
 *     alpha: ROUTER <---- clients, and a DEALER of each other replica
 *            DEALER ----> ROUTER of bravo
 *            DEALER ----> ROUTER of charlie
 *
 * A ROUTER gives the return address of each request, and answers in any order. So a replica can
 * keep its clients waiting until all acks are there, and answer the other replicas meanwhile.
 *
 * Not promised: a replica misses the messages that were sent while it was down. Some of them may
 * still arrive after the restart, although the client got no ack from there; the same goes for a
 * stopped replica. A retried message is delivered again if CLIENTS_MAX other clients came in
 * between.
 */
#include "patterns.h"

#include <string.h>

static void take_request(struct mesh *mesh, void **sockets);
static void take_answer(struct mesh *mesh, int i, void **dealer);
static void answer_clients(struct mesh *mesh, void *router);

void run_router(struct mesh *mesh)
{
    void *sockets[REPLICAS_MAX];
    for (int i = 0; i < mesh->count; i++)
        sockets[i] = i == mesh->self ? bind_socket(mesh, ZMQ_ROUTER, mesh->replicas[i].endpoint)
                                     : connect_socket(mesh, ZMQ_DEALER, mesh->replicas[i].endpoint);
    say_ready(mesh);
    for (;;) {
        wait_for_input(mesh, sockets, mesh->count);
        for (int i = 0; i < mesh->count; i++)
            if (i == mesh->self)
                take_request(mesh, sockets);
            else
                take_answer(mesh, i, &sockets[i]);
        answer_clients(mesh, sockets[mesh->self]);
    }
}

/* An answer begins with the return address and an empty frame, which a REQ expects. A ROUTER
 * silently drops the answer if the receiver is gone. */
static void reply(void *router, const uint8_t address[ADDRESS_BYTES], const struct message *m)
{
    zmq_send(router, address, ADDRESS_BYTES, ZMQ_SNDMORE | ZMQ_DONTWAIT);
    zmq_send(router, "", 0, ZMQ_SNDMORE | ZMQ_DONTWAIT);
    post(router, m);
}

static void ask(struct mesh *mesh, int i, void *dealer, const struct message *m)
{
    post(dealer, m);
    expect_answer(mesh, i);
}

static void take_request(struct mesh *mesh, void **sockets)
{
    void *router = sockets[mesh->self];
    uint8_t address[ADDRESS_BYTES];
    struct message m;
    if (zmq_recv(router, address, sizeof address, ZMQ_DONTWAIT) < 0 || !receive(router, &m))
        return;
    if (m.from != CLIENT) {
        answer(mesh, &m);
        reply(router, address, &m);
        return;
    }
    struct broadcast *b = take(mesh, &m);
    memcpy(b->address, address, sizeof address);
    b->client_waits = true;
    if (b->sent_us != 0)
        return; /* The client retries a message that is under way already. */
    b->sent_us = mesh->now_us;
    for (int i = 0; i < mesh->count; i++)
        if (i != mesh->self)
            ask(mesh, i, sockets[i], &b->message);
}

static void take_answer(struct mesh *mesh, int i, void **dealer)
{
    struct message ack;
    if (receive(*dealer, &ack)) {
        take_ack(mesh, &ack);
    } else if (fell_silent(mesh, i)) {
        /* A new DEALER, for two reasons: the old queue would reach a restarted replica much too
         * late, and after a protocol error libzmq silently never connects again. */
        zmq_close(*dealer);
        *dealer = connect_socket(mesh, ZMQ_DEALER, mesh->replicas[i].endpoint);
    }
    if (needs_ping(mesh, i))
        ask(mesh, i, *dealer, &mesh->ping);
}

static void answer_clients(struct mesh *mesh, void *router)
{
    for (struct broadcast *b = mesh->broadcasts; b < mesh->broadcasts + CLIENTS_MAX; b++) {
        if (!b->client_waits || is_open(mesh, b))
            continue;
        struct message m = b->message;
        answer(mesh, &m);
        reply(router, b->address, &m);
        b->client_waits = false;
    }
}
