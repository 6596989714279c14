/* SPDX-License-Identifier: MIT */
#include "service/server.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "os/clock.h"
#include "rsm/forward.h"
#include "rsm/group.h"
#include "service/backup.h"
#include "service/result.h"
#include "wire/log_protocol.h"

static void answer_index(struct zmqnet_raft *group, uint64_t token, uint64_t index)
{
    char line[ZN_LOG_HEAD_MAX];
    snprintf(line, sizeof line, "%" PRIu64 "\n", index);
    zn_result_answer(group->node, token, 0, line, NULL, 0);
}

/* For the time being: the client may try another replica. */
static int refuse(struct zmqnet_raft *group, uint64_t token, int code, int status)
{
    char reply[ZN_LOG_REFUSAL_MAX];
    zn_log_refusal_encode(status, reply);
    zn_result_answer(group->node, token, code, reply, NULL, 0);
    return ZMQNET_LATER;
}

static struct zn_charge charge_for(struct zmqnet_raft *group, const struct zmqnet_message *m,
                                   const struct zn_log_request *request)
{
    return (struct zn_charge){
        .bucket = zn_node_quota_bucket(group->node, m->token),
        .bytes = ZN_RAFT_CLIENT_APPEND_BYTES + (uint32_t)request->body_bytes,
    };
}

/* ---- appends ---- */

static void on_applied(const struct zmqnet_applied *applied, void *arg)
{
    const struct zn_proposal *proposal = arg;
    zmqnet_node *node = proposal->group->node;
    char head[ZN_LOG_REPLY_HEAD_MAX];
    zn_log_reply_encode(applied->index, zn_status_leader_name(proposal->group), head);
    if (applied->status == 0) {
        zn_result_answer(node, proposal->token, applied->code, head, applied->reply,
                         applied->reply_bytes);
        return;
    }
    bool is_never_applied = applied->status == ZMQNET_ENOQUORUM ||
                            applied->status == ZMQNET_ECLOSED || applied->status == ZMQNET_EDIFFERS;
    int code = is_never_applied ? ZMQNET_RAFT_NO_LEADER : ZMQNET_RAFT_UNKNOWN;
    refuse(proposal->group, proposal->token, code, applied->status);
}

static int append(struct zmqnet_raft *group, const struct zmqnet_message *m,
                  const struct zn_log_request *request)
{
    bool is_retry = request->retry_of != 0;
    const struct zmqnet_id id = {m->id.origin, is_retry ? request->retry_of : m->id.seq};
    struct zn_proposal *proposal = malloc(sizeof *proposal);
    struct zn_raft_command *command = NULL;
    if (request->body_bytes <= ZMQNET_ENTRY_MAX)
        command =
            zn_raft_command_new(id, request->since, request->body, (uint32_t)request->body_bytes);
    if (proposal && command) {
        uint64_t now_us = zn_clock_us();
        *proposal = (struct zn_proposal){
            .group = group,
            .command = command,
            .deadline_us = now_us + request->timeout_ms * ZN_MS,
            .leader_deadline_us = UINT64_MAX,
            .needs_serving = request->leader_wait_ms == 0,
            .token = m->token,
            .charge = charge_for(group, m, request),
            .done = on_applied,
            .arg = proposal,
        };
        if (request->leader_wait_ms > 0)
            proposal->leader_deadline_us = now_us + request->leader_wait_ms * ZN_MS;
        if (zn_proposal_start_client(proposal) == 0)
            return ZMQNET_LATER;
    }
    zn_raft_command_drop(&command);
    free(proposal);
    /* The first attempt of a retry may still be applied. */
    return is_retry ? ZMQNET_RAFT_UNKNOWN : ZMQNET_RAFT_NO_LEADER;
}

/* ---- queries ---- */

struct query {
    struct zmqnet_raft *group;
    enum zn_log_request_type type;
    struct zmqnet_message message;
    char body[];
};

static void call_answer(const struct query *query)
{
    const struct zmqnet_raft_options *options = &query->group->options;
    const void *reply = NULL;
    size_t reply_bytes = 0;
    int code = options->answer(&query->message, &reply, &reply_bytes, options->arg);
    if (code != ZMQNET_LATER)
        zn_result_answer(query->group->node, query->message.token, zn_application_code(code), "",
                         reply, reply_bytes);
}

static void on_read(int status, void *arg)
{
    struct query *query = arg;
    struct zmqnet_raft *group = query->group;
    if (status != 0)
        refuse(group, query->message.token, ZMQNET_RAFT_NO_LEADER, status);
    else if (query->type == ZN_LOG_REQUEST_APPLIED_INDEX)
        answer_index(group, query->message.token, zn_group_applied_index(group));
    else
        call_answer(query);
    free(query);
}

