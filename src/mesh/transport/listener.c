/* SPDX-License-Identifier: MIT */
/* Listening sockets. Errors name the address and the remedy. */
#include "mesh/transport/listener.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/errors.h"
#include "base/host_port.h"
#include "mesh/transport/connection.h"
#include "mesh/transport/internal.h"
#include "mesh/transport/limits.h"
#include "mesh/transport/security.h"
#include "os/fork.h"
#include "os/poller.h"
#include "os/socket.h"

#define BACKLOG 512

/* ---- where to listen ---- */

/* Other replicas connect to the host in the peers file. A name may mean another address on this
 * machine than elsewhere, so for any name but localhost the replica listens on all addresses. */
static int find_default(const struct zmqnet_replica *self, union zn_address out[ZN_ADDRESSES_MAX])
{
    int n = zn_address_find(self->host, self->port, true, out);
    if (n == 0)
        n = zn_address_find("0.0.0.0", self->port, true, out) +
            zn_address_find("::", self->port, true, out + 1);
    return n;
}

/* Returns the number of addresses, or ZMQNET_EINVAL. */
static int choose(const char *listen, const struct zmqnet_replica *self,
                  union zn_address out[ZN_ADDRESSES_MAX], struct zmqnet_diag *diag)
{
    struct zn_host_port given;
    if (!listen)
        return find_default(self, out);
    if (zn_host_port_read_option("listen", listen, ZN_HOST_LISTEN, &given, diag) != 0)
        return ZMQNET_EINVAL;
    return zn_address_find(given.host, given.port != 0 ? given.port : self->port, true, out);
}

/* ---- listening ---- */

/* The kernel allows two listeners at 0.0.0.0:3264 and 127.0.0.1:3264 only if both share the
 * port. */
static void reuse_port(const struct zn_listeners *l, bool reuse)
{
    for (int i = 0; i < l->n; i++)
        zn_socket_option(l->fds[i], SOL_SOCKET, SO_REUSEPORT, reuse);
}

/* `reuse`: share the port with the old listeners of a rebind. Returns a descriptor, or -errno. */
static int listen_at(const union zn_address *at, bool reuse)
{
    int fd = zn_socket_open(at->any.sa_family);
    if (fd < 0)
        return -errno;
    zn_conn_options(fd);
    zn_socket_option(fd, SOL_SOCKET, SO_REUSEPORT, reuse);
    if (at->any.sa_family == AF_INET6)
        zn_socket_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    if (zn_socket_listen(fd, at, BACKLOG) == 0)
        return fd;
    int error = errno;
    zn_socket_close(fd);
    return -error;
}

static int failed(struct zmqnet_diag *diag, const struct zmqnet_replica *self,
                  const union zn_address *at, int error)
{
    char where[ZN_ADDRESS_TEXT_MAX];
    zn_address_text(at, where);
    switch (error) {
    case EADDRINUSE:
        return zn_error_set(
            diag, ZMQNET_EADDRINUSE,
            "%s: the port is already in use. Check whether replica %s is already running. An "
            "outgoing connection can also occupy the port. To find the process, run `ss -tanp`",
            where, self->name);
    case EADDRNOTAVAIL:
        return zn_error_set(
            diag, ZMQNET_EADDR,
            "%s: cannot listen, because this address does not belong to this machine. Correct the "
            "peers file, or set the option `listen` to a local address",
            where);
    case EMFILE:
    case ENFILE:
        return zn_error_set(diag, ZMQNET_ENOFILE,
                            "%s: cannot listen, because no file descriptors are left. Raise the "
                            "limit on open files (ulimit -n)",
                            where);
    default:
        return zn_error_set(diag, ZMQNET_EADDR, "%s: cannot listen: %s", where, strerror(error));
    }
}

static void close_all(struct zn_listeners *l)
{
    while (l->n > 0)
        zn_socket_close(l->fds[--l->n]);
    l->open = false;
}

int zn_listener_open(struct zn_transport *t, const struct zmqnet_replica *self,
                     struct zmqnet_diag *diag)
{
    union zn_address at[ZN_ADDRESSES_MAX + 1];
    int n = choose(t->config.listen, self, at, diag);
    int error = 0;
    int bad = 0;
    if (n < 0)
        return n;
    if (n == 0)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "%.80s: not a valid IP address. Set the option `listen` to an IP "
                            "address of this machine, such as 0.0.0.0 or 0.0.0.0:3264",
                            t->config.listen ? t->config.listen : self->endpoint);
    for (int i = 0; i < n && t->next.n < ZN_LISTENERS_MAX; i++) {
        int fd = listen_at(&at[i], t->listeners.n > 0);
        if (fd >= 0) {
            t->next.open = t->next.open || !zn_address_is_loopback(&at[i]);
            t->next.fds[t->next.n++] = fd;
        } else if (error == 0 || fd == -EADDRINUSE) {
            error = -fd;
            bad = i;
        }
    }
    /* A machine without IPv6 has only the IPv4 address. */
    if (t->next.n > 0 && error != EADDRINUSE)
        return 0;
    close_all(&t->next);
    return failed(diag, self, &at[bad], error);
}

static void close_network(struct zn_transport *t)
{
    zn_timer_clear(&t->timers, &t->listen_timer);
    zn_listener_watch(t, false);
    close_all(&t->listeners);
}

