/* SPDX-License-Identifier: MIT */
/*
 * The state of the mesh, composed of the structs of its modules. Private to mesh/core/.
 *
 * Each file calls only files further down; `make tidy` enforces the order.
 *
 *   mesh.c             opens and closes the mesh, dispatches events
 *   reconfigure.c      switches to a different peers file
 *   flush.c            sends queued requests and answers at the end of a turn
 *   recv_request.c     incoming requests: authorization, the handler, its answers
 *   drain.c            announces a shutdown to peers and clients
 *   trace.c            the steps of one message
 *   recv_reply.c       incoming replies
 *   legacy.c           a peer that is the legacy program
 *   deadline.c         retries and expiry of calls
 *   call.c             starts calls, and evicts old ones when the table is full
 *   quorum.c           completes calls: failover, quorum, receipt
 *   isolation.c        stops or delays the calls that were in a crashed process
 *   coordinator.c      a client's choice of coordinator
 *   link.c             the single connection to each peer
 *   handshake.c        writes and validates HELLOs
 *   peer.c             the state of each peer
 *   dedup.c            the dedup table: known ids, their answers, low watermarks
 *   delivery.c         a call at one peer; the queue and in-flight limit of each peer
 *   crashes.c          which processes have crashed, and which may get a call
 *   call_table.c       allocates and finds calls
 *   status.c           status reports
 *   reachability.c     the link states that peers report
 *   actions.c          actions, notifications and counters
 *   failure_detector.c the failure detector
 *
 * A slot is an index into a preallocated table; ZN_NONE is no slot. The memory of a slot is first
 * touched when the slot is used, so that a small mesh stays small.
 */
#ifndef ZN_MESH_CORE_INTERNAL_H
#define ZN_MESH_CORE_INTERNAL_H

#include "base/heap.h"
#include "base/limits.h"
#include "base/rand.h"
#include "base/set.h"
#include "mesh/core/actions.h"
#include "mesh/core/call_table.h"
#include "mesh/core/crashes.h"
#include "mesh/core/dedup.h"
#include "mesh/core/drain.h"
#include "mesh/core/isolation.h"
#include "mesh/core/limits.h"
#include "mesh/core/mesh.h"
#include "mesh/core/peer.h"
#include "mesh/core/reachability.h"
#include "mesh/core/reconfigure.h"
#include "mesh/core/status.h"
#include "mesh/core/trace.h"

#define ZN_NONE UINT32_MAX
static_assert(ZN_NONE == ZN_LIST_NONE && ZN_NONE == ZN_INDEX_NONE, "one word for no slot");

/* The mesh passes through these phases in order, and never returns to an earlier phase. */
enum zn_phase {
    ZN_PHASE_OPENED, /* no event yet */
    ZN_PHASE_RUNNING,
    ZN_PHASE_DRAINING, /* accepts no new calls or requests */
    ZN_PHASE_CLOSING,  /* all calls are settled */
    ZN_PHASE_LEFT,     /* has sent BYE */
};

struct zn_mesh {
    struct zn_mesh_config limits;
    /* The current peers file, rearranged by zn_peers_place() so that each replica's index in it
     * equals the replica's slot in `peers`. */
    const zmqnet_peers *peer_file;
    struct zn_name *names;
    const char *self_name;
    uint32_t n;         /* the number of peer slots, and so the length of a row of deliveries */
    uint32_t members_n; /* the number of replicas in the peers file */
    /* These two members keep majorities overlapping while a new peers file is rolled out
     * (reconfigure.c). last_names_hash identifies the replicas of the previous file. As long as a
     * connected peer reports that hash, a broadcast to a majority needs at least intersecting_n
     * acks, which overlap every majority of the previous file. */
    uint64_t last_names_hash;
    uint32_t intersecting_n;
    int self, via_only;
    uint64_t incarnation;
    uint64_t hello_number; /* the number of the last HELLO that we sent */
    struct zn_rand rand;
    struct zn_hash quota_hash;

    uint64_t opened_us, now_us;
    enum zn_phase phase;
    struct zn_heap heap;
    struct zn_actions *out; /* the actions of the current step */
    const char *address;    /* zn_event.address of the current step */
    size_t out_max;

    struct zn_peer peers[ZN_REPLICAS_MAX];
    /* The connection to each peer; 0 unless the peer's link is in the state HELLO_SENT or OPEN. */
    zn_connection link_connections[ZN_REPLICAS_MAX];
    struct zn_set queued; /* peers whose queues may contain deliveries */
    /* Client only: the replicas to which this client has sent calls. Each of them gets a BYE when
     * the client closes. */
    struct zn_set submitted;
    /* Client only: until when coordinators may still forward this client's messages. The client's
     * BYE asks the replicas to remember its ids until then. */
    uint64_t stragglers_until_us;
    /* The peers that this replica pings every ZN_WATCH_US. In a large mesh idle peers are pinged
     * rarely, so each replica watches a few peers to detect their failure quickly. */
    struct zn_set watched;
    /* Peers found to be silent, and not yet reported to the other replicas. */
    struct zn_set silent;
    struct zn_rate_limit silent_reports; /* limits the rate of reports about silent peers */

