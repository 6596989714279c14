/* SPDX-License-Identifier: MIT */
/*
 * The transport's own memory. Files, from the bottom:
 *
 *   envelope.c, output.c, flow.c    know nothing of connections
 *   parts.c         long messages between replicas
 *   connection.c    slots of connections: begin, send, leave, end
 *   listener.c      listening sockets; accepting
 *   dialer.c        connecting to peers
 *   security.c      which connections use keys, and whose
 *   receive.c       from the bytes of a connection to the sink
 *   transport.c     the public functions and the turn
 */
#ifndef ZN_TRANSPORT_INTERNAL_H
#define ZN_TRANSPORT_INTERNAL_H

#include "base/heap.h"
#include "base/list.h"
#include "base/rand.h"
#include "base/quota.h"
#include "keys/curve.h"
#include "os/address.h"
#include "transport/envelope.h"
#include "transport/output.h"
#include "transport/transport.h"

/* Limits apply to each role on its own. */
enum zn_role { ZN_ROLE_NONE, ZN_ROLE_UNAUTHENTICATED, ZN_ROLE_CLIENT, ZN_ROLE_REPLICA, ZN_ROLES };

enum zn_conn_state {
    ZN_CONN_FREE,
    ZN_CONN_CONNECTING, /* TCP */
    ZN_CONN_HANDSHAKE,  /* ZMTP */
    ZN_CONN_OPEN,
    ZN_CONN_LINGERING, /* sends its output; input is thrown away */
};

/* A connection. In a free slot only `number`, `state`, `dirty` and `links` have a meaning. */
struct zn_conn {
    zn_connection number; /* the slot, and how many connections had the slot before */
    enum zn_conn_state state;
    enum zn_role role;
    int fd;
    int peer;           /* of a dialled connection; -1: accepted */
    uint32_t events;    /* watched by epoll */
    bool dirty;         /* in zn_transport.dirty */
    bool silent;        /* while leaving: send nothing to the other side */
    uint64_t pinged_us; /* while a long frame came */
    uint64_t sampled_us; /* for lost packets */
    bool delimit;       /* the next message goes behind an empty frame */
    bool is_link;          /* of two replicas: long messages travel in parts */
    union zn_address address;
    struct zn_links links; /* of the list of strangers, or of free slots */
    uint32_t bucket;        /* of the owner; without a proved key of the address */
    bool readable;         /* waits in zn_transport.readers */
    struct zn_links reading;
    struct zn_timer timer; /* ends a handshake or a leave, or sends the next part; tag: the slot */
    struct zn_zmtp zmtp;
    struct zn_curve curve;         /* the keys of zmtp */
    struct zn_principal principal; /* proved by the key of the other side */

    uint8_t *held; /* the start of a frame: held_bytes of `wanted`, with room for held_room */
    size_t held_bytes, held_capacity, wanted;
    struct zn_envelope envelope; /* of the message under way */
    struct zn_envelopes envelopes;
    struct zn_output output;
    struct zn_chunks *chunks; /* NULL: there was no long message yet */
    size_t charged;         /* bytes of all this memory, counted in zn_transport.client_bytes */
};

/* The way to one peer. */
enum zn_dialer_state {
    ZN_DIALER_IDLE,
    ZN_DIALER_BACKOFF, /* the timer begins a round */
    ZN_DIALER_LOOKUP,
    ZN_DIALER_TRYING, /* the timer begins the next address */
};

struct zn_dialer {
    enum zn_dialer_state state;
    struct zn_timer timer; /* tag: slots_max + peer */
    uint64_t round_us;     /* when the round began */
    uint64_t backoff_us;   /* before the next round; 0: at once */
    uint64_t good_us;      /* when the peer was last proved to be right; 0: never */
    union zn_address addresses[ZN_ADDRESSES_MAX];
    int addresses_n, next;   /* each address is tried in every way, the first ways first */
    int attempts;               /* connections on their way, some perhaps of an earlier round */
    bool silent;             /* no address has answered in this round */
    enum zmqnet_cause cause; /* of the last failed address */
    int lookup_fd;           /* may outlast a round; -1: none */
    char address[ZN_HOST_MAX + 8];
};

/* The connections of an owner that have something to read. */
struct zn_reader {
    struct zn_list conns;
    struct zn_links links; /* in zn_transport.reading, while there are such connections */
    size_t quantum_bytes;    /* read at once, so that it takes about ZN_QUANTUM_US */
    uint64_t turn;         /* the last one in which something was read */
    uint64_t busy_until_us;
};

