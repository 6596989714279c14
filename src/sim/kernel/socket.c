/* SPDX-License-Identifier: MIT */
/* os/socket.h and os/local_socket.h on tcp.h, and the resolver of os/address.h. The network is
 * 10.0.0.0/16, and each machine also has 127.0.0.1. */
#include "os/socket.h"

#include <arpa/inet.h>
#include <assert.h>
#include <netinet/tcp.h>
#include <string.h>

#include "base/units.h"
#include "os/local_socket.h"
#include "sim/kernel/disk.h"
#include "sim/kernel/fs.h"
#include "sim/kernel/tcp.h"

#define FIRST_EPHEMERAL_PORT 32768
#define LOCAL_SOCKET_PORT 1
#define DNS_US (2 * ZN_MS)
#define SHORT_IO_ONE_IN 8

/* ---- addresses ---- */

static void address_set(union zn_address *address, uint32_t host, uint16_t port)
{
    memset(address, 0, sizeof *address);
    address->v4.sin_family = AF_INET;
    address->v4.sin_port = htons(port);
    address->v4.sin_addr.s_addr = htonl(host);
}

/* Returns NULL if no machine has this address now. */
static struct sim_machine *machine_of(uint32_t address)
{
    if (address == INADDR_LOOPBACK)
        return sim_this_machine();
    unsigned i = 0;
    while (sim_machine_at(i) && sim_machine_at(i)->address != address)
        i++;
    return sim_machine_at(i);
}

int zn_address_find(const char *host, uint16_t port, bool numeric, union zn_address *out)
{
    address_set(out, INADDR_ANY, port);
    if (inet_pton(AF_INET, host, &out->v4.sin_addr) == 1)
        return 1;
    if (numeric)
        return 0;
    sim_sleep(sim_latency_us(DNS_US));
    if (sim_machine_has(sim_this_machine(), SIM_FAULT_NO_DNS) && sim_one_in(2))
        return 0;
    sim_hang(SIM_FAULT_NO_DNS);
    for (unsigned i = 0; sim_machine_at(i); i++) {
        if (strcmp(sim_machine_at(i)->name, host) == 0) {
            address_set(out, sim_machine_at(i)->address, port);
            return 1;
        }
    }
    return 0;
}

int zn_address_list_own(union zn_address *out)
{
    address_set(out, sim_this_machine()->address, 0);
    return 1;
}

bool zn_address_is_own(const union zn_address *a)
{
    return machine_of(ntohl(a->v4.sin_addr.s_addr)) == sim_this_machine();
}

/* ---- the descriptor ---- */

static uint32_t socket_readiness(const void *object)
{
    const struct sim_socket *s = object;
    uint32_t events = 0;
    if (s->state == SIM_TCP_CLOSED || (s->fin_sent && s->fin_received))
        return EPOLLIN | EPOLLOUT | EPOLLHUP;
    if (s->backlog || s->unread.first || s->fin_received)
        events |= EPOLLIN;
    if (s->state == SIM_TCP_ESTABLISHED && sim_tcp_window(s) > 0)
        events |= EPOLLOUT;
    return events;
}

static void socket_close(void *object) { sim_tcp_close(object); }

static const struct sim_descriptor_type socket_type = {socket_readiness, socket_close};

static struct sim_socket *socket_of(int fd) { return sim_descriptor_get(fd, &socket_type); }

int zn_socket_open(int family)
{
    assert(family == AF_INET);
    if (!sim_descriptor_available())
        return -1;
    return sim_descriptor_install(&sim_tcp_new(sim_this_machine())->descriptor, &socket_type);
}

void zn_socket_close(int fd) { sim_descriptor_close(&socket_of(fd)->descriptor); }

void zn_socket_option(int fd, int level, int name, int value)
{
    struct sim_socket *s = socket_of(fd);
    if (level == IPPROTO_TCP && name == TCP_NOTSENT_LOWAT)
        s->unsent_max = (size_t)value;
}

void zn_socket_reset_on_close(int fd) { socket_of(fd)->reset_on_close = true; }

