/* SPDX-License-Identifier: MIT */
#include "log/api/server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/id.h"
#include "base/remedy.h"
#include "base/simulation.h"
#include "base/units.h"
#include "log/api/collector.h"
#include "log/api/limits.h"
#include "log/calls/forward.h"
#include "log/calls/proposals.h"
#include "log/calls/query.h"
#include "log/calls/quotas.h"
#include "log/calls/reads.h"
#include "log/calls/respond.h"
#include "log/calls/result.h"
#include "log/calls/watches.h"
#include "log/group/group.h"
#include "log/host/log.h"
#include "log/host/route.h"
#include "mesh/core/limits.h"

/* A request that is being handled. Its `id` is whole, and it has its `caller`. */
struct incoming {
    zmqnet_raft *raft;
    struct zn_log_request request;
    uint64_t token;
    uint32_t bucket; /* of the caller's quota */
    bool was_forwarded;
    bool is_own; /* of this replica's program */
};

static int refuse(const struct incoming *in, int status, const char *why)
{
    return zn_respond_failure(in->raft->actor->node, in->token, in->request.operation, status, why);
}

static struct zn_log_response fenced_response(enum zn_log_operation operation)
{
    return (struct zn_log_response){
        .operation = operation,
        .status = ZMQNET_ECLUSTER,
        .text = ZN_FENCED_TEXT,
        .text_bytes = sizeof ZN_FENCED_TEXT - 1,
        .is_fenced = true,
    };
}

/* For a call that another replica may serve. */
static int send_elsewhere(const struct incoming *in, int status)
{
    const struct zn_log_request *request = &in->request;
    const struct zn_log_response response = {
        .operation = request->operation,
        .status = status,
        .is_running = request->operation == ZN_LOG_QUERY &&
                      zn_query_is_running(in->raft->calls, request->body, request->body_bytes),
    };
    return zn_respond(in->raft->actor->node, in->token, &response);
}

/* That this replica closes, or has no memory, is nothing for the client to know. */
static int status_for_client(int status)
{
    return status == ZMQNET_ECLOSED || status == ZMQNET_ENOMEM ? ZMQNET_ENOLEADER : status;
}

static struct zn_charge charge_for(const struct incoming *in)
{
    return (struct zn_charge){
        .bucket = in->bucket,
        .bytes = zn_calls_scaled_bytes(in->raft->calls, ZN_SIZE_CLIENT_CALL_CHARGE) +
                 (uint32_t)in->request.body_bytes,
        .caller = in->request.caller,
        .needed = zn_log_needed_right(in->request.operation, in->request.authority),
    };
}

/* ---- appends ---- */

static struct zn_log_response response_of(const zmqnet_result *result,
                                          const struct zn_proposal *proposal)
{
    return (struct zn_log_response){
        .operation = ZN_LOG_APPEND,
        .status = status_for_client(result->status),
        .is_expired = result->cause == ZMQNET_CAUSE_TOO_OLD,
        .is_shed = result->status == ZMQNET_EFULL,
        .crashed = zn_log_is_done(result->status) ? (struct zn_exposure){} : proposal->crashed,
        .index = result->index,
        .code = result->code,
        .reply = result->reply,
        .reply_bytes = result->reply_bytes,
    };
}

static void on_applied(const zmqnet_result *result, void *arg)
{
    const struct zn_proposal *proposal = arg;
    struct zn_log_response response = response_of(result, proposal);
    const struct zn_actor *actor = proposal->calls->actor;
    const char *leader = zn_board_leader_name(actor->handle->board);
    memcpy(response.leader, leader, strlen(leader) + 1);
    zn_respond(actor->node, proposal->token, &response);
}

static void on_applied_in_batch(const zmqnet_result *result, void *collector)
{
    const struct zn_log_response response =
        response_of(result, zn_collector_proposal(collector, result->id.seq));
    zn_collector_add(collector, result->id.seq, &response);
}

static struct zn_proposal proposal_for(const struct incoming *in)
{
    const struct zn_log_request *request = &in->request;
    uint64_t now_us = zn_node_now_us(in->raft->actor->node);
    bool waits = request->leader_wait_ms > 0;
    return (struct zn_proposal){
        .calls = in->raft->calls,
        .deadline_us = now_us + request->timeout_ms * ZN_MS,
        .leader_deadline_us = waits ? now_us + request->leader_wait_ms * ZN_MS : UINT64_MAX,
        .needs_serving = !waits,
        .caller_counts_crashes = request->counts_crashes,
        .token = in->token,
        .charge = charge_for(in),
        .kind = ZN_COMPLETION_DIRECT,
    };
}

