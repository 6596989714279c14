/* SPDX-License-Identifier: MIT */
/*
 * The floor of libzmq: the same broadcasts over the smallest mesh of ROUTER and DEALER sockets.
 *
 * Each replica binds a ROUTER, for clients and for the bounces of others, and connects a DEALER to
 * each other replica. An ack comes back on the DEALER. A message is a single frame: a head and the
 * payload. The replica rewrites the head in place, and all sends share the message without a copy.
 *
 * A replica is ready when all others have acked a first bounce, which is no broadcast. At most
 * QUEUE_MAX messages wait for a slow replica; further ones are dropped. Exit code 2: bad arguments;
 * 1: the port is taken.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zmq.h>

#include "load.h"
#include "raw.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"

#define QUEUE_MAX 16384 /* more than all clients of a load have open */
#define TURN_MAX 256    /* messages from a socket in a turn */
#define HELLO_SLOT UINT32_MAX
#define ID_BYTES 5 /* of an anonymous ROUTER connection */

struct server {
    struct raw_replica r;
    void *context, *router;
    void *peers[RAW_REPLICAS_MAX]; /* DEALERs; NULL: this replica */
    unsigned greeted;              /* peers that have acked the first bounce */
};

/* Opens a socket that drops unsent messages when the program closes the socket. */
static void *open_socket(void *context, int type, int queue_max)
{
    void *socket = zmq_socket(context, type);
    int linger = 0;
    if (socket != NULL) {
        zmq_setsockopt(socket, ZMQ_LINGER, &linger, sizeof linger);
        zmq_setsockopt(socket, ZMQ_SNDHWM, &queue_max, sizeof queue_max);
        zmq_setsockopt(socket, ZMQ_RCVHWM, &queue_max, sizeof queue_max);
    }
    return socket;
}

static bool take_head(zmq_msg_t *m, struct raw_head *head)
{
    if (zmq_msg_size(m) < sizeof *head)
        return false;
    memcpy(head, zmq_msg_data(m), sizeof *head);
    return true;
}

/* ---- messages ----------------------------------------------------------------------------- */

/* Sends to a connection of the ROUTER. The message is dropped if the connection is lost. */
static void reply(struct server *s, const void *id, const struct raw_head *head)
{
    if (zmq_send(s->router, id, ID_BYTES, ZMQ_SNDMORE | ZMQ_DONTWAIT) >= 0)
        zmq_send(s->router, head, sizeof *head, ZMQ_DONTWAIT);
}

static void answer(struct server *s, const struct raw_answer *a)
{
    if (a->head.kind == RAW_ANSWER)
        reply(s, &a->client, &a->head);
}

static void bounce(struct server *s, const struct raw_head *head, zmq_msg_t *m)
{
    memcpy(zmq_msg_data(m), head, sizeof *head);
    for (unsigned i = 0; i < s->r.count; i++) {
        zmq_msg_t shared;
        if (s->peers[i] == NULL)
            continue;
        zmq_msg_init(&shared);
        zmq_msg_copy(&shared, m);
        if (zmq_msg_send(&shared, s->peers[i], ZMQ_DONTWAIT) >= 0) {
            s->r.sent++;
            continue;
        }
        s->r.dropped++;
        zmq_msg_close(&shared);
    }
}

static void on_request(struct server *s, const void *id, zmq_msg_t *m)
{
    struct raw_head head;
    if (!take_head(m, &head))
        return;
    if (head.kind == RAW_ASK) {
        uint64_t client = 0;
        memcpy(&client, id, ID_BYTES);
        struct raw_begun begun = raw_begin(&s->r, &head, client, s->r.count - 1);
        if (begun.bounce.kind == RAW_BOUNCE)
            bounce(s, &begun.bounce, m);
        answer(s, &begun.answer);
    } else if (head.kind == RAW_BOUNCE && head.slot == HELLO_SLOT) {
        head.kind = RAW_ACK;
        reply(s, id, &head);
    } else if (head.kind == RAW_BOUNCE) {
        struct raw_head ack = raw_serve(&s->r, &head, zmq_msg_size(m) - sizeof head);
        reply(s, id, &ack);
    }
}

static void on_ack(struct server *s, zmq_msg_t *m)
{
    struct raw_head head;
    if (!take_head(m, &head) || head.kind != RAW_ACK)
        return;
    if (head.slot == HELLO_SLOT) {
        if (++s->greeted == s->r.count - 1)
            raw_replica_ready(&s->r);
        return;
    }
    struct raw_answer a = raw_ack(&s->r, &head);
    answer(s, &a);
}

static void take_requests(struct server *s)
{
    char id[ID_BYTES];
    zmq_msg_t m;
    zmq_msg_init(&m);
    for (int i = 0; i < TURN_MAX; i++) {
        int n = zmq_recv(s->router, id, sizeof id, ZMQ_DONTWAIT);
        if (n < 0)
            break;
        if (zmq_msg_recv(&m, s->router, ZMQ_DONTWAIT) < 0)
            break;
        if (n == ID_BYTES && !zmq_msg_more(&m))
            on_request(s, id, &m);
    }
    zmq_msg_close(&m);
}

