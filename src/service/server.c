/* SPDX-License-Identifier: MIT */
#include "service/server.h"

#include <stdlib.h>
#include <string.h>

#include "base/id.h"
#include "base/names.h"
#include "config/placement.h"
#include "calls/forward.h"
#include "group/internal.h"
#include "log/logs.h"
#include "calls/respond.h"
#include "log/shards.h"
#include "group/backup.h"
#include "service/collector.h"

/* A request that is being handled. Its `id` is whole, and it has its `caller`. */
struct incoming {
    struct zmqnet_raft *group;
    struct zn_log_request request;
    uint64_t token;
    uint32_t bucket; /* of the caller's quota */
    bool was_forwarded;
    bool is_own; /* of this replica's program */
};

static int refuse(const struct incoming *in, int status, const char *why)
{
    return zn_respond_failure(in->group->node, in->token, in->request.operation, status, why);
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
        .bytes = ZN_RAFT_CLIENT_APPEND_BYTES + (uint32_t)in->request.body_bytes,
        .caller = in->request.caller,
    };
}

/* ---- appends ---- */

static struct zn_log_response response_of(const zmqnet_result *result)
{
    return (struct zn_log_response){
        .operation = ZN_LOG_APPEND,
        .status = status_for_client(result->status),
        .is_expired = result->cause == ZMQNET_CAUSE_TOO_OLD,
        .is_shed = result->status == ZMQNET_EFULL,
        .index = result->index,
        .code = result->code,
        .reply = result->reply,
        .reply_bytes = result->reply_bytes,
    };
}

static void on_applied(const zmqnet_result *result, void *arg)
{
    const struct zn_proposal *proposal = arg;
    struct zn_log_response response = response_of(result);
    const char *leader = zn_status_leader_name(proposal->group);
    memcpy(response.leader, leader, strlen(leader) + 1);
    zn_respond(proposal->group->node, proposal->token, &response);
}

static void on_applied_in_batch(const zmqnet_result *result, void *collector)
{
    const struct zn_log_response response = response_of(result);
    zn_collector_add(collector, result->id.seq, &response);
}

static struct zn_proposal proposal_for(const struct incoming *in)
{
    const struct zn_log_request *request = &in->request;
    uint64_t now_us = zn_node_now_us(in->group->node);
    bool waits = request->leader_wait_ms > 0;
    return (struct zn_proposal){
        .group = in->group,
        .deadline_us = now_us + request->timeout_ms * ZN_MS,
        .leader_deadline_us = waits ? now_us + request->leader_wait_ms * ZN_MS : UINT64_MAX,
        .needs_serving = !waits,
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
        .collector = zn_collector_new(in->group, in->token, &in->request),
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
    if (!zn_requests_has_quota(in->group, in->bucket))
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
    struct zmqnet_raft *group;
    enum zn_log_operation operation;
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
        zn_watches_answer(raft, token, code, reply, reply_bytes);
        return 0;
    }
    if (has_failed) {
        int status = code == ZMQNET_EREPLY ? code : ZMQNET_EAPPLY;
        zn_respond_failure(raft->node, token, ZN_LOG_QUERY, status, NULL);
        return 0;
    }
    const struct zn_log_response response = {
        .operation = ZN_LOG_QUERY,
        .code = code,
        .reply = reply,
        .reply_bytes = reply_bytes,
        .hash = zn_respond_hash(code, reply, reply_bytes),
    };
    zn_respond(raft->node, token, &response);
    return 0;
}

