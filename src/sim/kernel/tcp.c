/* SPDX-License-Identifier: MIT */
#include "sim/kernel/tcp.h"

#include <assert.h>
#include <netinet/in.h>
#include <string.h>

#include "base/units.h"
#include "sim/kernel/memory.h"
#include "sim/kernel/trace.h"

#define HEADER_BYTES 66
#define RTO_US (200 * ZN_MS)
#define RETRANSMITS_MAX 7 /* 25 s, about the library's TCP_USER_TIMEOUT */

struct sim_segment {
    struct sim_segment *next;
    enum sim_segment_kind kind;
    uint64_t arrives_us;
    size_t offset, bytes; /* of what is still unread */
    uint8_t data[];
};

static struct sim_socket *sockets;

/* ---- queues ---- */

static void push(struct sim_segments *queue, struct sim_segment *segment)
{
    segment->next = NULL;
    if (queue->first)
        queue->last->next = segment;
    else
        queue->first = segment;
    queue->last = segment;
    queue->bytes += segment->bytes;
}

static struct sim_segment *pop(struct sim_segments *queue)
{
    struct sim_segment *segment = queue->first;
    queue->first = segment->next;
    queue->bytes -= segment->bytes;
    return segment;
}

static void clear(struct sim_segments *queue)
{
    while (queue->first)
        sim_free(pop(queue));
}

/* ---- the end of a connection ---- */

/* Tells the program, and not the other side. */
static void drop(struct sim_socket *s, int error)
{
    s->state = SIM_TCP_CLOSED;
    s->error = error;
    s->stats.retransmits = 0;
    clear(&s->unsent);
    clear(&s->in_flight);
    sim_event_set(&s->transmit, SIM_NEVER);
    sim_event_set(&s->arrive, SIM_NEVER);
    sim_descriptor_notify(&s->descriptor);
}

static void reset(struct sim_socket *s)
{
    drop(s, ECONNRESET);
    sim_tcp_send(s, SIM_RST, NULL, 0);
}

void sim_tcp_finish(struct sim_socket *s)
{
    if (s->state == SIM_TCP_ESTABLISHED && !s->fin_sent)
        sim_tcp_send(s, SIM_FIN, NULL, 0);
    s->fin_sent = true;
}

void sim_tcp_close(struct sim_socket *s)
{
    if (s->backlog)
        sim_tcp_close(s->backlog);
    if (!s->peer || sim_machine_has(s->machine, SIM_FAULT_POWER_OFF))
        drop(s, 0);
    else if (s->unread.first || s->reset_on_close || s->state == SIM_TCP_CONNECTING)
        reset(s); /* RFC 2525, 2.17 */
    else
        sim_tcp_finish(s);
    s->state = SIM_TCP_CLOSED;
    clear(&s->unread);
}

void sim_tcp_reset_some(const struct sim_machine *machine)
{
    for (struct sim_socket *s = sockets; s; s = s->next)
        if (s->machine == machine && s->state == SIM_TCP_ESTABLISHED && sim_one_in(2))
            reset(s);
}

/* ---- receiving ---- */

struct sim_socket *sim_tcp_listener(const struct sim_machine *machine, uint32_t address,
                                    uint16_t port, const struct sim_inode *directory)
{
    for (struct sim_socket *s = sockets; s; s = s->next) {
        if (s->state != SIM_TCP_LISTENING || s->machine != machine || s->port != port)
            continue;
        bool has_address = s->address == address || s->address == INADDR_ANY;
        if ((has_address || address == INADDR_ANY) && (!directory || s->directory == directory))
            return s;
    }
    return NULL;
}

static void receive_syn(struct sim_socket *from)
{
    struct sim_socket *listener =
        sim_tcp_listener(from->remote, from->remote_address, from->remote_port, from->directory);
    if (!listener) {
        drop(from, ECONNREFUSED);
        return;
    }
    struct sim_socket *s = sim_tcp_new(from->remote);
    s->state = SIM_TCP_ESTABLISHED;
    s->port = from->remote_port;
    s->address = from->remote_address;
    s->remote = from->machine;
    s->remote_address = from->address;
    s->remote_port = from->port;
    s->peer = from;
    from->peer = s;
    sim_tcp_send(s, SIM_SYN_ACK, NULL, 0);

    struct sim_socket *last = listener;
    while (last->backlog)
        last = last->backlog;
    last->backlog = s;
    sim_descriptor_notify(&listener->descriptor);
}

