/* SPDX-License-Identifier: MIT */
#include "mesh/transport/transport.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/limits.h"
#include "mesh/core/limits.h"
#include "mesh/transport/admission.h"
#include "mesh/transport/connection.h"
#include "mesh/transport/dialer.h"
#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "mesh/transport/listener.h"
#include "mesh/transport/output.h"
#include "mesh/transport/receive.h"
#include "mesh/transport/security.h"
#include "mesh/transport/send.h"
#include "os/clock.h"
#include "os/fork.h"
#include "os/poller.h"
#include "os/socket.h"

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
        zn_timer_init(&t->dialers[i].probe.timer, zn_token_dial(t, i));
        t->dialers[i].probe.fd = -1;
        zn_dialer_read_host(t, i);
    }
    if (!t->conns || !t->dirty)
        return ZMQNET_ENOMEM;
    return zn_heap_init(&t->timers, t->slots_max + 2 * ZN_REPLICAS_MAX + 1);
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
        /* Closing with unread input would send RST, which discards our last answers. */
        for (int k = 0; k < READS_AT_END; k++)
            if (zn_socket_recv(c->fd, t->buffer, sizeof t->buffer) <= 0)
                break;
        zn_conn_close(t, c);
    }
    for (int i = 0; i < ZN_REPLICAS_MAX; i++) {
        zn_dialer_end_lookup(t, &t->dialers[i]);
        zn_mtu_probe_close(&t->dialers[i].probe);
    }
    zn_listener_close(t);
    zn_heap_free(&t->timers);
    free(t->conns);
    free(t->dirty);
    free(t);
}

void zn_transport_close_on_fork(struct zn_transport *t)
{
    for (int i = 0; i < t->listeners.n; i++)
        zn_fd_set_clofork(t->listeners.fds[i], true);
    for (int i = 0; i < t->locals_n; i++)
        zn_fd_set_clofork(t->local_fds[i], true);
}

void zn_transport_set_scale(struct zn_transport *t, struct zn_scale scale, size_t message_max)
{
    size_t longest =
        message_max < ZN_CLIENT_MESSAGE_MAX_MAX ? message_max : ZN_CLIENT_MESSAGE_MAX_MAX;
    size_t bytes = zn_scaled_bytes(scale, ZN_SIZE_CLIENT_BUFFERS);
    t->client_bytes_max = bytes > 2 * longest ? bytes : 2 * longest;
    t->scale = scale;
}

int zn_transport_open(const struct zn_transport_config *config, struct zn_transport **out,
                      struct zmqnet_diag *diag)
{
    assert(config->clients_max >= 1 && config->clients_max <= ZN_CLIENTS_MAX);
    assert(config->unauthenticated_max >= 1 &&
           config->unauthenticated_max <= ZN_UNAUTHENTICATED_MAX);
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
    else
        zn_transport_set_scale(t, (struct zn_scale){0}, 0);
    *out = t;
    return rc;
}

int zn_transport_begin(struct zn_transport *t, int epoll_fd)
{
    t->epoll_fd = epoll_fd;
    return zn_listener_watch(t, true) ? 0 : ZMQNET_ESYSTEM;
}

void zn_transport_update(struct zn_transport *t, const zmqnet_peers *peers,
                         const struct zn_key_pair *keys)
{
    const zmqnet_peers *before = t->config.peers;
    t->config.peers = peers;
    t->config.keys = keys;
    for (int i = 0; i < ZN_REPLICAS_MAX; i++)
        if (strcmp(before->replicas[i].endpoint, peers->replicas[i].endpoint) != 0)
            zn_dialer_relocated(t, i, &before->replicas[i].shown);
    zn_listener_change(t);
    for (uint32_t i = 0; i < t->slots_used; i++) {
        struct zn_conn *c = &t->conns[i];
        c->curve.own = keys; /* a handshake may be in progress */
        if (c->state == ZN_CONN_OPEN &&
            (!zn_security_reauthorize(t, c) || zn_admission_is_withdrawn(t, c)))
            zn_conn_lost(t, c);
    }
}

/* ---- connections ---- */

void zn_transport_drop(struct zn_transport *t, zn_connection number)
{
    struct zn_conn *c = zn_conn_find(t, number);
    if (c)
        zn_conn_linger(t, c, false);
}