static void call_query(const struct query *query)
{
    struct zmqnet_raft *group = query->group;
    const struct zmqnet_query shown = {
        .body = query->body_bytes > 0 ? query->body : NULL,
        .body_bytes = query->body_bytes,
        .token = query->token,
        .version = group->state_machine.version,
    };
    const void *reply = NULL;
    size_t reply_bytes = 0;
    int code = group->options.query(&shown, &reply, &reply_bytes, group->options.arg);
    if (code == ZMQNET_CANNOT_APPLY || code == ZMQNET_EREPLY)
        zmqnet_raft_answer(group, query->token, code, NULL, 0);
    else if (code != ZMQNET_LATER)
        zmqnet_raft_answer(group, query->token, zn_application_code(code), reply,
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
        response.index = status == 0 ? zn_group_applied_index(query->group) : 0;
        zn_respond(query->group->node, query->token, &response);
    }
    free(query);
}

static int start_read(const struct incoming *in)
{
    struct zmqnet_raft *group = in->group;
    const struct zn_log_request *request = &in->request;
    if (request->operation == ZN_LOG_QUERY && !group->options.query)
        return refuse(in, ZMQNET_ENOLOG, "the log takes no queries");
    const struct zn_charge charge = charge_for(in);
    if (!zn_requests_has_quota(group, charge.bucket))
        return refuse(in, ZMQNET_EFULL, NULL);
    struct query *query = malloc(sizeof *query + request->body_bytes);
    if (!query)
        return ZMQNET_CODE_TRY_ANOTHER;
    *query = (struct query){group, request->operation, in->token, request->body_bytes};
    if (request->body_bytes > 0)
        memcpy(query->body, request->body, request->body_bytes);

    uint32_t timeout_ms = request->timeout_ms;
    if (request->leader_wait_ms > 0 && zn_group_find_leader(group) == ZN_NO_SLOT)
        timeout_ms = request->leader_wait_ms;
    int rc = zn_reads_start(group, timeout_ms, on_read, query, ZN_COMPLETION_DIRECT, charge);
    if (rc == 0)
        return ZMQNET_LATER;
    free(query);
    return refuse(in, status_for_client(rc), NULL);
}

/* ---- at a replica without a state ---- */

static void on_forwarded(struct zmqnet_raft *group, struct zmqnet_id id, uint64_t token,
                         const struct zn_log_response *response)
{
    (void)id;
    zn_respond(group->node, token, response);
}

static void on_forwarded_in_batch(struct zmqnet_raft *group, struct zmqnet_id id,
                                  uint64_t collector, const struct zn_log_response *response)
{
    (void)group;
    zn_collector_add((struct zn_collector *)(uintptr_t)collector, id.seq, response);
}

static int forward_in_batch(struct unpacking *batch)
{
    ZN_SOMETIMES(true, "a replica without a state gets a batch");
    int rc = zn_forward(batch->one.group, &batch->one.request, (uintptr_t)batch->collector,
                        on_forwarded_in_batch);
    return status_for_client(rc);
}

static int forward(const struct incoming *in)
{
    /* After a READ_INDEX, a backup would go on to ask this replica. */
    bool may_forward = !in->was_forwarded && in->request.operation != ZN_LOG_READ_INDEX;
    if (!may_forward)
        return refuse(in, ZMQNET_ENOLEADER, NULL);
    if (!zn_forward_has_room(in->group, &in->request))
        return refuse(in, ZMQNET_EFULL, NULL);
    if (in->request.batch_n > 0)
        return start_batch(in, forward_in_batch);
    int rc = zn_forward(in->group, &in->request, in->token, on_forwarded);
    return rc == 0 ? ZMQNET_LATER : refuse(in, status_for_client(rc), NULL);
}

/* ---- operations ---- */

