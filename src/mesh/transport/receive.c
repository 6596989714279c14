/* SPDX-License-Identifier: MIT */
/*
 * From the bytes of a connection to the sink. All connections share a read buffer, and the sink
 * gets complete frames in place. An incomplete frame moves to the memory of its connection, which
 * grows with the received bytes.
 */
#include "mesh/transport/receive.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "mesh/transport/admission.h"
#include "mesh/transport/chunks.h"
#include "mesh/transport/connection.h"
#include "mesh/transport/dialer.h"
#include "mesh/transport/envelope.h"
#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "mesh/transport/security.h"
#include "os/clock.h"
#include "os/socket.h"

/* A refused libzmq socket reconnects only after silence and a plain close. Our own dialers get an
 * error at once. If there are too many clients, the other side first gets the answer to its
 * message. */
static void refuse(struct zn_transport *t, struct zn_conn *c, enum zn_refusal why)
{
    bool open = c->state == ZN_CONN_OPEN;
    if (c->peer >= 0 && c->state == ZN_CONN_HANDSHAKE) {
        zn_dialer_abort(t, c);
        return;
    }
    bool notified = c->state == ZN_CONN_HANDSHAKE && zn_zmtp_refuse(&c->zmtp, &t->input);
    if (notified)
        zn_conn_answer(t, c);
    if (!c->zmtp.is_mtu_probe && !zn_security_expects(t, c, why))
        zn_conn_refused(t, c, why);
    zn_conn_linger(t, c, !notified && why != ZN_REFUSED_clients_full);
    if (open)
        zn_sink_emit(t, (struct zn_event){.type = ZN_EV_CLOSED, .connection = c->number});
}

/* ---- messages ---- */

/* Evicts a client of the owner that has the most, unless `c` would give its own owner as many. */
static bool evict_client(struct zn_transport *t, const struct zn_conn *c)
{
    uint32_t largest = zn_quota_victim(&t->clients, c->bucket);
    uint32_t slot = 0;
    if (t->clients.held[largest] <= t->clients.held[c->bucket] + 1)
        return false;
    while (t->conns[slot].role != ZN_ROLE_CLIENT || t->conns[slot].bucket != largest)
        slot++;
    zn_conn_refused(t, &t->conns[slot], ZN_REFUSED_clients_full);
    zn_conn_lost(t, &t->conns[slot]);
    return true;
}

/* The first valid message promotes an unauthenticated connection to a client, within
 * clients_max. */
static void deliver(struct zn_transport *t, struct zn_conn *c, zn_return_address from,
                    const uint8_t *data, size_t bytes)
{
    bool valid = t->config.sink.message(t->config.sink.arg, from, data, bytes);
    if (!valid || !zn_conn_find(t, zn_return_connection(from)) ||
        c->role != ZN_ROLE_UNAUTHENTICATED || c->admission != ZN_ADMISSION_GRANTED)
        return;
    if (t->roles[ZN_ROLE_CLIENT] < t->config.clients_max || evict_client(t, c))
        zn_conn_set_role(t, c, ZN_ROLE_CLIENT);
    else
        refuse(t, c, ZN_REFUSED_clients_full);
}

static void defer(struct zn_transport *t, struct zn_conn *c, zn_return_address from,
                  const uint8_t *data, size_t bytes)
{
    struct zn_deferred *deferred = &c->deferred;
    struct zn_deferred_message *m = malloc(sizeof *m + bytes);
    if (!m) {
        zn_conn_abort(c);
        return;
    }
    *m = (struct zn_deferred_message){.from = from, .bytes = bytes};
    memcpy(m->data, data, bytes);
    if (deferred->first) {
        deferred->last->next = m;
    } else {
        deferred->first = m;
        deferred->since_us = t->now_us;
    }
    deferred->last = m;
    deferred->memory += sizeof *m + bytes;
    if (!zn_conn_charge(t, c))
        zn_conn_abort(c);
    zn_conn_dirty(t, c); /* the flush stops the reading */
}

void zn_transport_defer(struct zn_transport *t, zn_return_address from, const uint8_t *data,
                        size_t bytes)
{
    struct zn_conn *c = zn_conn_find(t, zn_return_connection(from));
    assert(c && c->admission == ZN_ADMISSION_PENDING);
    defer(t, c, from, data, bytes);
}

