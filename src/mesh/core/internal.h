/* SPDX-License-Identifier: MIT */
/*
 * The state of the mesh, composed of the structs of its modules. Private to mesh/.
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
 *   coordinator.c      a client's choice of coordinator
 *   link.c             the single connection to each peer
 *   handshake.c        writes and validates HELLOs
 *   peer.c             the state of each peer
 *   dedup.c            the dedup table: known ids, their answers, low watermarks
 *   delivery.c         a call at one peer; the queue and in-flight limit of each peer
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
#include "mesh/core/dedup.h"
#include "mesh/core/drain.h"
#include "mesh/core/limits.h"
#include "mesh/core/mesh.h"
#include "mesh/core/peer.h"
#include "mesh/core/reachability.h"
#include "mesh/core/reconfigure.h"
#include "mesh/core/status.h"
#include "mesh/core/trace.h"

#define ZN_NONE UINT32_MAX
static_assert(ZN_NONE == ZN_LIST_NONE && ZN_NONE == ZN_INDEX_NONE, "one word for no slot");

/* In this order, and never back. */
enum zn_phase {
    ZN_PHASE_OPENED, /* no event yet */
    ZN_PHASE_RUNNING,
    ZN_PHASE_DRAINING, /* accepts no new calls or requests */
    ZN_PHASE_CLOSING,  /* all calls are settled */
    ZN_PHASE_LEFT,     /* has sent BYE */
};

struct zn_mesh {
    struct zn_mesh_config limits;
    const zmqnet_peers *peer_file; /* indices are slots (zn_peers_place()) */
    struct zn_name *names;
    const char *self_name;
    uint32_t n;         /* slots of peers; the length of a row of deliveries */
    uint32_t members_n; /* replicas of the peers file */
    /* While a connected peer has the previous file, a majority is at least intersecting_n replicas.
     * See reconfigure.c. */
    uint64_t last_names_hash;
    uint32_t intersecting_n;
    int self, via_only;
    uint64_t incarnation;
    uint64_t hello_number; /* of our last HELLO */
    struct zn_rand rand;
    struct zn_hash quota_hash;

    uint64_t opened_us, now_us;
    enum zn_phase phase;
    struct zn_heap heap;
    struct zn_actions *out; /* of this step */
    const char *address;    /* of its event */
    size_t out_max;

    struct zn_peer peers[ZN_REPLICAS_MAX];
    zn_connection link_connections[ZN_REPLICAS_MAX]; /* 0 unless HELLO_SENT or OPEN */
    struct zn_set queued;                            /* the queue may hold deliveries */
    struct zn_set submitted;                         /* client only: coordinators that were used */
    uint64_t stragglers_until_us;        /* client only: they may pass on its messages until then */
    struct zn_set watched;               /* pinged often, even if the mesh is large */
    struct zn_set silent;                /* found silent, and not yet reported to others */
    struct zn_rate_limit silent_reports; /* limits those reports */

    struct zn_call_table calls;
    struct zn_dedup dedup;
    struct zn_origins origins;
    struct zn_drain drain;
    struct zn_trace trace; /* of a replica */

    struct zn_counts counts;
    struct zn_last_notification unknown_notified;
    struct zn_rate_limit failed_notified;                  /* deliveries that were not acked */
    uint64_t failed_suppressed;                            /* since the last notification of them */
    struct zmqnet_connection connections[ZN_REPLICAS_MAX]; /* our row, in name order */
    struct zn_reachability heard[ZN_REPLICAS_MAX]; /* not in `peers`, which is on the hot path */
    struct zn_status_buffer view;
};

/* In the tag of a peer's timer; a call's timer has the slot. */
#define ZN_TAG_PEER 0x80000000u
#define ZN_TAG_DRAIN 0x40000000u

static inline bool zn_is_client(const struct zn_mesh *m) { return m->self < 0; }

/* Is the replica in the peers file? Else the slot is free, or has an unlisted member
 * (reconfigure.c). */
static inline bool zn_is_member(const struct zn_mesh *m, int peer)
{
    return m->peers[peer].name && !zn_set_has(&m->peer_file->unlisted, peer);
}

/* Connected only because a replicated log has it as a member (reconfigure.c). */
static inline bool zn_is_unlisted(const struct zn_mesh *m, int peer)
{
    return zn_set_has(&m->peer_file->unlisted, peer);
}

static inline struct zmqnet_delivery *zn_call_delivery(struct zn_mesh *m, const struct zn_call *c,
                                                       int peer)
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

/* Does the call have a delivery at this member of its peers file? */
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