/* Takes the segment over. */
static void receive(struct sim_socket *from, struct sim_segment *segment)
{
    struct sim_socket *s = from->peer;
    enum sim_segment_kind kind = segment->kind;
    if (kind == SIM_DATA && s->state != SIM_TCP_CLOSED)
        push(&s->unread, segment);
    else
        sim_free(segment);

    if (kind == SIM_SYN) {
        receive_syn(from);
    } else if (kind == SIM_RST) {
        drop(s, ECONNRESET);
    } else if (s->state != SIM_TCP_CLOSED) {
        s->state = SIM_TCP_ESTABLISHED;
        s->fin_received |= kind == SIM_FIN;
        s->stats.heard_us = sim_now_us();
        sim_descriptor_notify(&s->descriptor);
    } else if (kind != SIM_FIN) {
        clear(&s->unsent);
        sim_tcp_send(s, SIM_RST, NULL, 0);
    }
}

size_t sim_tcp_read(struct sim_socket *s, uint8_t *data, size_t bytes)
{
    size_t done = 0;
    while (done < bytes && s->unread.first) {
        struct sim_segment *segment = s->unread.first;
        size_t n = (size_t)sim_min(bytes - done, segment->bytes);
        memcpy(data + done, segment->data + segment->offset, n);
        done += n;
        segment->offset += n;
        segment->bytes -= n;
        s->unread.bytes -= n;
        if (segment->bytes == 0)
            sim_free(pop(&s->unread));
    }
    sim_descriptor_notify(&s->peer->descriptor);
    return done;
}

/* ---- acknowledgements ---- */

/* The sender smooths its samples of the round trip as in RFC 6298. */
static void acknowledge(struct sim_socket *s, size_t bytes)
{
    if (bytes == 0)
        return;
    uint32_t delay_us = (uint32_t)(sim_now_us() - s->delayed_ack.since_us);
    s->delayed_ack.smoothed_us = (7 * s->delayed_ack.smoothed_us + delay_us) / 8;
    s->delayed_ack.since_us = sim_now_us();
    s->delayed_ack.bytes -= bytes;
    s->stats.acked_bytes += bytes;
    sim_event_set(&s->delayed_ack.timeout, SIM_NEVER);
}

static void acknowledge_all(void *socket)
{
    struct sim_socket *s = socket;
    acknowledge(s, s->delayed_ack.bytes);
}

static void acknowledge_or_delay(struct sim_socket *s, size_t arrived_bytes)
{
    uint64_t delay_us = s->remote->hardware.ack_delay_ms * ZN_MS;
    if (s->delayed_ack.bytes == 0)
        s->delayed_ack.since_us = sim_now_us();
    s->delayed_ack.bytes += arrived_bytes;
    size_t delayed_bytes = delay_us > 0 ? s->delayed_ack.bytes % (2 * SIM_MSS_BYTES) : 0;
    acknowledge(s, s->delayed_ack.bytes - delayed_bytes);
    if (delayed_bytes > 0)
        sim_event_set(&s->delayed_ack.timeout, s->delayed_ack.since_us + delay_us);
}

/* ---- the way ---- */

static bool reaches(const struct sim_machine *from, const struct sim_machine *to)
{
    return sim_now_us() >= from->faults.partitioned_until_us[to->number] &&
           !sim_machine_has(to, SIM_FAULT_POWER_OFF);
}

static bool has_stale_address(const struct sim_socket *s)
{
    return s->address != INADDR_LOOPBACK &&
           (s->address != s->machine->address || s->remote_address != s->remote->address);
}

static void arrive(void *socket)
{
    struct sim_socket *s = socket;
    bool needs_answer = s->in_flight.first->kind == SIM_SYN;
    if (has_stale_address(s) || !reaches(s->machine, s->remote) ||
        (needs_answer && !reaches(s->remote, s->machine))) {
        if (s->stats.retransmits == RETRANSMITS_MAX)
            drop(s, ETIMEDOUT);
        else
            sim_event_set(&s->arrive, sim_now_us() + (RTO_US << s->stats.retransmits++));
        return;
    }
    struct sim_segment *segment = pop(&s->in_flight);
    s->stats.retransmits = 0;
    acknowledge_or_delay(s, segment->bytes);
    if (s->peer)
        acknowledge_all(s->peer);
    if (s->in_flight.first)
        sim_event_set(&s->arrive, s->in_flight.first->arrives_us);
    receive(s, segment);
}

