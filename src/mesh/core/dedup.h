/* SPDX-License-Identifier: MIT */
/* The dedup table, which makes a request run at most once. */
#ifndef ZN_MESH_CORE_DEDUP_H
#define ZN_MESH_CORE_DEDUP_H

#include "base/index.h"
#include "base/list.h"
#include "base/quota.h"
#include "mesh/core/call_table.h"
#include "mesh/core/mesh.h"

enum zn_handler_state { ZN_HANDLER_NONE, ZN_HANDLER_RUNS, ZN_HANDLER_DONE };

#define ZN_ANSWER_REQUEST 1u
#define ZN_ANSWER_SUBMIT 2u

/* One known request id: the handler's result, and the receipt if this replica is the
 * coordinator. */
struct zn_dedup_entry {
    bool used;
    /* The answers that the next flush must send: ZN_ANSWER_REQUEST for the handler's result, and
     * ZN_ANSWER_SUBMIT for the client's receipt. */
    uint8_t answers;
    bool traced; /* whether the request's steps are recorded for `zmqnet trace` */
    /* The client was told to ask another coordinator, and each retry gets the same answer. */
    bool redirected;
    /* The request came from a client with the right to operate, or from a peer. */
    bool may_operate;
    enum zn_handler_state handler;
    enum zn_kind kind; /* the kind of the first message with this id */
    enum zn_type type;
    uint32_t generation;
    /* zn_msg.rerun of the message that the handler last ran. A retry with a higher value asks for
     * the handler to run again, instead of for the stored refusal. */
    uint32_t rerun;
    uint32_t bucket;
    uint32_t origin; /* the caller that the id belongs to, as a slot in zn_origins */
    struct zn_caller client;
    struct zmqnet_id id;
    /* The origin that the client wrote in its SUBMIT, which the receipt must echo. id.origin may
     * differ (see zn_id_unproved()). */
    uint64_t client_origin;
    int from;                         /* the peer that last sent the request; -1: a client */
    zn_return_address request_return; /* where to send the handler's result; 0: nowhere */
    zn_return_address submit_return;  /* where to send the receipt; 0: nowhere */
    /* The slot of the call that holds the receipt; ZN_NONE: no call. */
    uint32_t call;
    int32_t code;
    struct zn_blob *reply;
    uint64_t expires_us;       /* when the caller stops waiting */
    struct zn_links in_origin; /* links among the entries of the same origin */
    /* Links in zn_dedup.by_age, or in the free list (which uses only `next`). */
    struct zn_links in_age;
    struct zn_links in_answers; /* links in zn_dedup.due */
};

struct zn_dedup {
    struct zn_dedup_entry *at;
    /* `fresh` is the first slot that was never used, and `free` is the head of the list of freed
     * slots. */
    uint32_t fresh, free;
    /* For each quota bucket, `running` counts the entries whose handler is running, and `idle`
     * counts all other entries. */
    struct zn_quotas running, idle;
    struct zn_quotas bytes; /* the bytes of stored replies */
    uint64_t secret;        /* a random number from which each zn_peer.own_mask is derived */
    struct zn_index by_id;
    struct zn_list by_age[ZN_QUOTA_BUCKETS]; /* the entries of each bucket, in order of arrival */
    struct zn_list due;                      /* the entries whose answers the next flush sends */
    /* The id to assign to the next message that arrives without an id. */
    struct zmqnet_id anonymous;
};

enum zn_origin_state {
    /* The caller may send more requests. Active origins are listed in LRU order, with the most
     * recently heard origin at the tail. */
    ZN_ORIGIN_ACTIVE,
    ZN_ORIGIN_ENDING, /* the client has sent BYE, but some of its messages are still in progress */
    ZN_ORIGIN_SPARE,  /* the slot may be reused, oldest first */
    ZN_ORIGIN_STATES
};

struct zn_origin {
    enum zn_origin_state state;
    uint32_t bucket;
    /* The client's messages have gone to other replicas, which now remember this origin too. They
     * must be told when the client has left. */
    bool broadcasts;
    uint64_t origin;
    uint64_t low_watermark; /* ids up to this seq are finished or forgotten, and must not run */
    uint64_t heard_us;
    /* In the state ENDING: the origin is kept until this time, because other coordinators may still
     * forward the departed client's messages. */
    uint64_t linger_us;
    struct zn_list served; /* the origin's dedup entries, in order of arrival */
    /* The entries in `served` may not be sorted by seq, so a search of that list cannot stop at the
     * first higher seq. */
    bool out_of_order;
    struct zn_links links;
};

