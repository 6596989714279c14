/* SPDX-License-Identifier: MIT */
#include "transport/transport.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "os/clock.h"
#include "os/poller.h"
#include "os/socket.h"
#include "transport/internal.h"
#include "wire/codec.h"

#define READS_AT_END 16

/* ---- open and close ---- */

static int tables_open(struct zn_transport *t, const struct zn_transport_config *config)
{
    t->config = *config;
    snprintf(t->listen, sizeof t->listen, "%s", config->listen ? config->listen : "");
    t->config.listen = config->listen ? t->listen : NULL;
    t->epoll_fd = -1;
    zn_rand_seed(&t->rand, config->seed);
    zn_list_init(&t->free);
    zn_list_init(&t->unauthenticated);
    zn_list_init(&t->reading);
    for (int i = 0; i < ZN_QUOTA_BUCKETS; i++) {
        zn_list_init(&t->readers[i].conns);
        t->readers[i].quantum_bytes = ZN_QUANTUM_BYTES_MIN;
    }
    t->quota_hash = zn_hash_new(&t->rand);
    t->slots_max = config->clients_max + config->unauthenticated_max + ZN_REPLICA_CONNS_MAX;
    t->conns = calloc(t->slots_max, sizeof *t->conns);
    t->dirty = calloc(t->slots_max, sizeof *t->dirty);
    zn_timer_init(&t->listen_timer, zn_token_listener(t, 0));
    for (int i = 0; i < ZN_REPLICAS_MAX; i++) {
        zn_timer_init(&t->dialers[i].timer, zn_token_dial(t, i));
        t->dialers[i].lookup_fd = -1;
    }
    if (!t->conns || !t->dirty)
        return ZMQNET_ENOMEM;
    return zn_heap_init(&t->timers, t->slots_max + ZN_REPLICAS_MAX + 1);
}

void zn_transport_close(struct zn_transport **out)
{
    struct zn_transport *t = *out;
    *out = NULL;
    if (!t)
        return;
    for (uint32_t i = 0; i < t->slots_used; i++) {
        struct zn_conn *c = &t->conns[i];
        if (c->state == ZN_CONN_FREE)
            continue;
        zn_output_send(&c->output, c->fd);
        zn_socket_shutdown(c->fd, SHUT_WR);
        /* Closing a connection with unread input would make the kernel destroy the last answers. */
        for (int k = 0; k < READS_AT_END && zn_socket_recv(c->fd, t->buffer, sizeof t->buffer) > 0;
             k++)
            ;
        zn_conn_close(t, c);
    }
    for (int i = 0; i < ZN_REPLICAS_MAX; i++)
        zn_dialer_end_lookup(t, &t->dialers[i]);
    zn_listener_close(t);
    zn_heap_free(&t->timers);
    free(t->conns);
    free(t->dirty);
    free(t);
}

void zn_transport_forget(struct zn_transport **out)
{
    struct zn_transport *t = *out;
    if (!t)
        return;
    for (uint32_t i = 0; i < t->slots_used; i++)
        if (t->conns[i].state != ZN_CONN_FREE)
            zn_socket_close(t->conns[i].fd);
    for (int i = 0; i < ZN_REPLICAS_MAX; i++)
        zn_fd_close(&t->dialers[i].lookup_fd);
    while (t->listeners.n > 0)
        zn_socket_close(t->listeners.fds[--t->listeners.n]);
    *out = NULL;
}

int zn_transport_open(const struct zn_transport_config *config, struct zn_transport **out,
                      struct zmqnet_diag *diag)
{
    assert(config->clients_max >= 1 && config->clients_max <= ZN_CLIENTS_MAX);
    assert(config->unauthenticated_max >= 1 && config->unauthenticated_max <= ZN_UNAUTHENTICATED_MAX);
    struct zn_transport *t = calloc(1, sizeof *t);
    int rc = t ? tables_open(t, config) : ZMQNET_ENOMEM;
    if (rc != 0) {
        zn_error_set(diag, rc, "%s", zmqnet_error_text(rc));
    } else if (config->self >= 0) {
        rc = zn_listener_open(t, &config->peers->replicas[config->self].shown, diag);
        zn_listener_change(t);
    }
    if (rc != 0)
        zn_transport_close(&t);
    *out = t;
    return rc;
}

