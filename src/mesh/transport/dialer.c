/* SPDX-License-Identifier: MIT */
/*
 * Connecting to peers. Each round looks up the host of the peer again and tries the addresses in
 * turn, without a long wait for a silent address. The first open connection wins. If all addresses
 * fail, the next round waits for the back-off.
 *
 * While nothing answers at all there may be a partition, and when it heals the kernel's next SYN
 * may be seconds away. So the addresses are retried twice a second. Earlier attempts continue
 * meanwhile, since the peer may be far away.
 *
 * If the lookup fails or is slow, the round takes the addresses that it knows (serve-stale, RFC
 * 8767). They never expire, since the name service may itself depend on this mesh. If one has gone
 * to another replica, the handshake finds that out.
 *
 * A client with a data directory tries the local socket before each step on the network. If the
 * client names its local replica, it uses the socket only for that replica, and uses the network
 * while the socket is missing. Otherwise it uses the socket for every peer, and never the network.
 */
#include "mesh/transport/dialer.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>

#include "base/units.h"
#include "mesh/transport/connection.h"
#include "mesh/transport/exchange.h"
#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "mesh/transport/security.h"
#include "os/poller.h"
#include "os/socket.h"

#define STEADY_US ZN_SECOND         /* a connection that lasted less may be flapping */
#define SHORT_LAST_US (200 * ZN_MS) /* the back-off limit then, or failover would be late */
#define STALE_US (100 * ZN_MS)      /* a new round replaces a round older than this */

static void arm(struct zn_transport *t, struct zn_dialer *d, uint64_t in_us)
{
    zn_timer_set(&t->timers, &d->timer, t->now_us + in_us);
}

/* With 25 % jitter, so that two replicas do not dial in lockstep. Without a route nothing is sent,
 * so attempts are cheap and may be frequent. So are attempts on this machine. */
static void back_off(struct zn_transport *t, struct zn_dialer *d)
{
    bool is_cheap = d->cause == ZMQNET_CAUSE_UNREACHABLE || d->was_local;
    uint64_t last_us = is_cheap ? SHORT_LAST_US : ZN_BACKOFF_LAST_US;
    uint64_t us = d->backoff_us < last_us ? d->backoff_us : last_us;
    uint64_t next_us = us ? 2 * us : ZN_BACKOFF_FIRST_US;
    d->backoff_us = next_us < last_us ? next_us : last_us;
    d->state = ZN_DIALER_BACKOFF;
    if (us > 0)
        us = us - us / 4 + zn_rand_below(&t->rand, us / 2);
    arm(t, d, us);
}

/* Closes all pending connections to the peer. */
static void cancel_attempts(struct zn_transport *t, struct zn_dialer *d, int peer)
{
    for (uint32_t i = 0; d->attempts > 0 && i < t->slots_used; i++) {
        struct zn_conn *c = &t->conns[i];
        if (c->peer == peer && zn_conn_is_new(c)) {
            zn_conn_close(t, c);
            d->attempts--;
        }
    }
}

/* If no machine answers at stale addresses, the peer may have moved: the name is what to fix. */
static void report_failure(struct zn_transport *t, struct zn_dialer *d, int peer)
{
    const struct zmqnet_replica *r = &t->config.peers->replicas[peer].shown;
    enum zmqnet_cause cause = d->cause;
    if (d->is_stale && (cause == ZMQNET_CAUSE_TIMEOUT || cause == ZMQNET_CAUSE_UNREACHABLE))
        cause = ZMQNET_CAUSE_UNRESOLVED;
    if (cause == ZMQNET_CAUSE_UNRESOLVED)
        snprintf(d->address, sizeof d->address, "%s:%u", r->host, (unsigned)r->port);
    zn_sink_emit(
        t, (struct zn_event){
               .type = ZN_EV_DIAL_FAILED, .peer = peer, .cause = cause, .address = d->address});
}

static void round_failed(struct zn_transport *t, struct zn_dialer *d, int peer)
{
    back_off(t, d);
    report_failure(t, d, peer);
}