/* The operations that need a working log, and which another replica may serve as well. */
static int serve_call(const struct incoming *in)
{
    struct zmqnet_raft *group = in->group;
    const struct zn_log_request *request = &in->request;
    if (request->body_bytes > ZMQNET_ENTRY_MAX || request->batch.bytes > ZN_BATCH_BYTES_MAX)
        return refuse(in, ZMQNET_ETOOBIG, NULL);
    if (request->operation == ZN_LOG_QUERY && !zn_node_admit_query(group->node, in->token))
        return refuse(in, ZMQNET_EFULL, NULL);
    if (!zn_group_keeps_state(group))
        return forward(in);
    if (zn_group_state_error(group) != 0)
        return refuse(in, status_for_client(zn_group_state_error(group)), NULL);
    bool is_serving = zn_status_is_serving(group);
    if (request->leader_wait_ms == 0 && !is_serving)
        return refuse(in, ZMQNET_ENOLEADER, NULL);
    if (request->operation == ZN_LOG_APPEND)
        return append(in);
    if (request->operation != ZN_LOG_COMMIT_INDEX || !is_serving)
        return start_read(in);
    const struct zn_log_response response = {
        .operation = ZN_LOG_COMMIT_INDEX,
        .index = zn_group_committed_index(group),
    };
    return zn_respond(group->node, in->token, &response);
}

static int serve(const struct incoming *in)
{
    struct zmqnet_raft *group = in->group;
    const struct zn_log_request *request = &in->request;
    switch (request->operation) {
    case ZN_LOG_BACKUP_CHUNK: return zn_backup_serve_chunk(group, in->token, request);
    case ZN_LOG_POSITION: return zn_backup_serve_position(group, in->token);
    case ZN_LOG_ACCEPT:
        return zn_divergence_driver_accept(group, in->token, request->index, request->last_index);
    case ZN_LOG_ENTRY:
        if (zn_diff_answer(group, in->token, request->index, charge_for(in)))
            return ZMQNET_LATER;
        if (zn_group_is_stopped(group))
            return refuse(in, ZMQNET_ESTATE, "the log has stopped there: see its messages");
        return refuse(in, ZMQNET_EFULL, NULL);
    default: return serve_call(in);
    }
}

/* Whoever may append can read the state anyway, so only a log without clients guards its backup.
 * Only the replica that has seen a client's key knows its right. */
static int authorize_and_serve(const struct incoming *in)
{
    const struct zn_log_request *request = &in->request;
    if (zn_node_is_revoked(in->group->node, request->caller))
        return refuse(in, ZMQNET_ESECURITY, NULL); /* through a replica that has yet to reload */
    bool takes_clients = in->group->options.clients;
    bool is_of_operator = request->operation >= ZN_LOG_READ_INDEX;
    if (!is_of_operator && request->is_for_client && !takes_clients)
        return refuse(in, ZMQNET_ENOLOG, "the log takes no clients");
    bool is_guarded = is_of_operator && !takes_clients && !in->is_own;
    bool needs_right = request->operation == ZN_LOG_ACCEPT || is_guarded;
    if (needs_right && !zn_node_may_operate(in->group->node, in->token))
        return refuse(in, ZMQNET_ESECURITY, NULL);
    return serve(in);
}

/* ---- the channel ---- */

/* NULL: there is none, or more than one. */
static struct zmqnet_raft *only_group(const struct zn_groups *groups)
{
    struct zmqnet_raft *found = NULL;
    for (int i = 0; i < groups->n; i++) {
        if (groups->logs[i]->is_detached)
            continue;
        if (found)
            return NULL;
        found = groups->logs[i];
    }
    return found;
}

/* A shard that is leaving may already have been removed, and would never apply the entry. */
static bool serves_here(struct zmqnet_raft *shard, const struct zn_log_request *request,
                        bool was_forwarded)
{
    if (!shard || shard->shard.phase != ZN_SHARD_RUNNING)
        return false;
    zn_quiescence_touch(shard);
    if (request->operation >= ZN_LOG_READ_INDEX)
        return true;
    bool stays = zn_roster_self(&shard->roster)->wanted != ZMQNET_ROLE_NONE;
    return zn_status_is_serving(shard) && (stays || was_forwarded || zn_group_is_leader(shard));
}

