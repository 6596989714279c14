/* SPDX-License-Identifier: MIT */
/* One connection, over TCP or a local socket. */
#ifndef ZN_MESH_TRANSPORT_CONNECTION_H
#define ZN_MESH_TRANSPORT_CONNECTION_H

#include "base/heap.h"
#include "base/list.h"
#include "mesh/curve/curve.h"
#include "mesh/transport/chunks.h"
#include "mesh/transport/envelope.h"
#include "mesh/transport/output.h"
#include "mesh/transport/transport.h"
#include "os/address.h"

/* Who is at the other end of a connection. Each role has its own limits. */
enum zn_role { ZN_ROLE_NONE, ZN_ROLE_UNAUTHENTICATED, ZN_ROLE_CLIENT, ZN_ROLE_REPLICA, ZN_ROLES };

enum zn_conn_state {
    ZN_CONN_FREE,
    ZN_CONN_CONNECTING, /* in the TCP handshake */
    ZN_CONN_HANDSHAKE,  /* in the ZMTP handshake */
    ZN_CONN_OPEN,
    ZN_CONN_LINGERING, /* flushes its output and discards input */
};

/* A message that waits for the decision about its connection (zn_transport_defer()). */
struct zn_deferred_message {
    struct zn_deferred_message *next;
    zn_return_address from;
    size_t bytes;
    uint8_t data[];
};

/* While a connection has deferred messages, it is open, but is not read. */
struct zn_deferred {
    struct zn_deferred_message *first, *last;
    size_t memory;
    uint64_t since_us; /* when the first message arrived */
};

/* A connection. In a free slot only `number`, `state`, `dirty` and `links` have a meaning. */
struct zn_conn {
    /* The connection's id: its slot in the low bits, and above them a count of the slot's
     * reuses. */
    zn_connection number;
    enum zn_conn_state state;
    enum zn_role role;
    int fd;
    int peer;        /* the peer that we dialled; -1: an accepted connection */
    uint32_t events; /* the events that epoll watches for */
    /* The connection has output for the next flush, and is listed in zn_transport.dirty. */
    bool dirty;
    /* In the state LINGERING: do not send a FIN either. A refused libzmq socket reconnects only
     * after a silent refusal (mesh/zmtp/zmtp.h). */
    bool silent;
    /* When we last sent a ZMTP PING while receiving a long frame. These pings show the sender that
     * we are alive, although we cannot answer yet. */
    uint64_t pinged_us;
    uint64_t sampled_us; /* when we last checked for an MTU black hole */
    /* The next message must be preceded by an empty frame. Set for the first message on a
     * connection that we dialled. */
    bool delimit;
    bool is_link; /* the connection joins two replicas, so long messages travel in chunks */
    union zn_address address;
    struct zn_links links; /* links in zn_transport.unauthenticated or zn_transport.free */
    /* The quota bucket of the owner, which is the remote key, or without keys the remote
     * address. */
    uint32_t bucket;
    /* The connection has input, and waits in zn_transport.readers for its owner's turn to be
     * read. */
    bool readable;
    struct zn_links reading;
    /* Fires when the handshake times out, when lingering ends, when the next chunk may be sent, or
     * when its admission may have been decided. Its tag is the connection's slot. */
    struct zn_timer timer;
    struct zn_zmtp zmtp;
    struct zn_curve curve;         /* the CURVE state, which zmtp.keys points to */
    struct zn_principal principal; /* the remote side, as authenticated by its key */
    enum zn_admission admission;
    struct zn_deferred deferred;

    uint8_t *held; /* a partial frame, of which held_bytes out of `wanted` bytes have arrived */
    size_t held_bytes, held_capacity, wanted;
    struct zn_envelope envelope; /* the envelope of the message that is arriving */
    struct zn_envelopes envelopes;
    struct zn_output output;
    struct zn_chunks *chunks; /* NULL: there was no long message yet */
    /* The bytes that this connection's buffers are charged in zn_transport.client_bytes. */
    size_t charged;
};

/* Returns whether the connection has yet to complete its handshake. */
static inline bool zn_conn_is_new(const struct zn_conn *c)
{
    return c->state == ZN_CONN_CONNECTING || c->state == ZN_CONN_HANDSHAKE;
}

/* Returns whether we dialled the connection, and it has yet to complete its handshake. Such a
 * connection belongs to the dialer. */
static inline bool zn_conn_is_dial_attempt(const struct zn_conn *c)
{
    return c->peer >= 0 && zn_conn_is_new(c);
}

/* Sets the socket options of a connection, or of a listener, whose connections inherit them. */
void zn_conn_options(int fd);
/* Returns the address's entry in zn_transport.black_holes if the path to it drops large packets,
 * and otherwise NULL. Set the entry to 0 to forget the black hole. */
uint64_t *zn_conn_find_black_hole(struct zn_transport *t, const union zn_address *to);
/* Records that large packets do reach this address. A connection that was dialled with a small MSS
 * keeps that MSS. */
void zn_conn_forget_black_hole(struct zn_transport *t, const union zn_address *to);
/* Resets the connection if its path drops large packets. */
void zn_conn_check_black_hole(struct zn_transport *t, struct zn_conn *c);

/* Allocates a connection slot for the descriptor; the caller must then call zn_security_begin().
 * `peer` is -1 for an accepted connection. Closes `fd` and returns NULL if no slot is free or epoll
 * fails. */
struct zn_conn *zn_conn_open(struct zn_transport *t, int fd, int peer,
                             const union zn_address *address);
void zn_conn_set_role(struct zn_transport *t, struct zn_conn *c, enum zn_role role);
/* Removes the connection from the list of its owner's connections that wait to be read
 * (zn_transport.readers). */
void zn_conn_clear_readable(struct zn_transport *t, struct zn_conn *c);
/* Closes the descriptor and frees the slot. */
void zn_conn_close(struct zn_transport *t, struct zn_conn *c);
/* Closes a lost connection, and notifies the sink if it was open. Not for a dial attempt: see
 * zn_dialer_abort(). */
void zn_conn_lost(struct zn_transport *t, struct zn_conn *c);
/* Flushes the output and sends FIN. Closes the connection when the other side has closed it, or
 * after ZN_CONN_LINGER_US. If `silent` is set, nothing is sent during this time. */
void zn_conn_linger(struct zn_transport *t, struct zn_conn *c, bool silent);
/* Reports that part of a long message has arrived. Notifies the sink, and at most every ZN_PING_US
 * sends a ZMTP PING, which shows the sender that we are alive. */
void zn_conn_report_progress(struct zn_transport *t, struct zn_conn *c);

/* Reports to the sink that this connection or one of its messages was refused, with the reason and
 * the remote address. */
void zn_conn_refused(struct zn_transport *t, const struct zn_conn *c, enum zn_refusal why);
/* Updates the memory that the connection is charged for. Returns false if all clients together use
 * too much memory, and this connection exceeds its quota. */
bool zn_conn_charge(struct zn_transport *t, struct zn_conn *c);
/* Shuts the socket down for lack of memory. epoll will report the loss. */
void zn_conn_abort(struct zn_conn *c);
/* Marks the connection as having output for the next flush. */
void zn_conn_dirty(struct zn_transport *t, struct zn_conn *c);
/* Appends the ZMTP answer in t->input (handshake, PING or PONG) to the output. */
void zn_conn_answer(struct zn_transport *t, struct zn_conn *c);
/* Returns the connection's state for long messages, which is allocated on first use. Returns NULL
 * if out of memory. */
struct zn_chunks *zn_conn_chunks(struct zn_conn *c);

#endif
