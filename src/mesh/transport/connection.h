/* SPDX-License-Identifier: MIT */
/* One TCP connection. */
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

/* Limits apply to each role on its own. */
enum zn_role { ZN_ROLE_NONE, ZN_ROLE_UNAUTHENTICATED, ZN_ROLE_CLIENT, ZN_ROLE_REPLICA, ZN_ROLES };

enum zn_conn_state {
    ZN_CONN_FREE,
    ZN_CONN_CONNECTING, /* TCP */
    ZN_CONN_HANDSHAKE,  /* ZMTP */
    ZN_CONN_OPEN,
    ZN_CONN_LINGERING, /* flushes its output and discards input */
};

/* A connection. In a free slot only `number`, `state`, `dirty` and `links` have a meaning. */
struct zn_conn {
    zn_connection number; /* the slot and its generation */
    enum zn_conn_state state;
    enum zn_role role;
    int fd;
    int peer;            /* of a dialled connection; -1: accepted */
    uint32_t events;     /* watched by epoll */
    bool dirty;          /* in zn_transport.dirty */
    bool silent;         /* while lingering: send nothing */
    uint64_t pinged_us;  /* the last ZMTP PING, while a long frame arrives */
    uint64_t sampled_us; /* the last check for an MTU black hole */
    bool delimit;        /* the next message is preceded by an empty frame */
    bool is_link;        /* between two replicas: long messages travel in chunks */
    union zn_address address;
    struct zn_links links; /* in zn_transport.unauthenticated or .free */
    uint32_t bucket;       /* the quota of the owner: its key, or else its address */
    bool readable;         /* waits in zn_transport.readers */
    struct zn_links reading;
    struct zn_timer timer; /* handshake timeout, linger timeout or next chunk; tag: the slot */
    struct zn_zmtp zmtp;
    struct zn_curve curve;         /* the keys of zmtp */
    struct zn_principal principal; /* proved by the key of the other side */

    uint8_t *held; /* a partial frame: held_bytes of `wanted` */
    size_t held_bytes, held_capacity, wanted;
    struct zn_envelope envelope; /* of the message in progress */
    struct zn_envelopes envelopes;
    struct zn_output output;
    struct zn_chunks *chunks; /* NULL: there was no long message yet */
    size_t charged;           /* bytes of all this memory, counted in zn_transport.client_bytes */
};

/* A connection before its handshake is done. */
static inline bool zn_conn_is_new(const struct zn_conn *c)
{
    return c->state == ZN_CONN_CONNECTING || c->state == ZN_CONN_HANDSHAKE;
}

/* A connection that we dialled, before its handshake is done. It belongs to the dialer. */
static inline bool zn_conn_is_dial_attempt(const struct zn_conn *c)
{
    return c->peer >= 0 && zn_conn_is_new(c);
}

/* Sets the socket options of a connection, or of a listener, whose connections inherit them. */
void zn_conn_options(int fd);
/* The entry of this address if its path drops large packets, or NULL. Set it to 0 to forget it. */
uint64_t *zn_conn_find_black_hole(struct zn_transport *t, const union zn_address *to);
/* Large packets do arrive there. A connection that was dialled with a small MSS keeps it. */
void zn_conn_forget_black_hole(struct zn_transport *t, const union zn_address *to);
/* Resets the connection if its path drops large packets. */
void zn_conn_check_black_hole(struct zn_transport *t, struct zn_conn *c);

/* Gives the descriptor a slot; zn_security_begin() must follow. peer -1: accepted. Closes `fd` and
 * returns NULL if no slot is free or epoll fails. */
struct zn_conn *zn_conn_open(struct zn_transport *t, int fd, int peer,
                             const union zn_address *address);
void zn_conn_set_role(struct zn_transport *t, struct zn_conn *c, enum zn_role role);
/* Removes the connection from its reader's list. */
void zn_conn_clear_readable(struct zn_transport *t, struct zn_conn *c);
/* Closes the descriptor and frees the slot. */
void zn_conn_close(struct zn_transport *t, struct zn_conn *c);
/* Closes a lost connection, and notifies the sink if it was open. Not for a dial attempt: see
 * zn_dialer_abort(). */
void zn_conn_lost(struct zn_transport *t, struct zn_conn *c);
/* Flushes the output, sends FIN, and closes when the other side has, or after ZN_CONN_LINGER_US.
 * `silent`: sends nothing during this time. */
void zn_conn_linger(struct zn_transport *t, struct zn_conn *c, bool silent);
/* Part of a long message has arrived: notifies the sink, and periodically the sender. */
void zn_conn_report_progress(struct zn_transport *t, struct zn_conn *c);

/* Counts a refusal with the address of the other side. */
void zn_conn_refused(struct zn_transport *t, const struct zn_conn *c, enum zn_refusal why);
/* Accounts for the connection's memory. Returns false if all clients together hold too much, and
 * this one exceeds its quota. */
bool zn_conn_charge(struct zn_transport *t, struct zn_conn *c);
/* Shuts the socket down for lack of memory. epoll will report the loss. */
void zn_conn_abort(struct zn_conn *c);
/* The connection has something to send in the next flush. */
void zn_conn_dirty(struct zn_transport *t, struct zn_conn *c);
/* Appends the ZMTP answer in t->input (handshake, PING or PONG) to the output. */
void zn_conn_answer(struct zn_transport *t, struct zn_conn *c);
/* The state for long messages, allocated on first use; NULL: out of memory. */
struct zn_chunks *zn_conn_chunks(struct zn_conn *c);

#endif