/* For a shard that this replica cannot serve, its parent. NULL: the name is no good. */
static struct zmqnet_raft *find_group(const struct zn_groups *groups,
                                      const struct zn_log_request *request, bool was_forwarded)
{
    struct zn_shard_name name;
    struct zmqnet_raft *group =
        request->has_name ? zn_groups_find(groups, request->name) : only_group(groups);
    if (group && !group->shard.parent)
        return group->shards ? NULL : group;
    if (serves_here(group, request, was_forwarded))
        return group;
    if (!request->has_name || !zn_shard_name_parse(request->name, &name))
        return NULL;
    struct zmqnet_raft *parent = zn_groups_find(groups, name.log);
    return parent && parent->shards && parent->shards->n == name.count ? parent : NULL;
}

static bool explain_shards(const struct zn_groups *groups, const struct zn_log_request *request,
                           char why[ZN_LOG_TEXT_MAX])
{
    struct zn_shard_name name;
    bool is_shard = request->has_name && zn_shard_name_parse(request->name, &name);
    const struct zmqnet_raft *parent = only_group(groups);
    if (request->has_name)
        parent = zn_groups_find(groups, is_shard ? name.log : request->name);
    if (!parent || !parent->shards)
        return false;
    const char *log = parent->options.name;
    uint32_t n = parent->shards->n;
    if (is_shard)
        snprintf(why, ZN_LOG_TEXT_MAX,
                 "its log %s has %u shards, and not %u: correct the peers file of the caller", log,
                 n, name.count);
    else
        snprintf(why, ZN_LOG_TEXT_MAX,
                 "its log %s has %u shards: give a key, or name a shard, as in %s.0-of-%u", log, n,
                 log, n);
    return true;
}

/* Returns false if the log is only closed at this replica. */
static bool explain_name(const struct zn_groups *groups, const struct zn_log_request *request,
                         char why[ZN_LOG_TEXT_MAX])
{
    char names[ZN_NAME_LIST_MAX + 1] = "";
    struct zn_shard_name shard;
    if (explain_shards(groups, request, why))
        return true;
    bool is_shard = request->has_name && zn_shard_name_parse(request->name, &shard);
    for (int i = 0; i < groups->n; i++) {
        const char *name = groups->logs[i]->options.name;
        const char *wanted = is_shard && groups->logs[i]->shards ? shard.log : request->name;
        bool is_meant = request->has_name ? strcmp(name, wanted) == 0 : groups->n == 1;
        if (is_meant) /* and closed: the other replicas go on */
            return false;
        if (!groups->logs[i]->is_detached)
            zn_names_add(names, *name ? name : "one without a name");
    }
    if (names[0] == '\0')
        return false;
    if (request->has_name && request->name[0] == '\0')
        snprintf(why, ZN_LOG_TEXT_MAX, "it has no log without a name, but %.400s", names);
    else if (request->has_name)
        snprintf(why, ZN_LOG_TEXT_MAX, "it has no log \"%s\", but %.400s", request->name, names);
    else
        snprintf(why, ZN_LOG_TEXT_MAX, "it has several logs: %.400s", names);
    return true;
}

