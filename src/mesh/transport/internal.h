/* SPDX-License-Identifier: MIT */
/*
 * The state of the transport, composed of the structs of its modules. Private to transport/.
 *
 * Each file calls only files further down; `make tidy` enforces the order.
 *
 *   transport.c   open, close, update; dispatches the events and timers of a turn
 *   receive.c     from the bytes of a connection to the sink; fairness between clients
 *   send.c        from a message to the bytes of a connection; backpressure
 *   listener.c    listening sockets; accepting
 *   dialer.c      connecting to peers
 *   mtu_probe.c   whether a path still loses large packets
 *   security.c    which connections use keys, and whose
 *   connection.c  the life cycle, role and memory of a connection
 *   chunks.c      splits and reassembles long messages
 *   flow.c        paces chunks
 *   output.c      the send buffer
 *   envelope.c    routing frames, stored for the answer
 */
#ifndef ZN_MESH_TRANSPORT_INTERNAL_H
#define ZN_MESH_TRANSPORT_INTERNAL_H

#include "base/heap.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/quota.h"
#include "base/rand.h"
#include "mesh/transport/connection.h"
#include "mesh/transport/dialer.h"
#include "mesh/transport/limits.h"
#include "mesh/transport/listener.h"
#include "mesh/transport/receive.h"
#include "mesh/transport/transport.h"

struct zn_transport {
    struct zn_transport_config config;
    char listen[ZN_ENDPOINT_MAX + 1]; /* config.listen points here, for a rebind */
    int epoll_fd;                     /* -1: not begun */
    uint64_t now_us;
    struct zn_rand rand;
    struct zn_heap timers;

    struct zn_conn *conns;
    uint32_t slots_max, slots_used;
    uint32_t roles[ZN_ROLES];             /* how many connections have each role */
    struct zn_list free, unauthenticated; /* the latter oldest first */
    uint32_t *dirty, dirty_n;             /* slots with something to send */
    uint64_t load_bytes;                  /* for zn_transport_take_load() */
    size_t client_bytes;                  /* memory of all connections but those of replicas */
    size_t client_bytes_max;
    struct zn_scale scale;
    struct zn_hash quota_hash;
    struct zn_quotas clients; /* connections of clients */
    struct zn_receiver readers[ZN_QUOTA_BUCKETS];
    struct zn_list reading; /* these buckets are read round-robin */
    uint64_t turn, contended_until_us;
    uint32_t last_bucket;
    bool heard;  /* a replica was read in this turn */
    bool waited; /* busy owners were skipped in the last turn */

    struct zn_listeners listeners;
    struct zn_listeners next;     /* at our address in the next peers file; not watched yet */
    struct zn_timer listen_timer; /* tag: slots_max + ZN_REPLICAS_MAX */

    struct zn_dialer dialers[ZN_REPLICAS_MAX];
    uint64_t black_holes[ZN_SMALL_PATHS_MAX]; /* zn_address_owner() of the other side */
    uint32_t black_holes_n;                   /* ever found; the array is a ring */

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

/* NULL: the connection is not open, or not any more. */
static inline struct zn_conn *zn_conn_find(const struct zn_transport *t, zn_connection number)
{
    struct zn_conn *c = &t->conns[zn_conn_slot(number)];
    return c->number == number && c->state == ZN_CONN_OPEN ? c : NULL;
}

static inline void zn_sink_emit(struct zn_transport *t, struct zn_event event)
{
    t->config.sink.event(t->config.sink.arg, &event);
}

#endif