/* ---- one address ---- */

static enum zmqnet_cause cause_of(int error)
{
    switch (error) {
    case ECONNREFUSED: return ZMQNET_CAUSE_REFUSED;
    case ETIMEDOUT: return ZMQNET_CAUSE_TIMEOUT;
    case ECONNRESET: return ZMQNET_CAUSE_HANDSHAKE;
    default: return ZMQNET_CAUSE_UNREACHABLE;
    }
}

/* Returns 0 or an errno. */
static int connect_to(struct zn_transport *t, int peer, const union zn_address *to,
                      const uint8_t *key)
{
    int fd = zn_socket_open(to->any.sa_family);
    if (fd < 0)
        return errno;
    zn_conn_options(fd);
    if (zn_conn_find_black_hole(t, to)) /* in both directions */
        zn_socket_option(fd, IPPROTO_TCP, TCP_MAXSEG, ZN_SMALL_SEGMENT_BYTES);
    if (zn_socket_connect(fd, to) != 0 && errno != EINPROGRESS) {
        int error = errno;
        zn_socket_close(fd);
        return error;
    }
    struct zn_conn *c = zn_conn_open(t, fd, peer, to);
    if (!c)
        return EMFILE;
    zn_security_begin(t, c, key);
    return 0;
}

/* Tries the next address. The round has failed if none is left and no attempt is pending. A
 * handshake without a key is shorter and would win the race, so it waits until the attempts with
 * keys have failed. */
static void try_next(struct zn_transport *t, struct zn_dialer *d, int peer)
{
    const uint8_t *key;
    assert(d->addresses_n > 0);
    while (zn_security_dial_key(t, peer, d->next / d->addresses_n, &key)) {
        int i = d->next % d->addresses_n;
        if (!key && i == 0 && d->next > 0 && d->attempts > 0)
            break;
        const union zn_address *to = &d->addresses[i];
        int error = connect_to(t, peer, to, key);
        d->next++;
        if (error == 0) {
            d->attempts++;
            arm(t, d, ZN_NEXT_ADDRESS_US);
            return;
        }
        d->cause = cause_of(error);
        zn_address_text(to, d->address);
    }
    if (d->attempts == 0) {
        round_failed(t, d, peer);
    } else if (d->silent) {
        for (int i = 0; i < d->addresses_n; i++) {
            uint64_t *small = zn_conn_find_black_hole(t, &d->addresses[i]);
            if (small)
                *small = 0;
        }
        d->next = 0;
        arm(t, d, ZN_NEXT_ADDRESS_US);
    }
}

/* ---- the local socket ---- */

static bool uses_network(const struct zn_transport *t)
{
    return !t->config.data_dir || t->config.local_replica;
}

static bool uses_local_socket(const struct zn_transport *t, int peer)
{
    const char *name = t->config.peers->replicas[peer].owner.name;
    return t->config.data_dir && (!uses_network(t) || strcmp(name, t->config.local_replica) == 0);
}

/* Returns true if the local socket has accepted a connection, which replaces all other attempts. */
static bool try_local_socket(struct zn_transport *t, struct zn_dialer *d, int peer)
{
    static const union zn_address local = {.any.sa_family = AF_UNIX};
    int fd = uses_local_socket(t, peer) ? zn_local_connect(t->config.data_dir) : -1;
    if (fd < 0)
        return false;
    cancel_attempts(t, d, peer);
    struct zn_conn *c = zn_conn_open(t, fd, peer, &local);
    if (!c)
        return false;
    zn_security_begin(t, c, NULL);
    zn_dialer_end_lookup(t, d);
    zn_timer_clear(&t->timers, &d->timer);
    d->state = ZN_DIALER_TRYING;
    d->round_us = t->now_us;
    d->attempts++;
    d->was_local = true;
    return true;
}

/* ---- the addresses of a peer ---- */

