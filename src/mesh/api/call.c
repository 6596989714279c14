/* SPDX-License-Identifier: MIT */
/*
 * Requests and broadcasts: each function checks and copies its arguments and queues the call for
 * the loop. A blocking function then waits for the completion. Any thread may call, but
 * callbacks must not block: the loop would wait for itself.
 */
#include "mesh/api/call.h"

#include <stdlib.h>
#include <string.h>

#include "base/abi.h"
#include "base/limits.h"
#include "base/units.h"
#include "mesh/loop/node.h"
#include "mesh/wire/log_protocol.h"
#include "os/latch.h"

/* Whom a call is for. */
struct addressee {
    enum zn_ask ask;
    const char *target;  /* NULL: all, or any */
    uint32_t preferred;  /* as in struct zn_call_spec */
    bool is_sticky;      /* as in struct zn_call_spec */
    uint32_t batch_n;    /* as in struct zn_call_spec */
    uint64_t asked_us;   /* as in struct zn_any_request */
    uint64_t repeat_key; /* as in struct zn_call_spec */
    bool is_suspect;     /* as in struct zn_call_spec */
};

/* ---- queueing ---- */

static int spec_fill(const zmqnet_node *node, const struct zmqnet_call *call,
                     struct zn_call_spec *spec)
{
    uint32_t timeout_ms = call->timeout_ms ? call->timeout_ms : ZMQNET_TIMEOUT_MS;
    uint32_t attempts = call->attempts ? call->attempts : ZMQNET_ATTEMPTS;
    unsigned channels = node->self < 0 ? ZMQNET_CHANNEL_REPLICAS : ZMQNET_CHANNEL_MAX + 1;
    if (timeout_ms > ZMQNET_TIMEOUT_MAX_MS || attempts > ZMQNET_ATTEMPTS_MAX ||
        call->channel >= channels)
        return ZMQNET_EINVAL;
    bool all = spec->ask == ZN_ASK_ALL;
    if (all && call->quorum < ZMQNET_QUORUM_MAJORITY)
        return ZMQNET_EINVAL;
    spec->timeout_us = timeout_ms * ZN_MS;
    spec->has_fixed_deadline = call->timeout_ms != 0;
    spec->attempts = attempts;
    spec->quorum = all ? call->quorum : 0;
    spec->idempotent = call->idempotent;
    spec->channel = call->channel;
    spec->progress = all && node->self >= 0 && call->progress != NULL;
    spec->follow_up = all && node->self >= 0 && call->follow_up;
    return 0;
}

static int body_check(const zmqnet_node *node, const void *body, size_t bytes)
{
    if (bytes > 0 && !body)
        return ZMQNET_EINVAL;
    return bytes > node->message_max ? ZMQNET_ETOOBIG : 0;
}

static void classify_for_log(const zmqnet_node *node, struct zn_pending *p, const void *body,
                             size_t bytes)
{
    struct zn_log_request request;
    if (!zn_log_request_decode(body, bytes, &request))
        return;
    p->call.is_lasting = zn_log_is_lasting;
    p->call.is_query = request.operation == ZN_LOG_QUERY;
    p->call.counts_crashes = request.counts_crashes && node->self < 0 && p->call.ask == ZN_ASK_ONE;
    p->is_append = request.operation == ZN_LOG_APPEND && request.id.seq == 0;
    if (p->is_append && request.has_name)
        p->shard_key = zn_node_shard_key(request.name);
}

/* The loop resolves the target, since the peers file may change. If `done` is NULL, the receipt
 * goes to zmqnet_take(). */
static int ask(zmqnet_node *node, struct addressee to, const void *body, size_t body_bytes,
               const struct zmqnet_call *call, zmqnet_done done, void *arg)
{
    struct zmqnet_call own;
    struct zn_pending p = {
        .call.ask = to.ask,
        .call.preferred = to.preferred,
        .call.is_sticky = to.is_sticky,
        .call.is_declined = to.is_sticky ? zn_log_is_shed : NULL,
        .call.batch_n = to.batch_n,
        .call.repeat_key = to.repeat_key,
        .call.is_suspect = to.is_suspect,
        .asked_us = to.asked_us,
        .done = done,
        .arg = arg,
    };
    struct zn_completion *completion = NULL;
    const char *target = to.target;
    if (to.ask == ZN_ASK_ONE && !target && node->self >= 0)
        return ZMQNET_EINVAL;
    if (target && (!*target || strlen(target) > ZN_NAME_MAX))
        return ZMQNET_ENOPEER;
    if (zn_abi_copy_in(&own, sizeof own, call) != 0)
        return ZMQNET_EINVAL;
    p.progress = own.progress;
    p.progress_arg = own.progress_arg;
    int rc = zn_node_enter(node);
    if (rc == 0)
        rc = spec_fill(node, &own, &p.call);
    if (rc == 0)
        rc = body_check(node, body, body_bytes);
    if (rc == 0 && own.channel == ZMQNET_CHANNEL_LOG)
        classify_for_log(node, &p, body, body_bytes);
    if (rc == 0 && !done) {
        rc = zn_node_reserve_completion(node, arg, &completion);
        p.done = zn_queue_receipt;
        p.arg = completion;
    }
    if (rc == 0)
        rc = zn_node_call(node, (struct zn_command){.type = ZN_CMD_CALL}, &p, target, body,
                          body_bytes);
    if (rc != 0)
        free(completion);
    return rc;
}

