/* SPDX-License-Identifier: MIT */
/*
 * Appends and queries from a client of the mesh: the other side of server.c.
 *
 * Every try of an append has to carry the same `since`, an index that was committed before the
 * first one: only so can the log tell a new call from a retry whose session has expired. A client
 * takes it from a recent response, and otherwise asks for it first.
 *
 * Responses name the leader. The next append goes there, unless another replica answers sooner.
 */
#include <stdlib.h>
#include <string.h>

#include "api/call.h"
#include "base/names.h"
#include "cluster/roster.h"
#include "node/module.h"
#include "os/clock.h"
#include "rsm/requests.h"
#include "service/result.h"

#define ATTEMPT_MS 1000  /* then a silent replica is left for another */
#define SHORT_BYTES 1024 /* most requests need no allocation */
#define ONLY_LOG_KEY 1   /* for zn_node_log_hint(), beside the hashes of names */

struct call {
    zmqnet_node *client;
    struct zn_log_request request; /* APPEND or QUERY; a retry has the first try's `id.seq` */
    uint64_t log_key;
    int leader; /* as in struct zn_log_hint */
    uint64_t deadline_us;
    zmqnet_raft_done *done;
    void *arg;
    uint8_t body[]; /* for a request that is sent later, or anew */
};

static uint32_t attempts_within(uint32_t timeout_ms)
{
    uint32_t attempts = timeout_ms / ATTEMPT_MS;
    if (attempts < ZMQNET_ATTEMPTS)
        return ZMQNET_ATTEMPTS;
    return attempts < ZMQNET_ATTEMPTS_MAX ? attempts : ZMQNET_ATTEMPTS_MAX;
}

static uint32_t time_left_ms(const struct call *call)
{
    uint64_t now_us = zn_clock_us();
    return now_us < call->deadline_us ? (uint32_t)((call->deadline_us - now_us) / ZN_MS) : 0;
}

static int send_request(struct call *call, struct zn_log_request request, uint32_t timeout_ms,
                        zmqnet_done on_receipt)
{
    /* A replica asks itself, and so has to wait for a leader. A client can try another replica. */
    const char *self = zmqnet_node_name(call->client);
    bool is_replica = self[0] != '\0';
    request.timeout_ms = timeout_ms - timeout_ms / 8; /* it gives up first, and says why */
    request.leader_wait_ms = is_replica ? request.timeout_ms : 0;

    uint8_t small[SHORT_BYTES];
    size_t bytes_max = zn_log_request_bytes_max(&request);
    uint8_t *message = bytes_max <= sizeof small ? small : malloc(bytes_max);
    if (!message)
        return ZMQNET_ENOMEM;
    const struct zmqnet_call options = {
        .idempotent = true,
        .channel = ZMQNET_CHANNEL_LOG,
        .timeout_ms = timeout_ms,
        .attempts = attempts_within(timeout_ms),
    };
    size_t bytes = zn_log_request_encode(&request, message);
    int rc;
    if (is_replica)
        rc = zmqnet_request_async(call->client, self, message, bytes, &options, on_receipt, call);
    else
        rc = zn_request_any_async(call->client, call->leader, message, bytes, &options, on_receipt,
                                  call);
    if (message != small)
        free(message);
    return rc;
}

/* ---- results ---- */

static void complete(struct call *call, zmqnet_result result, const zmqnet_receipt *receipt)
{
    if (!zn_log_is_done(result.status) && result.cause == ZMQNET_CAUSE_NONE)
        result.cause = receipt->cause;
    if (result.status != ZMQNET_EUNKNOWN) /* only an append has an id */
        zn_node_confirm(call->client, (struct zn_range){result.id.seq, result.id.seq});
    call->done(&result, call->arg);
    free(call);
}

static void on_response(zmqnet_node *client, const zmqnet_receipt *receipt, void *arg);

/* A call that waits, for room or for its answer, is overtaken by later ones, until the dedup table
 * takes its next attempt for a late duplicate. A new message does no harm: a query changes nothing,
 * and an append keeps its id in the log. Returns whether the call goes on. */
static bool send_anew(struct call *call, const zmqnet_receipt *receipt)
{
    struct zn_log_request *request = &call->request;
    if (request->operation == ZN_LOG_APPEND && request->id.seq == 0)
        request->id.seq = receipt->id.seq;
    uint32_t left_ms = time_left_ms(call);
    return left_ms > 0 && send_request(call, *request, left_ms, on_response) == 0;
}

static void on_response(zmqnet_node *client, const zmqnet_receipt *receipt, void *arg)
{
    struct call *call = arg;
    const struct zn_log_request *request = &call->request;
    if (receipt->cause == ZMQNET_CAUSE_TOO_OLD && send_anew(call, receipt))
        return;
    struct zn_log_response response = zn_log_response_of(receipt, request->operation);
    struct zmqnet_ticket ticket = {0};
    if (request->operation == ZN_LOG_APPEND) {
        bool is_retry = request->id.seq != 0;
        ticket = (struct zmqnet_ticket){receipt->id, request->since};
        if (is_retry)
            ticket.id = (struct zmqnet_id){zn_node_origin(client), request->id.seq};
        if (zn_log_is_done(response.status) || response.is_expired) /* the latter with 0 */
            zn_node_set_log_hint(client, call->log_key, response.index, response.leader);
        else if (is_retry)
            response.status = ZMQNET_EUNKNOWN; /* the first try may still be applied */
    }
    complete(call, zn_result_of_response(ticket, &response), receipt);
}