static bool is_known(const struct zn_dialer *d, const union zn_address *a)
{
    for (int i = 0; i < d->addresses_n; i++)
        if (memcmp(&d->addresses[i], a, zn_address_bytes(a)) == 0)
            return true;
    return false;
}

static void set_addresses(struct zn_dialer *d, const union zn_address *found, int n)
{
    memcpy(d->addresses, found, (size_t)n * sizeof *found);
    d->addresses_n = n;
    d->is_stale = false;
}

static void set_port(union zn_address *a, uint16_t port)
{
    if (a->any.sa_family == AF_INET6)
        a->v6.sin6_port = htons(port);
    else
        a->v4.sin_port = htons(port);
}

void zn_dialer_read_host(struct zn_transport *t, int peer)
{
    const struct zmqnet_replica *r = &t->config.peers->replicas[peer].shown;
    struct zn_dialer *d = &t->dialers[peer];
    union zn_address found[ZN_ADDRESSES_MAX];
    int n = r->name ? zn_address_find(r->host, r->port, true, found) : 0;
    d->is_numeric = n > 0;
    if (d->is_numeric)
        set_addresses(d, found, n);
}

/* Returns true if the host is numeric. Otherwise a lookup runs, if the system allows one. */
static bool resolve(struct zn_transport *t, struct zn_dialer *d, int peer)
{
    const struct zmqnet_replica *r = &t->config.peers->replicas[peer].shown;
    struct epoll_event event = {.events = EPOLLIN, .data.u64 = zn_token_dial(t, peer)};
    zn_dialer_read_host(t, peer);
    if (!d->is_numeric && d->lookup_fd < 0) { /* a second lookup would be no faster */
        d->lookups.began_us = t->now_us;
        d->lookup_fd = zn_lookup_begin(r->host, r->port);
        if (d->lookup_fd >= 0)
            zn_poller_control(t->epoll_fd, EPOLL_CTL_ADD, d->lookup_fd, &event);
    }
    return d->is_numeric;
}

void zn_dialer_refresh(struct zn_transport *t, int peer)
{
    struct zn_dialer *d = &t->dialers[peer];
    if (d->lookups.began_us == 0 || t->now_us - d->lookups.began_us >= ZN_REFRESH_US)
        resolve(t, d, peer);
}

void zn_dialer_prefetch(struct zn_transport *t, int peer)
{
    struct zn_dialer *d = &t->dialers[peer];
    if (d->state == ZN_DIALER_IDLE && t->config.peers->replicas[peer].shown.name && uses_network(t))
        resolve(t, d, peer);
}

/* ---- a round ---- */

static void begin_attempts(struct zn_transport *t, struct zn_dialer *d, int peer)
{
    d->state = ZN_DIALER_TRYING;
    d->next = 0;
    d->silent = true;
    zn_timer_clear(&t->timers, &d->timer);
    try_next(t, d, peer);
}

static void unresolved(struct zn_transport *t, struct zn_dialer *d, int peer)
{
    if (d->addresses_n == 0) {
        d->cause = ZMQNET_CAUSE_UNRESOLVED;
        round_failed(t, d, peer);
        return;
    }
    /* The last answer of a failing name service may have been wrong. */
    if (d->worked.any.sa_family != AF_UNSPEC && !is_known(d, &d->worked)) {
        if (d->addresses_n < ZN_ADDRESSES_MAX)
            d->addresses_n++;
        d->addresses[d->addresses_n - 1] = d->worked;
    }
    d->is_stale = true;
    begin_attempts(t, d, peer);
}

static void begin_round(struct zn_transport *t, struct zn_dialer *d, int peer)
{
    bool is_overdue = d->lookup_fd >= 0; /* it began before this round */
    d->round_us = t->now_us;
    if (!uses_network(t)) {
        d->cause = ZMQNET_CAUSE_REFUSED;
        snprintf(d->address, sizeof d->address, "%s", t->config.data_dir);
        round_failed(t, d, peer);
    } else if (resolve(t, d, peer)) {
        begin_attempts(t, d, peer);
    } else if (d->lookup_fd < 0 || (is_overdue && d->addresses_n > 0)) {
        unresolved(t, d, peer);
    } else {
        d->state = ZN_DIALER_LOOKUP;
        arm(t, d, d->addresses_n > 0 || d->was_local ? ZN_NEXT_ADDRESS_US : ZN_LOOKUP_US);
    }
}