/* The command is NULL for lack of memory. Returns 0, or a status for the client. */
static int propose(const struct incoming *in, struct zn_proposal *proposal)
{
    if (!proposal->command)
        return status_for_client(ZMQNET_ENOMEM);
    proposal->command->confirmed = in->request.confirmed;
    proposal->command->authority = in->request.authority;
    int rc = zn_proposal_start_client(proposal);
    if (rc != 0)
        zn_raft_command_drop(&proposal->command);
    /* This try is not appended. What becomes of an earlier one, the answer to that one says. */
    return rc == ZMQNET_ESTATE ? ZMQNET_ENOLEADER : status_for_client(rc);
}

/* A batch that is being taken apart. */
struct unpacking {
    struct incoming one; /* the present append, as if it had come alone */
    uint32_t left_n;     /* with that one */
    struct zn_collector *collector;
    struct zn_raft_arena arena;
};

static int propose_in_batch(struct unpacking *batch)
{
    const struct zn_log_request *request = &batch->one.request;
    struct zn_proposal *proposal = zn_collector_proposal(batch->collector, request->id.seq);
    *proposal = proposal_for(&batch->one);
    proposal->is_borrowed = true;
    proposal->done = on_applied_in_batch;
    proposal->arg = batch->collector;
    proposal->command =
        zn_raft_arena_command(&batch->arena, batch->left_n, request->id, request->since,
                              request->body, (uint32_t)request->body_bytes);
    return propose(&batch->one, proposal);
}

/* The quota has admitted its appends together: a batch of which a part is refused comes again as a
 * whole. `start` returns 0, or a status for the client. */
static int start_batch(const struct incoming *in, int (*start)(struct unpacking *))
{
    struct unpacking batch = {
        .one = *in,
        .left_n = in->request.batch_n,
        .collector = zn_collector_new(in->raft, in->token, &in->request),
    };
    if (!batch.collector)
        return ZMQNET_CODE_TRY_ANOTHER;
    struct zn_log_list rest = in->request.batch;
    struct zn_log_request *request = &batch.one.request;
    request->batch = (struct zn_log_list){0};
    request->batch_n = 0;
    while (zn_log_take_body(&rest, &request->body, &request->body_bytes)) {
        int rc = start(&batch);
        if (rc != 0)
            zn_collector_add(batch.collector, request->id.seq,
                             &(struct zn_log_response){.status = rc});
        request->id.seq++;
        batch.left_n--;
    }
    zn_raft_arena_close(&batch.arena);
    return ZMQNET_LATER;
}

static int append(const struct incoming *in)
{
    const struct zn_log_request *request = &in->request;
    if (!zn_calls_has_quota(in->raft->calls, in->bucket))
        return refuse(in, ZMQNET_EFULL, NULL);
    if (request->batch_n > 0)
        return start_batch(in, propose_in_batch);
    struct zn_proposal *proposal = malloc(sizeof *proposal);
    if (!proposal)
        return refuse(in, status_for_client(ZMQNET_ENOMEM), NULL);
    *proposal = proposal_for(in);
    proposal->done = on_applied;
    proposal->arg = proposal;
    proposal->command = zn_raft_command_new(request->id, request->since, request->body,
                                            (uint32_t)request->body_bytes);
    int rc = propose(in, proposal);
    if (rc == 0)
        return ZMQNET_LATER;
    free(proposal);
    return refuse(in, rc, NULL);
}

/* ---- what needs a read ---- */

struct query {
    zmqnet_raft *raft;
    enum zn_log_operation operation;
    enum zmqnet_authority authority;
    uint64_t token;
    size_t body_bytes;
    char body[];
};

