/* SPDX-License-Identifier: MIT */
/* Shared by the replicas of all patterns: sockets, messages and acks, and who is alive. */
#include "patterns.h"

#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define TICK_MS 20

int64_t clock_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

void say_ready(const struct mesh *mesh)
{
    signal(SIGPIPE, SIG_IGN);         /* a replica outlives the reader of its output */
    setvbuf(stdout, NULL, _IOLBF, 0); /* Flush each line, also into a pipe. */
    printf("ready %s\n", mesh->replicas[mesh->self].name);
}

/* ---- sockets ---- */

[[noreturn]] static void fail(const char *what)
{
    fprintf(stderr, "%s: %s\n", what, zmq_strerror(errno));
    exit(1);
}

void *open_socket(const struct mesh *mesh, int type)
{
    static const struct {
        int option, value;
    } options[] = {
        /* Or else zmq_ctx_term() waits for ever for an unsent message. */
        {ZMQ_LINGER, 0},
        /* Or else a partitioned connection looks idle for many minutes. */
        {ZMQ_HEARTBEAT_IVL, 2000},
        /* Or else a connect to a dead host blocks the next try for minutes. */
        {ZMQ_CONNECT_TIMEOUT, 1000},
        /* Or else a stopped peer blocks the next try for 30 s. */
        {ZMQ_HANDSHAKE_IVL, 2000},
    };
    void *socket = zmq_socket(mesh->context, type);
    if (!socket)
        fail("no more sockets");
    for (size_t i = 0; i < sizeof options / sizeof *options; i++)
        zmq_setsockopt(socket, options[i].option, &options[i].value, sizeof options[i].value);
    return socket;
}

void *bind_socket(const struct mesh *mesh, int type, const char *endpoint)
{
    void *socket = open_socket(mesh, type);
    if (zmq_bind(socket, endpoint) != 0)
        fail(endpoint);
    return socket;
}

void *connect_socket(const struct mesh *mesh, int type, const char *endpoint)
{
    void *socket = open_socket(mesh, type);
    zmq_connect(socket, endpoint);
    return socket;
}

void wait_for_input(struct mesh *mesh, void **sockets, int n)
{
    zmq_pollitem_t items[REPLICAS_MAX];
    for (int i = 0; i < n; i++)
        items[i] = (zmq_pollitem_t){.socket = sockets[i], .events = ZMQ_POLLIN};
    zmq_poll(items, n, TICK_MS);
    /* The clock of a replica skips the time for which the process was stopped. Otherwise all other
     * replicas would seem to have been silent meanwhile. */
    int64_t now_us = clock_us();
    int64_t passed_us = now_us - mesh->clock_us;
    if (passed_us < SILENCE_US / 4)
        mesh->now_us += passed_us;
    mesh->clock_us = now_us;
}

/* Garbage becomes a ping: a REP must answer even garbage before the next request can come in. */
bool receive(void *socket, struct message *m)
{
    const int head = offsetof(struct message, text);
    int bytes, more;
    size_t more_bytes = sizeof more;
    do { /* The last frame is the message. A DEALER also gets the empty frame meant for a REQ. */
        bytes = zmq_recv(socket, m, sizeof *m, ZMQ_DONTWAIT);
        if (bytes < 0)
            return false;
        zmq_getsockopt(socket, ZMQ_RCVMORE, &more, &more_bytes);
    } while (more);
    if (bytes < head || bytes > head + TEXT_MAX || m->from < CLIENT || m->from >= REPLICAS_MAX) {
        *m = (struct message){.from = CLIENT};
        return true;
    }
    m->text[bytes - head] = '\0';
    return true;
}

/* Without ZMQ_DONTWAIT, one peer that is gone or takes nothing would block the whole replica. The
 * result is ignored, because success does not mean that a message arrives: only an ack does. */
void post(void *socket, const struct message *m)
{
    zmq_send(socket, m, offsetof(struct message, text) + strlen(m->text), ZMQ_DONTWAIT);
}

/* ---- messages ---- */

static void add_ack(const struct mesh *mesh, struct broadcast *b, int replica)
{
    struct result *r = &b->message.result;
    uint32_t us = (uint32_t)(mesh->now_us - b->began_us);
    uint32_t count = (uint32_t)mesh->count;
    if (b->taken >> replica & 1)
        return;
    b->taken |= UINT64_C(1) << replica;
    r->acks++;
    if (r->acks == 2)
        r->first_us = us;
    if (r->acks == count / 2 + 1)
        r->majority_us = us;
    if (r->acks == count)
        r->all_us = us;
}

struct broadcast *take(struct mesh *mesh, const struct message *m)
{
    /* The entry of this client, or else the entry that was unused for the longest time. */
    struct broadcast *b = mesh->broadcasts;
    for (int i = 1; i < CLIENTS_MAX && b->message.client != m->client; i++) {
        struct broadcast *other = &mesh->broadcasts[i];
        if (other->message.client == m->client || other->used_us < b->used_us)
            b = other;
    }
    if (b->message.client != m->client || b->message.number < m->number) {
        *b = (struct broadcast){.message = *m, .open = m->from == CLIENT, .began_us = mesh->now_us};
        b->message.from = mesh->self;
        b->message.result = (struct result){0};
        add_ack(mesh, b, mesh->self);
        if (m->client != 0)
            printf("deliver %s\n", m->text);
    }
    b->used_us = mesh->now_us;
    return b;
}

void answer(struct mesh *mesh, struct message *m)
{
    struct broadcast *b = take(mesh, m);
    m->from = mesh->self;
    m->result = b->message.result;
    m->result.finished = !is_open(mesh, b);
    m->text[0] = '\0';
}

void take_ack(struct mesh *mesh, const struct message *ack)
{
    if (ack->from == CLIENT)
        return;
    struct replica *r = &mesh->replicas[ack->from];
    r->down = false;
    r->asked_us = 0;
    r->heard_us = mesh->now_us;
    for (struct broadcast *b = mesh->broadcasts; b < mesh->broadcasts + CLIENTS_MAX; b++)
        if (b->open && b->message.client == ack->client && b->message.number == ack->number)
            add_ack(mesh, b, ack->from);
}

bool is_open(const struct mesh *mesh, struct broadcast *b)
{
    bool missing = false;
    for (int i = 0; b->open && i < mesh->count; i++)
        missing |= !(b->taken >> i & 1) && !mesh->replicas[i].down;
    b->open = missing && mesh->now_us - b->began_us < b->message.wait_us;
    return b->open;
}

/* ---- which replicas answer ---- */

void expect_answer(struct mesh *mesh, int replica)
{
    struct replica *r = &mesh->replicas[replica];
    if (r->asked_us == 0)
        r->asked_us = mesh->now_us;
}

bool needs_ping(const struct mesh *mesh, int replica)
{
    const struct replica *r = &mesh->replicas[replica];
    return r->asked_us == 0 && mesh->now_us - r->heard_us > PING_US;
}

bool fell_silent(struct mesh *mesh, int replica)
{
    struct replica *r = &mesh->replicas[replica];
    if (r->asked_us == 0 || mesh->now_us - r->asked_us < SILENCE_US)
        return false;
    r->asked_us = 0;
    r->down = true;
    return true;
}
