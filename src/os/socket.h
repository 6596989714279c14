/* SPDX-License-Identifier: MIT */
/*
 * TCP sockets. Each function is the system call that its name or comment says, with that call's
 * result and errno. No socket blocks, raises SIGPIPE, or survives exec or fork.
 */
#ifndef ZN_OS_SOCKET_H
#define ZN_OS_SOCKET_H

#include <sys/uio.h>

#include "os/address.h"

/* What TCP_INFO says of a connection. */
struct zn_tcp_info {
    uint32_t rtt_us, min_rtt_us;
    uint32_t segment_bytes;
    uint32_t unacked_segments, sacked_segments;
    uint32_t retransmits; /* retransmissions of the oldest unacknowledged segment */
    uint32_t unsent_bytes;
    uint64_t acked_bytes; /* the total since the connection started */
    /* The time since the other side last sent data (last_data_ms), and since it last sent an ACK
     * (last_ack_ms). */
    uint32_t last_data_ms, last_ack_ms;
};

int zn_socket_open(int family);
void zn_socket_close(int fd);
/* setsockopt() of an int. A kernel may ignore it. */
void zn_socket_option(int fd, int level, int name, int value);

/* bind() and listen(). */
int zn_socket_listen(int fd, const union zn_address *at, int backlog);
int zn_socket_accept(int fd, union zn_address *from);
int zn_socket_connect(int fd, const union zn_address *to);
/* SO_ERROR: 0, or the errno with which connecting has failed. */
int zn_socket_error(int fd);
/* getsockname() and getpeername(). */
int zn_socket_addresses(int fd, union zn_address *here, union zn_address *there);

/* sendmsg(). `flags`: 0 or MSG_EOR. */
ssize_t zn_socket_send(int fd, struct iovec *pieces, int pieces_n, int flags);
ssize_t zn_socket_recv(int fd, void *data, size_t bytes);
void zn_socket_shutdown(int fd, int how);
/* SO_LINGER with a timeout of 0: closing discards unsent data, and resets the connection. */
void zn_socket_reset_on_close(int fd);

/* getsockopt() of TCP_INFO. Values that the kernel does not report are zero. */
struct zn_tcp_info zn_socket_info(int fd);
/* TIOCOUTQ: bytes that the other kernel has not acknowledged, sent or not; 0 if unknown. */
size_t zn_socket_unacked_bytes(int fd);

#endif
