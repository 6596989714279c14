/* SPDX-License-Identifier: MIT */
/*
 * From the bytes of a connection to the sink. All connections share a read buffer, and the sink
 * gets complete frames in place. An incomplete frame moves to the memory of its connection, which
 * grows with the received bytes.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "os/clock.h"
#include "os/socket.h"
#include "transport/internal.h"

/* A refused socket of libzmq connects again only after a silence and a plain close. Our own dialers are
 * told at once. If the reason was a want of room, the other side first gets the answer to its message. */
static void refuse(struct zn_transport *t, struct zn_conn *c, enum zn_refusal why)
{
    bool open = c->state == ZN_CONN_OPEN;
    if (c->peer >= 0 && c->state == ZN_CONN_HANDSHAKE) {
        zn_conn_lost(t, c);
        return;
    }
    bool notified = c->state == ZN_CONN_HANDSHAKE && zn_zmtp_refuse(&c->zmtp, &t->input);
    if (notified)
        zn_conn_answer(t, c);
    zn_conn_refused(t, c, why);
    zn_conn_linger(t, c, !notified && why != ZN_REFUSED_clients_full);
    if (open)
        zn_sink_emit(t, (struct zn_event){.type = ZN_EV_CLOSED, .connection = c->number});
}

/* ---- messages ---- */

/* The owner with the most clients loses one, unless `c` would give its own owner as many. */
static bool evict_client(struct zn_transport *t, const struct zn_conn *c)
{
    uint32_t largest = zn_quota_victim(&t->clients, c->bucket), slot = 0;
    if (t->clients.held[largest] <= t->clients.held[c->bucket] + 1)
        return false;
    while (t->conns[slot].role != ZN_ROLE_CLIENT || t->conns[slot].bucket != largest)
        slot++;
    zn_conn_refused(t, &t->conns[slot], ZN_REFUSED_clients_full);
    zn_conn_lost(t, &t->conns[slot]);
    return true;
}

/* The first valid message makes a stranger a client, if clients_max allows another client. */
static void message(struct zn_transport *t, struct zn_conn *c, zn_return_address from)
{
    const struct zn_zmtp_input *in = &t->input;
    bool valid = t->config.sink.message(t->config.sink.arg, from, in->data, in->bytes);
    if (!valid || !zn_conn_find(t, zn_return_connection(from)) || c->role != ZN_ROLE_UNAUTHENTICATED)
        return;
    if (t->roles[ZN_ROLE_CLIENT] < t->config.clients_max || evict_client(t, c))
        zn_conn_set_role(t, c, ZN_ROLE_CLIENT);
    else
        refuse(t, c, ZN_REFUSED_clients_full);
}

static void frame(struct zn_transport *t, struct zn_conn *c)
{
    const struct zn_zmtp_input *in = &t->input;
    struct zn_envelope *e = &c->envelope;
    if (!in->more && in->bytes > 0 && !e->frames && !e->rest) { /* most messages have no envelope */
        message(t, c, c->number);
        return;
    }
    enum zn_refusal why = zn_envelope_frame(e, in->data, in->bytes, in->more);
    if (in->more)
        return;
    uint64_t number = ZN_ENVELOPE_DELIMITER;
    if (!why && e->frames > 0)
        number = zn_envelopes_put(&c->envelopes, e);
    e->bytes = e->frames = e->rest = 0;
    if (why)
        zn_conn_refused(t, c, why);
    else
        message(t, c, number << ZN_CONNECTION_BITS | c->number);
}

/* ---- bytes ---- */

/* Closes the clients that hold the most memory, until the rest is below the limit. False: `c` was
 * closed. */
static bool enforce_memory_limit(struct zn_transport *t, struct zn_conn *c)
{
    while (!zn_conn_charge(t, c)) {
        struct zn_conn *most = c;
        for (uint32_t i = 0; i < t->slots_used; i++)
            most = t->conns[i].charged > most->charged ? &t->conns[i] : most;
        refuse(t, most, ZN_REFUSED_memory_full);
        if (most == c)
            return false;
    }
    return true;
}

