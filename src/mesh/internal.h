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
 *   actions.c          actions, notes and counters
 *   failure_detector.c the failure detector
 *
 * A slot is an index into a preallocated table; ZN_NONE is no slot. The memory of a slot is first
 * touched when the slot is used, so that a small mesh stays small.
 */
#ifndef ZN_MESH_INTERNAL_H
#define ZN_MESH_INTERNAL_H

#include "base/heap.h"
#include "base/index.h"
#include "base/list.h"
#include "base/quota.h"
#include "base/rand.h"
#include "base/set.h"
#include "mesh/failure_detector.h"
#include "mesh/mesh.h"

#define ZN_NONE UINT32_MAX
static_assert(ZN_NONE == ZN_LIST_NONE && ZN_NONE == ZN_INDEX_NONE, "one word for no slot");

/* ---- deliveries: one for each call and peer ---- */

enum zn_delivery_state {
    ZN_DELIVERY_IDLE,    /* not begun */
    ZN_DELIVERY_QUEUED,  /* in the peer's queue, never sent */
    ZN_DELIVERY_SENT,    /* in flight: sent, not answered */
    ZN_DELIVERY_RETRY,   /* sent before, in the peer's queue to be sent again */
    ZN_DELIVERY_SETTLED, /* has an outcome */
    ZN_DELIVERY_STATES
};

/* The transmission state of a delivery. The outcome is in its struct zmqnet_delivery. */
struct zn_sending {
    enum zn_delivery_state state;
    enum zmqnet_cause cause;
    uint16_t sends;    /* how often the request was sent */
    uint16_t refusals; /* how many of these copies were refused before the handler ran */
    uint16_t rerun;    /* client only: how often the handler refused temporarily */
    bool not_run;      /* refused before the handler ran: ask again soon */
    bool unfit;        /* client only: the replica said that it cannot coordinate the call */
    bool unfit_permanently;
    enum zmqnet_outcome left; /* the outcome counted at failover to another coordinator */
    bool maybe_ran;       /* idempotent calls: another incarnation or coordinator had the request */
    uint64_t incarnation; /* of the first sending, to which the delivery is pinned; 0: not sent */
    uint64_t sent_us;     /* when first sent; until then, and for ourselves, when the call began */
    struct zn_links links; /* in zn_peer.deliveries */
    struct zn_blob *reply; /* holds the reply of the delivery; NULL: there is none */
};

/* ---- the call table ---- */

/* In this order. A call may be freed in each state. */
enum zn_call_state {
    ZN_CALL_FREE,
    ZN_CALL_SELF,     /* our own handler runs; nothing was sent */
    ZN_CALL_OPEN,     /* deliveries are in progress */
    ZN_CALL_REPORTED, /* complete; stragglers continue, or the receipt is kept for retries */
};

/* The timeouts of a call; UINT64_MAX: never. Most calls complete before any of them, so the timer
 * of a slot is never cancelled. When it fires, whichever call has the slot checks the time and
 * rearms it. */
struct zn_call_clock {
    uint64_t start_us, deadline_us;
    uint64_t retry_us;         /* the next attempt begins */
    uint64_t backoff_until_us; /* refused deliveries are sent again */
    uint64_t linger_us;        /* the quorum is impossible: stop waiting for further acks */
    uint32_t attempt;          /* counts from 1 */
    uint32_t backoffs;         /* how often a peer was full */
    struct zn_timer timer;
};

struct zn_call {
    enum zn_call_state state;
    uint32_t slot, generation;
    uint32_t bucket; /* the quota that the call is charged to */
    uint32_t served; /* the request that the receipt answers; ZN_NONE: a call of our own user */
    struct zmqnet_id id;
    struct zn_call_spec spec; /* owns a reference to the body */
    int via;                  /* the coordinator; on a client -1 until one is chosen */
    int status;
    uint32_t of, need, have, pending; /* deliveries: all, the quorum, acked, not settled */
    uint64_t peers_hash;              /* of the peers file with these replicas */
    bool refused_by_self;
    bool ran;     /* client only: a handler has refused the message temporarily */
    bool follows; /* the user gets another receipt when all deliveries are settled */
    /* Whether steps are recorded. Not on clients, and not for replica-only channels such as Raft's,
     * which would flood the trace ring. */
    bool traced;
    bool changed;           /* in zn_call_table.changed */
    size_t reply_bytes;     /* of all deliveries */
    uint64_t low_watermark; /* of a client's id: the client has finished these */
    uint64_t owner;         /* of a client's connection; 0: a call of our own user */
    struct zn_call_clock clock;
    bool listed;           /* in zn_call_table.reported */
    struct zn_links links; /* in that list, or in the free list (by next) */
};