#define ZN_LISTENERS_MAX 2 /* localhost has an address of each family */

struct zn_listeners {
    int fds[ZN_LISTENERS_MAX], n;
    bool open; /* other machines can reach an address */
};

struct zn_transport {
    struct zn_transport_config config;
    char listen[ZN_ENDPOINT_MAX + 1]; /* config.listen points here: a move reads it again */
    int epoll_fd;                     /* -1: not begun */
    uint64_t now_us;
    struct zn_rand rand;
    struct zn_heap timers;

    struct zn_conn *conns;
    uint32_t slots_max, slots_used;
    uint32_t roles[ZN_ROLES];       /* how many connections have each role */
    struct zn_list free, unauthenticated; /* the strangers by age */
    uint32_t *dirty, dirty_n;       /* slots with something to send */
    size_t client_bytes;            /* memory of strangers and clients */
    struct zn_hash quota_hash;
    struct zn_quotas clients; /* connections of clients */
    struct zn_reader readers[ZN_QUOTA_BUCKETS];
    struct zn_list reading; /* these shares take turns */
    uint64_t turn, contended_until_us;
    uint32_t last_bucket;
    bool heard;  /* a replica, in this turn */
    bool waited; /* busy owners, in the last turn */

    struct zn_listeners listeners;
    struct zn_listeners next;     /* at our address in the next peers file; not watched yet */
    struct zn_timer listen_timer; /* tag: slots_max + ZN_REPLICAS_MAX */

    struct zn_dialer dialers[ZN_REPLICAS_MAX];
    uint64_t black_holes[ZN_SMALL_PATHS_MAX]; /* zn_address_owner() of the other side */
    uint32_t black_holes_n;                   /* found so far; the last ones are remembered */

    zn_connection last_read; /* 0: the last recv() found no bytes */
    uint32_t expected_n;     /* turns since epoll was asked */

    struct zn_conn *reserved; /* between reserve and commit */
    size_t reserved_bytes;
    struct zn_zmtp_input input;
    uint8_t buffer[ZN_READ_BYTES];
};

/* Tokens of epoll events, and tags of timers. Numbers below these are slots of connections. */
static inline uint32_t zn_token_dial(const struct zn_transport *t, int peer)
{
    return t->slots_max + (uint32_t)peer;
}
static inline uint32_t zn_token_listener(const struct zn_transport *t, int i)
{
    return t->slots_max + ZN_REPLICAS_MAX + (uint32_t)i;
}
/* A connection before its handshake is done. */
static inline bool zn_conn_is_new(const struct zn_conn *c)
{
    return c->state == ZN_CONN_CONNECTING || c->state == ZN_CONN_HANDSHAKE;
}

/* ---- parts.c ---- */

struct zn_chunks *zn_parts_of(struct zn_conn *c);
/* Sends short messages, then parts. */
bool zn_parts_send(struct zn_transport *t, struct zn_conn *c);
/* Do bytes wait for room in the kernel? */
bool zn_parts_want_room(const struct zn_conn *c);
/* The message leaves behind the others in the queue of a pair. False: the connection has ended for want of memory. */
bool zn_parts_queue(struct zn_transport *t, struct zn_conn *c, const struct zn_msg *msg);
void zn_parts_free(struct zn_conn *c);

/* ---- connection.c ---- */

/* For a connection or a listener: accepted connections inherit the options. */
void zn_conn_options(int fd);
/* Not NULL if large packets are lost on the way to this address. Set it to 0 if nothing at all arrives there. */
uint64_t *zn_conn_find_black_hole(struct zn_transport *t, const union zn_address *to);

/* NULL: the connection is not open, or not any more. */
static inline struct zn_conn *zn_conn_find(const struct zn_transport *t, zn_connection number)
{
    struct zn_conn *c = &t->conns[zn_conn_slot(number)];
    return c->number == number && c->state == ZN_CONN_OPEN ? c : NULL;
}
/* Gives the descriptor a slot. peer -1: accepted. `key`: the key of a dialled peer, or NULL. Returns NULL if no slot
 * is free or epoll has failed; then `fd` is closed. */
struct zn_conn *zn_conn_open(struct zn_transport *t, int fd, int peer,
                              const union zn_address *address, const uint8_t *key);
