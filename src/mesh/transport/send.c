/* SPDX-License-Identifier: MIT */
/*
 * From a message to the bytes of a connection. Short messages are encoded directly into the output,
 * which is flushed once per turn. Long ones are queued (chunks.c) and paced (flow.c).
 */
#include "mesh/transport/send.h"

#include <assert.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

#include "base/units.h"
#include "mesh/core/limits.h"
#include "mesh/transport/chunks.h"
#include "mesh/transport/connection.h"
#include "mesh/transport/envelope.h"
#include "mesh/transport/flow.h"
#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "mesh/transport/output.h"
#include "mesh/wire/codec.h"
#include "mesh/wire/limits.h"
#include "os/poller.h"
#include "os/socket.h"

#define BLACK_HOLE_CHECK_US (100 * ZN_MS) /* between checks of a connection */
#define ACK_POLL_US (5 * ZN_MS)           /* between checks whether everything is acknowledged */

/* ---- messages ---- */

static void frame_put(struct zn_conn *c, const uint8_t *data, size_t n)
{
    size_t bytes = zn_zmtp_frame_bytes(&c->zmtp, n);
    uint8_t *out = zn_output_reserve(&c->output, bytes);
    assert(out); /* the caller has reserved all frames */
    if (n > 0)
        memcpy(out + bytes - n, data, n);
    zn_zmtp_frame_write(&c->zmtp, out, n, ZN_FRAME_MORE);
    zn_output_add(&c->output, bytes);
}

bool zn_transport_reserve(struct zn_transport *t, zn_return_address to, size_t bytes_max,
                          uint8_t **out)
{
    struct zn_conn *c = zn_conn_find(t, zn_return_connection(to));
    uint32_t envelope = (uint32_t)(to >> ZN_CONNECTION_BITS);
    const uint8_t *frames = NULL;
    size_t frames_bytes = 0;
    if (!c)
        return false;
    if (envelope > ZN_ENVELOPE_DELIMITER) {
        frames = zn_envelopes_get(&c->envelopes, envelope, &frames_bytes);
        if (!frames)
            return false;
    }
    size_t heads =
        (ZN_ENVELOPE_FRAMES_MAX + 1) * (ZN_FRAME_HEADER_MAX + c->zmtp.mechanism->overhead);
    bool fits = c->role == ZN_ROLE_REPLICA
                    ? c->output.memory <= zn_scaled_bytes(t->scale, ZN_SIZE_UNSENT)
                    : zn_conn_charge(t, c);
    if (!fits || !zn_output_reserve(&c->output, heads + frames_bytes + bytes_max)) {
        zn_conn_abort(c);
        return false;
    }

    for (size_t at = 0; at < frames_bytes;) {
        uint16_t n;
        memcpy(&n, frames + at, sizeof n);
        frame_put(c, frames + at + sizeof n, n);
        at += sizeof n + n;
    }
    if (envelope != ZN_ENVELOPE_NONE || c->delimit)
        frame_put(c, NULL, 0);
    c->delimit = false;
    t->reserved = c;
    t->reserved_bytes = bytes_max;
    *out = zn_output_end(&c->output) + zn_zmtp_frame_bytes(&c->zmtp, bytes_max) - bytes_max;
    return true;
}

void zn_transport_commit(struct zn_transport *t, size_t bytes)
{
    struct zn_conn *c = t->reserved;
    size_t max = t->reserved_bytes;
    size_t frame = zn_zmtp_frame_bytes(&c->zmtp, bytes);
    uint8_t *out = zn_output_end(&c->output);
    size_t from = zn_zmtp_frame_bytes(&c->zmtp, max) - max;
    assert(bytes <= max);
    if (from != frame - bytes) /* the header of a short frame is shorter */
        memmove(out + frame - bytes, out + from, bytes);
    zn_zmtp_frame_write(&c->zmtp, out, bytes, 0);
    zn_output_add(&c->output, frame);
    zn_conn_dirty(t, c);
    if (bytes > ZN_CHUNK_BYTES_MAX && !zn_address_is_local(&c->address)) /* turns pacing on */
        zn_conn_chunks(c);
    if (c->zmtp.clear || c->output.waiting < ZN_SEALED_BYTES)
        return;
    /* Send early, so that the other side decrypts while we encrypt. Chunks must wait for the flush:
     * they call back into the mesh, whose actions are being executed. */
    if (c->is_link)
        (void)zn_output_send(&c->output, c->fd); /* the flush sees a broken connection */
    else
        zn_send_flush(t, c);
}

