/* SPDX-License-Identifier: MIT */
/* Calls, and the table that holds them. */
#ifndef ZN_MESH_CORE_CALL_TABLE_H
#define ZN_MESH_CORE_CALL_TABLE_H

#include "base/heap.h"
#include "base/list.h"
#include "base/quota.h"
#include "mesh/core/limits.h"
#include "mesh/core/mesh.h"
#include "mesh/core/tries.h"
#include "mesh/wire/exposure.h"

/* A call passes through these states in order, and may be freed in any of them. */
enum zn_call_state {
    ZN_CALL_FREE,
    /* This replica's own handler is running the message. Nothing has been sent to a peer yet. */
    ZN_CALL_SELF,
    ZN_CALL_OPEN, /* deliveries are in progress */
    /* The call is complete, but is kept for late deliveries (stragglers) or to answer retries. */
    ZN_CALL_REPORTED,
};

/* The timeouts of a call; UINT64_MAX means never. Most calls complete before any timeout, so the
 * timer of a slot is never cancelled. When the timer fires, the call that occupies the slot by then
 * checks its own timeouts and rearms the timer. */
struct zn_call_clock {
    uint64_t start_us, deadline_us;
    uint64_t retry_us;         /* when the next attempt starts */
    uint64_t backoff_until_us; /* when refused deliveries are sent again */
    /* When to stop waiting for further acks, once the quorum has become impossible. */
    uint64_t linger_us;
    uint32_t attempt;  /* the current attempt, counted from 1 */
    uint32_t backoffs; /* how often the call backed off because a peer was full */
    struct zn_timer timer;
};

struct zn_call {
    enum zn_call_state state;
    uint32_t slot, generation;
    uint32_t bucket; /* the quota that the call is charged to */
    /* If this replica coordinates the call for a client: the slot of the client's request in the
     * dedup table, through which the receipt is sent back. ZN_NONE for a call of this node's own
     * program. */
    uint32_t served;
    struct zmqnet_id id;
    struct zn_call_spec spec; /* owns a reference to the body */
    /* The peer index of the coordinator, the replica that runs the call and writes its receipt. In
     * a client, -1 until a coordinator is chosen. */
    int via;
    int status;
    /* The call's deliveries (one for each receiving replica): `of` is their total, `need` is how
     * many must be acked for the quorum, `have` is how many are acked, and `pending` is how many
     * have no outcome yet. */
    uint32_t of, need, have, pending;
    /* The hash of the peers file that listed the call's replicas. */
    uint64_t peers_hash;
    bool refused_by_self;
    /* Client only: a handler has run the message and refused it with a code such as
     * ZMQNET_CODE_TRY_ANOTHER. The call can then no longer end as NEVER_SENT. */
    bool ran;
    /* The receipt was issued while some deliveries were still open, and the program gets a second
     * receipt when all of them are settled. */
    bool follows;
    /* Whether the call's steps are recorded for `zmqnet trace`. False in clients, and for
     * replica-only channels such as Raft's, which would flood the trace ring. */
    bool traced;
    bool changed; /* The call is in zn_call_table.changed, so zn_quorum_decide() will examine it. */
    /* Client only: whether an earlier try of the call may have been applied (tries.h).
     * tries.unrefused_n is not used. Each struct zn_sending counts its own sends and refusals
     * instead, because a call that one replica has declined must know which other replica may still
     * answer. */
    struct zn_tries tries;
    /* Only with spec.counts_crashes. A call passes through these states in order (isolation.h). */
    struct zn_exposure exposure;
    enum {
        ZN_SUSPICION_NONE,
        ZN_SUSPICION_WAITING, /* it was in a crash, and waits for its turn */
        ZN_SUSPICION_SENT,
        ZN_SUSPICION_STOPPED, /* it ends with ZMQNET_CAUSE_CRASHED */
    } suspicion;
    /* zn_crashes.n when the suspect was sent, if no process had it then. A replica may still pass
     * it to one of those processes, but cannot have crashed that process with it. */
    uint64_t earlier_crashes_n;
    /* What zn_mesh_admit_query() has charged to zn_call_table.queries for this call. */
    uint32_t query_bytes;
    size_t reply_bytes; /* the total length of the replies of all deliveries */
    /* For a client's call: the client has finished all of its ids up to this seq. */
    uint64_t low_watermark;
    /* The owner of the client's connection; 0 for a call of this node's own program. */
    uint64_t owner;
    /* The public key of the client's connection, abbreviated as in struct zn_caller, so that the
     * call can be ended if the key is revoked. It is copied here because the same request from
     * another coordinator overwrites the key in the dedup entry. */
    uint64_t key;
    struct zn_call_clock clock;
    /* The call ends if a reload takes this right from its key. NONE if this replica is the only
     * target, because our own handler knows better what has become of such a call. */
    enum zmqnet_right needed;
    bool listed; /* The call is in zn_call_table.reported, so it may be evicted to make room. */
    /* Links in zn_call_table.reported, or in the free list (which uses only `next`). */
    struct zn_links links;
};

