/* SPDX-License-Identifier: MIT */
/*
 * What clients of a replicated log send, and what replicas reply: proto/zmqnet_log.proto.
 *
 * A result has three layers, which never mix. The handler's code tells the mesh whether to ask
 * another replica. The response's status is the library's. Its code is the application's.
 */
#ifndef ZN_MESH_WIRE_LOG_PROTOCOL_H
#define ZN_MESH_WIRE_LOG_PROTOCOL_H

#include "base/errors.h"
#include "base/limits.h"
#include "base/ranges.h"
#include "base/scale.h"
#include "mesh/wire/caller.h"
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

/* The handler's code for a failure that another replica would not cure. */
#define ZN_LOG_REFUSED 1

/* The encoded elements of a Batch, or of Results. */
struct zn_log_list {
    const void *data;
    size_t bytes;
};

struct zn_log_request {
    enum zn_log_operation operation;
    bool has_name; /* false: for the only log of the replica */
    char name[ZN_NAME_MAX + 1];

    /* COMMIT_INDEX, APPEND, QUERY, READ_INDEX */
    uint32_t timeout_ms;
    /* How long to wait for a leader, at most timeout_ms. 0: refuse at once unless this replica is
     * serving, since the client can try another. */
    uint32_t leader_wait_ms;
    const void *body;
    size_t body_bytes;
    /* The caller's id, where that is not the message's: a retry has the `seq` of the first try, and
     * a replica that forwards gives both parts. */
    struct zmqnet_id id;
    bool is_for_client;      /* of a forwarded one */
    struct zn_caller caller; /* likewise */
    /* Only the log with this id may serve the call; 0: any log. A shard must also have at least
     * this generation. */
    uint64_t log_id, generation;

    uint64_t since;            /* APPEND: as in struct zn_raft_command */
    struct zn_range confirmed; /* likewise */

    /* APPEND, in place of `body`: so many appends with consecutive ids. 0: it is no batch. */
    uint32_t batch_n;
    struct zn_log_list batch;

    /* QUERY in a LONG_POLL */
    uint64_t known_hash;
    bool wants_interim;
    uint32_t response_max;

    /* BACKUP_CHUNK, ENTRY, ACCEPT */
    uint64_t index;
    uint64_t last_index; /* of the range that is accepted */
    uint64_t offset;     /* of the chunk */
    uint64_t backup_id;  /* tells the backups of one client apart */
};

/* How far the log of a replica goes. */
struct zn_log_position {
    enum zn_log_holding {
        ZN_LOG_HOLDS_NOTHING,
        ZN_LOG_HOLDS_STATE,
        ZN_LOG_HOLDS_DISPUTED_STATE,
        ZN_LOG_HOLDS_DIVERGED_STATE,
        ZN_LOG_HOLDS_POSITION,      /* as a witness: without the entries */
        ZN_LOG_HOLDS_STOPPED_STATE, /* before an entry that it cannot apply */
    } holds;
    uint64_t log_id;
    uint64_t term, index; /* of the last entry */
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
    uint64_t hash;                /* QUERY */
    char leader[ZN_NAME_MAX + 1]; /* APPEND */
    bool is_expired;              /* APPEND, with ZMQNET_EUNKNOWN: no further try can tell more */
    bool is_shed;                 /* APPEND: the leader has no room. In the handler's code */
    bool may_retry;               /* BACKUP_CHUNK */

    /* APPEND of a batch, whose `status` is that of the appends without a result. */
    struct zn_log_list results;
    uint64_t maybe_applied; /* by position: for these, `status` does not mean "never applied" */

    /* POSITION */
    enum zn_log_holding holds;
    uint64_t log_id;
    uint64_t term;

    /* ENTRY; `index` 0: there is none. `reply` is only the beginning, too. */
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

/* Enough for any request without a body. */
#define ZN_LOG_REQUEST_HEAD_BYTES 384

/* `name` is NULL or fits. */
void zn_log_request_set_name(struct zn_log_request *request, const char *name);

/* Encoding needs so many bytes at most, and returns how many it has written. */
size_t zn_log_request_bytes_max(const struct zn_log_request *request);
size_t zn_log_request_encode(const struct zn_log_request *request, uint8_t *to);
size_t zn_log_response_bytes_max(const struct zn_log_response *response);
size_t zn_log_response_encode(const struct zn_log_response *response, uint8_t *to);

/* The struct points into the message. Both return false if that is malformed; a request also if it
 * breaks a rule of its operation. */
bool zn_log_request_decode(const void *message, size_t bytes, struct zn_log_request *request);
bool zn_log_response_decode(const void *message, size_t bytes, struct zn_log_response *response);

/* An element of a list needs at most so many bytes more than its body, or its reply. */
#define ZN_LOG_BODY_OVERHEAD 6
#define ZN_LOG_RESULT_OVERHEAD 48
size_t zn_log_body_encode(const void *body, size_t body_bytes, uint8_t *to);
size_t zn_log_result_encode(uint32_t position, const struct zn_log_response *result, uint8_t *to);

/* These take the first element off a list. They return false if there is none, or it is malformed.
 * A result is done or expired, and its position below ZN_BATCH_APPENDS_MAX. */
bool zn_log_take_body(struct zn_log_list *batch, const void **body, size_t *body_bytes);
bool zn_log_take_result(struct zn_log_list *results, uint32_t *position,
                        struct zn_log_response *result);

/* What became of a request, by its receipt, into which the response points. Of an APPEND, the
 * status is ZMQNET_EUNKNOWN unless the entry is certainly applied, or certainly never will be. */
struct zn_log_response zn_log_response_of(const zmqnet_receipt *receipt,
                                          enum zn_log_operation operation);

/* Whether a replica says by this answer that it has shed an APPEND, which is not in the log. */
bool zn_log_is_shed(const struct zmqnet_delivery *answer);

/* What a blocking query takes of ZN_SIZE_HELD_QUERIES. */
static inline uint32_t zn_log_held_bytes(const struct zn_log_request *request,
                                         struct zn_scale scale)
{
    uint32_t least = zn_scaled_bytes(scale, ZN_SIZE_HELD_QUERY_CHARGE);
    return request->body_bytes > least ? (uint32_t)request->body_bytes : least;
}

/* The operation has its final outcome. That of an append is in the log. */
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
