/* SPDX-License-Identifier: MIT */
/*
 * Appends and queries from a client of the mesh: the other side of server.c.
 *
 * Every try of an append has to carry the same `since`, an index that was committed before the
 * first one: only so can the log tell a new call from a retry whose session has expired. A client
 * takes it from a recent response, and otherwise asks for it first.
 *
 * Responses name the leader. The next append goes there, unless that replica has stopped working.
 *
 * Short appends that wait for the loop together become a batch, which is one call of the mesh. None
 * waits for another to come, and each ends as soon as a reply has its result (collector.h).
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/names.h"
#include "base/simulation.h"
#include "base/units.h"
#include "log/actor/actor.h"
#include "log/api/limits.h"
#include "log/api/result.h"
#include "log/calls/query.h"
#include "log/calls/result.h"
#include "mesh/api/call.h"
#include "mesh/core/tries.h"
#include "mesh/loop/module.h"
#include "mesh/peers/placement.h"
#include "mesh/wire/limits.h"
#include "os/clock.h"

#define ATTEMPT_MS 1000  /* then a silent replica is left for another */
#define SHORT_BYTES 1024 /* most requests need no allocation */
#define ONLY_LOG_KEY 1   /* for zn_node_log_hint(), beside the hashes of names */

#define BATCH_BYTES_MIN 2048
#define TIMEOUT_SLACK 64 /* to join a batch, an append gives up at most 1/64 of its timeout */

/* Grows under the lock of the command ring, until the loop takes its task. */
struct batch {
    struct zn_task task; /* first; runs send_batch() */
    zmqnet_node *client;
    bool has_name;
    char name[ZN_NAME_MAX + 1];
    uint32_t timeout_ms; /* of the append whose deadline is the first */
    uint64_t deadline_us;
    uint64_t deadline_min_us; /* an earlier one would take too much from some append */

    uint32_t appends_n;
    struct caller {
        zmqnet_raft_done *done; /* NULL: it has ended */
        void *arg;
    } callers[ZN_BATCH_APPENDS_MAX];
    uint64_t maybe_applied; /* of all responses together */
    uint64_t settled;       /* those that have ended with a known outcome */

    size_t bytes, bytes_max;
    uint8_t bodies[]; /* encoded; until the call has them */
};

struct call {
    zmqnet_node *client;
    struct zn_log_request request; /* APPEND or QUERY; a retry has the first try's `id.seq` */
    uint64_t log_key, shard_key;   /* for the node's hints, and for its confirmations */
    int leader;                    /* as in struct zn_log_hint */
    uint64_t deadline_us;
    uint64_t asked_us; /* as in struct zn_any_request, for the first message */
    bool is_suspect;   /* as in struct zn_any_request */
    zmqnet_raft_done *done;
    void *arg;
    struct batch *batch; /* in place of these two; or NULL */
    uint8_t body[];      /* for a request that is sent later, or anew */
};

/* What the user has asked for. */
struct submission {
    zmqnet_node *client;
    const char *log;
    uint64_t log_key;
    const void *body;
    size_t body_bytes;
    struct zmqnet_raft_call options;
    uint64_t deadline_us;
    struct caller caller;
    bool is_suspect; /* as in struct zn_any_request */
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

static void on_batch_reply(zmqnet_node *client, struct zmqnet_id id,
                           const struct zmqnet_delivery *reply, void *arg);

static int send_request(struct call *call, struct zn_log_request request, uint32_t timeout_ms,
                        zmqnet_done on_receipt)
{
    /* A replica asks itself, and so has to wait for a leader. A client can try another replica. */
    const char *self = zmqnet_node_name(call->client);
    bool is_replica = self[0] != '\0';
    request.timeout_ms = timeout_ms - timeout_ms / 8; /* it gives up first, and says why */
    request.leader_wait_ms = is_replica ? request.timeout_ms : 0;
    request.counts_crashes = !is_replica && request.operation != ZN_LOG_COMMIT_INDEX;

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
        .progress = request.batch_n > 0 ? on_batch_reply : NULL,
        .progress_arg = call,
    };
    /* A batch counts in full also while it asks for its `since`. */
    const struct zn_any_request how = {
        .preferred = call->leader,
        .batch_n = call->request.batch_n,
        .asked_us = call->asked_us,
        .repeat_key = request.operation == ZN_LOG_QUERY ? zn_query_key(&request) : request.id.seq,
        .is_suspect = call->is_suspect,
    };
    call->asked_us = 0;
    call->is_suspect = false;
    size_t bytes = zn_log_request_encode(&request, message);
    int rc;
    if (is_replica)
        rc = zmqnet_request_async(call->client, self, message, bytes, &options, on_receipt, call);
    else
        rc = zn_request_any_async(call->client, how, message, bytes, &options, on_receipt, call);
    if (message != small)
        free(message);
    return rc;
}