void zn_receive_deferred(struct zn_transport *t, struct zn_conn *c)
{
    zn_connection number = c->number;
    if (c->admission != ZN_ADMISSION_GRANTED)
        zn_admission_decide(t, c, c->deferred.since_us);
    if (c->admission == ZN_ADMISSION_PENDING)
        return;
    struct zn_deferred_message *m = c->deferred.first;
    c->deferred = (struct zn_deferred){};
    zn_conn_dirty(t, c); /* the flush resumes the reading */
    for (struct zn_deferred_message *next; m; m = next) {
        next = m->next;
        if (zn_conn_find(t, number))
            deliver(t, c, m->from, m->data, m->bytes);
        free(m);
    }
}

static void message(struct zn_transport *t, struct zn_conn *c, zn_return_address from)
{
    const struct zn_zmtp_input *in = &t->input;
    if (c->deferred.first) { /* messages stay in order */
        defer(t, c, from, in->data, in->bytes);
        return;
    }
    if (c->admission != ZN_ADMISSION_GRANTED)
        zn_admission_decide(t, c, t->now_us);
    deliver(t, c, from, in->data, in->bytes);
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
    e->bytes = 0;
    e->frames = 0;
    e->rest = 0;
    if (why)
        zn_conn_refused(t, c, why);
    else
        message(t, c, number << ZN_CONNECTION_BITS | c->number);
}

int zn_transport_reassemble(struct zn_transport *t, zn_connection from, struct zn_msg *msg,
                            size_t body_max)
{
    struct zn_conn *c = zn_conn_find(t, from);
    size_t n = zn_blob_bytes(msg->body);
    if (c && c->is_link && (msg->kind == ZN_PART || msg->body_bytes > n)) {
        zn_conn_report_progress(t, c);
        struct zn_chunks *chunks = zn_conn_chunks(c);
        if (!chunks)
            return ZMQNET_EFULL;
        return zn_chunks_reassemble(chunks, msg, body_max);
    }
    return n > body_max ? ZMQNET_ETOOBIG : 0;
}

/* ---- bytes ---- */

/* Closes the clients that hold the most memory, until the rest is below the limit. False: `c` was
 * closed. */
