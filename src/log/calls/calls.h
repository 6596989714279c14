/* SPDX-License-Identifier: MIT */
/*
 * The calls in flight at one actor (log/actor/actor.h): appends, reads and blocking queries, from
 * this replica's program and from its clients. This layer keeps their deadlines, quotas and
 * retries.
 *
 * This layer does not know its parent, which is a group or a sharded log. The parent tells it the
 * replica's condition (struct zn_calls_view) and who leads (proposals.h). The few things that it
 * asks of the parent, such as proposing a command, are in struct zn_calls_options. An applier
 * (src/log/apply) takes the calls that are ready, and runs their callbacks.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   calls.c      opens and closes the tables; what applies to all kinds of calls
 *   proposals.c  appends, from the call until their entry is applied
 *   watches.c    blocking queries
 *   reads.c      linearizable reads (ReadIndex)
 *   forward.c    forwards calls to a member, at a replica without a state
 *   query.c      runs the program's `query`
 *   quotas.c     the limits on calls in flight
 *   respond.c    answers a request of a client
 *   result.c     the results that callers get
 *
 * Everything belongs to the loop, unless it is atomic or its comment says otherwise.
 */
#ifndef ZN_LOG_CALLS_CALLS_H
#define ZN_LOG_CALLS_CALLS_H

#include <stdatomic.h>

#include "base/fair_queue.h"
#include "base/index.h"
#include "base/limits.h"
#include "base/quota.h"
#include "log/actor/actor.h"
#include "raft/entry.h"

struct zn_proposal;

/* ---- one call ---- */

/* Who has made a call, and how much of that caller's quota the call holds (base/quota.h). */
struct zn_charge {
    uint32_t bucket;
    uint32_t bytes;
    struct zn_caller caller;
    enum zmqnet_right needed; /* the call fails if a reload takes this right from the caller */
};

/* For the calls of this replica's own program. */
#define ZN_NO_CHARGE ((struct zn_charge){0})

/* Where the completion of a call may run. */
enum zn_completion_kind {
    ZN_COMPLETION_CALLBACK, /* the program's callback: only in a run of the applier */
    /* The library's own callback, which never blocks, and touches the state only on success. So a
     * failure need not wait for the program: the loop completes the call, even while a callback
     * hangs. */
    ZN_COMPLETION_DIRECT,
};

/* ---- what the calls of all actors of a node share ---- */

/* The state of forward.h. There is one for each node, because the node's logs share its
 * connections. */
struct zn_forwarder {
    struct zn_fair_queue calls; /* all forwarded calls that have not ended */
    /* The number of calls that wait here because too many requests are in flight (rule 3 of
     * forward.h). */
    uint32_t waiting_n;
    /* The bytes of clients' calls that the forwarder holds, by owner. The limit is the same as at a
     * member. */
    struct zn_quotas held;
    struct zn_quotas under_way, queries_under_way;
    /* The number of forwarded query requests that have no receipt yet. It limits hedging (rule 4 of
     * forward.h). */
    uint32_t query_tries_n;
    uint64_t next_us; /* when the calls must next be checked */
};

/* An index of the watchers (watches.h) of all actors. It is shared because a cancellation does not
 * name a log. */
struct zn_pollers {
    struct zn_index index;
    struct watcher **at; /* the `n` watchers, in an array without gaps */
    uint32_t n;
};

struct zn_shared_calls {
    struct zn_forwarder forwarder;
    struct zn_pollers pollers;
    atomic_ullong call_bytes;       /* the total size of the bodies of appends in flight */
    struct zn_quotas client_quotas; /* bytes of appends and queries in flight, by owner */
    struct zn_quotas held_quotas;   /* bytes of blocking queries, by owner */
    struct zn_quotas backup_quotas; /* chunks of backups that are being read, by owner */
};

/* Initializes `shared`, which must be zeroed. Returns 0 or ZMQNET_ENOMEM. It may be closed in
 * either case. */
int zn_shared_calls_open(struct zn_shared_calls *shared);
void zn_shared_calls_close(struct zn_shared_calls *shared);

/* ---- what the parent provides ---- */

/* The replica's condition. The parent updates these fields whenever they may have changed. */
struct zn_calls_view {
    bool is_stopped; /* set by zn_calls_stop() */
    /* This replica keeps a copy of the state. If it does not, calls are forwarded to a member. */
    bool keeps_state;
    bool is_replaying; /* no proposal is sent until the results of a replay are checked */
    /* The reason why the state cannot serve callers: ZMQNET_EDIVERGED, ZMQNET_EAPPLY,
     * ZMQNET_ECONFLICT, ZMQNET_ECLUSTER or ZMQNET_ECLOSED. It is 0 if the state can serve them. */
    int state_error;
    bool is_not_set_up; /* that is the reason for ZMQNET_ECLUSTER, so waiting does not help */
    /* The same for the read index of a backup, which a replica confirms even during a dispute. */
    int backup_error;
    /* An index that is known to be committed, which new commands use as their `since`. It is never
     * 0. */
    uint64_t committed_index;
};

enum zn_propose_outcome {
    ZN_PROPOSE_SENT,    /* the leader may have the command from now on */
    ZN_PROPOSE_FULL,    /* the leader's queue, or the link to it, has no room */
    ZN_PROPOSE_REFUSED, /* the leader cannot be reached, or is not ready to lead */
};

struct zn_log_request;