/* ---- connecting ---- */

int zn_socket_listen(int fd, const union zn_address *at, int backlog)
{
    struct sim_socket *s = socket_of(fd);
    (void)backlog;
    s->address = ntohl(at->v4.sin_addr.s_addr);
    if (s->address != INADDR_ANY && machine_of(s->address) != s->machine)
        return sim_errno(EADDRNOTAVAIL);
    s->port = ntohs(at->v4.sin_port);
    if (sim_tcp_listener(s->machine, s->address, s->port, NULL))
        return sim_errno(EADDRINUSE);
    s->state = SIM_TCP_LISTENING;
    return 0;
}

int zn_socket_accept(int fd, union zn_address *from)
{
    struct sim_socket *listener = socket_of(fd);
    struct sim_socket *s = listener->backlog;
    assert(listener->state == SIM_TCP_LISTENING);
    if (!s)
        return sim_errno(EAGAIN);
    if (!sim_descriptor_available())
        return -1;
    listener->backlog = s->backlog;
    s->backlog = NULL;
    address_set(from, s->remote_address, s->remote_port);
    if (listener->port == LOCAL_SOCKET_PORT)
        from->any.sa_family = AF_UNIX;
    return sim_descriptor_install(&s->descriptor, &socket_type);
}

int zn_socket_connect(int fd, const union zn_address *to)
{
    struct sim_socket *s = socket_of(fd);
    assert(s->state == SIM_TCP_NEW);
    s->remote_address = ntohl(to->v4.sin_addr.s_addr);
    if (s->remote_address == INADDR_ANY) /* as in Linux */
        s->remote_address = INADDR_LOOPBACK;
    s->remote = machine_of(s->remote_address);
    if (!s->remote)
        return sim_errno(EHOSTUNREACH);
    s->address = s->remote_address == INADDR_LOOPBACK ? INADDR_LOOPBACK : s->machine->address;
    s->remote_port = ntohs(to->v4.sin_port);
    s->port = (uint16_t)(FIRST_EPHEMERAL_PORT + fd);
    s->state = SIM_TCP_CONNECTING;
    sim_tcp_send(s, SIM_SYN, NULL, 0);
    return sim_errno(EINPROGRESS);
}

int zn_socket_error(int fd)
{
    struct sim_socket *s = socket_of(fd);
    int error = s->error;
    s->error = 0;
    return error;
}

int zn_socket_addresses(int fd, union zn_address *here, union zn_address *there)
{
    const struct sim_socket *s = socket_of(fd);
    if (s->state != SIM_TCP_ESTABLISHED)
        return sim_errno(ENOTCONN);
    address_set(here, s->address, s->port);
    address_set(there, s->remote_address, s->remote_port);
    return 0;
}

/* ---- the local socket ---- */

/* The local sockets of a machine share a port, and have no file. */
int zn_local_socket_listen(int dir, const char *path)
{
    (void)path;
    int fd = zn_socket_open(AF_INET);
    if (fd >= 0) {
        socket_of(fd)->directory = sim_fs_inode(dir);
        socket_of(fd)->port = LOCAL_SOCKET_PORT;
        socket_of(fd)->state = SIM_TCP_LISTENING;
    }
    return fd;
}

bool zn_local_socket_is_missing(int dir, const char *path)
{
    struct sim_machine *machine = sim_this_machine();
    (void)path;
    return !sim_tcp_listener(machine, machine->address, LOCAL_SOCKET_PORT, sim_fs_inode(dir));
}

void zn_local_socket_remove(int dir) { (void)dir; }

static int connect_locally(uint32_t address, const struct sim_inode *directory)
{
    if (!sim_tcp_listener(machine_of(address), address, LOCAL_SOCKET_PORT, directory))
        return sim_errno(ENOENT);
    union zn_address to;
    address_set(&to, address, LOCAL_SOCKET_PORT);
    int fd = zn_socket_open(AF_INET);
    if (fd >= 0) {
        socket_of(fd)->directory = directory;
        (void)zn_socket_connect(fd, &to);
    }
    return fd;
}