static void take_acks(struct server *s, void *dealer)
{
    zmq_msg_t m;
    zmq_msg_init(&m);
    for (int i = 0; i < TURN_MAX && zmq_msg_recv(&m, dealer, ZMQ_DONTWAIT) >= 0; i++)
        on_ack(s, &m);
    zmq_msg_close(&m);
}

/* ---- a replica ---------------------------------------------------------------------------- */

static bool open_sockets(struct server *s)
{
    struct raw_head hello = {.kind = RAW_BOUNCE, .slot = HELLO_SLOT};
    char endpoint[300];
    s->context = zmq_ctx_new();
    s->router = open_socket(s->context, ZMQ_ROUTER, QUEUE_MAX);
    snprintf(endpoint, sizeof endpoint, "tcp://%s", s->r.addresses[s->r.self]);
    if (s->router == NULL || zmq_bind(s->router, endpoint) != 0)
        return false;
    for (unsigned i = 0; i < s->r.count; i++) {
        if (i == s->r.self)
            continue;
        s->peers[i] = open_socket(s->context, ZMQ_DEALER, QUEUE_MAX);
        snprintf(endpoint, sizeof endpoint, "tcp://%s", s->r.addresses[i]);
        if (s->peers[i] == NULL || zmq_connect(s->peers[i], endpoint) != 0)
            return false;
        zmq_send(s->peers[i], &hello, sizeof hello, ZMQ_DONTWAIT);
    }
    if (s->r.count == 1)
        raw_replica_ready(&s->r);
    return true;
}

static void run(struct server *s)
{
    zmq_pollitem_t items[RAW_REPLICAS_MAX + 1];
    int n = 0;
    items[n++] = (zmq_pollitem_t){.fd = s->r.signal_fd, .events = ZMQ_POLLIN};
    items[n++] = (zmq_pollitem_t){.socket = s->router, .events = ZMQ_POLLIN};
    for (unsigned i = 0; i < s->r.count; i++)
        if (s->peers[i] != NULL)
            items[n++] = (zmq_pollitem_t){.socket = s->peers[i], .events = ZMQ_POLLIN};
    while (zmq_poll(items, n, -1) >= 0 || errno == EINTR) {
        if (items[0].revents != 0)
            return;
        if (items[1].revents != 0)
            take_requests(s);
        for (int i = 2; i < n; i++)
            if (items[i].revents != 0)
                take_acks(s, items[i].socket);
    }
}

static int serve(int argc, char **argv)
{
    static struct server s;
    int code = 0;
    if (!raw_replica_open(&s.r, argc, argv))
        return 2;
    if (open_sockets(&s)) {
        run(&s);
    } else {
        fprintf(stderr, "serve: %s: %s\n", s.r.addresses[s.r.self], zmq_strerror(errno));
        code = 1;
    }
    for (unsigned i = 0; i < s.r.count; i++)
        if (s.peers[i] != NULL)
            zmq_close(s.peers[i]);
    zmq_close(s.router);
    zmq_ctx_term(s.context);
    raw_replica_close(&s.r);
    return code;
}

/* ---- a client ----------------------------------------------------------------------------- */

static void *client_context; /* of all clients */
static zmqnet_done client_done;

static zmqnet_node *client_open(const struct zn_options *o, const zmqnet_peers *peers,
                                size_t target)
{
    const char *endpoint = zmqnet_peers_get(peers, target)->endpoint;
    void *socket = open_socket(client_context, ZMQ_DEALER, 0);
    if (socket == NULL || zmq_connect(socket, endpoint) != 0)
        zn_command_fail(o, ZN_PROBLEM_NEVER_SENT, "", "%s: %s", endpoint, zmq_strerror(errno));
    return socket;
}

static int client_fd(zmqnet_node *socket)
{
    int fd = -1;
    size_t fd_bytes = sizeof fd;
    zmq_getsockopt(socket, ZMQ_FD, &fd, &fd_bytes);
    return fd;
}

static int client_broadcast(zmqnet_node *socket, const void *body, size_t body_bytes,
                            const struct zmqnet_call *call, zmqnet_done done, void *arg)
{
    struct raw_head head = load_ask(call, arg);
    zmq_msg_t m;
    client_done = done;
    zmq_msg_init_size(&m, sizeof head + body_bytes);
    memcpy(zmq_msg_data(&m), &head, sizeof head);
    memcpy((char *)zmq_msg_data(&m) + sizeof head, body, body_bytes);
    zmq_msg_send(&m, socket, 0);
    return 0;
}

/* libzmq reports new messages only after a socket has said that there are no more. */
static int client_process(zmqnet_node *socket)
{
    struct raw_head head;
    while (zmq_recv(socket, &head, sizeof head, ZMQ_DONTWAIT) == sizeof head)
        load_answered(&head, client_done);
    return 0;
}

static void client_close(zmqnet_node **socket)
{
    if (*socket != NULL)
        zmq_close(*socket);
    *socket = NULL;
}

int main(int argc, char **argv)
{
    static const struct zn_bench_system zmq = {
        .open = client_open,
        .fd = client_fd,
        .broadcast_async = client_broadcast,
        .process = client_process,
        .close = client_close,
    };
    if (argc > 1 && strcmp(argv[1], "serve") == 0)
        return serve(argc - 2, argv + 2);
    client_context = zmq_ctx_new();
    int code = load_main(&zmq, argc, argv);
    zmq_ctx_term(client_context);
    return code;
}