/* Queues a message behind the long ones. Aborts the connection if it holds too much memory. */
static bool enqueue(struct zn_transport *t, struct zn_conn *c, const struct zn_msg *msg)
{
    struct zn_chunks *p = zn_conn_chunks(c);
    bool fits = p && c->output.memory + p->n * ZN_MESSAGE_HEAD_MAX <=
                         zn_scaled_bytes(t->scale, ZN_SIZE_UNSENT);
    if (!fits || !zn_chunks_enqueue(p, msg)) {
        zn_conn_abort(c);
        return false;
    }
    zn_conn_dirty(t, c);
    return true;
}

bool zn_transport_send(struct zn_transport *t, zn_return_address to, const struct zn_msg *msg)
{
    struct zn_conn *c = zn_conn_find(t, to);
    /* This PONG promises a draining peer that no request follows, so it must not overtake any. */
    bool last = msg->kind == ZN_PONG && msg->closing;
    uint8_t *out;
    t->load_bytes += zn_blob_bytes(msg->body);
    if (c && c->is_link && (last || zn_blob_bytes(msg->body) > ZN_LONG_BYTES))
        return enqueue(t, c, msg);
    if (!zn_transport_reserve(t, to, zn_wire_size_max(msg), &out))
        return false;
    if (!msg->interim)
        zn_envelopes_remove(&t->reserved->envelopes, (uint32_t)(to >> ZN_CONNECTION_BITS));
    zn_transport_commit(t, zn_wire_write(msg, out));
    return true;
}

/* ---- flushing ---- */

/* Updates the pacing from TCP_INFO, and drops unsent requests whose callers have given up. */
static void sample_flow(struct zn_transport *t, struct zn_conn *c, struct zn_chunks *p)
{
    const struct zn_tcp_info info = zn_socket_info(c->fd);
    const struct zn_flow_sample sample = {
        .acked_bytes = info.acked_bytes,
        .queued_bytes = zn_socket_unacked_bytes(c->fd),
        .rtt_us = info.rtt_us,
        .min_rtt_us = info.min_rtt_us,
        .segment_bytes = info.segment_bytes,
    };
    bool progressed = sample.acked_bytes > p->flow.sample.acked_bytes;
    size_t unsent_max = p->flow.chunk_bytes;
    zn_flow_update(&p->flow, t->now_us, &sample);
    if (unsent_max != p->flow.chunk_bytes)
        zn_socket_option(c->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, (int)p->flow.chunk_bytes);
    for (struct zn_outgoing **at = &p->first; *at;) {
        const struct zn_outgoing *o = *at;
        bool wanted = true;
        if (o->request && !zn_outgoing_is_posted(o))
            wanted = t->config.sink.awaited(t->config.sink.arg, c->number, o->id, progressed);
        if (!wanted && o->sent == 0)
            zn_chunks_remove(p, at);
        else
            at = &(*at)->next;
    }
}

/* Sends about chunk_bytes from the queue. Returns false if the connection is broken. */
static bool send_chunks(struct zn_transport *t, struct zn_conn *c, struct zn_chunks *p)
{
    size_t sent = 0;
    while (p->first && sent < p->flow.chunk_bytes) {
        size_t n = zn_chunks_write(p, &c->zmtp, &c->output);
        if (n == 0) {
            zn_conn_abort(c);
            break;
        }
        sent += n;
        /* The other side can decrypt this chunk while we encrypt the next. */
        if (!c->zmtp.clear && !zn_output_send(&c->output, c->fd))
            return false;
    }
    p->flow.sample.queued_bytes += sent;
    p->left_us = t->now_us;
    return zn_output_send(&c->output, c->fd);
}