static void on_commit_index(zmqnet_node *client, const zmqnet_receipt *receipt, void *arg)
{
    struct call *call = arg;
    const struct zn_log_response response = zn_log_response_of(receipt, ZN_LOG_COMMIT_INDEX);
    uint32_t left_ms = time_left_ms(call);
    int rc = response.status;
    if (rc == ZMQNET_EREPLY || (rc == 0 && response.index == 0))
        rc = ZMQNET_EPROTO;
    if (rc == ZMQNET_EUNKNOWN || (rc == 0 && left_ms == 0))
        rc = ZMQNET_ENEVERSENT; /* of the append */
    if (rc == 0) {
        zn_node_set_log_hint(client, call->log_key, response.index, response.leader);
        call->request.since = response.index;
        rc = send_request(call, call->request, left_ms, on_response);
    }
    if (rc != 0)
        complete(call, zn_result_failure((struct zmqnet_ticket){0}, rc), receipt);
}

/* ---- calls ---- */

/* The request has its operation, name and body. NULL: out of memory. */
static struct call *call_new(zmqnet_node *client, struct zn_log_request request,
                             const struct zmqnet_raft_call *options)
{
    uint64_t log_key = request.has_name ? zn_name_hash(request.name, 0) : ONLY_LOG_KEY;
    struct zn_log_hint hint = {.leader = -1}; /* a query loads the leader least at a follower */
    if (request.operation == ZN_LOG_APPEND) {
        hint = zn_node_log_hint(client, log_key);
        request.confirmed = zn_node_next_confirmed(client);
        request.id.seq = options->retry.id.seq;
        request.since = options->retry.since;
        if (request.since == 0)
            request.since = hint.index;
    }
    struct call *call = malloc(sizeof *call + request.body_bytes);
    if (!call)
        return NULL;
    *call = (struct call){
        .client = client, .request = request, .log_key = log_key, .leader = hint.leader};
    if (request.body_bytes > 0)
        call->request.body = memcpy(call->body, request.body, request.body_bytes);
    return call;
}

static int send_first_request(struct call *call, uint32_t timeout_ms)
{
    call->deadline_us = zn_clock_us() + timeout_ms * ZN_MS;
    if (call->request.operation == ZN_LOG_QUERY || call->request.since != 0)
        return send_request(call, call->request, timeout_ms, on_response);
    struct zn_log_request request = call->request;
    request.operation = ZN_LOG_COMMIT_INDEX;
    request.body_bytes = 0;
    return send_request(call, request, timeout_ms, on_commit_index);
}

static int start(enum zn_log_operation operation, zmqnet_node *client, const char *log,
                 const void *body, size_t body_bytes, const struct zmqnet_raft_call *options,
                 zmqnet_raft_done *done, void *arg)
{
    struct zmqnet_raft_call own;
    int rc = zn_call_check(body, body_bytes, options, &own);
    if (rc != 0)
        return rc;
    uint64_t origin = zn_node_origin(client); /* in a child of fork(), this renews the client */
    if (origin == 0)
        return ZMQNET_ESTATE;
    if ((log && !zn_name_is_valid(log)) || (own.retry.since != 0 && own.retry.id.origin != origin))
        return ZMQNET_EINVAL;
    struct zn_log_request request = {
        .operation = operation, .body = body, .body_bytes = body_bytes};
    zn_log_request_set_name(&request, log);
    struct call *call = call_new(client, request, &own);
    if (!call)
        return ZMQNET_ENOMEM;

    struct zn_completion *completion = NULL;
    if (!done)
        rc = zn_node_reserve_completion(client, arg, &completion);
    call->done = done ? done : zn_result_post;
    call->arg = done ? arg : completion;
    if (rc == 0)
        rc = send_first_request(call, own.timeout_ms);
    if (rc != 0) {
        free(completion);
        free(call);
    }
    return rc;
}

static int start_and_wait(enum zn_log_operation operation, zmqnet_node *client, const char *log,
                          const void *body, size_t body_bytes, const struct zmqnet_raft_call *call,
                          zmqnet_result **result)
{
    struct zn_waiter waiter = ZN_WAITER_INITIALIZER;
    int rc = zn_requests_may_block(client, log);
    if (rc == 0)
        rc = zn_result_prepare(&waiter);
    if (rc == 0)
        rc = start(operation, client, log, body, body_bytes, call, zn_result_wake, &waiter);
    return zn_result_wait(&waiter, rc, operation == ZN_LOG_APPEND ? call : NULL, result);
}

int zmqnet_raft_submit(zmqnet_node *client, const char *log, const void *body, size_t body_bytes,
                       const struct zmqnet_raft_call *call, zmqnet_result **result)
{
    return start_and_wait(ZN_LOG_APPEND, client, log, body, body_bytes, call, result);
}

int zmqnet_raft_submit_async(zmqnet_node *client, const char *log, const void *body,
                             size_t body_bytes, const struct zmqnet_raft_call *call,
                             zmqnet_raft_done *done, void *arg)
{
    return start(ZN_LOG_APPEND, client, log, body, body_bytes, call, done, arg);
}

int zmqnet_raft_query(zmqnet_node *client, const char *log, const void *body, size_t body_bytes,
                      const struct zmqnet_raft_call *call, zmqnet_result **result)
{
    return start_and_wait(ZN_LOG_QUERY, client, log, body, body_bytes, call, result);
}

int zmqnet_raft_query_async(zmqnet_node *client, const char *log, const void *body,
                            size_t body_bytes, const struct zmqnet_raft_call *call,
                            zmqnet_raft_done *done, void *arg)
{
    return start(ZN_LOG_QUERY, client, log, body, body_bytes, call, done, arg);
}