int zmqnet_raft_answer(zmqnet_raft *raft, uint64_t token, int code, const void *reply,
                       size_t reply_bytes)
{
    bool has_failed = code == ZMQNET_CANNOT_APPLY || code == ZMQNET_EREPLY;
    if (!has_failed && (code < 0 || code > ZMQNET_CODE_MAX || (reply_bytes > 0 && !reply)))
        return ZMQNET_EINVAL;
    if (token & ZN_WATCH_TOKEN) {
        zn_watches_answer(raft->calls, token, code, reply, reply_bytes);
        return 0;
    }
    if (has_failed) {
        int status = code == ZMQNET_EREPLY ? code : ZMQNET_EAPPLY;
        zn_respond_failure(raft->actor->node, token, ZN_LOG_QUERY, status, NULL);
        return 0;
    }
    const struct zn_log_response response = {
        .operation = ZN_LOG_QUERY,
        .code = code,
        .reply = reply,
        .reply_bytes = reply_bytes,
        .hash = zn_respond_hash(code, reply, reply_bytes),
    };
    zn_respond(raft->actor->node, token, &response);
    return 0;
}

static void call_query(const struct query *query)
{
    zmqnet_raft *raft = query->raft;
    const struct zmqnet_query shown = {
        .body = query->body_bytes > 0 ? query->body : NULL,
        .body_bytes = query->body_bytes,
        .token = query->token,
        .version = zn_group_applied(raft->group).version,
        .txn = zn_group_txn(raft->group),
        .authority = query->authority,
    };
    const void *reply = NULL;
    size_t reply_bytes = 0;
    int code = zn_query_run(raft->calls, &shown, &reply, &reply_bytes);
    if (code == ZMQNET_CANNOT_APPLY || code == ZMQNET_EREPLY)
        zmqnet_raft_answer(raft, query->token, code, NULL, 0);
    else if (code != ZMQNET_LATER)
        zmqnet_raft_answer(raft, query->token, zn_application_code(code), reply,
                           reply ? reply_bytes : 0);
}

static void on_read(int status, void *arg)
{
    struct query *query = arg;
    struct zn_log_response response = {
        .operation = query->operation,
        .status = status_for_client(status),
    };
    if (status == 0 && query->operation == ZN_LOG_QUERY) {
        call_query(query);
    } else {
        response.is_running =
            query->operation == ZN_LOG_QUERY &&
            zn_query_is_running(query->raft->calls, query->body, query->body_bytes);
        response.index = status == 0 ? zn_group_applied(query->raft->group).index : 0;
        zn_respond(query->raft->actor->node, query->token, &response);
    }
    free(query);
}

static int start_read(const struct incoming *in)
{
    zmqnet_raft *raft = in->raft;
    const struct zn_log_request *request = &in->request;
    bool is_for_core = request->authority == ZMQNET_AUTHORITY_OPERATOR;
    if (request->operation == ZN_LOG_QUERY && !raft->actor->options->query && !is_for_core)
        return refuse(
            in, ZMQNET_ENOLOG,
            "the log does not accept queries, because its program does not define `query`");
    const struct zn_charge charge = charge_for(in);
    if (!zn_calls_has_quota(raft->calls, charge.bucket))
        return refuse(in, ZMQNET_EFULL, NULL);
    struct query *query = malloc(sizeof *query + request->body_bytes);
    if (!query)
        return ZMQNET_CODE_TRY_ANOTHER;
    *query = (struct query){raft, request->operation, request->authority, in->token,
                            request->body_bytes};
    if (request->body_bytes > 0)
        memcpy(query->body, request->body, request->body_bytes);

    uint32_t timeout_ms = request->timeout_ms;
    if (request->leader_wait_ms > 0 && zn_group_summarize(raft->group).leader == ZN_NO_SLOT)
        timeout_ms = request->leader_wait_ms;
    int rc;
    if (request->operation == ZN_LOG_QUERY)
        rc = zn_reads_start_query(raft->calls, timeout_ms, on_read, query, charge);
    else if (request->operation == ZN_LOG_READ_INDEX)
        rc = zn_reads_start_for_backup(raft->calls, timeout_ms, on_read, query, charge);
    else
        rc = zn_reads_start(raft->calls, timeout_ms, on_read, query, ZN_COMPLETION_DIRECT, charge);
    if (rc == 0)
        return ZMQNET_LATER;
    free(query);
    return refuse(in, status_for_client(rc), NULL);
}

/* ---- at a replica without a state ---- */

static void on_forwarded(struct zn_calls *calls, struct zmqnet_id id, uint64_t token,
                         const struct zn_log_response *response)
{
    (void)id;
    zn_respond(calls->actor->node, token, response);
}

static void on_forwarded_in_batch(struct zn_calls *calls, struct zmqnet_id id, uint64_t collector,
                                  const struct zn_log_response *response)
{
    (void)calls;
    zn_collector_add((struct zn_collector *)(uintptr_t)collector, id.seq, response);
}