void zn_dialer_end_lookup(struct zn_transport *t, struct zn_dialer *d)
{
    if (d->lookup_fd < 0)
        return;
    zn_poller_control(t->epoll_fd, EPOLL_CTL_DEL, d->lookup_fd, NULL);
    zn_fd_close(&d->lookup_fd);
}

void zn_dialer_resolved(struct zn_transport *t, int peer)
{
    struct zn_dialer *d = &t->dialers[peer];
    union zn_address found[ZN_ADDRESSES_MAX];
    int n = d->lookup_fd >= 0 ? zn_lookup_result(d->lookup_fd, found) : -1;
    if (n < 0)
        return;
    zn_dialer_end_lookup(t, d);
    d->lookups.answered_us = d->lookups.began_us;
    d->lookups.has_succeeded = n > 0;
    if (n > 0)
        set_addresses(d, found, n);
    if (n > 0 && d->state != ZN_DIALER_IDLE)
        begin_attempts(t, d, peer); /* those at stale addresses continue */
    else if (d->state == ZN_DIALER_LOOKUP)
        unresolved(t, d, peer);
}

void zn_dialer_timer(struct zn_transport *t, int peer)
{
    struct zn_dialer *d = &t->dialers[peer];
    if (d->state != ZN_DIALER_IDLE && try_local_socket(t, d, peer))
        return;
    switch (d->state) {
    case ZN_DIALER_BACKOFF: begin_round(t, d, peer); break;
    case ZN_DIALER_LOOKUP: unresolved(t, d, peer); break;
    case ZN_DIALER_TRYING: try_next(t, d, peer); break;
    case ZN_DIALER_IDLE: break;
    }
}

/* ---- a pending connection ---- */

static void attempt_failed(struct zn_transport *t, struct zn_conn *c, enum zmqnet_cause cause)
{
    assert(zn_conn_is_dial_attempt(c));
    struct zn_dialer *d = &t->dialers[c->peer];
    int peer = c->peer;
    bool is_local = zn_address_is_local(&c->address);
    d->cause = cause;
    zn_address_text(&c->address, d->address);
    assert(d->attempts > 0);
    d->attempts--;
    d->silent = d->silent && cause == ZMQNET_CAUSE_TIMEOUT;
    zn_conn_close(t, c);
    if (d->state != ZN_DIALER_TRYING)
        return;
    if (is_local) {
        round_failed(t, d, peer);
    } else if (!d->silent || d->attempts == 0) {
        try_next(t, d, peer);
    } else if (t->now_us - d->round_us >= ZN_CONNECT_US) {
        begin_round(t, d, peer);
        report_failure(t, d, peer);
    }
}

bool zn_dialer_connected(struct zn_transport *t, struct zn_conn *c)
{
    union zn_address here = {0}, there = {0};
    int error = zn_socket_error(c->fd);
    if (error == 0 && zn_socket_addresses(c->fd, &here, &there) != 0)
        return false;
    /* With a port in the ephemeral range, TCP's simultaneous open can connect a socket to
     * itself. */
    if (error != 0 || memcmp(&here, &there, sizeof here) == 0) {
        attempt_failed(t, c, error != 0 ? cause_of(error) : ZMQNET_CAUSE_REFUSED);
        return false;
    }
    const struct zn_tcp_info info = zn_socket_info(c->fd);
    c->state = ZN_CONN_HANDSHAKE;
    t->dialers[c->peer].silent = false;
    zn_timer_set(&t->timers, &c->timer, t->now_us + ZN_CONNECT_US);
    bool small = zn_conn_find_black_hole(t, &c->address);
    if (small)
        zn_mtu_probe_start(t, c->peer, &c->address);
    else
        zn_mtu_probe_stop(t, c->peer);
    zn_sink_emit(t,
                 (struct zn_event){.type = ZN_EV_REACHED,
                                   .peer = c->peer,
                                   .rtt_us = info.rtt_us,
                                   .cause = small ? ZMQNET_CAUSE_LARGE_LOST : ZMQNET_CAUSE_NONE});
    return true;
}

