/* SPDX-License-Identifier: MIT */
/*
 * REQ and REP: a request, the answer, the next request.
 *
 *     alpha: REP <---- clients, and a REQ of each other replica
 *            REQ ----> REP of bravo
 *            REQ ----> REP of charlie
 *
 * A REP must answer a request before the next request can come in. If a replica let its client wait
 * for the acks of the others, it could not answer the others meanwhile, and two replicas with a
 * broadcast at the same time would wait for each other. So this REP answers at once with the number
 * of acks so far, and the client asks again until the result is final.
 *
 * Not promised: a replica never gets the messages missed while it was down. A stopped replica may
 * deliver a message later, although the client got no ack from there. A retried message is
 * delivered again if CLIENTS_MAX other clients came in between.
 */
#include "patterns.h"

static void answer_one(struct mesh *mesh, void *rep);
static void ask_next(struct mesh *mesh, int i, void **req);

void run_reqrep(struct mesh *mesh)
{
    void *sockets[REPLICAS_MAX];
    for (int i = 0; i < mesh->count; i++)
        sockets[i] = i == mesh->self ? bind_socket(mesh, ZMQ_REP, mesh->replicas[i].endpoint)
                                     : connect_socket(mesh, ZMQ_REQ, mesh->replicas[i].endpoint);
    say_ready(mesh);
    for (;;) {
        wait_for_input(mesh, sockets, mesh->count);
        for (int i = 0; i < mesh->count; i++)
            if (i == mesh->self)
                answer_one(mesh, sockets[i]);
            else
                ask_next(mesh, i, &sockets[i]);
    }
}

static void answer_one(struct mesh *mesh, void *rep)
{
    struct message m;
    if (receive(rep, &m)) {
        answer(mesh, &m);
        post(rep, &m);
    }
}

/* The oldest message missing at replica i; without such a message a ping, if due. */
static const struct message *next_for(struct mesh *mesh, int i)
{
    const struct broadcast *next = NULL;
    for (struct broadcast *b = mesh->broadcasts; b < mesh->broadcasts + CLIENTS_MAX; b++)
        if (is_open(mesh, b) && !(b->taken >> i & 1) && (!next || b->began_us < next->began_us))
            next = b;
    if (next)
        return &next->message;
    return needs_ping(mesh, i) ? &mesh->ping : NULL;
}

static void ask_next(struct mesh *mesh, int i, void **req)
{
    struct message ack;
    if (receive(*req, &ack)) {
        take_ack(mesh, &ack);
    } else if (fell_silent(mesh, i)) {
        /* Lazy Pirate: a REQ cannot send while an answer is missing, so ask again through a new
         * REQ. */
        zmq_close(*req);
        *req = connect_socket(mesh, ZMQ_REQ, mesh->replicas[i].endpoint);
    }
    if (mesh->replicas[i].asked_us != 0)
        return; /* A REQ takes the next request only after the answer. */
    const struct message *next = next_for(mesh, i);
    if (next) {
        post(*req, next);
        expect_answer(mesh, i);
    }
}