static int forward_in_batch(struct unpacking *batch)
{
    ZN_SOMETIMES(true, "a replica without a state gets a batch");
    int rc = zn_forward(batch->one.raft->calls, &batch->one.request, (uintptr_t)batch->collector,
                        on_forwarded_in_batch);
    return status_for_client(rc);
}

static int forward(const struct incoming *in)
{
    /* After a READ_INDEX, a backup would go on to ask this replica. */
    bool may_forward = !in->was_forwarded && in->request.operation != ZN_LOG_READ_INDEX;
    if (!may_forward)
        return refuse(in, ZMQNET_ENOLEADER, NULL);
    if (!zn_forward_has_room(in->raft->calls, &in->request))
        return refuse(in, ZMQNET_EFULL, NULL);
    if (in->request.batch_n > 0)
        return start_batch(in, forward_in_batch);
    int rc = zn_forward(in->raft->calls, &in->request, in->token, on_forwarded);
    return rc == 0 ? ZMQNET_LATER : refuse(in, status_for_client(rc), NULL);
}

/* ---- operations ---- */

/* The operator resolves a dispute with a backup of one side, which must have all entries. */
static bool is_backup_during_dispute(const struct incoming *in)
{
    const struct zn_calls *calls = in->raft->calls;
    return in->request.operation == ZN_LOG_READ_INDEX &&
           zn_calls_refusal(calls) == ZMQNET_EDIVERGED && calls->view.backup_error == 0;
}

/* The operations that need a working log, and which another replica may serve as well. */
static int serve_call(const struct incoming *in)
{
    zmqnet_raft *raft = in->raft;
    const struct zn_log_request *request = &in->request;
    if (request->body_bytes > ZMQNET_ENTRY_MAX || request->batch.bytes > ZN_BATCH_BYTES_MAX)
        return refuse(in, ZMQNET_ETOOBIG, NULL);
    if (request->operation == ZN_LOG_QUERY && !zn_node_admit_query(raft->actor->node, in->token))
        return refuse(in, ZMQNET_EFULL, NULL);
    if (zn_node_is_fenced(raft->actor->node)) {
        const struct zn_log_response response = fenced_response(request->operation);
        return zn_respond(raft->actor->node, in->token, &response);
    }
    if (is_backup_during_dispute(in))
        return zn_group_summarize(raft->group).leader == ZN_NO_SLOT
                   ? refuse(in, ZMQNET_ENOLEADER, nullptr)
                   : start_read(in);
    if (raft->calls->view.is_not_set_up)
        return refuse(in, ZMQNET_ECLUSTER,
                      "the replica has no data, and is not set up. If it had data, check that its "
                      "disk is mounted. For a new installation, run `zmqnet cluster create --data "
                      "DIR` on its machine");
    if (zn_calls_refusal(raft->calls) != 0)
        return refuse(in, status_for_client(zn_calls_refusal(raft->calls)), NULL);
    if (!raft->calls->view.keeps_state)
        return forward(in);
    bool is_serving = zn_group_is_serving(raft->group);
    if (request->leader_wait_ms == 0 && !is_serving)
        return send_elsewhere(in, ZMQNET_ENOLEADER);
    if (request->operation == ZN_LOG_APPEND)
        return append(in);
    if (request->operation != ZN_LOG_COMMIT_INDEX || !is_serving)
        return start_read(in);
    struct zn_log_response response = {
        .operation = ZN_LOG_COMMIT_INDEX,
        .index = raft->calls->view.committed_index,
    };
    stpcpy(response.leader, zn_board_leader_name(raft->board));
    return zn_respond(raft->actor->node, in->token, &response);
}

static int serve(const struct incoming *in)
{
    switch (in->request.operation) {
    case ZN_LOG_BACKUP_CHUNK:
    case ZN_LOG_POSITION:
    case ZN_LOG_ACCEPT:
    case ZN_LOG_ENTRY:
        return zn_log_serve_operator(in->raft, in->token, &in->request, charge_for(in));
    default: return serve_call(in);
    }
}

static int refuse_right(const struct incoming *in, enum zmqnet_right needed)
{
    char why[ZN_LOG_TEXT_MAX];
    snprintf(why, sizeof why,
             "this request needs the right \"%s\". Use a key that has this right in the peers file",
             zmqnet_right_name(needed));
    return refuse(in, ZMQNET_ESECURITY, why);
}