struct zn_call_table {
    struct zn_call *at;
    struct zmqnet_delivery *deliveries; /* one row of zn_mesh.n deliveries for each call */
    /* `fresh` is the first slot that was never used, and `free` is the head of the list of freed
     * slots. */
    uint32_t fresh, free;
    /* For each quota bucket, `open` counts the calls that have no receipt yet, and `complete`
     * counts the calls that have a receipt but are still in the table. */
    struct zn_quotas open, complete;
    struct zn_quotas open_bytes; /* the body bytes of open calls */
    /* The bytes that zn_mesh_admit_query() has charged for open calls. */
    struct zn_quotas queries;
    uint64_t seq; /* the seq of the last id that this node has assigned */
    /* How many assigned ids belong to a batch, not counting the first id of each batch. `seq` minus
     * batched_n is thus the number of calls made, with each batch counted once (coordinator.c). */
    uint64_t batched_n;
    size_t bytes; /* the total length of all bodies and replies */
    /* Per quota bucket, the evictable calls, oldest first. They are complete, and are kept for
     * their stragglers or to answer retries. */
    struct zn_list reported[ZN_QUOTA_BUCKETS];
    /* The slots of the calls that zn_quorum_decide() must examine, without duplicates. Finished
     * calls are freed only in the next step, because actions point into them. */
    uint32_t changed[ZN_CALLS_MAX], changed_n;
    /* Finds this node's own calls by id: maps the low bits of a call's seq to its slot plus 1, or
     * to 0 if there is no such call. A seq whose entry is still used by an older call is never
     * assigned. */
    uint32_t by_seq[ZN_CALLS_MAX];
    uint64_t low_watermark; /* all of this node's own ids up to this seq are finished */
};
static_assert((ZN_CALLS_MAX & (ZN_CALLS_MAX - 1)) == 0, "a power of two, for zn_call_table.by_seq");

/* Allocates a call in the state SELF, which takes a reference to the body. If id.origin is 0, the
 * call is assigned one of this node's own ids. Returns NULL if the table is full. */
struct zn_call *zn_call_table_alloc(struct zn_mesh *m, const struct zn_call_spec *spec,
                                    struct zmqnet_id id, uint32_t bucket);
/* Releases the quota that an open call is charged. Called when the call completes, or is freed
 * without completing. */
void zn_call_table_release_quota(struct zn_mesh *m, const struct zn_call *c);
/* Frees the call. No action may still point to the call or its deliveries. */
void zn_call_table_free(struct zn_mesh *m, struct zn_call *c);
static inline void zn_call_set_state(struct zn_call *c, enum zn_call_state to)
{
    assert(to == ZN_CALL_FREE || to == c->state + 1);
    c->state = to;
}

/* Returns how many calls this call counts as: the size of its batch, or 1. */
static inline uint32_t zn_call_weight(const struct zn_call *c)
{
    return c->spec.batch_n > 0 ? c->spec.batch_n : 1;
}

/* Computes the time of the next attempt. */
void zn_call_table_plan_retry(struct zn_call *c);
/* Makes the timer fire no later than the earliest timeout of the call. */
void zn_call_table_arm(struct zn_mesh *m, struct zn_call *c);
/* Returns the number of acks that `quorum` requires of a broadcast that starts now. */
uint32_t zn_call_table_quorum_size(const struct zn_mesh *m, int32_t quorum);
/* Frees the calls that finished in the last step, and clears the list of changed calls. */
void zn_call_table_free_finished(struct zn_mesh *m);
/* Returns the call that has this node's origin and this seq, or NULL if there is none. */
struct zn_call *zn_call_table_find_own(struct zn_mesh *m, uint64_t seq);
/* Returns the token with which this replica's own handler answers the call. The token's highest bit
 * is set, which distinguishes it from the tokens for incoming requests (recv_request.c). */
uint64_t zn_call_table_token(const struct zn_call *c);
/* Returns the call for which this replica's handler is running with this token, or NULL. */
struct zn_call *zn_call_table_find_token(struct zn_mesh *m, uint64_t token);
/* Returns a seq up to which all of this node's own ids are finished. Some higher ids may be
 * finished too. */
uint64_t zn_call_table_low_watermark(struct zn_mesh *m);

#endif
