/* SPDX-License-Identifier: MIT */
/*
 * PUB and SUB: a message for all is sent once. PUSH and PULL bring the acks back.
 *
 *     alpha: REP  <---- clients                        port
 *            PUB  ----> the SUB of each other replica  port + 1000
 *            PULL <---- a PUSH of each other replica   port + 2000
 *
 * A PUB silently drops a message for a subscriber that is not connected yet or is too slow. So the
 * message is published again until all acks are there; each replica delivers it once, and sends an
 * ack each time. The REP answers a client at once with the acks so far, as in reqrep.c.
 *
 * Not promised: a replica never gets the messages missed while it was down. A stopped replica may
 * deliver a message later, although the client got no ack from there. A repeated message is
 * delivered again if CLIENTS_MAX other clients came in between. After a
 * protocol error, such as another program at the port of a replica, libzmq never connects again:
 * restart this replica.
 */
#include "patterns.h"

static void publish_what_is_due(struct mesh *mesh, void *pub);

void run_pubsub(struct mesh *mesh)
{
    const struct replica *self = &mesh->replicas[mesh->self];
    void *rep = bind_socket(mesh, ZMQ_REP, self->endpoint);
    void *pub = bind_socket(mesh, ZMQ_PUB, self->pub_endpoint);
    void *pull = bind_socket(mesh, ZMQ_PULL, self->ack_endpoint);
    void *sub = open_socket(mesh, ZMQ_SUB);
    void *push[REPLICAS_MAX] = {NULL};
    void *inputs[] = {rep, pull, sub};

    zmq_setsockopt(sub, ZMQ_SUBSCRIBE, "", 0); /* Without this a SUB gets nothing. */
    for (int i = 0; i < mesh->count; i++)
        if (i != mesh->self) {
            zmq_connect(sub, mesh->replicas[i].pub_endpoint);
            push[i] = connect_socket(mesh, ZMQ_PUSH, mesh->replicas[i].ack_endpoint);
        }
    say_ready(mesh);
    for (;;) {
        struct message m;
        /* libzmq subscribes anew at a restarted PUB only while the SUB is polled. */
        wait_for_input(mesh, inputs, 3);
        if (receive(rep, &m)) {
            answer(mesh, &m);
            post(rep, &m);
        }
        if (receive(sub, &m) && m.from != CLIENT) {
            void *publisher = push[m.from];
            answer(mesh, &m);
            post(publisher, &m);
        }
        if (receive(pull, &m))
            take_ack(mesh, &m);
        publish_what_is_due(mesh, pub);
    }
}

static void publish(struct mesh *mesh, void *pub, const struct message *m)
{
    post(pub, m);
    for (int i = 0; i < mesh->count; i++)
        expect_answer(mesh, i);
}

static void publish_what_is_due(struct mesh *mesh, void *pub)
{
    static int64_t pinged_us;
    for (struct broadcast *b = mesh->broadcasts; b < mesh->broadcasts + CLIENTS_MAX; b++)
        if (is_open(mesh, b) && mesh->now_us - b->sent_us > PING_US) {
            publish(mesh, pub, &b->message);
            b->sent_us = mesh->now_us;
        }
    if (mesh->now_us - pinged_us > PING_US) {
        publish(mesh, pub, &mesh->ping);
        pinged_us = mesh->now_us;
    }
    for (int i = 0; i < mesh->count; i++)
        fell_silent(mesh, i);
}
