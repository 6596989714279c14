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
    bool changed; /* in zn_call_table.changed */
    /* Client only. The unrefused tries are counted in each struct zn_sending instead, because a
     * declined call must know at which replica to wait. */
    struct zn_tries tries;
    uint32_t query_bytes;   /* charged to zn_call_table.queries */
    size_t reply_bytes;     /* of all deliveries */
    uint64_t low_watermark; /* of a client's id: the client has finished these */
    uint64_t owner;         /* of a client's connection; 0: a call of our own user */
    uint64_t key;           /* of that connection; other coordinators overwrite that of `served` */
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
    struct zn_quotas queries;           /* of open calls, by zn_mesh_admit_query() */
    uint64_t seq;                       /* the last id that we have taken */
    uint64_t batched_n;                 /* of those ids, so many follow the first one of a batch */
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

/* As how many calls it counts. */
static inline uint32_t zn_call_weight(const struct zn_call *c)
{
    return c->spec.batch_n > 0 ? c->spec.batch_n : 1;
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

#endif
