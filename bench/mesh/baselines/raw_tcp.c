/* SPDX-License-Identifier: MIT */
/*
 * The floor of this machine: the same broadcasts over plain TCP, without ZeroMQ.
 *
 * Each replica listens, and connects to every other replica. Acks and answers go back on the
 * connection of the request. One thread and one epoll do all the work without blocking. Small
 * frames for a connection leave in one write at the end of a turn; a large payload is written at
 * once, from the buffer where it was read.
 *
 * A connection that ends or sends nonsense is closed, and a lost replica is not connected again. At
 * most OUT_MAX bytes wait for a slow reader. Exit code 2: bad arguments; 1: the port is taken.
 *
 * A client reads once per wake-up, and then writes its next requests. This write may block, but not for
 * ever, because a replica always reads. Without its replica a client ends the program: there is nothing
 * to measure.
 */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "load.h"
#include "raw.h"
#include "tcp.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"

#define CONNECTIONS_MAX 2048
#define EVENTS_MAX 256
#define DIRECT_BYTES (16u << 10) /* payloads of this size get a write of their own */
#define OUT_MAX (128u << 20)
#define FLUSH_BYTES (256u << 10) /* a client with so many writes them before the end of its turn */
#define CONNECT_EVERY_MS 10

/* The epoll data of the two descriptors that are no connections. */
#define KEY_LISTENER UINT64_MAX
#define KEY_SIGNAL (UINT64_MAX - 1)

struct connection {
    int fd; /* -1: free */
    uint32_t index, generation;
    bool dirty, waits; /* dirty: in the list to flush; waits: for EPOLLOUT */
    struct tcp_buffer in, out;
};

struct server {
    struct raw_replica r;
    int epoll_fd, listener;
    struct connection connections[CONNECTIONS_MAX];
    uint32_t used;                              /* connections below this have been used */
    struct connection *peers[RAW_REPLICAS_MAX]; /* NULL: this replica, or a lost one */
    unsigned peers_n;
    struct connection *dirty[CONNECTIONS_MAX];
    unsigned dirty_n;
};

/* ---- connections of a replica ------------------------------------------------------------- */

static uint64_t key_of(const struct connection *c)
{
    return (uint64_t)c->generation << 32 | c->index;
}

static struct connection *connection_of(struct server *s, uint64_t key)
{
    struct connection *c = &s->connections[(uint32_t)key];
    return c->fd >= 0 && c->generation == key >> 32 ? c : NULL;
}

static void watch(struct server *s, struct connection *c, int op, bool waits)
{
    struct epoll_event e = {.events = EPOLLIN | (waits ? EPOLLOUT : 0u), .data.u64 = key_of(c)};
    c->waits = waits;
    epoll_ctl(s->epoll_fd, op, c->fd, &e);
}

static struct connection *add_connection(struct server *s, int fd)
{
    int on = 1;
    uint32_t i = 0;
    while (i < s->used && s->connections[i].fd >= 0)
        i++;
    if (i == CONNECTIONS_MAX) {
        close(fd);
        return NULL;
    }
    if (i == s->used)
        s->used++;
    struct connection *c = &s->connections[i];
    *c = (struct connection){
        .fd = fd, .index = i, .generation = c->generation + 1, .dirty = c->dirty};
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    watch(s, c, EPOLL_CTL_ADD, false);
    return c;
}

static void close_connection(struct server *s, struct connection *c)
{
    for (unsigned i = 0; i < s->r.count; i++)
        if (s->peers[i] == c) {
            s->peers[i] = NULL;
            s->peers_n--;
        }
    close(c->fd);
    c->fd = -1;
    free(c->in.bytes);
    free(c->out.bytes);
    c->in = c->out = (struct tcp_buffer){0};
}

/* Returns the number of bytes written. After an error the next read reports the end. */
static size_t write_some(int fd, const struct iovec *parts, size_t parts_n)
{
    struct msghdr m = {.msg_iov = (struct iovec *)parts, .msg_iovlen = parts_n};
    ssize_t n = sendmsg(fd, &m, MSG_NOSIGNAL | MSG_DONTWAIT);
    return n > 0 ? (size_t)n : 0;
}

static void flush(struct server *s, struct connection *c)
{
    c->dirty = false;
    if (c->fd < 0)
        return;
    struct iovec all = {c->out.bytes + c->out.begin, c->out.end - c->out.begin};
    if (all.iov_len > 0)
        c->out.begin += write_some(c->fd, &all, 1);
    bool waits = c->out.begin < c->out.end;
    if (waits != c->waits)
        watch(s, c, EPOLL_CTL_MOD, waits);
}

