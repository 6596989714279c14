/* SPDX-License-Identifier: MIT */
/*
 * What clients of a replicated log send, and what replicas reply: proto/zmqnet_log.proto.
 *
 * A result has three layers, which never mix. The handler's code tells the mesh whether to ask
 * another replica. The response's `status` is the library's result. The response's `code` is the
 * application's result.
 */
#ifndef ZN_MESH_WIRE_LOG_PROTOCOL_H
#define ZN_MESH_WIRE_LOG_PROTOCOL_H

#include "base/errors.h"
#include "base/limits.h"
#include "base/ranges.h"
#include "base/scale.h"
#include "mesh/wire/caller.h"
#include "mesh/wire/exposure.h"
#include "mesh/wire/limits.h"
#include "zmqnet.h"

enum zn_log_operation {
    ZN_LOG_NONE,
    ZN_LOG_COMMIT_INDEX,
    ZN_LOG_APPEND,
    ZN_LOG_QUERY,
    ZN_LOG_READ_INDEX,
    ZN_LOG_BACKUP_CHUNK,
    ZN_LOG_ENTRY,
    ZN_LOG_ACCEPT,
    ZN_LOG_POSITION,
};

/* Returns the right that a client needs for a call (docs/reference/log-protocol.md). */
static inline enum zmqnet_right zn_log_needed_right(enum zn_log_operation operation,
                                                    enum zmqnet_authority authority)
{
    if (operation >= ZN_LOG_READ_INDEX || authority != ZMQNET_AUTHORITY_ORDINARY)
        return ZMQNET_RIGHT_OPERATE;
    return operation == ZN_LOG_QUERY ? ZMQNET_RIGHT_READ : ZMQNET_RIGHT_SEND;
}

/* The handler's code for a failure that another replica would not cure. */
#define ZN_LOG_REFUSED 1

/* The encoded elements of a Batch, or of Results. */
struct zn_log_list {
    const void *data;
    size_t bytes;
};

struct zn_log_request {
    enum zn_log_operation operation;
    bool has_name; /* false: the request is for the replica's only log */
    char name[ZN_NAME_MAX + 1];

    /* COMMIT_INDEX, APPEND, QUERY, READ_INDEX */
    uint32_t timeout_ms;
    /* How long to wait for a leader, at most timeout_ms. 0: refuse at once unless this replica is
     * serving, since the client can try another. */
    uint32_t leader_wait_ms;
    const void *body;
    size_t body_bytes;
    enum zmqnet_authority authority;
    /* APPEND, QUERY: the caller follows mesh/core/crashes.h, so it gets the call back after a
     * crash. */
    bool counts_crashes;
    /* The caller's id, if it differs from the id of the message. A retry sets only `seq`, to the
     * seq of the first try. A replica that forwards the request sets both `origin` and `seq`. */
    struct zmqnet_id id;
    bool is_for_client;      /* in a forwarded request: the caller is a client */
    struct zn_caller caller; /* in a forwarded request: the original caller */
    /* Only the log with this id may serve the call; 0: any log. A shard must also have at least
     * this generation. */
    uint64_t log_id, generation;

    /* APPEND: a log index that was committed before the first try. Retries repeat it, so the log
     * knows that an earlier try can only have a higher index (see struct zn_raft_command). */
    uint64_t since;
    /* APPEND: sequence numbers that the caller will never retry, so that the log may forget their
     * results (see struct zn_raft_command). */
    struct zn_range confirmed;

    /* APPEND: the number of appends in `batch`, which then replaces `body`. The appends have
     * consecutive ids. 0 means that the request is not a batch. */
    uint32_t batch_n;
    struct zn_log_list batch;

    /* The next three members are for a QUERY in a LONG_POLL. known_hash is the hash of the answer
     * that the caller already knows, or 0. wants_interim requests an interim reply once the replica
     * holds the query. A response longer than response_max bytes is replaced by ZMQNET_EREPLY; 0
     * means the replica's limit. */
    uint64_t known_hash;
    bool wants_interim;
    uint32_t response_max;

    /* BACKUP_CHUNK, ENTRY, ACCEPT: the log index that the request refers to. */
    uint64_t index;
    uint64_t last_index; /* ACCEPT: the last of the accepted entries, which start at `index` */
    uint64_t offset;     /* BACKUP_CHUNK: the offset of the chunk in the backup file */
    uint64_t backup_id;  /* BACKUP_CHUNK: tells concurrent backups of one client apart */
};

/* How far the log of a replica goes. */
struct zn_log_position {
    enum zn_log_holding {
        ZN_LOG_HOLDS_NOTHING,
        ZN_LOG_HOLDS_STATE,
        ZN_LOG_HOLDS_DISPUTED_STATE,
        ZN_LOG_HOLDS_DIVERGED_STATE,
        ZN_LOG_HOLDS_POSITION, /* a witness, which stores the position but not the entries */
        /* The replica has stopped before an entry that it cannot apply. */
        ZN_LOG_HOLDS_STOPPED_STATE,
    } holds;
    uint64_t log_id;
    uint64_t term, index; /* the term and index of the last entry */
};

#define ZN_LOG_TEXT_MAX 512