enum zn_admission zn_transport_admission(const struct zn_transport *t, zn_connection number)
{
    const struct zn_conn *c = zn_conn_find(t, number);
    return c ? c->admission : ZN_ADMISSION_REFUSED;
}

void zn_transport_report_stranger(struct zn_transport *t, zn_connection number)
{
    const struct zn_conn *c = zn_conn_find(t, number);
    if (c)
        zn_conn_refused(t, c, ZN_REFUSED_stranger);
}

void zn_transport_prove(struct zn_transport *t, int peer, zn_connection number, uint64_t origin)
{
    struct zn_conn *c = zn_conn_find(t, number);
    if (!c)
        return;
    c->principal.origin = origin;
    if (peer < 0) {
        /* It has a replica's key, and gets the limits of a client all the same. */
        bool fits = t->roles[ZN_ROLE_CLIENT] < t->config.clients_max;
        if (c->role == ZN_ROLE_REPLICA)
            zn_conn_set_role(t, c, fits ? ZN_ROLE_CLIENT : ZN_ROLE_UNAUTHENTICATED);
        return;
    }
    zn_conn_set_role(t, c, ZN_ROLE_REPLICA);
    c->admission = ZN_ADMISSION_GRANTED;
    c->is_link = t->config.self >= 0;
    if (t->dialers[peer].good_us == 0)
        t->dialers[peer].good_us = t->now_us;
    if (c->peer < 0) /* it has dialled us, perhaps from a new address */
        zn_dialer_prefetch(t, peer);
}

/* ---- the turn ---- */

static void conn_timer(struct zn_transport *t, struct zn_conn *c)
{
    if (c->deferred.first) {
        zn_receive_deferred(t, c);
        return;
    }
    if (c->state == ZN_CONN_OPEN) {
        zn_conn_dirty(t, c); /* the pacing delay is over */
        return;
    }
    if (zn_conn_is_dial_attempt(c)) {
        /* A stall of this machine may have stopped the peer too, so its timeout restarts. */
        if (t->now_us - c->timer.at_us > ZN_STALL_US)
            zn_timer_set(&t->timers, &c->timer, t->now_us + ZN_CONNECT_US);
        else
            zn_dialer_abort(t, c);
        return;
    }
    if (c->state == ZN_CONN_HANDSHAKE)
        zn_conn_refused(t, c, ZN_REFUSED_slow_handshake);
    zn_conn_lost(t, c);
}

static void peer_timer(struct zn_transport *t, const struct zn_timer *timer)
{
    int peer = (int)(timer->tag - zn_token_dial(t, 0));
    if (timer == &t->dialers[peer].probe.timer)
        zn_mtu_probe_timer(t, peer);
    else
        zn_dialer_timer(t, peer);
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
            peer_timer(t, timer);
    }
}

static void conn_event(struct zn_transport *t, struct zn_conn *c, uint32_t events)
{
    /* The event may be about the connection that had the slot before. */
    if (c->state == ZN_CONN_FREE)
        return;
    if (c->state == ZN_CONN_CONNECTING && !zn_dialer_connected(t, c))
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

static void lookup_event(struct zn_transport *t, int peer)
{
    zn_dialer_resolved(t, peer);
    zn_admission_wake(t);
}

bool zn_transport_expect(struct zn_transport *t, struct epoll_event *event)
{
    const struct zn_conn *c = zn_conn_find(t, t->last_read);
    bool expected =
        t->config.self < 0 && c && c->events == EPOLLIN && t->expected_n < ZN_EXPECTED_MAX;
    if (!expected) {
        t->expected_n = 0;
        return false;
    }
    t->expected_n++;
    *event = (struct epoll_event){.events = EPOLLIN, .data.u64 = zn_conn_slot(c->number)};
    return true;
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
            lookup_event(t, (int)(token - zn_token_dial(t, 0)));
        else if (token < zn_token_listener(t, ZN_LISTENERS_MAX + t->locals_n))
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

uint64_t zn_transport_take_load(struct zn_transport *t)
{
    uint64_t bytes = t->load_bytes;
    t->load_bytes = 0;
    return bytes;
}
