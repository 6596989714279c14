/* SPDX-License-Identifier: MIT */
/* Appends and queries from a client of the mesh: the other side of server.c. */
#include <stdlib.h>
#include <string.h>

#include "node/module.h"
#include "rsm/proposals.h"
#include "service/result.h"
#include "wire/log_protocol.h"

#define ATTEMPT_MS 1000 /* then a silent replica is left for another */

struct call {
    enum zn_log_request_type type; /* APPEND or QUERY */
    struct zmqnet_id retry_of;     /* the id of the first attempt; all 0: this is it */
    zn_applied_fn *done;
    void *arg;
};

/* ---- results ---- */

static int status_of(const zmqnet_receipt *receipt, bool is_append)
{
    if (receipt->status != ZMQNET_EREFUSED || receipt->deliveries_n != 1)
        return receipt->status;
    const struct zmqnet_delivery *answer = &receipt->deliveries[0];
    if (answer->code == ZMQNET_RAFT_UNKNOWN)
        return ZMQNET_EUNKNOWN;
    if (answer->code == ZMQNET_RAFT_NO_LEADER) {
        /* A replica that had the message earlier may have given it to a leader. */
        bool may_be_applied = is_append && answer->cause == ZMQNET_CAUSE_EARLIER;
        if (may_be_applied)
            return ZMQNET_EUNKNOWN;
        bool is_diverged =
            zn_log_refusal_decode(answer->reply, answer->reply_bytes) == ZMQNET_EDIFFERS;
        return is_diverged ? ZMQNET_EDIFFERS : ZMQNET_ENOQUORUM;
    }
    bool is_application_code = answer->code > 0 && answer->code != ZMQNET_CODE_MAX;
    return is_application_code ? 0 : ZMQNET_EREFUSED;
}

int zmqnet_raft_result(const zmqnet_receipt *receipt) { return status_of(receipt, true); }

static void on_receipt(zmqnet_node *client, const zmqnet_receipt *receipt, void *arg)
{
    (void)client;
    const struct call call = *(struct call *)arg;
    free(arg);
    bool is_append = call.type == ZN_LOG_REQUEST_APPEND;
    const struct zmqnet_delivery *answer = receipt->deliveries;
    struct zmqnet_applied applied = {.status = status_of(receipt, is_append), .id = receipt->id};
    if (call.retry_of.origin != 0) {
        applied.id = call.retry_of;
        if (applied.status == ZMQNET_ENOQUORUM || applied.status == ZMQNET_ENEVERSENT ||
            applied.status == ZMQNET_EDIFFERS)
            applied.status = ZMQNET_EUNKNOWN; /* the first attempt may still be applied */
    }
    /* Without its reply, the answer would pass for an empty one. */
    if (applied.status == 0 && !is_append && answer->cause == ZMQNET_CAUSE_REPLY_DROPPED)
        applied.status = ZMQNET_EFULL;
    if (applied.status == 0)
        zn_applied_decode(&applied, answer, is_append);
    call.done(&applied, call.arg);
}

/* ---- requests ---- */

static uint32_t attempts_within(uint32_t timeout_ms)
{
    uint32_t attempts = timeout_ms / ATTEMPT_MS;
    if (attempts < ZMQNET_ATTEMPTS)
        return ZMQNET_ATTEMPTS;
    return attempts < ZMQNET_ATTEMPTS_MAX ? attempts : ZMQNET_ATTEMPTS_MAX;
}