static int start_query(struct zmqnet_raft *group, const struct zmqnet_message *m,
                       const struct zn_log_request *request)
{
    if (request->type == ZN_LOG_REQUEST_QUERY && !group->options.answer)
        return ZMQNET_CODE_MAX;
    const struct zn_charge charge = charge_for(group, m, request);
    if (request->body_bytes > ZMQNET_ENTRY_MAX ||
        !zn_quota_allows(&group->client_quotas, charge.bucket, ZN_RAFT_CLIENT_BYTES_MAX))
        return ZMQNET_RAFT_NO_LEADER;
    struct query *query = malloc(sizeof *query + request->body_bytes);
    if (!query)
        return ZMQNET_RAFT_NO_LEADER;
    *query = (struct query){.group = group, .type = request->type, .message = *m};
    query->message.from = zmqnet_node_name(group->node);
    query->message.body = request->body_bytes > 0 ? query->body : NULL;
    query->message.body_bytes = request->body_bytes;
    memcpy(query->body, request->body, request->body_bytes);

    uint32_t timeout_ms = request->timeout_ms;
    if (request->leader_wait_ms > 0 && zn_group_find_leader(group) == ZN_NO_SLOT)
        timeout_ms = request->leader_wait_ms;
    if (zn_reads_start(group, timeout_ms, on_read, query, charge) == 0)
        return ZMQNET_LATER;
    free(query);
    return ZMQNET_RAFT_NO_LEADER;
}

/* ---- at a replica without a state ---- */

static void on_forwarded(struct zmqnet_raft *group, const struct zmqnet_message *original, int code,
                         const struct zmqnet_delivery *answer)
{
    const void *reply = answer ? answer->reply : NULL;
    size_t reply_bytes = answer ? answer->reply_bytes : 0;
    (void)!zmqnet_answer(group->node, original->token, code, reply, reply_bytes);
}

static int forward(struct zmqnet_raft *group, const struct zmqnet_message *m,
                   const struct zn_log_request *request)
{
    if (request->type == ZN_LOG_REQUEST_APPLIED_INDEX)
        return ZMQNET_RAFT_NO_LEADER; /* a backup would go on to ask this replica */
    return zn_forward(group, m, "", on_forwarded) ? ZMQNET_LATER : ZMQNET_RAFT_NO_LEADER;
}

/* ---- the channel ---- */

static int accept_difference(struct zmqnet_raft *group, const struct zmqnet_message *m,
                             const struct zn_log_request *request)
{
    if (!zn_node_may_operate(group->node, m->token))
        return refuse(group, m->token, ZN_LOG_REFUSED, ZMQNET_ESECURITY);
    return zn_checksums_accept(group, m->token, request->index, request->last_index);
}

static bool is_about_this_replica(enum zn_log_request_type type)
{
    return type == ZN_LOG_REQUEST_BACKUP_CHUNK || type == ZN_LOG_REQUEST_POSITION ||
           type == ZN_LOG_REQUEST_ACCEPT;
}

static int serve(struct zmqnet_raft *group, const struct zmqnet_message *m,
                 const struct zn_log_request *request)
{
    switch (request->type) {
    case ZN_LOG_REQUEST_COMMIT_INDEX:
        answer_index(group, m->token, zn_group_raft_status(group).commit_index);
        return ZMQNET_LATER;
    case ZN_LOG_REQUEST_BACKUP_CHUNK:
        return zn_backup_serve_chunk(group, m->token, request->index, request->offset);
    case ZN_LOG_REQUEST_ENTRY:
        if (zn_diff_answer(group, m->token, request->index))
            return ZMQNET_LATER;
        return refuse(group, m->token, ZN_LOG_REFUSED,
                      zn_group_is_stopped(group) ? ZMQNET_ECLOSED : ZMQNET_EFULL);
    case ZN_LOG_REQUEST_POSITION: return zn_backup_serve_position(group, m->token);
    case ZN_LOG_REQUEST_ACCEPT: return accept_difference(group, m, request);
    case ZN_LOG_REQUEST_APPEND:
    case ZN_LOG_REQUEST_QUERY:
    case ZN_LOG_REQUEST_APPLIED_INDEX: break;
    }
    if (zn_group_is_diverged(group))
        return refuse(group, m->token, ZMQNET_RAFT_NO_LEADER, ZMQNET_EDIFFERS);
    if (request->leader_wait_ms == 0 && !zn_status_is_serving(group))
        return ZMQNET_RAFT_NO_LEADER;
    if (request->type == ZN_LOG_REQUEST_APPEND)
        return append(group, m, request);
    return start_query(group, m, request);
}

static int on_request(zmqnet_node *node, const struct zmqnet_message *m, void *arg)
{
    (void)node;
    struct zmqnet_raft *group = arg;
    struct zmqnet_message original;
    bool was_forwarded = zn_forward_unwrap(m, &original);
    if (was_forwarded)
        m = &original;
    struct zn_log_request request;
    if (!zn_log_request_decode(m->body, m->body_bytes, &request))
        return ZN_LOG_REFUSED;
    if (!was_forwarded && !zn_group_keeps_state(group) && !is_about_this_replica(request.type))
        return forward(group, m, &request);
    return serve(group, m, &request);
}

int zn_server_open(struct zmqnet_raft *group)
{
    const struct zmqnet_service service = {.handler = on_request, .arg = group};
    if (group->options.clients == 0)
        return 0;
    return zmqnet_open_channel(group->node, group->options.clients, &service);
}

void zn_server_close(struct zmqnet_raft *group)
{
    if (group->options.clients != 0)
        (void)!zmqnet_open_channel(group->node, group->options.clients, NULL);
}