struct zn_call_table {
    struct zn_call *at;
    struct zmqnet_delivery *deliveries; /* n for each call */
    uint32_t fresh, free;               /* the first slot never used; the free list */
    struct zn_quotas open, complete;    /* calls without and with a receipt */
    struct zn_quotas open_bytes;        /* of the bodies of open calls */
    uint64_t seq;                       /* of our last call */
    size_t bytes;                       /* of bodies and replies */
    /* Per quota bucket, the evictable calls, oldest first. They are complete, and are kept for
     * their stragglers or to answer retries. */
    struct zn_list reported[ZN_QUOTA_BUCKETS];
    /* Slots for zn_quorum_decide(), each at most once. Finished calls are freed only in the next
     * step, because actions point into them. */
    uint32_t changed[ZN_CALLS_MAX], changed_n;
    /* Maps the low bits of our own seqs to slot + 1; 0: none. A seq that would collide with an
     * older call is skipped. */
    uint32_t by_seq[ZN_CALLS_MAX];
    uint64_t low_watermark; /* every id of our own origin up to here is finished */
};
static_assert((ZN_CALLS_MAX & (ZN_CALLS_MAX - 1)) == 0, "a power of two, for zn_call_table.by_seq");

/* ---- the dedup table ---- */

enum zn_handler_state { ZN_HANDLER_NONE, ZN_HANDLER_RUNS, ZN_HANDLER_DONE };

#define ZN_ANSWER_REQUEST 1u
#define ZN_ANSWER_SUBMIT 2u

/* One known request id: the handler's result, and the receipt if this replica is the
 * coordinator. */
struct zn_dedup_entry {
    bool used;
    uint8_t answers; /* ZN_ANSWER_... due */
    bool traced;     /* whether steps are recorded, as for zn_call.traced */
    bool redirected; /* the client was told to ask another coordinator, and so is each retry */
    enum zn_handler_state handler;
    enum zn_kind kind; /* of the first message */
    enum zn_type type;
    uint32_t generation;
    uint32_t rerun; /* from the message that was given to the handler */
    uint32_t bucket;
    uint32_t origin; /* slot in zn_origins */
    struct zmqnet_id id;
    uint64_t client_origin;           /* of the id, as the client of a SUBMIT knows it */
    int from;                         /* the last peer to ask, -1: a client */
    zn_return_address request_return; /* for the handler's result; 0: none */
    zn_return_address submit_return;  /* for the receipt; 0: none */
    uint32_t call;                    /* the receipt; ZN_NONE: there is none */
    int32_t code;
    struct zn_blob *reply;
    uint64_t expires_us;        /* when the caller stops waiting */
    struct zn_links in_origin;  /* of the same origin */
    struct zn_links in_age;     /* of the same bucket; or in the free list, by next */
    struct zn_links in_answers; /* in zn_dedup.due */
};

struct zn_dedup {
    struct zn_dedup_entry *at;
    uint32_t fresh, free;           /* the first slot never used; the free list */
    struct zn_quotas running, idle; /* slots whose handler runs, and the others */
    struct zn_quotas bytes;         /* of stored answers */
    uint64_t secret;                /* random, for zn_peer.own_mask */
    struct zn_index by_id;
    struct zn_list by_age[ZN_QUOTA_BUCKETS]; /* in order of arrival */
    struct zn_list due;                      /* answers for the next flush */
    struct zmqnet_id anonymous;              /* the next id for a message that comes without one */
};

enum zn_origin_state {
    ZN_ORIGIN_ACTIVE, /* in LRU order: the most recently heard is the tail */
    ZN_ORIGIN_ENDING, /* has said BYE; some of its messages are in progress */
    ZN_ORIGIN_SPARE,  /* the slot may be reused, oldest first */
    ZN_ORIGIN_STATES
};

struct zn_origin {
    enum zn_origin_state state;
    uint32_t bucket;
    bool broadcasts; /* other replicas remember the caller too */
    uint64_t origin;
    uint64_t low_watermark; /* ids up to this one are finished or forgotten: never run */
    uint64_t heard_us;
    struct zn_list served; /* in order of arrival */
    bool out_of_order;     /* arrival order differs from id order */
    struct zn_links links;
};

struct zn_origins {
    struct zn_origin *at;
    uint32_t fresh;
    struct zn_index by_number;
    struct zn_list lists[ZN_ORIGIN_STATES];
    struct zn_quotas quotas; /* charged for all origins that are not spare */
};

/* ---- peers ---- */

enum zn_link_state {
    ZN_LINK_IDLE,       /* disabled: ourselves, or a replica that a client does not use */
    ZN_LINK_DIALLING,   /* the driver dials */
    ZN_LINK_HELLO_SENT, /* we have dialled, and wait for the answer to our HELLO */
    ZN_LINK_OPEN,       /* the connection carries requests and answers of both sides */
    ZN_LINK_STATES
};