/* ---- results ---- */

static void end_append(struct batch *batch, uint32_t position, const zmqnet_result *result)
{
    const struct caller caller = batch->callers[position];
    batch->callers[position].done = NULL;
    if (result->status != ZMQNET_EUNKNOWN)
        batch->settled |= UINT64_C(1) << position;
    caller.done(result, caller.arg);
}

/* Gets all that any replica says of a batch, also the response that on_response() gets next. */
static void on_batch_reply(zmqnet_node *client, struct zmqnet_id id,
                           const struct zmqnet_delivery *reply, void *arg)
{
    const struct call *call = arg;
    struct batch *batch = call->batch;
    struct zn_log_response response, one;
    if (reply->cause == ZMQNET_CAUSE_REPLY_DROPPED ||
        !zn_log_response_decode(reply->reply, reply->reply_bytes, &response))
        response = (struct zn_log_response){.maybe_applied = UINT64_MAX};
    batch->maybe_applied |= response.maybe_applied;

    uint64_t first_seq = call->request.id.seq != 0 ? call->request.id.seq : id.seq;
    bool has_hint = false;
    uint32_t position;
    while (zn_log_take_result(&response.results, &position, &one)) {
        if (!batch->callers[position].done)
            continue;
        if (!has_hint || one.is_expired)
            zn_node_set_log_hint(client, call->log_key, one.index, response.leader);
        has_hint = true;
        ZN_SOMETIMES(!reply->name,
                     "an append ends while its replica works on the rest of its batch");
        const struct zmqnet_retry_token retry_token = {{id.origin, first_seq + position},
                                                       call->request.since};
        const zmqnet_result result = zn_result_of_response(retry_token, &one);
        end_append(batch, position, &result);
    }
}

static int send_alone(enum zn_log_operation operation, const struct submission *sub);

/* For an append whose result was in a reply that got lost, or whose batch was in a crash. Returns
 * whether it goes on. */
static bool retry_alone(const struct call *call, struct caller caller, bool is_suspect,
                        struct zmqnet_retry_token retry_token, const void *body, size_t body_bytes)
{
    const struct submission sub = {
        .client = call->client,
        .log = call->request.has_name ? call->request.name : NULL,
        .body = body,
        .body_bytes = body_bytes,
        .options = {.timeout_ms = time_left_ms(call), .retry = retry_token},
        .deadline_us = call->deadline_us,
        .caller = caller,
        .is_suspect = is_suspect,
    };
    ZN_SOMETIMES(!is_suspect, "an append of a batch has lost its result, and is retried alone");
    return sub.options.timeout_ms > 0 && send_alone(ZN_LOG_APPEND, &sub) == 0;
}

/* Each run of settled appends is one range. */
static void confirm_batch(const struct call *call, uint64_t first_seq)
{
    const struct batch *batch = call->batch;
    uint64_t run_seq = first_seq;
    for (uint32_t i = 0; i <= batch->appends_n; i++) {
        if (i < batch->appends_n && (batch->settled >> i & 1))
            continue;
        zn_node_confirm(call->client, call->shard_key,
                        (struct zn_range){run_seq, first_seq + i - 1});
        run_seq = first_seq + i + 1;
    }
}