static int refuse_name(zmqnet_node *node, const struct zn_groups *groups, const struct incoming *in)
{
    char why[ZN_LOG_TEXT_MAX];
    if (!explain_name(groups, &in->request, why))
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
    const struct zn_groups *groups = arg;
    struct incoming in = {.token = m->token};
    struct zn_log_request *request = &in.request;
    bool is_valid = zn_log_request_decode(m->body, m->body_bytes, request);
    in.was_forwarded = request->id.origin != 0;
    /* Otherwise a client could pass for any other one. */
    if (!is_valid || m->id.origin == 0 || (in.was_forwarded && m->sender != ZMQNET_SENDER_REPLICA))
        return zn_respond_failure(node, m->token, ZN_LOG_NONE, ZMQNET_EPROTO,
                                  "the request is malformed: see proto/zmqnet_log.proto");
    if (request->known_hash != 0)
        return zn_respond_failure(node, m->token, request->operation, ZMQNET_EPROTO,
                                  "`known_hash` needs a message of the kind LONG_POLL");
    /* Every other `seq` of a lent origin is that of some other client. */
    bool has_lent_id = m->sender != ZMQNET_SENDER_REPLICA && zn_id_is_lent(m->id.origin);
    if (has_lent_id && request->operation == ZN_LOG_APPEND && request->id.seq != 0)
        return zn_respond_failure(node, m->token, ZN_LOG_APPEND, ZMQNET_EPROTO,
                                  "only a client whose SUBMITs have ids can retry with `seq`");
    if (has_lent_id)
        request->confirmed = (struct zn_range){0};
    if (!in.was_forwarded) {
        request->is_for_client = m->sender != ZMQNET_SENDER_REPLICA;
        request->id.origin = m->id.origin;
        if (request->id.seq == 0)
            request->id.seq = m->id.seq;
    }
    if (request->batch_n > 0 && (has_lent_id || request->id.seq > UINT64_MAX - request->batch_n))
        return zn_respond_failure(node, m->token, ZN_LOG_APPEND, ZMQNET_EPROTO,
                                  "a batch needs an id of the client's own for each append");
    if (!in.was_forwarded || request->caller.owner == 0)
        request->caller = zn_node_caller(node, m->token);
    /* Not by the sender's name, which a peer could claim. */
    in.is_own =
        m->sender == ZMQNET_SENDER_REPLICA && zn_node_budget_us(node, m->token) == UINT64_MAX;
    in.bucket = in.is_own ? zn_node_quota_bucket(node, m->token)
                          : zn_node_owner_bucket(node, request->caller.owner);
    shorten_timeout(node, &in);
    in.group = find_group(groups, request, in.was_forwarded);
    return in.group ? authorize_and_serve(&in) : refuse_name(node, groups, &in);
}

/* ---- blocking queries ---- */

static int explain(char why[ZN_LOG_TEXT_MAX], int status, const char *text)
{
    snprintf(why, ZN_LOG_TEXT_MAX, "%s", text);
    return status;
}

/* Returns 0, or the status with which to refuse it. */
static int watch(zmqnet_node *node, const struct zn_groups *groups,
                 const struct zn_long_poll_message *m, char why[ZN_LOG_TEXT_MAX])
{
    struct zn_log_request request;
    if (!zn_log_request_decode(m->body->data, m->body->bytes, &request) ||
        request.operation != ZN_LOG_QUERY)
        return explain(why, ZMQNET_EPROTO, "the request is no QUERY: see proto/zmqnet_log.proto");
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

    struct zmqnet_raft *group = find_group(groups, &request, is_forwarded);
    if (!group)
        return explain_name(groups, &request, why) ? ZMQNET_ENOLOG : ZMQNET_ENOLEADER;
    if (zn_node_is_revoked(node, request.caller))
        return ZMQNET_ESECURITY;
    if (request.is_for_client && !group->options.clients)
        return explain(why, ZMQNET_ENOLOG, "the log takes no clients");
    if (request.body_bytes > ZMQNET_ENTRY_MAX)
        return ZMQNET_ETOOBIG;
    if (zn_group_keeps_state(group) && !group->options.query)
        return explain(why, ZMQNET_ENOLOG, "the log takes no queries");
    if (!zn_group_keeps_state(group) && is_forwarded)
        return ZMQNET_ENOLEADER;
    return zn_watches_add(group, m->from, &request);
}

void zn_server_handle_long_poll(zmqnet_node *node, const struct zn_long_poll_message *m, void *arg)
{
    const struct zn_groups *groups = arg;
    /* A message takes the place of the one with the same `seq`. */
    zn_watches_cancel(&groups->pollers, m->from);
    char why[ZN_LOG_TEXT_MAX] = "";
    int status = m->body ? watch(node, groups, m, why) : 0;
    if (status != 0)
        zn_respond_to_poller(node, m->from, status, why);
}