static void opened(struct zn_transport *t, struct zn_conn *c)
{
    enum zn_refusal why = zn_security_admit(t, c);
    if (why) {
        refuse(t, c, why);
        return;
    }
    zn_conn_answer(t, c);
    zn_timer_clear(&t->timers, &c->timer);
    c->state = ZN_CONN_OPEN;
    if (c->peer >= 0)
        zn_dialer_opened(t, c);
}

/* Handles everything in t->input. Returns false if the connection must not be read further. */
static bool handle(struct zn_transport *t, struct zn_conn *c)
{
    zn_connection number = c->number;
    for (;;) {
        switch (zn_zmtp_next(&c->zmtp, &t->input)) {
        case ZN_ZMTP_MORE: return true;
        case ZN_ZMTP_SEND: zn_conn_answer(t, c); continue;
        case ZN_ZMTP_FRAME: frame(t, c); break;
        case ZN_ZMTP_OPEN: opened(t, c); break;
        case ZN_ZMTP_FAILED: refuse(t, c, c->zmtp.error); return false;
        }
        /* The sink may have dropped the connection. */
        if (!zn_conn_find(t, number))
            return false;
    }
}

/* Makes room for more of a frame than the n bytes that have come: as much again, and never beyond the end
 * of the frame. False: the connection is refused. */
static bool grow_held(struct zn_transport *t, struct zn_conn *c, size_t n)
{
    size_t capacity = 2 * n > ZN_READ_CLIENT_BYTES ? 2 * n : ZN_READ_CLIENT_BYTES;
    capacity = capacity < c->wanted ? capacity : c->wanted;
    uint8_t *held = capacity > c->held_capacity ? realloc(c->held, capacity) : c->held;
    if (!held) {
        refuse(t, c, ZN_REFUSED_memory_full);
        return false;
    }
    c->held = held;
    c->held_capacity = capacity;
    return enforce_memory_limit(t, c);
}

/* Keeps the rest of t->input. */
static void hold(struct zn_transport *t, struct zn_conn *c)
{
    const struct zn_zmtp_input *in = &t->input;
    size_t n = (size_t)(in->end - in->at);
    c->wanted = in->bytes;
    if (n == 0 || !grow_held(t, c, n))
        return;
    memcpy(c->held, in->at, n);
    c->held_bytes = n;
}

static void run(struct zn_transport *t, struct zn_conn *c, uint8_t *at, size_t n)
{
    t->input.at = at;
    t->input.end = at + n;
    if (handle(t, c))
        hold(t, c);
}

/* Reads at most *left bytes and subtracts the number from *left. Returns 0 if no bytes have come or
 * the connection has ended. */
static size_t receive(struct zn_transport *t, struct zn_conn *c, uint8_t *at, size_t capacity,
                      size_t *left)
{
    capacity = capacity < *left ? capacity : *left;
    ssize_t n = capacity > 0 ? zn_socket_recv(c->fd, at, capacity) : 0;
    t->last_read = n > 0 ? c->number : 0;
    if (n > 0)
        *left -= (size_t)n;
    else if (capacity > 0 && (n == 0 || (errno != EAGAIN && errno != EINTR)))
        zn_conn_lost(t, c);
    return n > 0 ? (size_t)n : 0;
}

/* Returns true if the frame is complete and the connection may be read further. */
static bool receive_held(struct zn_transport *t, struct zn_conn *c, size_t *left)
{
    zn_connection number = c->number;
    if (c->held_bytes == c->held_capacity && !grow_held(t, c, c->held_bytes))
        return false;
    size_t n = receive(t, c, c->held + c->held_bytes, c->held_capacity - c->held_bytes, left);
    if (n == 0)
        return false;
    c->held_bytes += n;
    if (c->held_bytes < c->wanted) {
        zn_conn_report_progress(t, c);
        return false;
    }
    uint8_t *frame_at = c->held;
    size_t bytes = c->held_bytes;
    c->held = NULL;
    c->held_bytes = c->held_capacity = 0;
    run(t, c, frame_at, bytes);
    free(frame_at);
    return zn_conn_find(t, number);
}

