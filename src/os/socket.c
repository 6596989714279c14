/* SPDX-License-Identifier: MIT */
#include "os/socket.h"

#include <linux/tcp.h>
#include <sys/ioctl.h>

#include "os/fork.h"
#include "os/poller.h"

int zn_socket_open(int family)
{
    zn_fork_lock();
    int fd = socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    zn_fd_set_clofork(fd, true);
    zn_fork_unlock();
    return fd;
}

void zn_socket_close(int fd) { zn_fd_close(&fd); }

void zn_socket_option(int fd, int level, int name, int value)
{
    setsockopt(fd, level, name, &value, sizeof value);
}

int zn_socket_listen(int fd, const union zn_address *at, int backlog)
{
    if (bind(fd, &at->any, zn_address_bytes(at)) != 0)
        return -1;
    return listen(fd, backlog);
}

int zn_socket_accept(int fd, union zn_address *from)
{
    socklen_t bytes = sizeof *from;
    zn_fork_lock();
    int accepted = accept4(fd, &from->any, &bytes, SOCK_NONBLOCK | SOCK_CLOEXEC);
    zn_fd_set_clofork(accepted, true);
    zn_fork_unlock();
    return accepted;
}

int zn_socket_connect(int fd, const union zn_address *to)
{
    return connect(fd, &to->any, zn_address_bytes(to));
}

int zn_socket_error(int fd)
{
    int error = 0;
    socklen_t bytes = sizeof error;
    getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &bytes);
    return error;
}

int zn_socket_addresses(int fd, union zn_address *here, union zn_address *there)
{
    socklen_t here_bytes = sizeof *here;
    socklen_t there_bytes = sizeof *there;
    if (getpeername(fd, &there->any, &there_bytes) != 0)
        return -1;
    return getsockname(fd, &here->any, &here_bytes);
}

ssize_t zn_socket_send(int fd, struct iovec *pieces, int pieces_n, int flags)
{
    /* The count is a size_t in glibc and an int in musl; IOV_MAX fits 16 bits. */
    const struct msghdr message = {.msg_iov = pieces, .msg_iovlen = (uint16_t)pieces_n};
    return sendmsg(fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT | flags);
}

ssize_t zn_socket_recv(int fd, void *data, size_t bytes) { return recv(fd, data, bytes, 0); }

void zn_socket_shutdown(int fd, int how) { shutdown(fd, how); }

void zn_socket_reset_on_close(int fd)
{
    const struct linger none = {.l_onoff = 1};
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &none, sizeof none);
}

struct zn_tcp_info zn_socket_info(int fd)
{
    struct tcp_info info = {0};
    socklen_t bytes = sizeof info;
    getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &bytes);
    return (struct zn_tcp_info){
        .rtt_us = info.tcpi_rtt,
        .min_rtt_us = info.tcpi_min_rtt,
        .segment_bytes = info.tcpi_snd_mss,
        .unacked_segments = info.tcpi_unacked,
        .sacked_segments = info.tcpi_sacked,
        .retransmits = info.tcpi_retransmits,
        .unsent_bytes = info.tcpi_notsent_bytes,
        .acked_bytes = info.tcpi_bytes_acked,
        .last_data_ms = info.tcpi_last_data_recv,
        .last_ack_ms = info.tcpi_last_ack_recv,
    };
}

size_t zn_socket_unacked_bytes(int fd)
{
    int bytes = 0;
    ioctl(fd, TIOCOUTQ, &bytes);
    return (size_t)bytes;
}
