/* SPDX-License-Identifier: MIT */
/*
 * Simulates the parts of TCP that a program can observe.
 *
 *   send() -> unsent -> (the machine's link) -> in_flight -> (latency) -> peer's unread -> recv()
 *
 * The connections of a machine share its link, segment by segment. A segment that meets a partition
 * or a machine without power is retransmitted with backoff, and holds up those behind it, until the
 * connection times out. The three queues together are bounded, so a reader that stops fills the
 * sender's buffer. Acknowledgements take no time and are never lost. With `ack_delay_ms`, a machine
 * acknowledges only every second full packet at once. It acknowledges the rest with its own next
 * segment, or after that delay.
 */
#ifndef ZN_SIM_KERNEL_TCP_H
#define ZN_SIM_KERNEL_TCP_H

#include "sim/kernel/descriptor.h"

#define SIM_SEGMENT_BYTES_MAX (16u << 10)
#define SIM_MSS_BYTES 1448u /* a segment here stands for several packets of this size */

enum sim_segment_kind { SIM_SYN, SIM_SYN_ACK, SIM_DATA, SIM_FIN, SIM_RST };

struct sim_segments {
    struct sim_segment *first, *last;
    size_t bytes;
};

enum sim_tcp_state {
    SIM_TCP_NEW,
    SIM_TCP_LISTENING,
    SIM_TCP_CONNECTING,
    SIM_TCP_ESTABLISHED,
    /* Closed by the program, a reset or a timeout. Incoming data is answered with RST. */
    SIM_TCP_CLOSED,
};

/* A socket. It stays valid after it is closed, because segments from it and to it may still be in
 * flight. */
struct sim_socket {
    struct sim_descriptor descriptor;
    struct sim_socket *next; /* in the list of all sockets */
    enum sim_tcp_state state;
    /* The errno with which the connection has failed. It is kept until the program has seen it. */
    int error;
    struct sim_machine *machine, *remote;
    /* IPv4 addresses in host order. A listener may have INADDR_ANY. */
    uint32_t address, remote_address;
    uint16_t port, remote_port;
    /* The directory of a local socket that listens there or connects there, or NULL. */
    const struct sim_inode *directory;
    struct sim_socket *peer;
    struct sim_socket *backlog; /* at a listener, the list of connections to accept */

    struct sim_segments unsent, in_flight, unread;
    struct sim_event transmit, arrive;
    bool fin_sent, fin_received, reset_on_close;
    size_t unsent_max; /* TCP_NOTSENT_LOWAT */
    struct {
        /* Bytes that have arrived at the peer, and that the peer has not acknowledged yet. */
        size_t bytes;
        uint64_t since_us;
        /* How much delayed acknowledgements add to the estimate of the round-trip time. */
        uint32_t smoothed_us;
        struct sim_event timeout;
    } delayed_ack;
    struct {
        uint32_t retransmits, rtt_us;
        uint64_t acked_bytes, heard_us;
    } stats;
};

struct sim_socket *sim_tcp_new(struct sim_machine *machine);
/* Returns the socket that listens on this port, or NULL if there is none. The address INADDR_ANY
 * matches every listener, and so does a `directory` of NULL. */
struct sim_socket *sim_tcp_listener(const struct sim_machine *machine, uint32_t address,
                                    uint16_t port, const struct sim_inode *directory);
/* Returns how many more bytes the socket can accept now. */
size_t sim_tcp_window(const struct sim_socket *s);
void sim_tcp_send(struct sim_socket *s, enum sim_segment_kind kind, const void *data, size_t bytes);
size_t sim_tcp_read(struct sim_socket *s, uint8_t *data, size_t bytes);
/* Sends FIN, unless it has been sent already. */
void sim_tcp_finish(struct sim_socket *s);
void sim_tcp_close(struct sim_socket *s);

/* Injects a fault that resets about half of the machine's connections, like a firewall that forgets
 * them. */
void sim_tcp_reset_some(const struct sim_machine *machine);

#endif