int zn_transport_begin(struct zn_transport *t, int epoll_fd)
{
    t->epoll_fd = epoll_fd;
    return zn_listener_watch(t, true) ? 0 : ZMQNET_ESYSTEM;
}

/* ---- connections ---- */

void zn_transport_drop(struct zn_transport *t, zn_connection number)
{
    struct zn_conn *c = zn_conn_find(t, number);
    if (c)
        zn_conn_linger(t, c, false);
}

void zn_transport_prove(struct zn_transport *t, int peer, zn_connection number, uint64_t origin)
{
    struct zn_conn *c = zn_conn_find(t, number);
    if (c)
        c->principal.origin = origin;
    if (!c || peer < 0)
        return;
    zn_conn_set_role(t, c, ZN_ROLE_REPLICA);
    c->is_link = t->config.self >= 0;
    if (t->dialers[peer].good_us == 0)
        t->dialers[peer].good_us = t->now_us;
}

/* ---- sending ---- */

static void frame_put(struct zn_conn *c, const uint8_t *data, size_t n)
{
    size_t bytes = zn_zmtp_frame_bytes(&c->zmtp, n);
    uint8_t *out = zn_output_reserve(&c->output, bytes);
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
    const uint8_t *frames = NULL, *end;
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
    bool fits = c->role == ZN_ROLE_REPLICA || zn_conn_charge(t, c);
    if (!fits || !zn_output_reserve(&c->output, heads + frames_bytes + bytes_max)) {
        zn_conn_abort(c);
        return false;
    }

    for (end = frames + frames_bytes; frames < end;) {
        uint16_t n;
        memcpy(&n, frames, sizeof n);
        frame_put(c, frames + sizeof n, n);
        frames += sizeof n + n;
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
    size_t max = t->reserved_bytes, frame = zn_zmtp_frame_bytes(&c->zmtp, bytes);
    uint8_t *out = zn_output_end(&c->output);
    size_t from = zn_zmtp_frame_bytes(&c->zmtp, max) - max;
    assert(bytes <= max);
    if (from != frame - bytes) /* the header of a short frame is shorter */
        memmove(out + frame - bytes, out + from, bytes);
    zn_zmtp_frame_write(&c->zmtp, out, bytes, 0);
    zn_output_add(&c->output, frame);
    zn_conn_dirty(t, c);
    if (bytes > ZN_CHUNK_BYTES_MAX) /* leaves slowly, if the line is full */
        zn_parts_of(c);
    /* The other side can open these while we seal the next ones. Parts wait for the flush: they ask core who awaits
     * them, and core's actions are being carried out. */
    if (!c->zmtp.clear && c->output.waiting >= ZN_SEALED_BYTES && c->is_link)
        (void)!zn_output_send(&c->output, c->fd); /* the flush sees a broken connection */
    else if (!c->zmtp.clear && c->output.waiting >= ZN_SEALED_BYTES)
        zn_send_flush(t, c);
}

bool zn_transport_send(struct zn_transport *t, zn_return_address to, const struct zn_msg *msg)
{
    struct zn_conn *c = zn_conn_find(t, to);
    /* This PONG to a peer that ends says that no more requests will follow: none may be left in the queue. */
    bool last = msg->kind == ZN_PONG && msg->closing;
    uint8_t *out;
    if (c && c->is_link && (last || zn_blob_bytes(msg->body) > ZN_LONG_BYTES))
        return zn_parts_queue(t, c, msg);
    if (!zn_transport_reserve(t, to, zn_wire_size_max(msg), &out))
        return false;
    zn_transport_commit(t, zn_wire_write(msg, out));
    return true;
}

/* ---- the turn ---- */

static void conn_timer(struct zn_transport *t, struct zn_conn *c)
{
    if (c->state == ZN_CONN_OPEN) {
        zn_conn_dirty(t, c); /* a part has waited */
        return;
    }
    /* A stall of the machine may also stop the peer, so the time of the peer begins again. */
    if (zn_conn_is_new(c) && c->peer >= 0 && t->now_us - c->timer.at_us > ZN_STALL_US) {
        zn_timer_set(&t->timers, &c->timer, t->now_us + ZN_CONNECT_US);
        return;
    }
    if (c->state == ZN_CONN_HANDSHAKE && c->peer < 0)
        zn_conn_refused(t, c, ZN_REFUSED_slow_handshake);
    zn_conn_lost(t, c);
}

static void timers_run(struct zn_transport *t)
{
    const struct zn_timer *timer;
    while ((timer = zn_heap_pop_due(&t->timers, t->now_us))) {
        if (timer->tag < t->slots_max)
            conn_timer(t, &t->conns[timer->tag]);
        else if (timer == &t->listen_timer)
            zn_listener_watch(t, true);
        else
            zn_dialer_timer(t, (int)(timer->tag - zn_token_dial(t, 0)));
    }
}

static void conn_event(struct zn_transport *t, struct zn_conn *c, uint32_t events)
{
    /* The event may be about the connection that had the slot before. */
    if (c->state == ZN_CONN_FREE || (c->state == ZN_CONN_CONNECTING && !zn_dialer_connected(t, c)))
        return;
    if (events & EPOLLOUT)
        zn_conn_dirty(t, c);
    if (!(events & ~(uint32_t)EPOLLOUT))
        return;
    size_t left = ZN_READ_BYTES;
    if (c->role != ZN_ROLE_REPLICA) {
        zn_receive_later(t, c);
        return;
    }
    t->heard = true;
    zn_receive(t, c, &left);
}

bool zn_transport_expect(struct zn_transport *t, struct epoll_event *event)
{
    const struct zn_conn *c = zn_conn_find(t, t->last_read);
    bool expected =
        t->config.self < 0 && c && c->events == EPOLLIN && t->expected_n < ZN_EXPECTED_MAX;
    t->expected_n = expected ? t->expected_n + 1 : 0;
    if (expected)
        *event = (struct epoll_event){.events = EPOLLIN, .data.u64 = zn_conn_slot(c->number)};
    return expected;
}

void zn_transport_turn(struct zn_transport *t, uint64_t now_us, const struct epoll_event *events,
                       int events_n)
{
    t->now_us = now_us;
    t->heard = false;
    for (int i = 0; i < events_n; i++) {
        uint64_t token = events[i].data.u64;
        if (token < t->slots_max)
            conn_event(t, &t->conns[token], events[i].events);
        else if (token < zn_token_listener(t, 0))
            zn_dialer_resolved(t, (int)(token - zn_token_dial(t, 0)));
        else if (token < zn_token_listener(t, ZN_LISTENERS_MAX))
            zn_listener_accept(t, (int)(token - zn_token_listener(t, 0)));
    }
    if (t->reading.head != ZN_LIST_NONE)
        zn_receive_clients(t, events_n == 1 ? now_us : zn_clock_us());
    timers_run(t);
}

void zn_transport_flush(struct zn_transport *t)
{
    for (uint32_t i = 0; i < t->dirty_n; i++) {
        struct zn_conn *c = &t->conns[t->dirty[i]];
        c->dirty = false;
        if (c->state != ZN_CONN_FREE && c->state != ZN_CONN_CONNECTING)
            zn_send_flush(t, c);
    }
    t->dirty_n = 0;
}

uint64_t zn_transport_next_us(const struct zn_transport *t) { return zn_heap_next_us(&t->timers); }
