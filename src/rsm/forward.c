/* SPDX-License-Identifier: MIT */
#include "rsm/forward.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "os/clock.h"
#include "rsm/group.h"

#define ATTEMPT_MS 1000 /* then the next member is asked */

struct forward {
    struct zmqnet_raft *group;
    struct zn_log_request request;
    uint64_t token;
    zn_forwarded_fn *done;
    uint64_t deadline_us;
    int next_slot;
    bool may_be_applied; /* a member has had it, and could not say what became of it */
    uint8_t body[];
};

static void on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg);

static bool ask(struct forward *forward, const char *member, uint64_t left_ms)
{
    /* A long body may need all the time there is. */
    bool is_last_attempt = left_ms < ATTEMPT_MS || forward->request.body_bytes > ZN_LONG_BYTES;
    const struct zmqnet_call call = {
        .idempotent = true,
        .channel = ZMQNET_CHANNEL_LOG,
        .timeout_ms = is_last_attempt ? (uint32_t)left_ms : ATTEMPT_MS,
        .attempts = 1,
    };
    /* The member gives up before we give up on it. */
    struct zn_log_request request = forward->request;
    request.timeout_ms = call.timeout_ms - call.timeout_ms / 8;
    request.leader_wait_ms = 0;
    uint8_t *message = malloc(zn_log_request_bytes_max(&request));
    if (!message)
        return false;
    size_t bytes = zn_log_request_encode(&request, message);
    int rc = zmqnet_request_async(forward->group->node, member, message, bytes, &call, on_receipt,
                                  forward);
    free(message);
    return rc == 0;
}

/* Returns false if there is no further member that is up, or no time. */
static bool ask_next_member(struct forward *forward)
{
    const struct zmqnet_raft *group = forward->group;
    uint64_t now_us = zn_clock_us();
    if (zn_group_is_stopped(group) || now_us + ZN_MS > forward->deadline_us)
        return false;
    while (forward->next_slot < group->roster.n) {
        const struct zn_replica *replica = &group->roster.replicas[forward->next_slot];
        forward->next_slot++;
        if (replica->wanted == ZMQNET_ROLE_MEMBER && replica->is_up)
            return ask(forward, replica->name, (forward->deadline_us - now_us) / ZN_MS);
    }
    return false;
}

static bool is_final(int status)
{
    return zn_log_is_done(status) || status == ZMQNET_ENOLOG || status == ZMQNET_EPROTO ||
           status == ZMQNET_ETOOBIG;
}

static void on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    (void)node;
    struct forward *forward = arg;
    enum zn_log_operation operation = forward->request.operation;
    struct zn_log_response response = zn_log_response_of(receipt, operation);
    if (response.status == ZMQNET_EUNKNOWN && operation == ZN_LOG_APPEND)
        forward->may_be_applied = true;
    if (!is_final(response.status) && !response.is_expired) {
        if (ask_next_member(forward))
            return;
        response = (struct zn_log_response){.operation = operation, .status = ZMQNET_ENOLEADER};
    }
    if (forward->may_be_applied && !zn_log_is_done(response.status))
        response.status = ZMQNET_EUNKNOWN;
    forward->done(forward->group, forward->request.id, forward->token, &response);
    free(forward);
}

bool zn_forward(struct zmqnet_raft *group, const struct zn_log_request *request, uint64_t token,
                zn_forwarded_fn *done)
{
    assert(request->id.origin != 0);
    if (!zn_roster_self(&group->roster)->is_listed)
        return false; /* the members would refuse it */
    struct forward *forward = malloc(sizeof *forward + request->body_bytes);
    if (!forward)
        return false;
    *forward = (struct forward){
        .group = group,
        .request = *request,
        .token = token,
        .done = done,
        .deadline_us = zn_clock_us() + request->timeout_ms * ZN_MS,
    };
    if (request->body_bytes > 0)
        memcpy(forward->body, request->body, request->body_bytes);
    forward->request.body = forward->body;
    zn_log_request_set_name(&forward->request, group->options.name);
    if (ask_next_member(forward))
        return true;
    free(forward);
    return false;
}