static bool say(struct server *s, struct connection *c, const struct raw_head *head,
                const char *payload, size_t bytes)
{
    char prefix[TCP_PREFIX_BYTES];
    size_t gone = 0, left;
    if (c->out.end - c->out.begin + bytes > OUT_MAX)
        return false;
    tcp_put_prefix(prefix, head, bytes);
    if (bytes >= DIRECT_BYTES && c->out.begin == c->out.end) {
        struct iovec parts[] = {{prefix, TCP_PREFIX_BYTES}, {(void *)payload, bytes}};
        gone = write_some(c->fd, parts, 2);
    }
    if (gone < TCP_PREFIX_BYTES)
        tcp_append(&c->out, prefix + gone, TCP_PREFIX_BYTES - gone);
    left = TCP_PREFIX_BYTES + bytes - gone;
    left = left < bytes ? left : bytes;
    tcp_append(&c->out, payload + (bytes - left), left);
    if (!c->dirty)
        s->dirty[s->dirty_n++] = c;
    c->dirty = true;
    return true;
}

/* ---- frames ------------------------------------------------------------------------------- */

static void answer(struct server *s, const struct raw_answer *a)
{
    struct connection *c = a->head.kind == RAW_ANSWER ? connection_of(s, a->client) : NULL;
    if (c != NULL)
        say(s, c, &a->head, NULL, 0);
}

static void broadcast(struct server *s, struct connection *c, const struct raw_head *ask,
                      const char *payload, size_t bytes)
{
    struct raw_begun begun = raw_begin(&s->r, ask, key_of(c), s->peers_n);
    for (unsigned i = 0; begun.bounce.kind == RAW_BOUNCE && i < s->r.count; i++) {
        if (s->peers[i] == NULL)
            continue;
        if (say(s, s->peers[i], &begun.bounce, payload, bytes))
            s->r.sent++;
        else
            s->r.dropped++;
    }
    answer(s, &begun.answer);
}

static void on_frame(struct server *s, struct connection *c, const struct raw_head *head,
                     const char *payload, size_t bytes)
{
    if (head->kind == RAW_ASK) {
        broadcast(s, c, head, payload, bytes);
    } else if (head->kind == RAW_BOUNCE) {
        struct raw_head ack = raw_serve(&s->r, head, bytes);
        say(s, c, &ack, NULL, 0);
    } else if (head->kind == RAW_ACK) {
        struct raw_answer a = raw_ack(&s->r, head);
        answer(s, &a);
    }
}

static void on_readable(struct server *s, struct connection *c)
{
    struct raw_head head;
    const char *payload;
    size_t bytes;
    int got = tcp_fill(c->fd, &c->in);
    if (got > 0)
        while ((got = tcp_take(&c->in, &head, &payload, &bytes)) > 0)
            on_frame(s, c, &head, payload, bytes);
    if (got < 0)
        close_connection(s, c);
}

/* ---- a replica ---------------------------------------------------------------------------- */

static void on_listener(struct server *s)
{
    int fd = accept4(s->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0)
        add_connection(s, fd);
}

/* Returns false when the replica has to end. */
static bool turn(struct server *s)
{
    struct epoll_event events[EVENTS_MAX];
    int n = epoll_wait(s->epoll_fd, events, EVENTS_MAX, -1);
    for (int i = 0; i < n; i++) {
        if (events[i].data.u64 == KEY_SIGNAL)
            return false;
        if (events[i].data.u64 == KEY_LISTENER) {
            on_listener(s);
            continue;
        }
        struct connection *c = connection_of(s, events[i].data.u64);
        if (c != NULL && (events[i].events & EPOLLOUT))
            flush(s, c);
        if (c != NULL && (events[i].events & ~(unsigned)EPOLLOUT))
            on_readable(s, c);
    }
    for (unsigned i = 0; i < s->dirty_n; i++)
        flush(s, s->dirty[i]);
    s->dirty_n = 0;
    return true;
}

/* Connects to all others, and tries again while they do not listen yet. Returns false when the
 * replica has to end. */