/* Ends the appends that have had no result of their own. `whole` is that of the call. */
static void end_batch(const struct call *call, const zmqnet_result *whole)
{
    struct batch *batch = call->batch;
    struct zn_log_list bodies = call->request.batch;
    bool is_done = zn_log_is_done(whole->status);
    bool is_suspect = whole->cause == ZMQNET_CAUSE_CRASHED; /* after the first crash */
    const void *body;
    size_t body_bytes;
    for (uint32_t i = 0; zn_log_take_body(&bodies, &body, &body_bytes); i++) {
        struct zmqnet_retry_token retry_token = {whole->id, call->request.since};
        if (retry_token.id.seq != 0)
            retry_token.id.seq += i;
        if (!batch->callers[i].done ||
            ((is_done || is_suspect) &&
             retry_alone(call, batch->callers[i], is_suspect, retry_token, body, body_bytes)))
            continue;
        const struct zn_tries tries = {.is_in_doubt = is_done || (batch->maybe_applied >> i & 1)};
        ZN_SOMETIMES(tries.is_in_doubt && whole->status == ZMQNET_EFULL,
                     "a batch is shed, but for an append in the log");
        zmqnet_result result =
            zn_result_failure(retry_token, zn_tries_failure(&tries, whole->status));
        result.cause = is_suspect ? ZMQNET_CAUSE_RESTARTED : whole->cause;
        end_append(batch, i, &result);
    }
    if (whole->id.seq != 0)
        confirm_batch(call, whole->id.seq);
    free(batch);
}

static void complete(struct call *call, zmqnet_result result, const zmqnet_receipt *receipt)
{
    if (!zn_log_is_done(result.status) && result.cause == ZMQNET_CAUSE_NONE)
        result.cause = receipt->cause;
    if (call->batch) {
        end_batch(call, &result);
    } else {
        if (result.status != ZMQNET_EUNKNOWN) /* only an append has an id */
            zn_node_confirm(call->client, call->shard_key,
                            (struct zn_range){result.id.seq, result.id.seq});
        call->done(&result, call->arg);
    }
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
    struct zmqnet_retry_token retry_token = {0};
    if (request->operation == ZN_LOG_APPEND) {
        bool is_retry = request->id.seq != 0;
        retry_token = (struct zmqnet_retry_token){receipt->id, request->since};
        if (is_retry)
            retry_token.id = (struct zmqnet_id){zn_node_origin(client), request->id.seq};
        bool is_answered = zn_log_is_done(response.status) || response.is_expired;
        if (is_answered && !call->batch) /* an expired one has the index 0 */
            zn_node_set_log_hint(client, call->log_key, response.index, response.leader);
        /* The mesh has judged its own tries, but the first try of a retry may still be applied. */
        const struct zn_tries earlier = {.is_in_doubt = is_retry};
        if (!is_answered)
            response.status = zn_tries_failure(&earlier, response.status);
    }
    if (request->operation == ZN_LOG_QUERY && *response.leader) /* of a shard that has moved */
        zn_node_set_log_hint(client, call->log_key, 0, response.leader);
    complete(call, zn_result_of_response(retry_token, &response), receipt);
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
        if (*response.leader)
            call->leader = zn_node_index_of(client, response.leader);
        call->request.since = response.index;
        rc = send_request(call, call->request, left_ms, on_response);
    }
    if (rc != 0)
        complete(call,
                 zn_result_of_response(
                     (struct zmqnet_retry_token){0},
                     &(struct zn_log_response){.status = rc, .is_fenced = response.is_fenced}),
                 receipt);
}

/* ---- calls ---- */

/* Where a shard is most likely led; -1: the log is no shard. */
static int guess_leader(zmqnet_node *client, const char *log)
{
    zmqnet_peers *file = zmqnet_node_peers(client);
    const struct zn_placement placement = zn_placement_of(file, log);
    char name[ZN_NAME_MAX + 1] = "";
    if (placement.n > 0)
        stpcpy(name, zmqnet_peers_get(file, (size_t)placement.replicas[0])->name);
    zmqnet_peers_free(&file);
    return zn_node_index_of(client, name);
}