/* An unanswered HELLO of the peer. */
struct zn_hello {
    zn_return_address from; /* 0: none */
    uint64_t incarnation, number, secret;
    bool proven;           /* by a key, or because the HELLO echoes our secret */
    bool closing;          /* the peer is shutting down */
    uint64_t ping_seq;     /* the first ping after the HELLO */
    uint32_t failed_dials; /* of ours, after the HELLO */
};

/* A fixed-window rate limit: the number of events in the second that began at since_us. */
struct zn_rate_limit {
    uint64_t since_us;
    uint32_t n;
};

/* The single connection to a peer. Its number is in zn_mesh.link_connections. */
struct zn_link {
    enum zn_link_state state;
    uint64_t secret;        /* our challenge to the peer, sent only to its configured address */
    uint64_t echoed_secret; /* the peer's challenge, which our HELLO echoes */
    uint64_t number;        /* of the last HELLO of zn_peer.incarnation */
    struct zn_hello waiting;
    uint64_t drain_ping_seq; /* of the ping that announces our shutdown; 0: none, or answered */
    struct zn_rate_limit dial_backs; /* dials and HELLOs caused by a HELLO without our secret */
    struct zn_rate_limit accepted;   /* HELLOs that came while we had no connection */
    /* The return address of the legacy program's first answer. Requests go there, since the program
     * reads nothing without this envelope. 0: not the legacy program. */
    zn_return_address legacy;
    uint32_t legacy_inflight; /* unanswered requests to the legacy program */
};

/* The last note about an event that anybody can trigger at will. */
struct zn_last_note {
    uint64_t at_us;
    enum zmqnet_cause cause;
};

struct zn_peer_counts {
    uint64_t sent, retries, late, outcomes[ZMQNET_OUTCOME_NEVER_SENT + 1];
};

/* The link states that a peer has reported, by slot. */
struct zn_reachability {
    uint64_t at_us; /* 0: nothing */
    struct zmqnet_connection connections[ZN_REPLICAS_MAX];
};

/* The latency of a client's calls through one coordinator. */
struct zn_route {
    uint64_t seq;     /* of the last call that went there; 0: none yet */
    uint64_t took_us; /* smoothed; 0: unknown */
};

/* The index of a peer is its slot, which stays the same while the replica is a member, and until no
 * call has an open delivery there. */
struct zn_peer {
    const char *name; /* NULL: no member has this slot */
    enum zmqnet_state state;
    enum zmqnet_cause cause; /* of the last state change */
    enum zmqnet_cause path;  /* a problem of the network path, even if the peer is up; or NONE */
    uint64_t since_us;
    uint64_t joined_us;   /* since when the replica has this slot */
    uint64_t incarnation; /* of its last connection; 0: never connected */
    bool claims_client;   /* the incarnation may be a client's origin, which stays the client's */
    uint64_t own_mask;    /* for the origin of the peer's own requests in the dedup table */
    bool left;            /* the incarnation has sent BYE */
    uint64_t avoid_until_us;               /* client only: prefer other coordinators until then */
    struct zn_route routes[ZN_ASK_STATUS]; /* client only; by enum zn_ask */
    uint64_t peers_hash;       /* of its peers file; 0: not reported since ours changed */
    uint32_t abilities;        /* from its last HELLO */
    uint64_t names_hash;       /* of the names there; 0: unknown */
    bool without_key;          /* the last message had no key, during a migration to keys */
    struct zn_last_note noted; /* of its HELLOs */
    uint64_t failed;           /* failed deliveries since the peer was last up */

    struct zn_link link;
    struct zn_failure_detector detector;
    struct zn_timer timer;      /* of the detector */
    uint64_t ping_seq, ping_us; /* of the last ping */
    uint64_t suspected_us;      /* when another replica last reported this peer as silent */
    uint32_t rtt_us;            /* of TCP's handshake, then of pings, smoothed; 0: unknown */

    struct zn_sending *sendings; /* by the slot of the call */
    /* The deliveries that are open: first those in flight, then those in the queue. */
    struct zn_list deliveries;
    uint32_t inflight_n;
    struct {
        uint32_t head, n; /* ZN_NONE: the queue is empty */
        size_t bytes;     /* of the bodies */
    } queue;
    struct zn_peer_counts counts;
};

/* An interned replica name. It lives while a peer or a call refers to it. */
struct zn_name {
    char text[ZN_NAME_MAX + 1]; /* first, so that the text's address is the struct's */
    bool used;                  /* the mark of mark and sweep */
    struct zn_name *next;
};