static bool connect_all(struct server *s)
{
    for (unsigned i = 0; i < s->r.count; i++) {
        int fd = -1;
        if (i == s->r.self)
            continue;
        while ((fd = tcp_open_socket(s->r.addresses[i], false)) < 0) {
            struct pollfd ending = {.fd = s->r.signal_fd, .events = POLLIN};
            if (poll(&ending, 1, CONNECT_EVERY_MS) > 0)
                return false;
        }
        s->peers[i] = add_connection(s, fd);
        s->peers_n++;
    }
    return true;
}

static int serve(int argc, char **argv)
{
    static struct server s;
    struct epoll_event listener = {.events = EPOLLIN, .data.u64 = KEY_LISTENER};
    struct epoll_event ending = {.events = EPOLLIN, .data.u64 = KEY_SIGNAL};
    if (!raw_replica_open(&s.r, argc, argv))
        return 2;
    s.epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    s.listener = tcp_open_socket(s.r.addresses[s.r.self], true);
    if (s.listener < 0) {
        fprintf(stderr, "serve: %s: %s\n", s.r.addresses[s.r.self], strerror(errno));
        return 1;
    }
    epoll_ctl(s.epoll_fd, EPOLL_CTL_ADD, s.listener, &listener);
    epoll_ctl(s.epoll_fd, EPOLL_CTL_ADD, s.r.signal_fd, &ending);
    if (connect_all(&s)) {
        raw_replica_ready(&s.r);
        while (turn(&s))
            ;
    }
    for (uint32_t i = 0; i < s.used; i++)
        if (s.connections[i].fd >= 0)
            close_connection(&s, &s.connections[i]);
    raw_replica_close(&s.r);
    return 0;
}

/* ---- a client ----------------------------------------------------------------------------- */

struct client {
    int fd;
    zmqnet_done done;     /* of every broadcast */
    struct tcp_buffer in; /* answers: frames without a payload */
    struct tcp_buffer out;
};

static zmqnet_node *client_open(const struct zn_options *o, const zmqnet_peers *peers,
                                size_t target)
{
    const char *address = zmqnet_peers_get(peers, target)->endpoint + strlen("tcp://");
    struct client *c = calloc(1, sizeof *c);
    int on = 1;
    if (c == NULL || (c->fd = tcp_open_socket(address, false)) < 0)
        zn_command_fail(o, ZN_PROBLEM_NEVER_SENT, "", "%s: %s", address, strerror(errno));
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    return (zmqnet_node *)c;
}

static int client_fd(zmqnet_node *node) { return ((struct client *)node)->fd; }

static void client_flush(struct client *c)
{
    while (c->out.begin < c->out.end) {
        ssize_t n =
            send(c->fd, c->out.bytes + c->out.begin, c->out.end - c->out.begin, MSG_NOSIGNAL);
        c->out.begin = n > 0 ? c->out.begin + (size_t)n : c->out.end;
    }
}

static int client_broadcast(zmqnet_node *node, const void *body, size_t body_bytes,
                            const struct zmqnet_call *call, zmqnet_done done, void *arg)
{
    struct client *c = (struct client *)node;
    struct raw_head head = load_ask(call, arg);
    c->done = done;
    tcp_append_frame(&c->out, &head, body, body_bytes);
    if (c->out.end - c->out.begin >= FLUSH_BYTES)
        client_flush(c);
    return 0;
}

static int client_process(zmqnet_node *node)
{
    struct client *c = (struct client *)node;
    if (tcp_fill(c->fd, &c->in) < 0) {
        fputs("bench: the connection to a replica is lost\n", stderr);
        exit(EXIT_FAILURE);
    }
    for (; c->in.end - c->in.begin >= TCP_PREFIX_BYTES; c->in.begin += TCP_PREFIX_BYTES)
        load_answered(c->in.bytes + c->in.begin + sizeof(uint32_t), c->done);
    client_flush(c);
    return 0;
}

static void client_close(zmqnet_node **node)
{
    struct client *c = (struct client *)*node;
    if (c == NULL)
        return;
    close(c->fd);
    free(c->in.bytes);
    free(c->out.bytes);
    free(c);
    *node = NULL;
}

int main(int argc, char **argv)
{
    static const struct zn_bench_system tcp = {
        .open = client_open,
        .fd = client_fd,
        .broadcast_async = client_broadcast,
        .process = client_process,
        .close = client_close,
    };
    if (argc > 1 && strcmp(argv[1], "serve") == 0)
        return serve(argc - 2, argv + 2);
    return load_main(&tcp, argc, argv);
}