/* The request has its operation, name, and body or batch. NULL: out of memory. */
static struct call *call_new(zmqnet_node *client, struct zn_log_request request,
                             const struct zmqnet_raft_call *options)
{
    uint64_t log_key = request.has_name ? zn_node_log_key(request.name) : ONLY_LOG_KEY;
    uint64_t shard_key = request.has_name ? zn_node_shard_key(request.name) : 0;
    struct zn_log_hint hint = {.leader = -1}; /* a query loads the leader least at a follower */
    request.authority = options->authority;
    if (request.operation == ZN_LOG_APPEND) {
        hint = zn_node_log_hint(client, log_key);
        request.confirmed = zn_node_next_confirmed(client, shard_key);
        request.id.seq = options->retry.id.seq;
        request.since = options->retry.since;
        if (request.since == 0)
            request.since = hint.index;
    }
    /* But most replicas lack any one shard. */
    if (hint.leader < 0 && shard_key != 0) {
        hint.leader = zn_node_log_hint(client, log_key).leader;
        if (hint.leader < 0)
            hint.leader = guess_leader(client, request.name);
    }
    struct call *call = malloc(sizeof *call + request.body_bytes + request.batch.bytes);
    if (!call)
        return NULL;
    *call = (struct call){
        .client = client,
        .request = request,
        .log_key = log_key,
        .shard_key = shard_key,
        .leader = hint.leader,
    };
    if (request.body_bytes > 0)
        call->request.body = memcpy(call->body, request.body, request.body_bytes);
    if (request.batch_n > 0)
        call->request.batch.data = memcpy(call->body, request.batch.data, request.batch.bytes);
    return call;
}

static int send_first_request(struct call *call, uint32_t timeout_ms)
{
    if (call->request.operation == ZN_LOG_QUERY || call->request.since != 0)
        return send_request(call, call->request, timeout_ms, on_response);
    struct zn_log_request request = call->request;
    request.operation = ZN_LOG_COMMIT_INDEX;
    request.body_bytes = 0;
    request.batch_n = 0;
    request.batch.bytes = 0;
    return send_request(call, request, timeout_ms, on_commit_index);
}

static int send_alone(enum zn_log_operation operation, const struct submission *sub)
{
    struct zn_log_request request = {
        .operation = operation, .body = sub->body, .body_bytes = sub->body_bytes};
    zn_log_request_set_name(&request, sub->log);
    struct call *call = call_new(sub->client, request, &sub->options);
    if (!call)
        return ZMQNET_ENOMEM;
    call->deadline_us = sub->deadline_us;
    call->is_suspect = sub->is_suspect;
    call->done = sub->caller.done;
    call->arg = sub->caller.arg;
    int rc = send_first_request(call, sub->options.timeout_ms);
    if (rc != 0)
        free(call);
    return rc;
}

/* ---- gathering a batch ---- */

/* A batch of one becomes an ordinary append. */
static void send_batch(struct zn_task *task)
{
    struct batch *batch = (struct batch *)task;
    struct zn_log_request request = {.operation = ZN_LOG_APPEND,
                                     .batch = {batch->bodies, batch->bytes}};
    zn_log_request_set_name(&request, batch->has_name ? batch->name : NULL);
    if (batch->appends_n > 1)
        request.batch_n = batch->appends_n;
    else
        zn_log_take_body(&request.batch, &request.body, &request.body_bytes);
    struct call *call = call_new(batch->client, request, &(struct zmqnet_raft_call){0});
    if (!call) {
        end_batch(&(struct call){.request.batch = {batch->bodies, batch->bytes}, .batch = batch},
                  &(zmqnet_result){.status = ZMQNET_EFULL});
        return;
    }
    uint32_t timeout_ms = batch->timeout_ms;
    call->deadline_us = batch->deadline_us;
    call->asked_us = batch->deadline_us - timeout_ms * ZN_MS;
    if (request.batch_n > 0) {
        struct batch *without_bodies = realloc(batch, sizeof *batch);
        call->batch = without_bodies ? without_bodies : batch;
    } else {
        call->done = batch->callers[0].done;
        call->arg = batch->callers[0].arg;
        free(batch);
    }
    if (send_first_request(call, timeout_ms) != 0) /* for lack of memory */
        complete(call, (zmqnet_result){.status = ZMQNET_EFULL}, &(zmqnet_receipt){0});
}