/* The mesh has already checked the rights `read` and `send` (mesh/core/recv_request.c). */
static int authorize_and_serve(const struct incoming *in)
{
    const struct zn_actor *actor = in->raft->actor;
    const struct zn_log_request *request = &in->request;
    enum zmqnet_right needed = zn_log_needed_right(request->operation, request->authority);
    if (zn_node_is_revoked(actor->node, request->caller, needed))
        return refuse_right(in, needed); /* through a replica that has yet to reload */
    if (request->operation < ZN_LOG_READ_INDEX && request->is_for_client &&
        !actor->options->clients)
        return refuse(in, ZMQNET_ENOLOG,
                      "the log does not accept clients, because its program has not enabled the "
                      "option `clients`");
    if (request->authority == ZMQNET_AUTHORITY_TIMER && request->is_for_client)
        return refuse(in, ZMQNET_ESECURITY,
                      "no key allows a call with the authority of a timer. Use the authority 0, 1 "
                      "or 2");
    if (needed == ZMQNET_RIGHT_OPERATE && !in->is_own &&
        !zn_node_may_operate(actor->node, in->token))
        return refuse_right(in, needed);
    /* A witness may run without the program, so it leaves this question to a member. */
    if (request->authority != ZMQNET_AUTHORITY_ORDINARY && !actor->extension &&
        in->raft->calls->view.keeps_state)
        return refuse(in, ZMQNET_ENOLOG, ZN_NO_EXTENSION_TEXT);
    return serve(in);
}

/* ---- the channel ---- */

static int refuse_name(zmqnet_node *node, const struct zn_logs *logs, const struct incoming *in)
{
    char why[ZN_LOG_TEXT_MAX];
    if (!zn_route_explain(logs, &in->request, why))
        return ZMQNET_CODE_TRY_ANOTHER;
    return zn_respond_failure(node, in->token, in->request.operation, ZMQNET_ENOLOG, why);
}

/* The request was encoded once, for the first attempt. The mesh knows how much time is left now. */
static void shorten_timeout(zmqnet_node *node, struct incoming *in)
{
    uint64_t left_ms = zn_node_budget_us(node, in->token) / ZN_MS;
    left_ms -= left_ms / 16; /* the log gives up before the mesh, and says why */
    if (left_ms < in->request.timeout_ms)
        in->request.timeout_ms = left_ms > 0 ? (uint32_t)left_ms : 1;
}

int zn_server_handle(zmqnet_node *node, const struct zmqnet_message *m, void *arg)
{
    const struct zn_logs *logs = arg;
    struct incoming in = {.token = m->token};
    struct zn_log_request *request = &in.request;
    bool is_valid = zn_log_request_decode(m->body, m->body_bytes, request);
    in.was_forwarded = request->id.origin != 0;
    /* Otherwise a client could pass for any other one. */
    if (!is_valid || m->id.origin == 0 || (in.was_forwarded && m->sender != ZMQNET_SENDER_REPLICA))
        return zn_respond_failure(
            node, m->token, ZN_LOG_NONE, ZMQNET_EPROTO,
            "the request is malformed. See proto/zmqnet_log.proto for the format");
    if (request->known_hash != 0)
        return zn_respond_failure(node, m->token, request->operation, ZMQNET_EPROTO,
                                  "`known_hash` is only valid in a LONG_POLL message");
    /* Every other `seq` of a lent origin is that of some other client. */
    bool has_lent_id = m->sender != ZMQNET_SENDER_REPLICA && zn_id_is_lent(m->id.origin);
    if (has_lent_id && request->operation == ZN_LOG_APPEND && request->id.seq != 0)
        return zn_respond_failure(
            node, m->token, ZN_LOG_APPEND, ZMQNET_EPROTO,
            "a client can retry with `seq` only if it sets its own ids in its SUBMIT messages");
    if (has_lent_id)
        request->confirmed = (struct zn_range){0};
    if (!in.was_forwarded) {
        request->is_for_client = m->sender != ZMQNET_SENDER_REPLICA;
        request->id.origin = m->id.origin;
        if (request->id.seq == 0)
            request->id.seq = m->id.seq;
    }
    if (request->batch_n > 0 && (has_lent_id || request->id.seq > UINT64_MAX - request->batch_n))
        return zn_respond_failure(
            node, m->token, ZN_LOG_APPEND, ZMQNET_EPROTO,
            "a batch requires the client to provide its own id for each append");
    if (!in.was_forwarded || request->caller.owner == 0)
        request->caller = zn_node_caller(node, m->token);
    /* Not by the sender's name, which a peer could claim. */
    in.is_own =
        m->sender == ZMQNET_SENDER_REPLICA && zn_node_budget_us(node, m->token) == UINT64_MAX;
    in.bucket = in.is_own ? zn_node_quota_bucket(node, m->token)
                          : zn_node_owner_bucket(node, request->caller.owner);
    shorten_timeout(node, &in);
    in.raft = zn_route(logs, request, in.was_forwarded);
    return in.raft ? authorize_and_serve(&in) : refuse_name(node, logs, &in);
}

