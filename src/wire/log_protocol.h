/* SPDX-License-Identifier: MIT */
/*
 * What clients of a replicated log send, and what replicas reply (docs/raft.md). A message is a
 * line of text, then the application's bytes.
 *
 *     (empty)                                     the commit index
 *     SINCE TIMEOUT [LEADER_WAIT [RETRY_OF]]      an append; the reply begins "INDEX LEADER\n"
 *     ? TIMEOUT [LEADER_WAIT]                     a query
 *     ! TIMEOUT [LEADER_WAIT]                     the applied index, linearizable
 *     COPY INDEX OFFSET                           a chunk of a backup
 *     ENTRY INDEX                                 an entry, for `zmqnet diff`
 *     ACCEPT FIRST LAST                           for `zmqnet diff --accept`
 *     POSITION                                    for `zmqnet backup --survivors`
 *
 * A refusal for the time being has the reply "STATUS TEXT", with a code of zmqnet.h.
 *
 * A replica that forwards a request puts "= ORIGIN SEQ\n" in front, the id of the original.
 */
#ifndef ZN_WIRE_LOG_PROTOCOL_H
#define ZN_WIRE_LOG_PROTOCOL_H

#include "base/limits.h"
#include "zmqnet.h"

#define ZN_LOG_HEAD_MAX 72      /* four numbers, three spaces and a newline */
#define ZN_LOG_FORWARDED_MAX 48 /* "= ORIGIN SEQ\n" */
#define ZN_LOG_REPLY_HEAD_MAX (ZN_LOG_HEAD_MAX + ZN_NAME_MAX)

/* The code for a request that is malformed, or that this replica cannot serve. */
#define ZN_LOG_REFUSED 1

enum zn_log_request_type {
    ZN_LOG_REQUEST_COMMIT_INDEX,
    ZN_LOG_REQUEST_APPEND,
    ZN_LOG_REQUEST_QUERY,
    ZN_LOG_REQUEST_APPLIED_INDEX,
    ZN_LOG_REQUEST_BACKUP_CHUNK,
    ZN_LOG_REQUEST_ENTRY,
    ZN_LOG_REQUEST_ACCEPT,
    ZN_LOG_REQUEST_POSITION,
};

struct zn_log_request {
    enum zn_log_request_type type;

    /* APPEND, QUERY, APPLIED_INDEX */
    uint32_t timeout_ms;
    /* How long to wait for a leader, at most timeout_ms. 0: refuse at once unless this replica is
     * serving, since the client can try another. */
    uint32_t leader_wait_ms;
    const void *body;
    size_t body_bytes;

    /* APPEND */
    uint64_t since;    /* as in struct zn_raft_command */
    uint64_t retry_of; /* the sequence number of the client's first attempt; 0: this is it */

    /* BACKUP_CHUNK, ENTRY, ACCEPT */
    uint64_t index;
    uint64_t last_index; /* of the range that is accepted */
    uint64_t offset;     /* of the chunk */
};

/* The first line of an APPEND or a QUERY, with its newline. Returns the length. */
size_t zn_log_request_encode(const struct zn_log_request *request, char head[ZN_LOG_HEAD_MAX]);
/* The request points into the message. Returns false if it is malformed. */
bool zn_log_request_decode(const void *message, size_t bytes, struct zn_log_request *request);

/* The line in front of a forwarded request. Returns the length. */
size_t zn_log_forwarded_encode(struct zmqnet_id id, char head[ZN_LOG_FORWARDED_MAX]);
/* Returns the length of that line; 0: the message has none. */
size_t zn_log_forwarded_decode(const void *message, size_t bytes, struct zmqnet_id *id);

/* The line in front of the reply to an APPEND. */
void zn_log_reply_encode(uint64_t index, const char *leader, char head[ZN_LOG_REPLY_HEAD_MAX]);
/* Returns the length of that line; 0: the reply has none. */
size_t zn_log_reply_decode(const void *reply, size_t bytes, uint64_t *index);

#define ZN_LOG_REFUSAL_MAX 128

void zn_log_refusal_encode(int status, char reply[ZN_LOG_REFUSAL_MAX]);
/* Returns the status; 0: the reply has none. */
int zn_log_refusal_decode(const void *reply, size_t bytes);

/* The reply to POSITION: how far the log of a replica goes. */
struct zn_log_position {
    enum zn_log_holding {
        ZN_LOG_HOLDS_NOTHING,
        ZN_LOG_HOLDS_STATE,
        ZN_LOG_HOLDS_DISPUTED_STATE,
        ZN_LOG_HOLDS_DIVERGED_STATE,
        ZN_LOG_HOLDS_POSITION, /* as a witness: without the entries */
    } holds;
    uint64_t log_id;
    uint64_t term, index; /* of the last entry */
};

#define ZN_LOG_POSITION_MAX 72

void zn_log_position_encode(const struct zn_log_position *position,
                            char reply[ZN_LOG_POSITION_MAX]);
bool zn_log_position_decode(const void *reply, size_t bytes, struct zn_log_position *position);

#endif