struct zn_calls_options {
    uint32_t held_queries_max;
    /* Offers the command to the leader that the parent named last. A leader on another replica must
     * append or refuse the command within `budget_us`. Only a parent that keeps a state needs
     * `propose`, `read_index` and `is_current`. */
    enum zn_propose_outcome (*propose)(void *arg, const struct zn_proposal *proposal,
                                       uint64_t budget_us);
    /* Begins a ReadIndex, and returns its id for zn_calls_confirm_reads(). Returns 0 if Raft is not
     * running. */
    uint64_t (*read_index)(void *arg);
    /* Whether the replica is serving and has caught up, as blocking queries need. This is not in
     * the view, because it changes with the mere passing of time. */
    bool (*is_current)(void *arg);
    /* Sets `log_id` and `generation` in a request that is about to be forwarded (forward.h). */
    void (*identify)(void *arg, struct zn_log_request *request);
    /* For a parent that forwards the calls of other groups than its own. Returns the slot of the
     * replica to ask next for the named group, excluding the slots in `asked`, or ZN_NO_SLOT. If
     * this callback is NULL, calls go to the members in the actor's roster. */
    int (*next_replica)(void *arg, const char *name, const struct zn_set *asked);
    void *arg;
};

/* ---- the calls of one actor ---- */

struct zn_proposal_batch {
    /* A stack, which callbacks push onto and the loop takes whole. NULL: there is no batch. */
    _Atomic(struct zn_proposal *) top;
    /* These belong to the runs of the applier. */
    struct zn_raft_arena arena;
    struct zn_proposal *spare; /* the memory of the last completed proposal, or NULL */
};

/* The state of proposals.h. */
struct zn_proposals {
    struct zn_proposal_batch batch;
    struct zn_proposal **pending; /* at most ZN_RAFT_CALLS_MAX, in no order */
    uint32_t pending_n;
    struct zn_index by_id;
    struct zn_proposal *ended; /* a list: no longer pending, and waiting for the applier */
    /* The origin, which is constant, and the last sequence number of this replica's command ids. */
    uint64_t origin, last_seq;
    uint64_t next_us; /* when the next proposal must be resent, or times out */
    /* The ids of this replica's commands whose callers have an outcome, and which will therefore
     * never be retried. */
    struct zn_confirmations confirmations;
    bool was_serving;
    /* The replica was replaying its WAL in the last turn. No proposal is sent during a replay. */
    bool was_replaying;
    int leader;    /* the leader's slot, or ZN_NO_SLOT */
    uint64_t term; /* the term of `leader` */
    /* The connection to the leader has been re-established since all proposals were last sent. */
    bool has_reconnected;
    bool is_resend_due; /* all proposals must be resent once the link's backlog has drained */
    uint64_t resent_us; /* when all proposals were last sent */
    /* Detects a period without progress, after which all proposals are resent. */
    struct zn_silence {
        uint64_t since_us; /* when a proposal was last applied, or all proposals were sent */
        uint64_t limit_us;
        uint64_t last_index, applied_index; /* the log's indexes at the time `looked_us` */
        uint64_t looked_us;
    } silence;
};

struct zn_calls {
    /* Constant. */
    struct zn_actor *actor;
    struct zn_calls_options options;
    struct zn_shared_calls *shared; /* the parent sets it when the actor is added to the node */

    struct zn_calls_view view;

    atomic_bool is_closed;    /* no more calls are admitted */
    atomic_uint calls_n;      /* appends and reads in flight */
    atomic_ullong call_bytes; /* the total size of the bodies of those calls */
    atomic_uint held_queries_n;
    atomic_ullong running_query_hash; /* of the body of the query that is running, or 0 */
    uint64_t client_bytes;            /* this actor's part of shared->client_quotas */

    struct zn_proposals proposals;
    struct zn_fair_queue reads; /* the open reads, in the order in which they run */
    struct zn_watches *watches; /* NULL until the first blocking query */
    /* Which member to ask next (forward.h, rule 2). Members are named by their slots. */
    struct zn_forward_routes {
        int first;
        uint64_t served_us[ZN_REPLICAS_MAX];
    } routes;
};

/* Initializes `calls`, which must be zeroed. Returns 0 or ZMQNET_ENOMEM. It may be closed in either
 * case. */
int zn_calls_open(struct zn_calls *calls, struct zn_actor *actor,
                  const struct zn_calls_options *options);
/* Frees the tables. No call may be in flight. */
void zn_calls_close(struct zn_calls *calls);

/* Admits no more calls. The calls in flight fail with the applier's next run. */
static inline void zn_calls_stop(struct zn_calls *calls)
{
    calls->view.is_stopped = true;
    atomic_store(&calls->is_closed, true);
}

/* Returns the error with which all calls fail at this replica, or 0. A replica without a state can
 * forward calls in spite of any `state_error`, except for the two that do not concern its state. */
static inline int zn_calls_refusal(const struct zn_calls *calls)
{
    int error = calls->view.state_error;
    return calls->view.keeps_state || error == ZMQNET_ECONFLICT || error == ZMQNET_ECLUSTER ? error
                                                                                            : 0;
}

/* Returns the key under which a replica remembers the crashes of its own program's append. */
static inline uint64_t zn_calls_repeat_key(struct zmqnet_id id) { return id.origin + id.seq; }

/* Returns whether no call of any kind is in flight. */
static inline bool zn_calls_is_idle(const struct zn_calls *calls)
{
    return atomic_load(&calls->calls_n) == 0 && atomic_load(&calls->held_queries_n) == 0;
}

/* Raft has found the read index for all reads up to this id (ZN_RAFT_ACT_READ). */
void zn_calls_confirm_reads(struct zn_calls *calls, uint64_t read_id, uint64_t read_index);
/* After a reload of the peers file: fails the calls whose key is revoked. */
void zn_calls_drop_revoked(struct zn_calls *calls);

#endif