    struct zn_call_table calls;
    struct zn_crashes crashes;
    struct zn_isolation isolation;
    struct zn_dedup dedup;
    struct zn_origins origins;
    struct zn_drain drain;
    struct zn_trace trace; /* recent steps of messages, for `zmqnet trace`; only in replicas */

    struct zn_counts counts;
    struct zn_last_notification unknown_notified;
    /* Limits notifications about deliveries that were not acked. */
    struct zn_rate_limit failed_notified;
    /* Failed deliveries that were suppressed since the last DELIVERY_FAILED notification. */
    uint64_t failed_suppressed;
    /* The states of our own links, ordered by the peers' names. */
    struct zmqnet_connection connections[ZN_REPLICAS_MAX];
    /* The link states that each peer has reported. Kept out of `peers`, which is on the hot
     * path. */
    struct zn_reachability heard[ZN_REPLICAS_MAX];
    struct zn_status_buffer view;
};

/* Bits in the tag of a timer that mark a peer's timer and the drain's timer. The tag of a call's
 * timer is the call's slot. */
#define ZN_TAG_PEER 0x80000000u
#define ZN_TAG_DRAIN 0x40000000u

static inline bool zn_is_client(const struct zn_mesh *m) { return m->self < 0; }

/* Returns whether the peers file lists the replica in this slot. If not, the slot is free or holds
 * an unlisted member (see reconfigure.c). */
static inline bool zn_is_member(const struct zn_mesh *m, int peer)
{
    return m->peers[peer].name && !zn_set_has(&m->peer_file->unlisted, peer);
}

/* Returns whether broadcasts go to this replica, and whether it may coordinate them. A client
 * leaves that question to its coordinator. */
static inline bool zn_takes_broadcasts(const struct zn_mesh *m, int peer)
{
    return zn_is_member(m, peer) && (m->self < 0 || !m->peer_file->replicas[peer].is_joining);
}

static inline uint32_t zn_broadcast_n(const struct zn_mesh *m)
{
    return m->members_n - (m->self < 0 ? 0 : (uint32_t)m->peer_file->joining_n);
}

/* Returns whether the peer is missing from the peers file, and is connected only because it is a
 * member of a replicated log (see reconfigure.c). */
static inline bool zn_is_unlisted(const struct zn_mesh *m, int peer)
{
    return zn_set_has(&m->peer_file->unlisted, peer);
}

static inline struct zmqnet_delivery *zn_call_delivery(const struct zn_mesh *m,
                                                       const struct zn_call *c, int peer)
{
    return &m->calls.deliveries[c->slot * m->n + (uint32_t)peer];
}

static inline struct zn_sending *zn_call_sending(struct zn_mesh *m, const struct zn_call *c,
                                                 int peer)
{
    return &m->peers[peer].sendings[c->slot];
}

static inline bool zn_call_is_own(const struct zn_mesh *m, const struct zn_call *c)
{
    return c->id.origin == m->incarnation;
}

/* Returns whether the call has a delivery to `peer`, which is a member of the call's peers file. */
static inline bool zn_call_has_member(const struct zn_mesh *m, const struct zn_call *c, int peer)
{
    if (zn_is_client(m))
        return peer == c->via;
    return c->spec.ask == ZN_ASK_ALL || peer == c->spec.target;
}

/* ---- inline, because they run for every message ---- */

static inline struct zn_action *zn_actions_emit(struct zn_mesh *m, enum zn_action_type type)
{
    assert(m->out->n < m->out_max);
    struct zn_action *a = &m->out->at[m->out->n++];
    a->type = type;
    a->at_once = false;
    a->same = false;
    a->peer = -1;
    return a;
}

static inline void zn_count(struct zn_mesh *m, enum zn_counter c) { m->counts.at[c]++; }

/* Records a step, overwriting the oldest. Inline: this runs several times per message. */
static inline struct zn_step *zn_trace_add(struct zn_mesh *m, enum zmqnet_step_kind kind,
                                           struct zmqnet_id id, int peer, int code)
{
    struct zn_step *step = &m->trace.at[m->trace.n++ % ZN_TRACE_MAX];
    *step = (struct zn_step){
        .id = id, .at_us = m->now_us, .code = code, .kind = (uint8_t)kind, .peer = (int16_t)peer};
    return step;
}

/* Queues the call for zn_quorum_decide() at the end of the step. */
static inline void zn_call_changed(struct zn_mesh *m, struct zn_call *c)
{
    if (c->changed)
        return;
    assert(m->calls.changed_n < ZN_CALLS_MAX);
    m->calls.changed[m->calls.changed_n++] = c->slot;
    c->changed = true;
}

#endif