/* ---- steps of messages, for `zmqnet trace` ---- */

/* A finished step: the fields of struct zmqnet_step, and its time. */
struct zn_step {
    struct zmqnet_id id;
    uint64_t at_us;
    uint32_t took_us;
    int32_t code;
    uint8_t kind, outcome, cause;
    int16_t peer; /* -1: none */
};

/* The last steps of all messages, in a ring. */
struct zn_trace {
    struct zn_step *at; /* ZN_TRACE_MAX */
    uint64_t n;         /* steps ever added */
};
static_assert((ZN_TRACE_MAX & (ZN_TRACE_MAX - 1)) == 0, "a power of two, for a cheap modulo");

/* ---- the mesh ---- */

/* In this order, and never back. */
enum zn_phase {
    ZN_PHASE_OPENED, /* no event yet */
    ZN_PHASE_RUNNING,
    ZN_PHASE_DRAINING, /* accepts no new calls or requests */
    ZN_PHASE_CLOSING,  /* all calls are settled */
    ZN_PHASE_LEFT,     /* has sent BYE */
};

/* Clients that answer PINGs. The drain removes each client that has confirmed our shutdown. */
struct zn_drain {
    zn_connection *at; /* by slot; 0: none */
    uint32_t n;
    struct zn_timer timer; /* when to stop waiting for confirmations */
};

struct zn_counts {
    uint64_t at[ZN_COUNTERS_N];
    uint64_t noted[ZN_COUNTERS_N]; /* value in the last log line */
    struct zn_rate_limit notes[ZN_COUNTERS_N];
};

/* The last status report, with everything that it points to. */
struct zn_view {
    zmqnet_status status;
    struct zmqnet_peer_status peers[ZN_REPLICAS_MAX];
    struct zmqnet_counter counters[ZN_COUNTERS_N];
    struct zmqnet_heard heard[ZN_REPLICAS_MAX];
    struct zmqnet_connection connections[ZN_REPLICAS_MAX][ZN_REPLICAS_MAX]; /* of `heard` */
    struct zmqnet_step steps[ZN_STEPS_MAX];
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
    struct zn_set watched;                           /* pinged often, even if the mesh is large */
    struct zn_set silent;                /* found silent, and not yet reported to others */
    struct zn_rate_limit silent_reports; /* limits those reports */

    struct zn_call_table calls;
    struct zn_dedup dedup;
    struct zn_origins origins;
    struct zn_drain drain;
    struct zn_trace trace; /* of a replica */

    struct zn_counts counts;
    struct zn_last_note unknown_noted;
    struct zn_rate_limit failed_noted;                     /* deliveries that were not acked */
    uint64_t failed_suppressed;                            /* since the last note of them */
    struct zmqnet_connection connections[ZN_REPLICAS_MAX]; /* our row, in name order */
    struct zn_reachability heard[ZN_REPLICAS_MAX]; /* not in `peers`, which is on the hot path */
    struct zn_view view;
};

/* In the tag of a peer's timer; a call's timer has the slot. */
#define ZN_TAG_PEER 0x80000000u
#define ZN_TAG_DRAIN 0x40000000u

static inline bool zn_is_client(const struct zn_mesh *m) { return m->self < 0; }

/* Can requests be sent to the peer? */
static inline bool zn_peer_is_up(const struct zn_peer *p)
{
    return p->state == ZMQNET_STATE_UP || p->state == ZMQNET_STATE_SUSPECT;
}

/* Does the peer still answer requests? */
static inline bool zn_peer_answers(const struct zn_peer *p)
{
    return zn_peer_is_up(p) || p->state == ZMQNET_STATE_CLOSING;
}

/* Was the connection refused because of a key or the mesh name? Only a configuration change helps,
 * so clients do not wait for such a peer. */
static inline bool zn_peer_rejects_us(const struct zn_peer *p)
{
    return p->state == ZMQNET_STATE_DOWN &&
           (p->cause == ZMQNET_CAUSE_MESH || p->cause == ZMQNET_CAUSE_SECURITY ||
            p->cause == ZMQNET_CAUSE_ITS_KEY || p->cause == ZMQNET_CAUSE_OUR_KEY);
}