/* Sends short messages, then chunks. Returns false if the connection is broken. */
static bool send_paced(struct zn_transport *t, struct zn_conn *c)
{
    struct zn_chunks *p = c->chunks;
    /* To or from a client, a long message is a single frame. */
    bool whole = !c->is_link && c->output.waiting > ZN_LONG_BYTES;
    if ((p->first || whole) && t->now_us - p->flow.sampled_us >= ZN_MS)
        sample_flow(t, c, p);
    uint64_t wait_us = 0;
    if (p->first || whole)
        wait_us = zn_flow_wait_us(&p->flow, t->now_us);
    p->paused = wait_us > 0;
    if (p->paused)
        zn_timer_set(&t->timers, &c->timer, t->now_us + wait_us);
    if (whole && p->paused)
        return true;
    if (!zn_output_send(&c->output, c->fd))
        return false;
    /* Even short messages that saturate the link must not starve the long ones. */
    bool due = c->output.waiting == 0 || t->now_us - p->left_us >= ZN_CHUNK_INTERVAL_US;
    if (!p->first || p->paused || !due)
        return true;
    return send_chunks(t, c, p);
}

static bool wants_write(const struct zn_conn *c)
{
    if (!c->chunks)
        return c->output.waiting > 0;
    if (c->chunks->paused)
        return c->is_link && c->output.waiting > 0; /* short messages are not paced */
    return c->output.waiting > 0 || c->chunks->first;
}

/* Tells epoll what the connection waits for. */
static void watch(struct zn_transport *t, struct zn_conn *c)
{
    /* Backpressure: a client that does not read its answers is not read either. */
    bool throttled = c->state == ZN_CONN_OPEN && c->role != ZN_ROLE_REPLICA &&
                     c->output.waiting > ZN_UNREAD_BYTES_MAX;
    struct epoll_event event = {.data.u64 = zn_conn_slot(c->number)};
    if (wants_write(c))
        event.events |= EPOLLOUT;
    if (!throttled && !c->deferred.first)
        event.events |= EPOLLIN;
    if (event.events != c->events)
        zn_poller_control(t->epoll_fd, EPOLL_CTL_MOD, c->fd, &event);
    c->events = event.events;
}

void zn_send_flush(struct zn_transport *t, struct zn_conn *c)
{
    if (t->now_us - c->sampled_us >= BLACK_HOLE_CHECK_US && c->state == ZN_CONN_OPEN) {
        c->sampled_us = t->now_us;
        zn_conn_check_black_hole(t, c);
    }
    bool alive = c->chunks ? send_paced(t, c) : zn_output_send(&c->output, c->fd);
    if (!alive) /* epoll will report it */
        zn_output_clear(&c->output);
    if (c->state == ZN_CONN_LINGERING && !c->silent && c->output.waiting == 0)
        zn_socket_shutdown(c->fd, SHUT_WR);
    zn_conn_charge(t, c);
    watch(t, c);
}

/* ---- backpressure ---- */

bool zn_transport_can_post(const struct zn_transport *t, zn_connection to)
{
    const struct zn_conn *c = zn_conn_find(t, to);
    if (!c)
        return false;
    size_t posted_bytes = c->chunks ? c->chunks->posted_bytes : 0;
    return c->output.waiting + posted_bytes <= zn_scaled_bytes(t->scale, ZN_SIZE_PEER_QUEUE);
}

bool zn_transport_is_backlogged(const struct zn_transport *t, zn_connection to)
{
    const struct zn_conn *c = zn_conn_find(t, to);
    return c && (c->output.waiting > ZN_LONG_BYTES || (c->chunks && c->chunks->posted_bytes > 0));
}

bool zn_transport_is_open(const struct zn_transport *t, zn_connection c)
{
    return zn_conn_find(t, c) != NULL;
}

size_t zn_transport_unsent_bytes(const struct zn_transport *t, zn_connection to)
{
    const struct zn_conn *c = zn_conn_find(t, to);
    if (!c)
        return 0;
    return c->output.waiting + (c->chunks ? c->chunks->body_bytes : 0);
}

bool zn_transport_is_sending(struct zn_transport *t)
{
    bool sending = false;
    for (uint32_t i = 0; i < t->slots_used; i++) {
        struct zn_conn *c = &t->conns[i];
        if (c->state != ZN_CONN_OPEN || !c->is_link || !c->chunks ||
            (!c->chunks->first && zn_socket_unacked_bytes(c->fd) == 0))
            continue;
        if (!c->chunks->first) /* otherwise the timer may belong to the next chunk */
            zn_timer_set(&t->timers, &c->timer, t->now_us + ACK_POLL_US);
        sending = true;
    }
    return sending;
}