/* ---- blocking queries ---- */

static int explain(char why[ZN_LOG_TEXT_MAX], int status, const char *text)
{
    snprintf(why, ZN_LOG_TEXT_MAX, "%s", text);
    return status;
}

/* Returns 0, or the status with which to refuse it. */
static int watch(zmqnet_node *node, const struct zn_logs *logs,
                 const struct zn_long_poll_message *m, char why[ZN_LOG_TEXT_MAX], bool *is_running)
{
    struct zn_log_request request;
    if (!zn_log_request_decode(m->body->data, m->body->bytes, &request) ||
        request.operation != ZN_LOG_QUERY)
        return explain(why, ZMQNET_EPROTO,
                       "a LONG_POLL message must contain a valid QUERY request. See "
                       "proto/zmqnet_log.proto for the format");
    if (request.authority != ZMQNET_AUTHORITY_ORDINARY)
        return explain(why, ZMQNET_EPROTO, "`authority` is not valid in a LONG_POLL message");
    bool is_forwarded = m->is_of_replica && m->from.address != 0;
    if (!is_forwarded)
        request.is_for_client = !m->is_of_replica;
    if (!is_forwarded || request.caller.owner == 0)
        request.caller = m->caller;
    size_t message_max = zn_node_message_max(node);
    if (request.is_for_client && message_max > ZN_CLIENT_MESSAGE_MAX_MAX)
        message_max = ZN_CLIENT_MESSAGE_MAX_MAX;
    if (request.response_max == 0 || request.response_max > message_max)
        request.response_max = (uint32_t)message_max;

    zmqnet_raft *raft = zn_route(logs, &request, is_forwarded);
    if (!raft)
        return zn_route_explain(logs, &request, why) ? ZMQNET_ENOLOG : ZMQNET_ENOLEADER;
    if (zn_node_is_revoked(node, request.caller, ZMQNET_RIGHT_READ))
        return ZMQNET_ESECURITY;
    if (request.is_for_client && !raft->actor->options->clients)
        return explain(why, ZMQNET_ENOLOG,
                       "the log does not accept clients, because its program has not enabled the "
                       "option `clients`");
    if (request.body_bytes > ZMQNET_ENTRY_MAX)
        return ZMQNET_ETOOBIG;
    if (raft->calls->view.keeps_state && !raft->actor->options->query)
        return explain(
            why, ZMQNET_ENOLOG,
            "the log does not accept queries, because its program does not define `query`");
    if (!raft->calls->view.keeps_state && is_forwarded)
        return ZMQNET_ENOLEADER;
    int status = zn_watches_add(raft->calls, m->from, &request);
    *is_running = status != 0 && zn_query_is_running(raft->calls, request.body, request.body_bytes);
    return status;
}

void zn_server_handle_long_poll(zmqnet_node *node, const struct zn_long_poll_message *m, void *arg)
{
    const struct zn_logs *logs = arg;
    /* A message takes the place of the one with the same `seq`. */
    zn_route_cancel(logs, m->from);
    if (m->body && zn_node_is_fenced(node)) {
        zn_respond_to_poller(node, m->from, fenced_response(ZN_LOG_QUERY));
        return;
    }
    char why[ZN_LOG_TEXT_MAX] = "";
    struct zn_log_response failure = {.text = why};
    failure.status = m->body ? watch(node, logs, m, why, &failure.is_running) : 0;
    failure.text_bytes = strlen(why);
    if (failure.status != 0)
        zn_respond_to_poller(node, m->from, failure);
}