void zn_dialer_abort(struct zn_transport *t, struct zn_conn *c)
{
    bool connected = c->state == ZN_CONN_HANDSHAKE;
    attempt_failed(t, c, connected ? zn_security_cause(t, c) : ZMQNET_CAUSE_TIMEOUT);
}

void zn_dialer_opened(struct zn_transport *t, struct zn_conn *c)
{
    struct zn_dialer *d = &t->dialers[c->peer];
    assert(d->attempts > 0);
    d->attempts--;
    if (!zn_address_is_local(&c->address)) {
        d->worked = c->address;
        /* A replica opens its port before its data directory, and answers after both. */
        if (try_local_socket(t, d, c->peer)) {
            zn_conn_close(t, c);
            return;
        }
    }
    zn_transport_undial(t, c->peer);
    zn_sink_emit(
        t, (struct zn_event){.type = ZN_EV_DIALLED, .peer = c->peer, .connection = c->number});
}

void zn_dialer_relocated(struct zn_transport *t, int peer, const struct zmqnet_replica *before)
{
    const struct zmqnet_replica *r = &t->config.peers->replicas[peer].shown;
    struct zn_dialer *d = &t->dialers[peer];
    if (r->name && before->name && strcmp(r->host, before->host) == 0) {
        for (int i = 0; i < d->addresses_n; i++)
            set_port(&d->addresses[i], r->port);
        set_port(&d->worked, r->port);
    } else {
        d->addresses_n = 0;
        d->was_local = false;
        d->worked.any.sa_family = AF_UNSPEC;
        d->lookups = (struct zn_lookups){};
        zn_dialer_read_host(t, peer);
    }
    zn_dialer_end_lookup(t, d);
    cancel_attempts(t, d, peer);
    d->backoff_us = 0;
    d->good_us = 0;
    d->probe.has_moved = true;
    if (!r->name) { /* removed from the peers file */
        zn_transport_undial(t, peer);
        zn_mtu_probe_stop(t, peer);
    } else if (d->state != ZN_DIALER_IDLE) {
        back_off(t, d);
    } else if (t->epoll_fd >= 0 && peer != t->config.self) {
        zn_dialer_prefetch(t, peer);
    }
}

/* ---- public ---- */

void zn_transport_dial(struct zn_transport *t, int peer, bool at_once)
{
    struct zn_dialer *d = &t->dialers[peer];
    if (d->state == ZN_DIALER_IDLE) {
        if (d->good_us != 0 && t->now_us - d->good_us >= STEADY_US)
            d->backoff_us = 0;
        else if (d->good_us != 0 && d->backoff_us > SHORT_LAST_US)
            d->backoff_us = ZN_BACKOFF_FIRST_US;
        d->good_us = 0;
        back_off(t, d);
    }
    if (!at_once || (d->state != ZN_DIALER_BACKOFF && t->now_us - d->round_us < STALE_US))
        return;
    cancel_attempts(t, d, peer);
    d->state = ZN_DIALER_BACKOFF;
    arm(t, d, 0);
}

void zn_transport_dial_another(struct zn_transport *t, int peer)
{
    struct zn_dialer *d = &t->dialers[peer];
    if (d->state != ZN_DIALER_IDLE)
        return;
    d->state = ZN_DIALER_BACKOFF;
    arm(t, d, 0);
}

void zn_transport_undial(struct zn_transport *t, int peer)
{
    struct zn_dialer *d = &t->dialers[peer];
    cancel_attempts(t, d, peer);
    zn_timer_clear(&t->timers, &d->timer);
    d->state = ZN_DIALER_IDLE;
}