static bool join_batch(struct zn_task *task, const void *arg)
{
    const struct submission *sub = arg;
    if (task->run != send_batch || task->join_key != sub->log_key)
        return false;
    struct batch *batch = (struct batch *)task;
    uint64_t deadline_min_us = sub->deadline_us - sub->options.timeout_ms * ZN_MS / TIMEOUT_SLACK;
    if (batch->appends_n == ZN_BATCH_APPENDS_MAX ||
        batch->bytes + ZN_LOG_BODY_OVERHEAD + sub->body_bytes > batch->bytes_max)
        return false;
    if (batch->deadline_us < deadline_min_us || sub->deadline_us < batch->deadline_min_us)
        return false;
    if (batch->has_name != (sub->log != NULL) || (sub->log && strcmp(batch->name, sub->log) != 0))
        return false;

    if (sub->deadline_us < batch->deadline_us) {
        batch->deadline_us = sub->deadline_us;
        batch->timeout_ms = sub->options.timeout_ms;
    }
    if (deadline_min_us > batch->deadline_min_us)
        batch->deadline_min_us = deadline_min_us;
    batch->callers[batch->appends_n++] = sub->caller;
    batch->bytes += zn_log_body_encode(sub->body, sub->body_bytes, batch->bodies + batch->bytes);
    return true;
}

/* Room for a full batch of appends like the first one. A client of a sharded log starts a batch for
 * nearly each append, and allocations of the largest size would make its heap grow and shrink. */
static size_t batch_capacity(size_t first_body_bytes)
{
    size_t bytes = ZN_BATCH_APPENDS_MAX * (ZN_LOG_BODY_OVERHEAD + first_body_bytes);
    if (bytes < BATCH_BYTES_MIN)
        return BATCH_BYTES_MIN;
    return bytes < ZN_BATCH_BYTES_MAX ? bytes : ZN_BATCH_BYTES_MAX;
}

static int send_in_batch(const struct submission *sub)
{
    if (zn_node_join(sub->client, sub->log_key, join_batch, sub))
        return 0;
    size_t bytes_max = batch_capacity(sub->body_bytes);
    struct batch *batch = malloc(sizeof *batch + bytes_max);
    if (!batch)
        return ZMQNET_ENOMEM;
    *batch = (struct batch){
        .task = {.run = send_batch, .join_key = sub->log_key},
        .bytes_max = bytes_max,
        .client = sub->client,
        .has_name = sub->log != NULL,
        .deadline_us = UINT64_MAX,
    };
    stpcpy(batch->name, sub->log ? sub->log : "");
    bool has_joined = join_batch(&batch->task, sub);
    assert(has_joined);
    int rc = zn_node_run(sub->client, &batch->task);
    if (rc != 0)
        free(batch);
    return rc;
}

/* A retry has its id already, and a replica that asks itself sends no message. One message has to
 * hold the longest reply, and others before it. All appends of a batch are ordinary. */
static bool may_batch(const struct submission *sub)
{
    return sub->body_bytes <= ZN_BATCH_BYTES_MAX / 4 && sub->options.retry.since == 0 &&
           sub->options.authority == ZMQNET_AUTHORITY_ORDINARY &&
           zmqnet_node_name(sub->client)[0] == '\0' &&
           zn_node_message_max(sub->client) >= 2 * ZMQNET_ENTRY_MAX;
}

/* ---- blocking queries ---- */

static void on_long_poll_done(const struct zn_log_response *response, enum zmqnet_cause cause,
                              void *arg)
{
    struct caller *caller = arg;
    zmqnet_result result = zn_result_of_response((struct zmqnet_retry_token){0}, response);
    result.cause = cause;
    caller->done(&result, caller->arg);
    free(caller);
}