struct zn_origins {
    struct zn_origin *at;
    uint32_t fresh;
    struct zn_index by_number;
    struct zn_list lists[ZN_ORIGIN_STATES];
    /* the number of origins in each quota bucket, not counting spare slots */
    struct zn_quotas quotas;
};

enum { ZN_DEDUP_NEW, ZN_DEDUP_KNOWN };
/* Finds or creates the entry of this id. `bucket` is the peer's index for a peer's own requests,
 * and otherwise the quota bucket of the client's owner. Returns ZN_DEDUP_NEW or ZN_DEDUP_KNOWN; or
 * ZMQNET_EFULL or ZMQNET_ETOOOLD, which are counted. */
int zn_dedup_find(struct zn_mesh *m, struct zmqnet_id id, uint32_t bucket, uint64_t low_watermark,
                  struct zn_dedup_entry **out);
/* Returns the call with this id, whether it is this node's own or a client's. Returns NULL if there
 * is none. */
struct zn_call *zn_dedup_find_call(struct zn_mesh *m, struct zmqnet_id id);
/* Returns whether this replica has served the id, as far as the table still remembers. */
bool zn_dedup_has_seen(const struct zn_mesh *m, struct zmqnet_id id);
/* Frees the entry and raises the low watermark of its origin, so that a retry of the request is
 * refused as too old instead of running again. */
void zn_dedup_free(struct zn_mesh *m, struct zn_dedup_entry *s);
/* True if no answer is queued, and the handler is not running or its caller has stopped waiting. */
bool zn_dedup_is_answered(const struct zn_mesh *m, const struct zn_dedup_entry *s);
/* Returns whether the entry may be evicted: it is answered, and its call has no unsettled
 * deliveries. */
bool zn_dedup_is_done(const struct zn_mesh *m, const struct zn_dedup_entry *s);
/* Frees the entry without raising the low watermark, so that the request may still run. */
void zn_dedup_forget(struct zn_mesh *m, struct zn_dedup_entry *s);
/* Records that the request's handler has started, or has answered. */
void zn_dedup_set_handler(struct zn_mesh *m, struct zn_dedup_entry *s, enum zn_handler_state to);
/* Stores the answer of the handler that runs for this request. */
void zn_dedup_keep_reply(struct zn_mesh *m, struct zn_dedup_entry *s, struct zn_blob *reply);
/* Detaches the open requests of a removed replica, because another replica may reuse its slot.
 * These requests get no answer. */
void zn_dedup_disown(struct zn_mesh *m, int peer);
/* Handles the BYE of the client whose ids have this origin. All of the client's requests count as
 * finished once `linger_ms` have passed. */
void zn_dedup_bye(struct zn_mesh *m, uint64_t origin, uint32_t linger_ms);
/* Frees the origins of clients that have sent BYE, and notifies the other replicas. */
void zn_dedup_free_ended(struct zn_mesh *m);
/* Frees the entries of all origins that have been silent for ZN_ORIGIN_KEEP_US. Apart from this
 * function, only the arrival of a new origin expires old origins, and only a few at a time. */
void zn_dedup_expire(struct zn_mesh *m);
/* Returns the low watermark that a coordinator may forward to its peers with the client's request
 * `s`. The client's value is lowered below every request of that client that is still in flight to
 * a peer, because the peer would refuse such a request as too old. */
uint64_t zn_dedup_low_watermark(const struct zn_mesh *m, const struct zn_dedup_entry *s,
                                uint64_t low_watermark);
/* Returns whether the origin is a replica's incarnation. Only that replica may use such an origin,
 * although the number is no secret. A replica cannot take over a client's origin by claiming it as
 * its incarnation. */
bool zn_dedup_is_replica_origin(const struct zn_mesh *m, uint64_t origin);
/* Queues an answer to the request for the next flush. `which` is ZN_ANSWER_REQUEST or
 * ZN_ANSWER_SUBMIT. */
void zn_dedup_queue_answer(struct zn_mesh *m, struct zn_dedup_entry *s, uint8_t which);

#endif