void zn_receive(struct zn_transport *t, struct zn_conn *c, size_t *left)
{
    while (c->held_bytes > 0)
        if (!receive_held(t, c, left))
            return;
    size_t n = receive(t, c, t->buffer, sizeof t->buffer, left);
    if (n > 0 && c->state != ZN_CONN_LINGERING)
        run(t, c, t->buffer, n);
}

/* ---- clients take turns ---- */

void zn_receive_later(struct zn_transport *t, struct zn_conn *c)
{
    struct zn_reader *r = &t->readers[c->bucket];
    if (c->readable)
        return;
    c->readable = true;
    if (r->conns.head == ZN_LIST_NONE)
        zn_list_append(&t->reading, ZN_CHAIN(t->readers, links), c->bucket);
    zn_list_append(&r->conns, ZN_CHAIN(t->conns, reading), zn_conn_slot(c->number));
}

/* Messages of the same length may take a microsecond or a hundred. */
static size_t next_quantum(size_t quantum, size_t read, uint64_t took_us)
{
    uint64_t fits = read * ZN_QUANTUM_US / (took_us + 1);
    quantum = fits < quantum ? (size_t)fits : 2 * quantum;
    quantum = quantum > ZN_QUANTUM_BYTES_MIN ? quantum : ZN_QUANTUM_BYTES_MIN;
    return quantum < ZN_READ_CLIENT_BYTES ? quantum : ZN_READ_CLIENT_BYTES;
}

/* Reads from the connections of an owner in turn, until the piece is full. Returns what is left of it. */
static size_t read_quantum(struct zn_transport *t, struct zn_reader *r, size_t quantum)
{
    while (quantum > 0 && r->conns.head != ZN_LIST_NONE) {
        struct zn_conn *c = &t->conns[r->conns.head];
        zn_connection number = c->number;
        zn_conn_clear_readable(t, c);
        zn_receive(t, c, &quantum);
        bool reauthorize = c->number == number && c->state != ZN_CONN_FREE;
        if (quantum == 0 && reauthorize && (c->events & EPOLLIN)) /* else answers wait for the client */
            zn_receive_later(t, c);
    }
    return quantum;
}

/* An owner that is alone may fill the turn. Beside others it gets one piece in each turn, and a small one if it has just
 * filled a piece. It waits for the next turn if a replica has said something: the answers leave at the end of the turn. */
void zn_receive_clients(struct zn_transport *t, uint64_t since_us)
{
    uint64_t end_us = since_us + ZN_TURN_CLIENTS_US;
    struct zn_chain chain = ZN_CHAIN(t->readers, links);
    bool waits = t->heard && !t->waited;
    t->waited = false;
    for (t->turn++; t->reading.head != ZN_LIST_NONE && since_us < end_us;) {
        uint32_t bucket = t->reading.head;
        struct zn_reader *r = &t->readers[bucket];
        if (bucket != t->last_bucket)
            t->contended_until_us = since_us + ZN_CONTENDED_US;
        bool contended = since_us < t->contended_until_us;
        if (contended && r->turn == t->turn)
            return;
        t->last_bucket = bucket;
        r->turn = t->turn;
        zn_list_remove(&t->reading, chain, bucket);
        zn_list_append(&t->reading, chain, bucket);
        contended = contended && since_us < r->busy_until_us;
        if (contended && waits) {
            t->waited = true;
            continue;
        }
        size_t quantum = contended ? r->quantum_bytes / ZN_CONTENDED_DIVISOR : r->quantum_bytes;
        bool is_full = read_quantum(t, r, quantum) == 0;
        if (t->reading.head == ZN_LIST_NONE && !is_full)
            return; /* as most turns: without a look at the clock */
        uint64_t now_us = zn_clock_us();
        if (is_full) {
            r->quantum_bytes = next_quantum(r->quantum_bytes, quantum, now_us - since_us);
            r->busy_until_us = now_us + ZN_CONTENDED_US;
        }
        since_us = now_us;
    }
}