static uint64_t transmission_us(uint64_t bytes, uint64_t kib_s)
{
    return bytes * ZN_SECOND / (sim_max(1, kib_s) << 10);
}

/* What is still queued when a slow link recovers goes at full speed. Otherwise the fault would
 * outlast its end, by minutes. */
static uint64_t transmitted_at_us(const struct sim_machine *machine, uint64_t begins_us,
                                  uint64_t bytes)
{
    uint64_t recovers_us = machine->faults.until_us[SIM_FAULT_SLOW_LINK];
    uint64_t usual_us = transmission_us(bytes, machine->hardware.link_kib_s);
    if (begins_us >= recovers_us)
        return begins_us + usual_us;
    uint64_t slow_us = transmission_us(bytes, machine->faults.amount[SIM_FAULT_SLOW_LINK]);
    return sim_min(begins_us + slow_us, recovers_us + usual_us);
}

static void transmit(void *socket)
{
    struct sim_socket *s = socket;
    struct sim_machine *machine = s->machine;
    if (!s->unsent.first)
        return;
    uint64_t latency_us = machine->hardware.latency_us;
    if (sim_machine_has(machine, SIM_FAULT_DELAY))
        latency_us += machine->faults.amount[SIM_FAULT_DELAY] * ZN_MS;

    struct sim_segment *segment = pop(&s->unsent);
    uint64_t begins_us = sim_max(machine->link_busy_until_us, sim_now_us());
    uint64_t ends_us = transmitted_at_us(machine, begins_us, HEADER_BYTES + segment->bytes);
    machine->link_busy_until_us = ends_us;
    machine->network_bytes += HEADER_BYTES + segment->bytes;
    s->remote->network_bytes += HEADER_BYTES + segment->bytes;
    segment->arrives_us = ends_us + sim_latency_us(latency_us);
    if (sim_machine_has(machine, SIM_FAULT_DELAY))
        sim_machine_note_delay(machine, segment->arrives_us);
    s->stats.rtt_us =
        (uint32_t)(begins_us - sim_now_us() + latency_us + s->remote->hardware.latency_us);

    if (!s->in_flight.first)
        sim_event_set(&s->arrive, segment->arrives_us);
    push(&s->in_flight, segment);
    sim_event_set(&s->transmit, ends_us);
    sim_descriptor_notify(&s->descriptor);
}

/* ---- sending ---- */

size_t sim_tcp_window(const struct sim_socket *s)
{
    assert(s->state == SIM_TCP_ESTABLISHED);
    size_t buffered = s->unsent.bytes + s->in_flight.bytes + s->peer->unread.bytes;
    assert(buffered <= s->machine->hardware.socket_bytes);
    return s->unsent.bytes < s->unsent_max ? s->machine->hardware.socket_bytes - buffered : 0;
}

void sim_tcp_send(struct sim_socket *s, enum sim_segment_kind kind, const void *data, size_t bytes)
{
    assert((kind == SIM_DATA) == (bytes > 0));
    assert(bytes <= SIM_SEGMENT_BYTES_MAX);
    struct sim_segment *segment = sim_alloc(sizeof *segment + bytes);
    segment->kind = kind;
    segment->bytes = bytes;
    if (bytes > 0)
        memcpy(segment->data, data, bytes);
    sim_trace_add(segment->data, bytes);
    push(&s->unsent, segment);
    if (!sim_event_is_set(&s->transmit))
        transmit(s);
}

struct sim_socket *sim_tcp_new(struct sim_machine *machine)
{
    struct sim_socket *s = sim_alloc(sizeof *s);
    s->machine = machine;
    s->unsent_max = SIZE_MAX;
    sim_event_init(&s->transmit, transmit, s);
    sim_event_init(&s->arrive, arrive, s);
    sim_event_init(&s->delayed_ack.timeout, acknowledge_all, s);
    s->next = sockets;
    sockets = s;
    return s;
}