static bool enforce_memory_limit(struct zn_transport *t, struct zn_conn *c)
{
    while (!zn_conn_charge(t, c)) {
        struct zn_conn *most = c;
        for (uint32_t i = 0; i < t->slots_used; i++)
            if (t->conns[i].charged > most->charged)
                most = &t->conns[i];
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
    zn_admission_begin(t, c);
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

/* Grows the buffer of a partial frame to twice the n bytes received, but not beyond the frame's
 * end. Returns false if the connection is refused. */
static bool grow_held(struct zn_transport *t, struct zn_conn *c, size_t n)
{
    size_t capacity = 2 * n > ZN_READ_CLIENT_BYTES ? 2 * n : ZN_READ_CLIENT_BYTES;
    if (capacity > c->wanted)
        capacity = c->wanted;
    uint8_t *held = c->held;
    if (capacity > c->held_capacity)
        held = realloc(c->held, capacity);
    if (!held) {
        refuse(t, c, ZN_REFUSED_memory_full);
        return false;
    }
    c->held = held;
    c->held_capacity = capacity;
    return enforce_memory_limit(t, c);
}

/* Saves the partial frame at the end of t->input. */
static void hold(struct zn_transport *t, struct zn_conn *c)
{
    const struct zn_zmtp_input *in = &t->input;
    size_t n = (size_t)(in->end - in->at);
    c->wanted = in->bytes;
    if (n == 0 || !grow_held(t, c, n))
        return;
    assert(n <= c->held_capacity);
    memcpy(c->held, in->at, n);
    c->held_bytes = n;
}

static void run(struct zn_transport *t, struct zn_conn *c, uint8_t *at, size_t n)
{
    t->input.at = at;
    t->input.end = at + n;
    if (!handle(t, c))
        return;
    hold(t, c);
    if (c->envelopes.n > 0 && c->state == ZN_CONN_OPEN)
        (void)enforce_memory_limit(t, c);
}

/* Reads at most *left bytes and subtracts the number from *left. Returns 0 if no bytes have come or
 * the connection has ended. */
static size_t receive(struct zn_transport *t, struct zn_conn *c, uint8_t *at, size_t capacity,
                      size_t *left)
{
    t->last_read = 0;
    if (capacity > *left)
        capacity = *left;
    if (capacity == 0)
        return 0;
    ssize_t n = zn_socket_recv(c->fd, at, capacity);
    if (n > 0) {
        t->last_read = c->number;
        t->load_bytes += (size_t)n;
        *left -= (size_t)n;
        return (size_t)n;
    }
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return 0;
    if (zn_conn_is_dial_attempt(c))
        zn_dialer_abort(t, c);
    else
        zn_conn_lost(t, c);
    return 0;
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
    c->held_bytes = 0;
    c->held_capacity = 0;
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

/* ---- fair queueing of clients ---- */

void zn_receive_later(struct zn_transport *t, struct zn_conn *c)
{
    struct zn_receiver *r = &t->readers[c->bucket];
    if (c->readable)
        return;
    c->readable = true;
    if (r->conns.head == ZN_LIST_NONE)
        zn_list_append(&t->reading, ZN_CHAIN(t->readers, links), c->bucket);
    zn_list_append(&r->conns, ZN_CHAIN(t->conns, reading), zn_conn_slot(c->number));
}

/* The quantum adapts, since messages of the same length may take a microsecond or a hundred. */
static size_t next_quantum(size_t quantum, size_t read, uint64_t took_us)
{
    uint64_t fits = read * ZN_QUANTUM_US / (took_us + 1);
    quantum = fits < quantum ? (size_t)fits : 2 * quantum;
    if (quantum < ZN_QUANTUM_BYTES_MIN)
        return ZN_QUANTUM_BYTES_MIN;
    if (quantum > ZN_READ_CLIENT_BYTES)
        return ZN_READ_CLIENT_BYTES;
    return quantum;
}

/* Reads an owner's connections round-robin until the quantum is used up. Returns what is left. */
static size_t read_quantum(struct zn_transport *t, struct zn_receiver *r, size_t quantum)
{
    while (quantum > 0 && r->conns.head != ZN_LIST_NONE) {
        struct zn_conn *c = &t->conns[r->conns.head];
        zn_connection number = c->number;
        zn_conn_clear_readable(t, c);
        zn_receive(t, c, &quantum);
        bool alive = c->number == number && c->state != ZN_CONN_FREE;
        if (quantum == 0 && alive && (c->events & EPOLLIN)) /* no EPOLLIN: backpressure */
            zn_receive_later(t, c);
    }
    return quantum;
}

/* A sole owner may use the whole turn. Under contention each gets one quantum per turn. A busy
 * owner, which has recently used up a quantum, gets a smaller one, and skips a turn if a replica
 * was read: answers are sent only at the end of the turn. */
void zn_receive_clients(struct zn_transport *t, uint64_t since_us)
{
    uint64_t end_us = since_us + ZN_TURN_CLIENTS_US;
    struct zn_chain chain = ZN_CHAIN(t->readers, links);
    bool waits = t->heard && !t->waited;
    t->waited = false;
    t->turn++;
    while (t->reading.head != ZN_LIST_NONE && since_us < end_us) {
        uint32_t bucket = t->reading.head;
        struct zn_receiver *r = &t->readers[bucket];
        if (bucket != t->last_bucket)
            t->contended_until_us = since_us + ZN_CONTENDED_US;
        bool contended = since_us < t->contended_until_us;
        if (contended && r->turn == t->turn)
            return;
        t->last_bucket = bucket;
        r->turn = t->turn;
        zn_list_remove(&t->reading, chain, bucket);
        zn_list_append(&t->reading, chain, bucket);
        bool throttled = contended && since_us < r->busy_until_us;
        if (throttled && waits) {
            t->waited = true;
            continue;
        }
        size_t quantum = throttled ? r->quantum_bytes / ZN_CONTENDED_DIVISOR : r->quantum_bytes;
        bool is_full = read_quantum(t, r, quantum) == 0;
        if (t->reading.head == ZN_LIST_NONE && !is_full)
            return; /* the common case, which need not read the clock */
        uint64_t now_us = zn_clock_us();
        if (is_full) {
            r->quantum_bytes = next_quantum(r->quantum_bytes, quantum, now_us - since_us);
            r->busy_until_us = now_us + ZN_CONTENDED_US;
        }
        since_us = now_us;
    }
}