/* The path is either a directory of this machine, or a slash and the name of another machine. The
 * latter reaches that machine's socket, as if SSH forwarded it. */
int zn_local_socket_connect(const char *path)
{
    for (unsigned i = 0; sim_machine_at(i); i++)
        if (strcmp(sim_machine_at(i)->name, path + 1) == 0)
            return connect_locally(sim_machine_at(i)->address, NULL);
    const struct sim_inode *directory = sim_disk_find(sim_this_machine()->disk, path);
    return directory ? connect_locally(INADDR_LOOPBACK, directory) : sim_errno(ENOENT);
}

/* ---- bytes ---- */

static size_t perhaps_fewer(const struct sim_socket *s, size_t bytes)
{
    if (s->machine->hardware.short_io && sim_one_in(SHORT_IO_ONE_IN))
        return 1 + sim_random_below(bytes);
    return bytes;
}

ssize_t zn_socket_send(int fd, struct iovec *pieces, int pieces_n, int flags)
{
    struct sim_socket *s = socket_of(fd);
    (void)flags;
    if (s->state == SIM_TCP_CLOSED || s->fin_sent)
        return sim_errno(EPIPE);
    if (s->state == SIM_TCP_CONNECTING || sim_tcp_window(s) == 0)
        return sim_errno(EAGAIN);
    size_t offered = 0;
    for (int i = 0; i < pieces_n; i++)
        offered += pieces[i].iov_len;
    size_t taken = perhaps_fewer(s, (size_t)sim_min(offered, sim_tcp_window(s)));

    for (size_t left = taken; left > 0; pieces++) {
        const uint8_t *data = pieces->iov_base;
        size_t bytes = (size_t)sim_min(pieces->iov_len, left);
        for (size_t at = 0; at < bytes; at += SIM_SEGMENT_BYTES_MAX)
            sim_tcp_send(s, SIM_DATA, data + at,
                         (size_t)sim_min(bytes - at, SIM_SEGMENT_BYTES_MAX));
        left -= bytes;
    }
    return (ssize_t)taken;
}

ssize_t zn_socket_recv(int fd, void *data, size_t bytes)
{
    struct sim_socket *s = socket_of(fd);
    size_t available = (size_t)sim_min(bytes, s->unread.bytes);
    if (available > 0)
        return (ssize_t)sim_tcp_read(s, data, perhaps_fewer(s, available));
    if (s->error != 0)
        return sim_errno(zn_socket_error(fd));
    if (s->fin_received || s->state == SIM_TCP_CLOSED)
        return 0;
    return sim_errno(EAGAIN);
}

void zn_socket_shutdown(int fd, int how)
{
    struct sim_socket *s = socket_of(fd);
    sim_tcp_finish(s);
    s->fin_received |= how == SHUT_RDWR;
    sim_descriptor_notify(&s->descriptor);
}

struct zn_tcp_info zn_socket_info(int fd)
{
    const struct sim_socket *s = socket_of(fd);
    uint32_t silent_ms = (uint32_t)((sim_now_us() - s->stats.heard_us) / ZN_MS);
    size_t unacked_bytes = s->in_flight.bytes + s->delayed_ack.bytes;
    return (struct zn_tcp_info){
        .rtt_us = s->stats.rtt_us + s->delayed_ack.smoothed_us,
        .min_rtt_us = s->machine->hardware.latency_us + s->remote->hardware.latency_us,
        .segment_bytes = SIM_MSS_BYTES,
        .unacked_segments = (uint32_t)((unacked_bytes + SIM_MSS_BYTES - 1) / SIM_MSS_BYTES),
        .retransmits = s->stats.retransmits,
        .unsent_bytes = (uint32_t)s->unsent.bytes,
        .acked_bytes = s->stats.acked_bytes,
        .last_data_ms = silent_ms,
        .last_ack_ms = silent_ms,
    };
}

size_t zn_socket_unacked_bytes(int fd)
{
    const struct sim_socket *s = socket_of(fd);
    return s->unsent.bytes + s->in_flight.bytes + s->delayed_ack.bytes;
}