/* Is the replica in the peers file? Else the slot is free, or has a guest (reconfigure.c). */
static inline bool zn_is_member(const struct zn_mesh *m, int peer)
{
    return m->peers[peer].name && !zn_set_has(&m->peer_file->guests, peer);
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

/* actions.c */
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
/* Hands a message to our handler. */
struct zn_action *zn_actions_deliver(struct zn_mesh *m, uint64_t token, const char *from,
                                     enum zmqnet_sender sender, struct zmqnet_id id,
                                     uint32_t channel, struct zn_blob *body);
/* Emits a SEND; the caller fills in the rest of the message. */
struct zn_action *zn_actions_send(struct zn_mesh *m, zn_return_address to, enum zn_type type,
                                  enum zn_kind kind);
static inline void zn_count(struct zn_mesh *m, enum zn_counter c) { m->counts.at[c]++; }
/* Counts an event. Returns false if there were already `max` in this second. */
bool zn_rate_limit_allow(const struct zn_mesh *m, struct zn_rate_limit *s, uint32_t max);
/* Counts bad input, with a note at most once a second. */
void zn_count_bad(struct zn_mesh *m, enum zn_counter c, int peer);
struct zn_note *zn_actions_note_peer(struct zn_mesh *m, enum zn_note_id id, int peer,
                                     enum zmqnet_cause cause);
/* A delivery of the call was not acked. At most ZN_FAILED_NOTES notes a second; the others are
 * counted. */
void zn_actions_note_failed(struct zn_mesh *m, const struct zn_call *c, int peer);
/* Emits a note about a HELLO. Anybody can send HELLOs, so the limit is one note per peer and
 * second, and one per minute for the same cause. */
void zn_actions_note_hello(struct zn_mesh *m, enum zn_note_id id, int peer,
                           enum zmqnet_cause cause);

/* reachability.c */
/* Attaches our own link states to a message for a replica. */
void zn_reachability_attach(struct zn_mesh *m, struct zn_msg *msg);
/* Records the link states that a peer reports. */
void zn_reachability_record(struct zn_mesh *m, int peer, const struct zn_msg *msg);
/* Writes the rows of the peers into m->view.heard. Returns how many. */
size_t zn_reachability_view(struct zn_mesh *m, uint64_t now_us);

/* trace.c */
/* Records a step, overwriting the oldest. Inline: this runs several times per message. */
static inline struct zn_step *zn_trace_add(struct zn_mesh *m, enum zmqnet_step_kind kind,
                                           struct zmqnet_id id, int peer, int code)
{
    struct zn_step *step = &m->trace.at[m->trace.n++ % ZN_TRACE_MAX];
    *step = (struct zn_step){
        .id = id, .at_us = m->now_us, .code = code, .kind = (uint8_t)kind, .peer = (int16_t)peer};
    return step;
}
/* Adds the steps of this message to the last status report. */
void zn_trace_report(struct zn_mesh *m, struct zmqnet_id id);

/* call_table.c */
/* A new call in the state SELF, with a reference to the body. An id of origin 0: the call gets an
 * id of ours. NULL: the table is full. */
struct zn_call *zn_call_table_alloc(struct zn_mesh *m, const struct zn_call_spec *spec,
                                    struct zmqnet_id id, uint32_t bucket);
/* Stops charging the call as open: it is complete, or is freed before. */
void zn_call_table_release_quota(struct zn_mesh *m, const struct zn_call *c);
/* No action may point to the call or its deliveries any more. */
void zn_call_table_free(struct zn_mesh *m, struct zn_call *c);
static inline void zn_call_set_state(struct zn_call *c, enum zn_call_state to)
{
    assert(to == ZN_CALL_FREE || to == c->state + 1);
    c->state = to;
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
/* Computes the time of the next attempt. */
void zn_call_table_plan_retry(struct zn_call *c);
/* Makes the timer fire no later than the earliest timeout of the call. */
void zn_call_table_arm(struct zn_mesh *m, struct zn_call *c);
/* The number of acks that `quorum` requires of a broadcast that begins now. */
uint32_t zn_call_table_quorum_size(const struct zn_mesh *m, int32_t quorum);
/* Frees the calls that were finished in the last step, and forgets which have changed. */
void zn_call_table_free_finished(struct zn_mesh *m);
/* The call of our own origin with this seq; NULL: there is none. */
struct zn_call *zn_call_table_find_own(struct zn_mesh *m, uint64_t seq);
/* For the answer of our own handler. The highest bit is set, unlike in the tokens of
 * recv_request.c. */
uint64_t zn_call_table_token(const struct zn_call *c);
/* NULL: our handler does not run for any call with this token. */
struct zn_call *zn_call_table_find_token(struct zn_mesh *m, uint64_t token);
/* All ids of our own origin up to here are finished; some above may be finished, too. */
uint64_t zn_call_table_low_watermark(struct zn_mesh *m);

/* delivery.c */
bool zn_delivery_fits_queue(const struct zn_mesh *m, const struct zn_call *c, int peer);
/* Queues the delivery, or settles it as NEVER_SENT: the peer is down, or its queue full. */
void zn_delivery_begin(struct zn_mesh *m, struct zn_call *c, int peer);
/* May the head of the queue be sent now? */
bool zn_delivery_is_ready(const struct zn_mesh *m, int peer);
/* The request is in an action of this step. */
void zn_delivery_sent(struct zn_mesh *m, struct zn_call *c, int peer);
/* Resets the delivery to never sent: the peer is closing, and has not run the request nor ever
 * will. */
void zn_delivery_undo(struct zn_mesh *m, struct zn_call *c, int peer);
/* Queues unanswered requests again, except for the legacy program, which would run a request
 * twice. */
void zn_delivery_retry_all(struct zn_mesh *m, struct zn_call *c, bool only_refused);
/* A client without a fixed coordinator can ask another replica. */
bool zn_delivery_is_unpinned(const struct zn_mesh *m, const struct zn_call *c);
/* Client only: may a message that the lost coordinator may have run go to another one? */
bool zn_delivery_may_fail_over(struct zn_mesh *m, const struct zn_call *c);
/* Makes `next` the coordinator; -1: the call waits for one. `outcome` is that at the current
 * coordinator: ACKED if it has answered, NEVER_SENT if it has not run the request nor ever will. */
void zn_delivery_fail_over(struct zn_mesh *m, struct zn_call *c, int next,
                           enum zmqnet_outcome outcome);
/* Records the outcome. zn_quorum_decide() sees to the rest. */
void zn_delivery_settle(struct zn_mesh *m, struct zn_call *c, int peer, enum zmqnet_outcome outcome,
                        enum zmqnet_cause cause);
/* Settles a delivery without an answer: as NEVER_SENT if certain, else as UNKNOWN. */
void zn_delivery_give_up(struct zn_mesh *m, struct zn_call *c, int peer, enum zmqnet_cause cause);
/* Gives up the open deliveries of the call. */
void zn_delivery_give_up_all(struct zn_mesh *m, struct zn_call *c, enum zmqnet_cause cause);
/* Adapts the deliveries to the new state of the peer. */
void zn_delivery_peer_changed(struct zn_mesh *m, int peer);

/* dedup.c */
enum { ZN_DEDUP_NEW, ZN_DEDUP_KNOWN };
/* Finds or creates the entry of this id. `bucket` is the peer's index for a peer's own requests,
 * and otherwise the quota bucket of the client's owner. Returns ZN_DEDUP_NEW or ZN_DEDUP_KNOWN; or
 * ZMQNET_EFULL or ZMQNET_ETOOOLD, which are counted. */
int zn_dedup_find(struct zn_mesh *m, struct zmqnet_id id, uint32_t bucket, uint64_t low_watermark,
                  struct zn_dedup_entry **out);
/* The call of this id, ours or a client's; NULL: there is none. */
struct zn_call *zn_dedup_find_call(struct zn_mesh *m, struct zmqnet_id id);
/* Was this id served here once, as far as the table still knows? */
bool zn_dedup_has_seen(const struct zn_mesh *m, struct zmqnet_id id);
/* Frees the entry and raises the low watermark: the id is too old from now on. */
void zn_dedup_free(struct zn_mesh *m, struct zn_dedup_entry *s);
/* True if no answer is queued, and the handler is not running or its caller has stopped waiting. */
bool zn_dedup_is_answered(const struct zn_mesh *m, const struct zn_dedup_entry *s);
/* May the entry be evicted? It must be answered, and its call have no stragglers. */
bool zn_dedup_is_done(const struct zn_mesh *m, const struct zn_dedup_entry *s);
/* Frees the entry without raising the low watermark, so that the request may still run. */
void zn_dedup_forget(struct zn_mesh *m, struct zn_dedup_entry *s);
/* The handler begins, or has answered. */
void zn_dedup_set_handler(struct zn_mesh *m, struct zn_dedup_entry *s, enum zn_handler_state to);
/* Stores the answer of the handler that runs for this request. */
void zn_dedup_keep_reply(struct zn_mesh *m, struct zn_dedup_entry *s, struct zn_blob *reply);
/* Detaches the open requests of a removed replica, since another one may get its slot. They get no
 * answer. */
void zn_dedup_disown(struct zn_mesh *m, int peer);
/* Handles a client's BYE: all its ids are finished. */
void zn_dedup_bye(struct zn_mesh *m, uint64_t origin);
/* Frees the origins of clients that have sent BYE, and notifies the other replicas. */
void zn_dedup_free_ended(struct zn_mesh *m);
/* Caps a client's low watermark to what a coordinator may forward to its peers. */
uint64_t zn_dedup_low_watermark(const struct zn_mesh *m, const struct zn_dedup_entry *s,
                                uint64_t low_watermark);
/* Is this origin a replica's incarnation? Only that replica may use it, although it is no secret. A
 * replica cannot take over a client's origin by claiming it as its incarnation. */
bool zn_dedup_is_replica_origin(const struct zn_mesh *m, uint64_t origin);
/* Queues an answer for the next flush. */
void zn_dedup_queue_answer(struct zn_mesh *m, struct zn_dedup_entry *s, uint8_t which);

/* peer.c */
/* Initializes a free slot for a replica. `name` must be interned. */
void zn_peer_open(struct zn_mesh *m, int peer, const char *name);
/* Changes only the state and the cause. */
void zn_peer_set_state(struct zn_mesh *m, int peer, enum zmqnet_state to, enum zmqnet_cause cause);
/* Changes the state, and updates the deliveries to the peer. */
void zn_peer_change(struct zn_mesh *m, int peer, enum zmqnet_state to, enum zmqnet_cause cause);
void zn_peer_up(struct zn_mesh *m, int peer, uint64_t incarnation, bool closing);

/* handshake.c */
/* Sends our HELLO on the connection that we dialled. */
void zn_handshake_begin(struct zn_mesh *m, int peer);
/* peer -1: to a client. */
void zn_handshake_accept(struct zn_mesh *m, zn_return_address to, int peer);
void zn_handshake_refuse(struct zn_mesh *m, zn_return_address to, const char *name, int peer,
                         enum zmqnet_cause cause);
/* Validates a HELLO, or the answer to ours. Returns why it is refused, or NONE. */
enum zmqnet_cause zn_handshake_check(const struct zn_mesh *m, int peer, const struct zn_msg *msg,
                                     bool is_answer);
/* Records what a HELLO, PING or PONG reports about the peer's configuration and links. */
void zn_handshake_record(struct zn_mesh *m, int peer, const struct zn_msg *msg, bool proven);

/* link.c */
/* The peer whose link has this connection, -1: none. */
int zn_link_find(const struct zn_mesh *m, zn_connection connection);
void zn_link_enable(struct zn_mesh *m, int peer);
/* Closes the connection, and dials no more. */
void zn_link_disable(struct zn_mesh *m, int peer);
/* The peer has another address: dials there, if there is no connection. */
void zn_link_relocated(struct zn_mesh *m, int peer);
/* Tells every connected peer that our peers file has changed. */
void zn_link_announce_config(struct zn_mesh *m);
void zn_link_dialled(struct zn_mesh *m, int peer, zn_connection connection);
void zn_link_dial_failed(struct zn_mesh *m, int peer, enum zmqnet_cause cause);
void zn_link_closed(struct zn_mesh *m, zn_connection connection);
void zn_link_progress(struct zn_mesh *m, zn_connection connection);
/* `proven`: a key proves that the peer has sent the HELLO. */
void zn_link_hello(struct zn_mesh *m, int peer, zn_return_address from, const struct zn_msg *msg,
                   bool proven);
void zn_link_answered(struct zn_mesh *m, int peer, const struct zn_msg *msg);
void zn_link_legacy(struct zn_mesh *m, int peer, zn_return_address from);
void zn_link_heard(struct zn_mesh *m, int peer);
/* Announces our shutdown to the peer. */
void zn_link_announce_drain(struct zn_mesh *m, int peer);
void zn_link_pinged(struct zn_mesh *m, int peer);
void zn_link_pong(struct zn_mesh *m, int peer, const struct zn_msg *msg);
/* Peer `from` reports `silent` as silent, and perhaps others as down. Pings them: only our own
 * pings change a peer's state. */
void zn_link_probe_suspects(struct zn_mesh *m, int from, const char *silent);
void zn_link_bye(struct zn_mesh *m, int peer);
void zn_link_send_byes(struct zn_mesh *m);
void zn_link_tick(struct zn_mesh *m, int peer);
/* Called when the in-flight count rises from zero. */
void zn_link_expect_answer(struct zn_mesh *m, int peer);

/* reconfigure.c */
/* Returns the interned copy of a name; NULL: out of memory. */
const char *zn_reconfigure_intern_name(struct zn_mesh *m, const char *text);
/* Allocates the missing zn_peer.sendings of the first n peers; false: out of memory. */
bool zn_reconfigure_alloc_sendings(struct zn_mesh *m, uint32_t n);
void zn_reconfigure_close(struct zn_mesh *m);
/* Dials the peers that this node wants connections with. */
void zn_reconfigure_dial(struct zn_mesh *m);
/* zn_mesh_update(), inside a step. */
enum zn_update_fault zn_reconfigure_apply(struct zn_mesh *m, struct zn_update *u);

/* quorum.c */
/* Advances or completes the calls that have changed in this step. */
void zn_quorum_decide(struct zn_mesh *m);
/* The coordinator of a client's call refused the message, because the peers files of the replicas
 * differ. Returns false if there is no other coordinator to ask. */
bool zn_quorum_redirect(struct zn_mesh *m, struct zn_call *c);
/* A client's request for any replica goes to another coordinator: the current one has answered with
 * this code, or not in time (0). Returns false if the call may not leave, or there is no other
 * coordinator. */
bool zn_quorum_try_another(struct zn_mesh *m, struct zn_call *c, int code);
/* Is a replica still connecting? Just after a client starts, the one that refused may be the only
 * one up so far. */
bool zn_quorum_may_find_another(struct zn_mesh *m, const struct zn_call *c);
/* The one completion of every call. `receipt`: the coordinator's answer to a client, or NULL. */
void zn_quorum_complete(struct zn_mesh *m, struct zn_call *c, int status,
                        const struct zn_msg *receipt);
/* The deliveries that the receipt shows. */
struct zmqnet_delivery *zn_quorum_receipt(struct zn_mesh *m, const struct zn_call *c,
                                          size_t *deliveries_n);

/* coordinator.c */
/* Returns the coordinator with the lowest expected latency, round-robin among equals. If none is
 * up, returns one that rejects us, so that the call fails; or -1: the call waits. */
int zn_coordinator_choose(struct zn_mesh *m, const struct zn_call *c);
/* The client has the receipt of its call from this replica, with this code. */
void zn_coordinator_answered(struct zn_mesh *m, const struct zn_call *c, int peer, int code);

/* call.c */
/* Starts a call of our own user. */
void zn_call_begin(struct zn_mesh *m, const struct zn_call_spec *spec);
/* Takes a slot for a call and starts the clock; older calls may be evicted. `id` as in
 * zn_call_table_alloc(). NULL: there is no capacity. */
struct zn_call *zn_call_open(struct zn_mesh *m, const struct zn_call_spec *spec,
                             struct zmqnet_id id, uint32_t bucket);
/* Begins an open call. If this replica is among the receivers, its own handler runs first. */
void zn_call_run(struct zn_mesh *m, struct zn_call *c);
/* Our own handler has answered. A broadcast continues to the peers unless the handler refused. */
void zn_call_self_done(struct zn_mesh *m, struct zn_call *c, int code, struct zn_blob *reply);
/* Keeps a handler's reply, if it fits; returns NONE, or REPLY_DROPPED. */
enum zmqnet_cause zn_call_keep_reply(struct zn_mesh *m, struct zn_call *c, int peer,
                                     struct zn_blob *reply);

/* deadline.c */
/* The timer of the call is due. */
void zn_deadline_tick(struct zn_mesh *m, struct zn_call *c);
/* Restarts the timeout: a chunk of the request or of its reply was transferred on this link. */
void zn_deadline_extend(struct zn_mesh *m, struct zmqnet_id id, zn_connection link);
/* Settles all open calls. */
void zn_deadline_expire_all(struct zn_mesh *m);

/* legacy.c */
/* A message without a kind on the connection that we dialled. */
void zn_legacy_answer(struct zn_mesh *m, int peer, struct zn_msg *msg);
/* May this be sent to the legacy program? If not, the delivery is settled. */
bool zn_legacy_accepts(struct zn_mesh *m, struct zn_call *c, int peer);

/* recv_reply.c */
/* A REPLY on the connection of the link. */
void zn_recv_reply(struct zn_mesh *m, int peer, struct zn_msg *msg);

/* drain.c */
/* Registers a client that answers PINGs. */
void zn_drain_add_client(struct zn_mesh *m, zn_connection connection);
/* The client has answered our PING, or is gone. */
void zn_drain_remove_client(struct zn_mesh *m, zn_connection connection);
void zn_drain_begin(struct zn_mesh *m);
/* Stops waiting for confirmations. */
void zn_drain_tick(struct zn_mesh *m);

/* recv_request.c */
/* Handles a message on a connection that belongs to no link. */
void zn_recv_request_unlinked(struct zn_mesh *m, zn_return_address from, struct zn_msg *msg,
                              const struct zn_principal *who);
void zn_recv_request(struct zn_mesh *m, int peer, zn_return_address from, struct zn_msg *msg);
void zn_recv_request_ping(struct zn_mesh *m, int peer, zn_return_address from,
                          const struct zn_msg *msg);
void zn_recv_request_answer(struct zn_mesh *m, uint64_t token, int code, struct zn_blob *reply);
void zn_recv_request_refuse(struct zn_mesh *m, zn_return_address from, const struct zn_msg *msg,
                            int code);

/* flush.c */
/* Sends due answers and queued requests, as many as fit into a step. */
void zn_flush(struct zn_mesh *m);
/* Is there more to send right now? */
bool zn_flush_is_due(const struct zn_mesh *m);

#endif
