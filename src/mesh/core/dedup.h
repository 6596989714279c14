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
    uint8_t answers;  /* ZN_ANSWER_... due */
    bool traced;      /* whether steps are recorded, as for zn_call.traced */
    bool redirected;  /* the client was told to ask another coordinator, and so is each retry */
    bool may_operate; /* a client with that right has submitted it here */
    enum zn_handler_state handler;
    enum zn_kind kind; /* of the first message */
    enum zn_type type;
    uint32_t generation;
    uint32_t rerun; /* from the message that was given to the handler */
    uint32_t bucket;
    uint32_t origin; /* slot in zn_origins */
    struct zn_caller client;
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
    uint64_t linger_us;    /* ENDING: other coordinators may pass its messages on until then */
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
/* Handles a client's BYE: all its ids are finished, once `linger_ms` have passed. */
void zn_dedup_bye(struct zn_mesh *m, uint64_t origin, uint32_t linger_ms);
/* Frees the origins of clients that have sent BYE, and notifies the other replicas. */
void zn_dedup_free_ended(struct zn_mesh *m);
/* Frees the entries of all origins that were silent for ZN_ORIGIN_KEEP_US. Otherwise only a new
 * origin does that, for a few. */
void zn_dedup_expire(struct zn_mesh *m);
/* Caps a client's low watermark to what a coordinator may forward to its peers. */
uint64_t zn_dedup_low_watermark(const struct zn_mesh *m, const struct zn_dedup_entry *s,
                                uint64_t low_watermark);
/* Is this origin a replica's incarnation? Only that replica may use it, although it is no secret. A
 * replica cannot take over a client's origin by claiming it as its incarnation. */
bool zn_dedup_is_replica_origin(const struct zn_mesh *m, uint64_t origin);
/* Queues an answer for the next flush. */
void zn_dedup_queue_answer(struct zn_mesh *m, struct zn_dedup_entry *s, uint8_t which);

#endif