struct zn_log_response {
    enum zn_log_operation operation;
    int status;
    const char *text; /* not terminated; at most ZN_LOG_TEXT_MAX bytes are sent */
    size_t text_bytes;
    uint64_t index;
    int code;
    const void *reply;
    size_t reply_bytes;
    /* QUERY: the hash of `code` and `reply`, for a later known_hash */
    uint64_t hash;
    char leader[ZN_NAME_MAX + 1]; /* APPEND: the name of the log's leader */
    /* APPEND, with ZMQNET_EUNKNOWN: retrying cannot reveal the outcome. */
    bool is_expired;
    /* APPEND: the leader had no room. This is transmitted in the handler's code. */
    bool is_shed;
    /* BACKUP_CHUNK: the replica could not read its snapshot, and `text` says why. Another try at
     * the backup may succeed. */
    bool may_retry;
    /* For a failed APPEND or QUERY: the processes that have crashed while they had the call, and
     * whether this replica is still running the same query. */
    struct zn_exposure crashed;
    bool is_running;
    bool is_fenced; /* with ZMQNET_ECLUSTER: the machine no longer belongs to its cluster */

    /* The results of a batch of APPENDs. `status` then applies to the appends that have no result
     * here. */
    struct zn_log_list results;
    /* If bit i is set, the append at position i of the batch may have been applied, whatever
     * `status` says. */
    uint64_t maybe_applied;

    /* POSITION: what the replica stores of the log. log_id, `term` and `index` identify the
     * replica's last entry. */
    enum zn_log_holding holds;
    uint64_t log_id;
    uint64_t term;

    /* ENTRY: `index` is 0 if there is no such entry. Only the beginning of the entry is sent, and
     * `reply` likewise holds only the beginning of its reply. */
    struct zn_log_entry {
        struct zmqnet_id id;
        uint64_t bytes;
        const void *beginning;
        size_t beginning_bytes;
        bool has_result;
        uint64_t reply_bytes;
        uint64_t reply_hash;
    } entry;
};

/* A buffer of this size holds any encoded request that has no body. */
#define ZN_LOG_REQUEST_HEAD_BYTES 400

/* Sets the name of the log. `name` must be NULL, or at most ZN_NAME_MAX bytes long. */
void zn_log_request_set_name(struct zn_log_request *request, const char *name);

/* Each _bytes_max() function returns the buffer size that the matching _encode() function needs.
 * Each _encode() function returns the number of bytes written. */
size_t zn_log_request_bytes_max(const struct zn_log_request *request);
size_t zn_log_request_encode(const struct zn_log_request *request, uint8_t *to);
size_t zn_log_response_bytes_max(const struct zn_log_response *response);
size_t zn_log_response_encode(const struct zn_log_response *response, uint8_t *to);

/* Decode a message into a struct, which then points into the message. Both functions return false
 * if the message is malformed. Decoding a request also fails if it breaks a rule of its
 * operation. */
bool zn_log_request_decode(const void *message, size_t bytes, struct zn_log_request *request);
bool zn_log_response_decode(const void *message, size_t bytes, struct zn_log_response *response);

/* The most bytes that encoding adds to a body in a batch, and to a reply in a list of results. */
#define ZN_LOG_BODY_OVERHEAD 6
#define ZN_LOG_RESULT_OVERHEAD 48
size_t zn_log_body_encode(const void *body, size_t body_bytes, uint8_t *to);
size_t zn_log_result_encode(uint32_t position, const struct zn_log_response *result, uint8_t *to);

/* Remove the first element from a list. Both functions return false if the list is empty or the
 * element is malformed. A valid result is done (zn_log_is_done()) or expired, and its position is
 * below ZN_BATCH_APPENDS_MAX. */
bool zn_log_take_body(struct zn_log_list *batch, const void **body, size_t *body_bytes);
bool zn_log_take_result(struct zn_log_list *results, uint32_t *position,
                        struct zn_log_response *result);

/* Returns the outcome of a request, derived from its receipt. The response points into the receipt.
 * For an APPEND, the status is ZMQNET_EUNKNOWN unless the entry is certainly applied, or certainly
 * never will be. */
struct zn_log_response zn_log_response_of(const zmqnet_receipt *receipt,
                                          enum zn_log_operation operation);

/* Returns whether this answer means that the replica has shed an APPEND for lack of room, so that
 * the entry is not in the log. */
bool zn_log_is_shed(const struct zmqnet_delivery *answer);
/* Returns whether this answer is a refusal that concerns only its replica, and that waiting does
 * not end: ZMQNET_ENOLOG, ZMQNET_EDIVERGED, ZMQNET_ECONFLICT, or ZMQNET_ECLUSTER with a text.
 * ZMQNET_ECLUSTER has a text only if the replica is fenced or is not set up. */
bool zn_log_is_lasting(const struct zmqnet_delivery *answer);

/* Returns the bytes that a blocking query is charged against ZN_SIZE_HELD_QUERIES. */
static inline uint32_t zn_log_held_bytes(const struct zn_log_request *request,
                                         struct zn_scale scale)
{
    uint32_t least = zn_scaled_bytes(scale, ZN_SIZE_HELD_QUERY_CHARGE);
    return request->body_bytes > least ? (uint32_t)request->body_bytes : least;
}

/* Returns whether `status` is the final outcome of an operation. For an append, that outcome is
 * recorded in the log. */
static inline bool zn_log_is_done(int status)
{
    return status == 0 || status == ZMQNET_EREPLY || zn_error_is_abort(status);
}

static inline struct zn_log_position zn_log_position_of(const struct zn_log_response *response)
{
    return (struct zn_log_position){response->holds, response->log_id, response->term,
                                    response->index};
}

#endif