static int send_long_poll(const struct submission *sub)
{
    struct caller *caller = malloc(sizeof *caller);
    if (!caller)
        return ZMQNET_ENOMEM;
    *caller = sub->caller;
    /* Without a choice of replicas, the program should soon hear that it is seeing no changes. */
    bool has_choice = zmqnet_node_name(sub->client)[0] == '\0' && !zn_node_has_via(sub->client);
    struct zn_long_poll_spec spec = {
        .done = on_long_poll_done, .arg = caller, .cancel_id = sub->options.cancel_id};
    spec.request = (struct zn_log_request){
        .operation = ZN_LOG_QUERY,
        .timeout_ms = sub->options.timeout_ms,
        .leader_wait_ms = has_choice ? sub->options.timeout_ms : (uint32_t)(ZN_UNHELD_US / ZN_MS),
        .body = sub->body,
        .body_bytes = sub->body_bytes,
        .known_hash = sub->options.known_hash,
        .response_max = (uint32_t)zn_node_message_max(sub->client),
    };
    zn_log_request_set_name(&spec.request, sub->log);
    spec.repeat_key = zn_query_key(&spec.request);
    int rc = zn_node_long_poll(sub->client, &spec);
    if (rc != 0)
        free(caller);
    return rc;
}

/* ---- the user's side ---- */

/* For a call with a key: sets *log to `name`, that of its shard. Returns 0 or ZMQNET_ENOLOG. */
static int choose_shard(zmqnet_node *client, const char **log, const struct zmqnet_raft_call *call,
                        char name[ZN_NAME_MAX + 1])
{
    if (!call->key)
        return 0;
    zmqnet_peers *file = zmqnet_node_peers(client);
    bool is_found = zn_shard_name_of_key(name, file, *log, call->key, call->key_bytes);
    zmqnet_peers_free(&file);
    *log = name;
    return is_found ? 0 : ZMQNET_ENOLOG;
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
    if (own.known_hash != 0 && operation != ZN_LOG_QUERY)
        return ZMQNET_EINVAL;
    char shard[ZN_NAME_MAX + 1];
    rc = choose_shard(client, &log, &own, shard);
    if (rc != 0)
        return rc;
    struct zn_completion *completion = NULL;
    if (!done)
        rc = zn_node_reserve_completion(client, arg, &completion);
    if (rc != 0)
        return rc;

    const struct submission sub = {
        .client = client,
        .log = log,
        .log_key = log ? zn_node_log_key(log) : ONLY_LOG_KEY,
        .body = body,
        .body_bytes = body_bytes,
        .options = own,
        .deadline_us = zn_clock_us() + own.timeout_ms * ZN_MS,
        .caller = {done ? done : zn_result_post, done ? arg : completion},
    };
    if (operation == ZN_LOG_APPEND && may_batch(&sub))
        rc = send_in_batch(&sub);
    else if (own.known_hash != 0)
        rc = send_long_poll(&sub);
    else
        rc = send_alone(operation, &sub);
    if (rc != 0)
        free(completion);
    return rc;
}

static int start_and_wait(enum zn_log_operation operation, zmqnet_node *client, const char *log,
                          const void *body, size_t body_bytes, const struct zmqnet_raft_call *call,
                          zmqnet_result **result)
{
    struct zn_waiter waiter = ZN_WAITER_INITIALIZER;
    struct zmqnet_raft_call own;
    char shard[ZN_NAME_MAX + 1];
    const char *waited_for = log;
    int rc = zn_call_check(body, body_bytes, call, &own);
    if (rc == 0 && zn_this_thread.log)
        rc = choose_shard(client, &waited_for, &own, shard);
    if (rc == 0)
        rc = zn_actor_may_block(client, waited_for);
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

int zmqnet_raft_cancel_query(zmqnet_node *client, uint64_t cancel_id)
{
    if (cancel_id == 0)
        return ZMQNET_EINVAL;
    if (zn_node_origin(client) == 0) /* in a child of fork(), this renews a client */
        return ZMQNET_ESTATE;
    return zn_node_interrupt_long_poll(client, cancel_id);
}
