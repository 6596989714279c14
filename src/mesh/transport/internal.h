/* SPDX-License-Identifier: MIT */
/*
 * The state of the transport, composed of the structs of its modules. Private to mesh/transport/.
 *
 * Each file calls only files further down; `make tidy` enforces the order.
 *
 *   transport.c   open, close, update; dispatches the events and timers of a turn
 *   receive.c     from the bytes of a connection to the sink; fairness between clients
 *   send.c        from a message to the bytes of a connection; backpressure
 *   listener.c    listening sockets; accepting
 *   admission.c   which hosts may be clients without a key
 *   dialer.c      connecting to peers
 *   local.c       asks the replica at a local socket for its peers file
 *   exchange.c    one message and its answer, without a node; connecting to a local socket
 *   mtu_probe.c   whether a path still loses large packets
 *   security.c    authenticates connections by their keys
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
    /* A copy of the listen address, which config.listen points to. A later rebind needs it. */
    char listen[ZN_ENDPOINT_MAX + 1];
    int epoll_fd; /* -1 until zn_transport_begin() */
    uint64_t now_us;
    struct zn_rand rand;
    struct zn_heap timers;

    struct zn_conn *conns;
    uint32_t slots_max, slots_used;
    uint32_t roles[ZN_ROLES]; /* how many connections have each role */
    /* The unused connection slots; and the unauthenticated connections, oldest first, which is the
     * order of their eviction. */
    struct zn_list free, unauthenticated;
    /* the slots of the connections that have output to flush */
    uint32_t *dirty, dirty_n;
    uint64_t load_bytes; /* the traffic since the last zn_transport_take_load() */
    /* The memory of all connections except the connections of replicas. */
    size_t client_bytes;
    size_t client_bytes_max;
    struct zn_scale scale;
    struct zn_hash quota_hash;
    struct zn_quotas clients; /* the number of client connections in each quota bucket */
    struct zn_receiver readers[ZN_QUOTA_BUCKETS];
    struct zn_list reading; /* the buckets with readable connections, which are read round-robin */
    uint64_t turn, contended_until_us;
    uint32_t last_bucket;
    /* A replica's connection was read in this turn. Busy clients then skip the turn, so that they
     * do not delay the traffic between replicas. */
    bool heard;
    /* Busy clients were skipped in the last turn, so they must not be skipped again in this
     * turn. */
    bool waited;

    struct zn_listeners listeners;
    /* Listeners at our address in the next peers file; epoll does not watch them yet. */
    struct zn_listeners next;
    /* The listening local sockets, one for each data directory. Their numbers as listeners begin at
     * ZN_LISTENERS_MAX. */
    int local_fds[ZN_RAFT_LOGS_MAX], locals_n;
    /* Resumes accepting after a pause. Its tag is slots_max + ZN_REPLICAS_MAX. */
    struct zn_timer listen_timer;

    struct zn_dialer dialers[ZN_REPLICAS_MAX];
    /* The zn_address_owner() of each remote address whose path drops large packets. */
    uint64_t black_holes[ZN_SMALL_PATHS_MAX];
    /* How many black holes were ever found. `black_holes` is a ring, in which a new entry
     * overwrites the oldest. */
    uint32_t black_holes_n;

    /* The connection that was read last; 0: the last recv() returned no data. */
    zn_connection last_read;
    /* Consecutive turns in which zn_transport_expect() has replaced epoll. */
    uint32_t expected_n;

    /* The connection between zn_transport_reserve() and zn_transport_commit(). */
    struct zn_conn *reserved;
    size_t reserved_bytes;
    struct zn_zmtp_input input;
    uint8_t buffer[ZN_READ_BYTES];
};

/* Return the number that identifies a dialer or a listener in epoll events and timer tags. Numbers
 * below slots_max identify connection slots. */
static inline uint32_t zn_token_dial(const struct zn_transport *t, int peer)
{
    return t->slots_max + (uint32_t)peer;
}
static inline uint32_t zn_token_listener(const struct zn_transport *t, int i)
{
    return t->slots_max + ZN_REPLICAS_MAX + (uint32_t)i;
}

/* Returns the connection with this number, or NULL if it is not open. */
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