void zn_conn_set_role(struct zn_transport *t, struct zn_conn *c, enum zn_role role);
/* Takes the connection from its reader. */
void zn_conn_clear_readable(struct zn_transport *t, struct zn_conn *c);
/* Closes the descriptor and frees the slot. */
void zn_conn_close(struct zn_transport *t, struct zn_conn *c);
/* The same after the loss of the connection. Tells the sink if the connection was open, and the dialer if not. */
void zn_conn_lost(struct zn_transport *t, struct zn_conn *c);
/* Sends the rest of the output, says goodbye, and ends when the other side has closed, or after
 * ZN_CONN_LINGER_US. `silent`: sends nothing during this time. */
void zn_conn_linger(struct zn_transport *t, struct zn_conn *c, bool silent);
/* A part of a long message has come: tells the sink, and from time to time the other side. */
void zn_conn_report_progress(struct zn_transport *t, struct zn_conn *c);
static inline void zn_sink_emit(struct zn_transport *t, struct zn_event event)
{
    t->config.sink.event(t->config.sink.arg, &event);
}
/* Counts a refusal with the address of the other side. */
void zn_conn_refused(struct zn_transport *t, const struct zn_conn *c, enum zn_refusal why);
/* Counts the connection's memory. False: all clients together hold too much, and this client more
 * than its share. */
bool zn_conn_charge(struct zn_transport *t, struct zn_conn *c);
/* For want of memory the connection cannot go on. epoll will report its end. */
void zn_conn_abort(struct zn_conn *c);
/* The connection has something to send in the next flush. */
void zn_conn_dirty(struct zn_transport *t, struct zn_conn *c);
/* Adds the answer in t->input, a part of a handshake or a PING or PONG, to the output. */
void zn_conn_answer(struct zn_transport *t, struct zn_conn *c);
/* Sends as much as the kernel takes. */
void zn_send_flush(struct zn_transport *t, struct zn_conn *c);

/* ---- listener.c ---- */

int zn_listener_open(struct zn_transport *t, const struct zmqnet_replica *self,
                     struct zmqnet_diag *diag);
/* Closes the old listeners if there are new ones, which accept from now on. */
void zn_listener_change(struct zn_transport *t);
void zn_listener_close(struct zn_transport *t);
/* Whether connections are accepted. False: epoll has failed. */
bool zn_listener_watch(struct zn_transport *t, bool watch);
void zn_listener_accept(struct zn_transport *t, int i);

/* ---- dialer.c ---- */

void zn_dialer_timer(struct zn_transport *t, int peer);
void zn_dialer_resolved(struct zn_transport *t, int peer);
void zn_dialer_end_lookup(struct zn_transport *t, struct zn_dialer *d);
/* The peers file has another address for this peer, another peer, or none. */
void zn_dialer_relocated(struct zn_transport *t, int peer);
/* A dialled connection is open. Ends the other tries at the same peer. */
void zn_dialer_opened(struct zn_transport *t, struct zn_conn *c);
/* TCP is connected. False: not yet, or the connection has failed and is gone. */
bool zn_dialer_connected(struct zn_transport *t, struct zn_conn *c);
/* Ends a dialled connection that has failed before it was open. */
void zn_dialer_lost(struct zn_transport *t, struct zn_conn *c, enum zmqnet_cause cause);

/* ---- security.c ---- */

/* A peer is dialled with each of its keys, way 0 and perhaps 1, and then perhaps without a key: NULL. False: there is
 * no such way. */
bool zn_security_dial_key(const struct zn_transport *t, int peer, int option, const uint8_t **key);
/* Begins the handshake. `their_key`: when dialling, the key of the way. */
void zn_security_begin(struct zn_transport *t, struct zn_conn *c, const uint8_t *their_key);
/* After the handshake: finds the owner of the other side's key. Returns why the connection is refused, or
 * ZN_REFUSED_NOT. */
enum zn_refusal zn_security_admit(struct zn_transport *t, struct zn_conn *c);
/* Why the handshake of a connection that we dialled may have failed. */
enum zmqnet_cause zn_security_cause(const struct zn_conn *c);

/* ---- receive.c ---- */

/* Reads at most *left bytes and subtracts the number from *left. */
void zn_receive(struct zn_transport *t, struct zn_conn *c, size_t *left);
/* A client's or stranger's connection has something to read. */
void zn_receive_later(struct zn_transport *t, struct zn_conn *c);
/* Reads these connections: a piece of one owner, then of the next, for about ZN_TURN_CLIENTS_US. The rest follows in the
 * next turn. `since_us`: now. */
void zn_receive_clients(struct zn_transport *t, uint64_t since_us);

#endif