void zn_listener_change(struct zn_transport *t)
{
    if (t->next.n == 0)
        return;
    close_network(t);
    t->listeners = t->next;
    t->next = (struct zn_listeners){0};
    if (t->epoll_fd >= 0) {
        zn_listener_watch(t, true);
        return;
    }
    /* The program may yet become a daemon. */
    for (int i = 0; i < t->listeners.n; i++)
        zn_fd_set_clofork(t->listeners.fds[i], false);
}

/* The port is shared only here: otherwise a second replica could start at the port of a running
 * one. */
int zn_transport_rebind(struct zn_transport *t, const struct zmqnet_replica *self,
                        struct zmqnet_diag *diag)
{
    if (strcmp(self->endpoint, t->config.peers->replicas[t->config.self].endpoint) == 0)
        return 0;
    reuse_port(&t->listeners, true);
    int rc = zn_listener_open(t, self, diag);
    reuse_port(&t->listeners, false);
    reuse_port(&t->next, false);
    return rc;
}

void zn_transport_cancel_rebind(struct zn_transport *t) { close_all(&t->next); }

bool zn_transport_is_local(const struct zn_transport *t) { return !t->listeners.open; }

void zn_transport_add_local_socket(struct zn_transport *t, int fd)
{
    assert(t->epoll_fd < 0 && t->locals_n < ZN_RAFT_LOGS_MAX);
    t->local_fds[t->locals_n++] = fd;
    zn_fd_set_clofork(fd, false); /* the program may yet become a daemon */
}

static int fd_of(const struct zn_transport *t, int i)
{
    return i < ZN_LISTENERS_MAX ? t->listeners.fds[i] : t->local_fds[i - ZN_LISTENERS_MAX];
}

static bool watch_one(struct zn_transport *t, int i, bool watch)
{
    struct epoll_event event = {.events = EPOLLIN, .data.u64 = zn_token_listener(t, i)};
    int operation = watch ? EPOLL_CTL_ADD : EPOLL_CTL_DEL;
    return fd_of(t, i) < 0 || zn_poller_control(t->epoll_fd, operation, fd_of(t, i), &event) == 0;
}

bool zn_listener_watch(struct zn_transport *t, bool watch)
{
    bool done = true;
    for (int i = 0; i < t->listeners.n; i++)
        done &= watch_one(t, i, watch);
    for (int i = 0; i < t->locals_n; i++)
        done &= watch_one(t, ZN_LISTENERS_MAX + i, watch);
    return done;
}

void zn_transport_replace_local_socket(struct zn_transport *t, int old_fd, int fd)
{
    for (int i = 0; i < t->locals_n; i++) {
        if (t->local_fds[i] != old_fd)
            continue;
        bool was_watched = watch_one(t, ZN_LISTENERS_MAX + i, false);
        if (old_fd >= 0)
            zn_socket_close(old_fd);
        t->local_fds[i] = fd;
        if (was_watched && !watch_one(t, ZN_LISTENERS_MAX + i, true))
            zn_timer_set(&t->timers, &t->listen_timer, t->now_us + ZN_STARVED_US);
        return;
    }
    zn_socket_close(fd); /* the transport has stopped listening */
}

/* ---- accepting ---- */

/* Closes the oldest unauthenticated connection of the address that has the most. */
static void evict_unauthenticated(struct zn_transport *t)
{
    uint16_t counts[ZN_QUOTA_BUCKETS] = {0};
    uint16_t most = 0;
    uint32_t slot;
    for (slot = t->unauthenticated.head; slot != ZN_LIST_NONE; slot = t->conns[slot].links.next) {
        uint16_t n = ++counts[t->conns[slot].bucket];
        if (n > most)
            most = n;
    }
    slot = t->unauthenticated.head;
    assert(slot != ZN_LIST_NONE);
    while (counts[t->conns[slot].bucket] < most)
        slot = t->conns[slot].links.next;
    struct zn_conn *c = &t->conns[slot];
    if (c->state != ZN_CONN_LINGERING)
        zn_conn_refused(t, c, ZN_REFUSED_unauthenticated_full);
    zn_conn_lost(t, c);
}

/* How many connections may be in their handshake, or have sent nothing valid. */
static uint32_t unauthenticated_max(const struct zn_transport *t)
{
    bool required = t->config.peers->security == ZMQNET_SECURITY_REQUIRED;
    uint32_t max = required ? ZN_UNAUTHENTICATED_CURVE_MAX : ZN_UNAUTHENTICATED_MAX;
    return max < t->config.unauthenticated_max ? max : t->config.unauthenticated_max;
}

void zn_listener_accept(struct zn_transport *t, int i)
{
    for (int n = 0; n < ZN_ACCEPTS_MAX; n++) {
        union zn_address from = {0};
        int fd = zn_socket_accept(fd_of(t, i), &from);
        if (fd < 0) {
            if (errno == EAGAIN || errno == ECONNABORTED || errno == EINTR)
                return;
            /* Without descriptors or memory, epoll would report the listener all the time. */
            zn_listener_watch(t, false);
            zn_timer_set(&t->timers, &t->listen_timer, t->now_us + ZN_STARVED_US);
            return;
        }
        if (t->roles[ZN_ROLE_UNAUTHENTICATED] >= unauthenticated_max(t))
            evict_unauthenticated(t);
        struct zn_conn *c = zn_conn_open(t, fd, -1, &from);
        if (c)
            zn_security_begin(t, c, NULL);
    }
}

void zn_listener_close(struct zn_transport *t)
{
    close_network(t);
    while (t->locals_n > 0)
        if (t->local_fds[--t->locals_n] >= 0)
            zn_socket_close(t->local_fds[t->locals_n]);
}