static int send_request(zmqnet_node *client, unsigned channel, struct call *call, const void *body,
                        size_t body_bytes, uint32_t timeout_ms)
{
    /* A replica asks itself, and so has to wait for a leader. A client can try another replica. */
    const char *self = zmqnet_node_name(client);
    bool is_replica = self[0] != '\0';
    uint32_t server_timeout_ms = timeout_ms - timeout_ms / 8; /* it gives up first, and says why */
    const struct zn_log_request request = {
        .type = call->type,
        .timeout_ms = server_timeout_ms,
        .leader_wait_ms = is_replica ? server_timeout_ms : 0,
        .retry_of = call->retry_of.seq,
    };
    char *message = malloc(ZN_LOG_HEAD_MAX + body_bytes);
    if (!message)
        return ZMQNET_ENOMEM;
    size_t head_bytes = zn_log_request_encode(&request, message);
    if (body_bytes > 0)
        memcpy(message + head_bytes, body, body_bytes);

    const struct zmqnet_call options = {
        .idempotent = true,
        .channel = channel,
        .timeout_ms = timeout_ms,
        .attempts = attempts_within(timeout_ms),
    };
    int rc = zmqnet_request_async(client, is_replica ? self : NULL, message,
                                  head_bytes + body_bytes, &options, on_receipt, call);
    free(message);
    return rc;
}

static int start(zmqnet_node *client, unsigned channel, struct call wanted, const void *body,
                 size_t body_bytes, uint32_t timeout_ms)
{
    if (timeout_ms == 0 || timeout_ms > ZMQNET_TIMEOUT_MAX_MS || (body_bytes > 0 && !body))
        return ZMQNET_EINVAL;
    if (wanted.retry_of.origin != 0 && wanted.retry_of.origin != zn_node_origin(client))
        return ZMQNET_EINVAL;
    if (body_bytes > ZMQNET_ENTRY_MAX)
        return ZMQNET_ETOOBIG;
    struct call *call = malloc(sizeof *call);
    if (!call)
        return ZMQNET_ENOMEM;
    *call = wanted;

    struct zn_completion *completion = NULL;
    int rc = 0;
    if (!wanted.done) {
        rc = zn_node_reserve_completion(client, wanted.arg, &completion);
        call->done = zn_result_post;
        call->arg = completion;
    }
    if (rc == 0)
        rc = send_request(client, channel, call, body, body_bytes, timeout_ms);
    if (rc != 0) {
        free(completion);
        free(call);
    }
    return rc;
}

int zmqnet_raft_submit_async(zmqnet_node *client, unsigned channel,
                             const struct zmqnet_applied *again, const void *body,
                             size_t body_bytes, uint32_t timeout_ms, zn_applied_fn *done, void *arg)
{
    struct call call = {.type = ZN_LOG_REQUEST_APPEND, .done = done, .arg = arg};
    if (again && again->id.origin != 0)
        call.retry_of = again->id;
    return start(client, channel, call, body, body_bytes, timeout_ms);
}

int zmqnet_raft_ask_async(zmqnet_node *client, unsigned channel, const void *question,
                          size_t question_bytes, uint32_t timeout_ms, zn_applied_fn *done,
                          void *arg)
{
    const struct call call = {.type = ZN_LOG_REQUEST_QUERY, .done = done, .arg = arg};
    return start(client, channel, call, question, question_bytes, timeout_ms);
}

/* ---- blocking ---- */

static int start_and_wait(zmqnet_node *client, unsigned channel, enum zn_log_request_type type,
                          const void *body, size_t body_bytes, uint32_t timeout_ms,
                          struct zmqnet_applied **applied)
{
    if (applied)
        *applied = NULL;
    struct zn_waiter waiter = ZN_WAITER_INITIALIZER;
    const struct call call = {.type = type, .done = zn_result_wake, .arg = &waiter};
    int rc = zn_node_may_block(client);
    if (rc == 0)
        rc = start(client, channel, call, body, body_bytes, timeout_ms);
    if (rc != 0)
        return rc;
    return zn_result_wait(&waiter, applied);
}

int zmqnet_raft_submit(zmqnet_node *client, unsigned channel, const void *body, size_t body_bytes,
                       uint32_t timeout_ms, struct zmqnet_applied **applied)
{
    return start_and_wait(client, channel, ZN_LOG_REQUEST_APPEND, body, body_bytes, timeout_ms,
                          applied);
}

int zmqnet_raft_ask(zmqnet_node *client, unsigned channel, const void *question,
                    size_t question_bytes, uint32_t timeout_ms, struct zmqnet_applied **applied)
{
    return start_and_wait(client, channel, ZN_LOG_REQUEST_QUERY, question, question_bytes,
                          timeout_ms, applied);
}