int zmqnet_broadcast_async(zmqnet_node *node, const void *body, size_t body_bytes,
                           const struct zmqnet_call *call, zmqnet_done done, void *arg)
{
    return ask(node, (struct addressee){.ask = ZN_ASK_ALL}, body, body_bytes, call, done, arg);
}

int zmqnet_request_async(zmqnet_node *node, const char *peer, const void *body, size_t body_bytes,
                         const struct zmqnet_call *call, zmqnet_done done, void *arg)
{
    const struct addressee to = {.ask = ZN_ASK_ONE, .target = peer};
    return ask(node, to, body, body_bytes, call, done, arg);
}

int zn_request_any_async(zmqnet_node *client, struct zn_any_request how, const void *body,
                         size_t body_bytes, const struct zmqnet_call *call, zmqnet_done done,
                         void *arg)
{
    const struct addressee to = {
        .ask = ZN_ASK_ONE,
        .preferred = (uint32_t)(how.preferred + 1),
        .is_sticky = true,
        .batch_n = how.batch_n,
        .asked_us = how.asked_us,
        .repeat_key = how.repeat_key,
        .is_suspect = how.is_suspect,
    };
    return ask(client, to, body, body_bytes, call, done, arg);
}

int zmqnet_answer(zmqnet_node *node, uint64_t token, int code, const void *reply,
                  size_t reply_bytes)
{
    struct zn_command command = {.type = ZN_CMD_ANSWER, .token = token, .code = code};
    if (code < 0 || code > ZMQNET_CODE_MAX)
        return ZMQNET_EINVAL;
    if (zn_node_is_inherited(node))
        return ZMQNET_ESTATE;
    int rc = body_check(node, reply, reply_bytes);
    if (rc == 0)
        rc = zn_blob_copy(reply, reply_bytes, &command.body);
    if (rc == 0)
        rc = zn_commands_push(&node->commands, &command, zn_node_in_callback(node));
    if (rc != 0)
        zn_blob_drop(&command.body);
    return rc;
}

/* ---- waiting ---- */

/* The last receipt is the result. Until the call is complete, and if no memory is left for a copy
 * of the receipt, the result is an empty receipt with ZMQNET_ENOMEM. */
static void complete(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    struct zn_waiter *w = arg;
    (void)node;
    if (receipt->follows)
        return;
    zmqnet_receipt *copy = zmqnet_receipt_copy(receipt);
    if (copy)
        free(w->result);
    zn_waiter_end(w, 0, copy ? copy : w->result);
}

static int ask_and_wait(zmqnet_node *node, enum zn_ask how, const char *target, const void *body,
                        size_t body_bytes, const struct zmqnet_call *call, zmqnet_receipt **receipt)
{
    struct zn_waiter w = ZN_WAITER_INITIALIZER;
    if (!receipt)
        return ZMQNET_EINVAL;
    *receipt = NULL;
    int rc = zn_node_may_block(node);
    if (rc != 0)
        return rc;
    zmqnet_receipt *empty = malloc(sizeof *empty);
    if (!empty)
        return ZMQNET_ENOMEM;
    *empty = (zmqnet_receipt){.status = ZMQNET_ENOMEM, .via = ""};
    w.result = empty;
    rc = ask(node, (struct addressee){.ask = how, .target = target}, body, body_bytes, call,
             complete, &w);
    if (rc != 0) {
        free(empty);
        return rc;
    }
    zn_latch_wait(&w.latch);
    *receipt = w.result;
    return (*receipt)->status;
}

int zmqnet_broadcast(zmqnet_node *node, const void *body, size_t body_bytes,
                     const struct zmqnet_call *call, zmqnet_receipt **receipt)
{
    return ask_and_wait(node, ZN_ASK_ALL, NULL, body, body_bytes, call, receipt);
}

int zmqnet_request(zmqnet_node *node, const char *peer, const void *body, size_t body_bytes,
                   const struct zmqnet_call *call, zmqnet_receipt **receipt)
{
    return ask_and_wait(node, ZN_ASK_ONE, peer, body, body_bytes, call, receipt);
}
